/* A queue of recently overwritten or removed file versions, limited by age and
 * by length. */
#include "master/retention/ended_log.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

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

static void forget_oldest(struct ended_log *log)
{
	struct ended_note *note =
		list_entry(list_pop_front(&log->all), struct ended_note, link);

	log->n--;
	free(note->info);
	free(note->entry);
	free(note);
}

void ended_log_add(struct ended_log *log, uint64_t time_ms,
		   const struct file_info *ended,
		   const struct former_entry *entry)
{
	struct ended_note *note;

	if (ended && ended->length) {
		note = mem_alloc(sizeof(*note));
		note->time_ms = time_ms;
		note->info = file_info_copy(ended);
		note->entry = former_entry_copy(entry);
		list_push_back(&log->all, &note->link);
		log->n++;
	}
	while (log->n) {
		note = list_entry(log->all.next, struct ended_note, link);
		if (log->n <= ENDED_LOG_MAX &&
		    note->time_ms + ENDED_LOG_MS > time_ms)
			return;
		forget_oldest(log);
	}
}

void ended_log_init(struct ended_log *log)
{
	list_init(&log->all);
	log->n = 0;
}

void ended_log_close(struct ended_log *log)
{
	while (log->n)
		forget_oldest(log);
}
