/* A queue of recently overwritten or removed file versions, limited by age and
 * by length. */
#include "master/retention/ended_log.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/tree/subtree.h"

static const void *append(char **at, const void *bytes, size_t len)
{
	const void *copy = *at;

	if (len)
		memcpy(*at, bytes, len);
	*at += len;
	return copy;
}

struct file_info *file_info_copy(const struct file_info *info)
{
	const schema_u32_array *workers = &info->staged.workers;
	const size_t ids = workers->n * sizeof(*workers->at);
	struct file_info *copy =
		mem_alloc(sizeof(*copy) + ids + info->path.len +
			  info->next_path.len + info->version.len);
	char *at = (char *)(copy + 1);

	*copy = *info;
	copy->staged.workers.at = append(&at, workers->at, ids);
	copy->path.ptr = append(&at, info->path.ptr, info->path.len);
	copy->next_path.ptr =
		append(&at, info->next_path.ptr, info->next_path.len);
	copy->version.ptr = append(&at, info->version.ptr, info->version.len);
	return copy;
}

static void note_free(struct ended_log *log, struct ended_note *note)
{
	list_remove(&note->link);
	map_remove(&log->by_id, note->info->id);
	free(note->info);
	free(note->entry);
	free(note);
}

static struct ended_note *oldest_note(const struct ended_log *log)
{
	return list_entry(log->all.next, struct ended_note, link);
}

void ended_log_add(struct ended_log *log, uint64_t time_ms,
		   const struct file_info *ended,
		   const struct former_entry *entry)
{
	struct ended_note *note;

	if (ended && ended->length) {
		/* It may have been in a tree whose removal failed. */
		if ((note = map_get(&log->by_id, ended->id)))
			note_free(log, note);
		note = mem_alloc(sizeof(*note));
		note->time_ms = time_ms;
		note->info = file_info_copy(ended);
		note->entry = former_entry_copy(entry);
		list_push_back(&log->all, &note->link);
		map_put(&log->by_id, ended->id, note);
	}
	while (log->by_id.used > ENDED_LOG_MAX ||
	       (log->by_id.used &&
		oldest_note(log)->time_ms + ENDED_LOG_MS <= time_ms))
		note_free(log, oldest_note(log));
}

const struct list *ended_log_add_tree(struct ended_log *log, uint64_t time_ms,
				      const struct namespace *ns, uint64_t root)
{
	const struct list *first = &log->all;
	char path[FORMER_PATH_BYTES];
	struct former_entry entry;
	struct file_strings strings;
	struct subtree walk = { 0 };
	struct file_info info;
	struct inode_view v;

	subtree_start(&walk, root);
	for (unsigned i = 0; i < ENDED_TREE_MAX && subtree_next(&walk, ns, &v);
	     i++) {
		if (!S_ISREG(v.mode) || !v.length ||
		    namespace_locate(ns, &v, &info, &strings))
			continue;
		entry = former_entry_of(ns, &v, path);
		ended_log_add(log, time_ms, &info, &entry);
		if (first == &log->all)
			first = log->all.prev;
	}
	subtree_end(&walk);
	return first;
}

const struct ended_note *ended_log_get(const struct ended_log *log, uint64_t id)
{
	return log ? map_get(&log->by_id, id) : NULL;
}

void ended_log_init(struct ended_log *log)
{
	list_init(&log->all);
	map_init(&log->by_id);
}

void ended_log_close(struct ended_log *log)
{
	while (log->by_id.used)
		note_free(log, oldest_note(log));
	map_close(&log->by_id);
}
