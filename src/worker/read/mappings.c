/* Implements mappings.h. */

#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "store/eviction/mapped.h"
#include "worker/read/reads.h"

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

	if (m->checking || list_empty(&m->all))
		return;
	due_ms = list_entry(m->all.next, struct mapping, link)->due_ms;
	loop_timer_stop(&m->timer);
	loop_timer_start(reads->loop, &m->timer, excess(due_ms, now_ms),
			 mappings_on_timer);
}

void mappings_check_later(struct reads *reads, uint64_t id)
{
	struct mappings *m = &reads->mappings;
	struct store_file_state st;
	struct mapping *file;

	if (map_get(&m->by_id, id) || store_file_state(reads->store, id, &st) ||
	    st.size < STORE_MAPPED_MIN)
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
static void mappings_on_checked(struct store_req *req, ssize_t mapped)
{
	struct reads *reads = container_of(req, struct reads, mappings.check);

	reads->mappings.checking = false;
	if (mapped > 0 && !reads->env->drained)
		mappings_note_use(reads, req->file);
	mappings_schedule(reads);
	env_release(reads->env);
}

static void mappings_on_timer(struct timer *t)
{
	struct reads *reads = container_of(t, struct reads, mappings.timer);
	struct mappings *m = &reads->mappings;
	struct mapping *file;

	if (reads->env->drained)
		return;
	file = list_entry(list_pop_front(&m->all), struct mapping, link);
	map_remove(&m->by_id, file->id);
	m->check = (struct store_req){ .loop = reads->loop, .file = file->id };
	free(file);
	m->checking = true;
	env_hold(reads->env);
	store_check_mapped(reads->store, &m->check, mappings_on_checked);
}

void mappings_close(struct mappings *m)
{
	struct list *link;

	loop_timer_stop(&m->timer);
	while ((link = list_pop_front(&m->all)))
		free(list_entry(link, struct mapping, link));
	map_close(&m->by_id);
}
