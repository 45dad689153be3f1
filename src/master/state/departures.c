/* Implements departures.h.  A record that fails is submitted again by a later
 * check. */

#include "master/state/departures.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/cluster/worker_ids.h"
#include "master/state/term.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define CHECK_MS 500

struct departure {
	/* Counted in checks, and only while some worker is live.  So it stands
	 * still while the leader itself is paused or cut off. */
	uint64_t absent_ms;
	uint64_t cursor; /* for durable_depends_on() */
	bool forgotten;
};

struct departure_record {
	struct journal_req req;
	struct departures *all;
};

static void departure_on_recorded(struct journal_req *req,
				  const struct namespace_result *)
{
	struct departure_record *r =
		container_of(req, struct departure_record, req);

	r->all->records--;
	free(r);
}

static void departure_record(struct term *t, uint32_t id)
{
	struct journal_record record = { .type = JOURNAL_worker,
					 .worker.forget = id };
	struct departure_record *r = mem_alloc(sizeof(*r));

	r->all = &t->departures;
	r->all->records++;
	journal_submit(t->o.journal, &record, &r->req, departure_on_recorded);
}

static bool departure_is_final(struct term *t, uint32_t id, bool decommissioned,
			       struct departure *d)
{
	const struct worker_entry *e = worker_table_get(&t->workers.table, id);

	/* It does not count as restarting, but gets the same time to return. */
	if (decommissioned && e && e->stopped &&
	    d->absent_ms < e->info.restart_ms)
		return false;
	return !workers_is_restarting(&t->workers, id) &&
	       ((e && e->stopped) || d->absent_ms >= t->o.forget_workers_ms) &&
	       !durable_depends_on(&t->retention.durable, id, &d->cursor);
}

static void departure_check(void *term, uint32_t id, bool decommissioned)
{
	struct term *t = term;
	struct known_worker *k = workers_get(&t->workers, id);
	struct departure *d = map_get(&t->departures.absent, id);

	if (k && k->live)
		return;
	if (!d) {
		d = mem_alloc(sizeof(*d));
		map_put(&t->departures.absent, id, d);
	}
	if (t->workers.n_live)
		d->absent_ms += CHECK_MS;
	if (!d->forgotten && departure_is_final(t, id, decommissioned, d)) {
		d->forgotten = true;
		if (k)
			k->forgotten = true;
		log_info("worker forgotten", "worker=%" PRIu32, id);
	}
	if (d->forgotten)
		departure_record(t, id);
}

static void departures_on_check(struct timer *timer)
{
	struct term *t = container_of(timer, struct term, departures.check);

	loop_timer_start(t->o.loop, timer, CHECK_MS, departures_on_check);
	if (t->o.forget_workers_ms && !t->worker_wait.registering &&
	    !t->departures.records)
		worker_ids_each(journal_namespace(t->o.journal),
				departure_check, t);
}

void departures_begin(struct term *t)
{
	loop_timer_start(t->o.loop, &t->departures.check, CHECK_MS,
			 departures_on_check);
}

void departures_stop(struct departures *all)
{
	loop_timer_stop(&all->check);
}

void departures_close(struct departures *all)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&all->absent, &at)))
		free(slot->value);
	map_close(&all->absent);
}

void departures_on_register(struct departures *all, uint32_t worker)
{
	free(map_remove(&all->absent, worker));
}

bool departures_has_forgotten(const struct departures *all, uint32_t worker)
{
	const struct departure *d = map_get(&all->absent, worker);

	return d && d->forgotten;
}
