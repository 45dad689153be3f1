/* Implements mappings.h. */

#include <stdlib.h>

#include "base/mem.h"
#include "store/mapped.h"
#include "worker/read/reads.h"

#define CHECK_BATCH 64 /* files per loop iteration */

struct mapping {
	struct list link; /* in mappings.all */
	uint64_t id;
	uint64_t due_ms;
};

static void mappings_on_timer(struct timer *t);

void mappings_init(struct mappings *m)
{
	map_init(&m->by_id);
	list_init(&m->all);
	list_init(&m->timer.link);
}

static void mappings_schedule(struct reads *reads)
{
	struct mappings *m = &reads->mappings;
	const uint64_t now_ms = loop_now_ms(reads->loop);
	uint64_t due_ms;

	if (list_empty(&m->all))
		return;
	due_ms = list_entry(m->all.next, struct mapping, link)->due_ms;
	loop_timer_stop(&m->timer);
	loop_timer_start(reads->loop, &m->timer,
			 due_ms > now_ms ? due_ms - now_ms : 1,
			 mappings_on_timer);
}

void mappings_check_later(struct reads *reads, uint64_t id)
{
	struct mappings *m = &reads->mappings;
	struct mapping *file;

	if (map_get(&m->by_id, id))
		return;
	file = mem_alloc(sizeof(*file));
	file->id = id;
	file->due_ms = loop_now_ms(reads->loop) + use_report_ms(reads);
	map_put(&m->by_id, id, file);
	list_push_back(&m->all, &file->link);
	mappings_schedule(reads);
}

static void mappings_note_use(struct reads *reads, uint64_t id)
{
	use_note(reads, &(struct use){ .kind = USE_ONGOING,
				       .file = store_file_id(id) });
	mappings_check_later(reads, id);
}

void mappings_check(struct reads *reads, uint64_t id)
{
	if (store_is_mapped(reads->store, id, 1))
		mappings_note_use(reads, id);
}

/* A file that has been granted again leaves the list until its release. */
static void mappings_on_timer(struct timer *t)
{
	struct reads *reads = container_of(t, struct reads, mappings.timer);
	struct mappings *m = &reads->mappings;
	struct mapping *file;

	for (unsigned i = 0; i < CHECK_BATCH && !list_empty(&m->all); i++) {
		file = list_entry(m->all.next, struct mapping, link);
		if (file->due_ms > loop_now_ms(reads->loop))
			break;
		list_remove(&file->link);
		map_remove(&m->by_id, file->id);
		if (!reads->env->drained &&
		    store_is_mapped(reads->store, file->id, 0))
			mappings_note_use(reads, file->id);
		free(file);
	}
	mappings_schedule(reads);
}

void mappings_close(struct mappings *m)
{
	struct list *link;

	loop_timer_stop(&m->timer);
	while ((link = list_pop_front(&m->all)))
		free(list_entry(link, struct mapping, link));
	map_close(&m->by_id);
}
