/* Implements worker_ids.h. */

#include "core/namespace/cluster/worker_ids.h"

#include <errno.h>
#include <string.h>

#include "core/namespace/tree/tree.h"

#define MOST_WORKERS 0x3fffffffU

void worker_ids_each(const struct namespace *ns,
		     void (*each)(void *owner, uint32_t id,
				  bool decommissioned),
		     void *owner)
{
	const struct worker_id *w;

	for (uint32_t ref = ns->image->workers; ref; ref = w->next) {
		w = at_ref(ns, ref);
		if (!w->forgotten)
			each(owner, w->id, w->retired);
	}
}

uint32_t namespace_worker(const struct namespace *ns, schema_bytes uuid)
{
	const struct worker_id *w;
	uint32_t ref;

	for (ref = ns->image->workers; ref; ref = w->next) {
		w = at_ref(ns, ref);
		if (uuid.len == sizeof(w->uuid) &&
		    memcmp(w->uuid, uuid.ptr, uuid.len) == 0)
			return w->id;
	}
	return 0;
}

static struct worker_id *find_worker(const struct namespace *ns, uint32_t id)
{
	struct worker_id *w;
	uint32_t ref;

	for (ref = ns->image->workers; ref; ref = w->next) {
		w = at_ref(ns, ref);
		if (w->id == id)
			return w;
	}
	return NULL;
}

bool namespace_worker_retired(const struct namespace *ns, uint32_t id)
{
	const struct worker_id *w = find_worker(ns, id);

	return w && w->retired;
}

int decommission_apply(struct namespace *ns,
		       const struct decommission_record *r)
{
	struct worker_id *w = find_worker(ns, r->worker);

	if (!w)
		return -ENOENT;
	w->retired = !r->back;
	return 0;
}

bool worker_id_is_forgotten(const struct namespace *ns, uint32_t id)
{
	const struct worker_id *w = find_worker(ns, id);

	return w && w->forgotten;
}

/* Moves the worker to the front, so that the list has the forgotten workers in
 * the order of their departure, latest first. */
static int worker_id_forget(struct namespace *ns, uint32_t id)
{
	struct worker_id *w;

	for (uint32_t *link = &ns->image->workers; *link; link = &w->next) {
		const uint32_t ref = *link;

		w = at_ref(ns, ref);
		if (w->id != id)
			continue;
		w->forgotten = true;
		*link = w->next;
		w->next = ns->image->workers;
		ns->image->workers = ref;
		return 0;
	}
	return -ENOENT;
}

/* Returns an entry for a new worker, or NULL if the namespace is full. */
static struct worker_id *worker_id_take(struct namespace *ns)
{
	struct worker_id *w, *oldest = NULL;
	uint32_t ref, forgotten = 0;

	for (ref = ns->image->workers; ref; ref = w->next) {
		w = at_ref(ns, ref);
		if (w->forgotten && ++forgotten > WORKER_IDS_RESERVED)
			oldest = w;
	}
	if (oldest || !tree_has_space(ns, 4096, 0))
		return oldest;
	ref = arena_alloc(&ns->arena, sizeof(*w));
	w = at_ref(ns, ref);
	w->id = ++ns->image->last_worker & MOST_WORKERS;
	w->next = ns->image->workers;
	ns->image->workers = ref;
	return w;
}

int worker_apply(struct namespace *ns, const struct worker_record *r,
		 struct namespace_result *res)
{
	struct worker_id *w;

	if (r->forget)
		return worker_id_forget(ns, r->forget);
	if (r->uuid.len != sizeof(w->uuid))
		return -EINVAL;
	w = find_worker(ns, namespace_worker(ns, r->uuid));
	if (!w) {
		w = worker_id_take(ns);
		if (!w)
			return -ENOSPC;
		w->retired = false;
		memcpy(w->uuid, r->uuid.ptr, r->uuid.len);
	}
	w->forgotten = false;
	res->id = w->id;
	return 0;
}
