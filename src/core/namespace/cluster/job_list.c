/* Stores a job's long list of paths as a chain of parts (job_list.h).  In
 * struct job, `paths` refers to a struct job_list, `paths_size` is 0, and
 * `n_paths` is the declared number. */
#include "core/namespace/cluster/job_list.h"

#include <errno.h>
#include <string.h>

#include "core/namespace/tree/tree.h"
#include "wire/path_list.h"

struct job_list {
	uint32_t n_parts;                  /* as declared */
	uint32_t parts_added, paths_added; /* so far */
	uint32_t first, last;              /* struct job_part */
};

struct job_part {
	uint32_t next, len;
	unsigned char bytes[];
};

static_assert(sizeof(struct job_part) + PATH_LIST_PART_BYTES <=
		      PATH_LIST_PART_ROOM,
	      "a part fits its allocation");

bool job_has_list(const struct job *j)
{
	return j->paths && !j->paths_size;
}

static struct job_list *list_of(const struct namespace *ns, const struct job *j)
{
	return j && job_has_list(j) ? at_ref(ns, j->paths) : NULL;
}

bool job_list_is_valid(const struct job_record *r)
{
	if (!r->list_parts)
		return !r->list_paths;
	return !r->paths.n && r->list_paths >= r->list_parts &&
	       path_list_cost(r->list_parts, r->list_paths) <=
		       PATH_LIST_COST_MAX;
}

void job_list_create(struct namespace *ns, struct job *j,
		     const struct job_record *r)
{
	j->n_paths = r->list_paths;
	j->paths = arena_alloc(&ns->arena, sizeof(struct job_list));
	list_of(ns, j)->n_parts = r->list_parts;
}

void job_list_free(struct namespace *ns, struct job *j)
{
	uint32_t ref = list_of(ns, j)->first, next;

	for (; ref; ref = next) {
		next = ((const struct job_part *)at_ref(ns, ref))->next;
		arena_free(&ns->arena, ref, PATH_LIST_PART_ROOM);
	}
	arena_free(&ns->arena, j->paths, sizeof(struct job_list));
}

uint64_t job_list_bytes(const struct namespace *ns, const struct job *j)
{
	return arena_round(sizeof(struct job_list)) +
	       list_of(ns, j)->parts_added * arena_round(PATH_LIST_PART_ROOM);
}

int job_paths_apply(struct namespace *ns, const struct job_paths_record *r)
{
	const struct job *j = job_find(ns, r->job);
	struct job_list *list = list_of(ns, j);
	const int count = path_list_count(r->packed);
	struct job_part *part;
	uint32_t ref, missing;

	if (!list)
		return -ENOENT;
	if (r->part < list->parts_added) /* a retry */
		return 0;
	missing = j->n_paths - list->paths_added;
	if (r->part > list->parts_added || count < 0 ||
	    (uint32_t)count > missing ||
	    (r->part + 1 == list->n_parts) != ((uint32_t)count == missing))
		return -EINVAL;
	if (!tree_has_space(ns, 2 * PATH_LIST_PART_ROOM, 0))
		return -ENOSPC;
	ref = arena_alloc(&ns->arena, PATH_LIST_PART_ROOM);
	part = at_ref(ns, ref);
	part->len = (uint32_t)r->packed.len;
	memcpy(part->bytes, r->packed.ptr, r->packed.len);
	if (list->last)
		((struct job_part *)at_ref(ns, list->last))->next = ref;
	else
		list->first = ref;
	list->last = ref;
	list->parts_added++;
	list->paths_added += (uint32_t)count;
	return 0;
}

uint32_t namespace_job_parts(const struct namespace *ns, uint64_t job)
{
	const struct job_list *list = list_of(ns, job_find(ns, job));

	return list ? list->n_parts : 0;
}

int namespace_job_part(const struct namespace *ns, uint64_t job,
		       uint32_t *place, schema_bytes *out)
{
	const struct job_list *list = list_of(ns, job_find(ns, job));
	const struct job_part *part;
	uint32_t ref;

	if (!list)
		return -ENOENT;
	ref = *place ? ((const struct job_part *)at_ref(ns, *place))->next
		     : list->first;
	if (!ref)
		return -EAGAIN;
	part = at_ref(ns, ref);
	*out = (schema_bytes){ part->bytes, part->len };
	*place = ref;
	return 0;
}
