/*
 * Maintains the worker set that the leader publishes (cluster/worker_table.h).
 *
 * A worker that announces its stop is *restarting* for the time that it gave at
 * its registration.  It is not live, so readers go to other workers at once,
 * but it remains the home of its blocks.
 *
 * A new leader inherits the set of its predecessor from a worker.  Unchanged
 * entries keep their epochs, so deltas continue across the failover, and so do
 * weights and restarts.
 *
 * Pins and quota shares follow that lasting home.  The stand-in caches the
 * block only in free or reclaimable space, and evicts it first.  A worker also
 * keeps its weight while its capacity stays within one sixteenth of it, since a
 * capacity in percent differs at each start.
 *
 * An epoch consists of the journal index at which this leader took over, and a
 * counter.  Workers see it in heartbeat replies and then request the changes,
 * so many changes cost one call.  Replies to reads and opens carry the worker's
 * epoch, so clients learn of new workers without a cache miss.
 */

#include "master/workers/epochs.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define EPOCH_SHIFT 24 /* the lower part counts changes */

/* A capacity in percent of the disk is a little different at each start, and
 * each change of a weight moves blocks.  So a worker keeps its weight while its
 * capacity is within this fraction of it. */
#define WEIGHT_SLACK 16

uint64_t epochs_steady_weight(uint64_t before, uint64_t capacity)
{
	const uint64_t change =
		before > capacity ? before - capacity : capacity - before;

	return change <= before / WEIGHT_SLACK ? before : capacity;
}

void workers_lead(struct workers *w, uint64_t begun)
{
	struct namespace_totals totals;

	namespace_totals(w->o.tree(w->o.owner), &totals);
	w->table.epoch = w->epoch = begun << EPOCH_SHIFT;
	w->revocations = w->epoch; /* differs from the previous leader's */
	w->table.last_id = (uint32_t)totals.workers;
}

bool workers_is_earlier_term(const struct workers *w, uint64_t epoch)
{
	return epoch && epoch >> EPOCH_SHIFT < w->epoch >> EPOCH_SHIFT;
}

static void new_epoch(struct workers *w)
{
	const struct worker_info *info;
	size_t i;

	w->table.epoch = ++w->epoch;
	w->live = mem_resize(w->live, w->table.n + 1, sizeof(*w->live));
	w->n_live = w->n_restarting = 0;
	for (i = 0; i < w->n; i++)
		if (w->at[i]->live)
			w->live[w->n_live++] = (struct placement_worker){
				w->at[i]->id,
				w->at[i]->domain.zone,
				workers_weight(w->at[i]),
			};
	for (i = 0; i < w->table.n; i++) {
		info = &w->table.at[i]->info;
		if (info->restarting)
			w->live[w->n_live + w->n_restarting++] =
				(struct placement_worker){
					info->id,
					placement_label(info->zone.ptr,
							info->zone.len),
					info->capacity
				};
	}
	metric_set(METRIC_workers_live, w->n_live);
	if (w->o.changed)
		w->o.changed(w->o.owner);
}

struct worker_set workers_set(const struct workers *w)
{
	return (struct worker_set){ w->epoch, w->live, w->n_live };
}

struct worker_set workers_homes(const struct workers *w)
{
	return (struct worker_set){ w->epoch, w->live,
				    w->n_live + w->n_restarting };
}

/* Stores an entry.  One that is restarting gets its whole time from now on. */
static void put_entry(struct workers *w, const struct worker_info *info)
{
	struct worker_entry *e = worker_table_put(&w->table, info);

	e->changed_ms = loop_now_ms(w->o.loop);
	e->restart_end_ms = awake_clock_ms(w->o.clock) + e->info.restart_ms;
	e->stopped &= !e->info.live;
	if (w->table.last_id < e->info.id)
		w->table.last_id = e->info.id;
}

/* Stores the worker's entry for the next epoch.  An inherited entry that is
 * still right keeps its epoch. */
static void put_worker(const struct known_worker *k, bool restarting)
{
	schema_str *addresses =
		mem_array(k->n_addresses + 1, sizeof(*addresses));
	const struct worker_entry *old = worker_table_get(&k->w->table, k->id);
	const struct worker_info info = {
		.id = k->id,
		.addresses = { addresses, k->n_addresses },
		.host = { k->host, strlen(k->host) },
		.zone = { k->zone, strlen(k->zone) },
		.capacity = workers_weight(k),
		.live = k->live,
		.node = k->node,
		.changed = k->w->epoch + 1,
		.restart_ms = k->restart_ms,
		.restarting = restarting,
		.pool = k->pool,
	};

	for (size_t i = 0; i < k->n_addresses; i++)
		addresses[i] = (schema_str){ k->addresses[i],
					     strlen(k->addresses[i]) };
	if (!old || old->hash != worker_entry_hash(&info))
		put_entry(k->w, &info);
	free(addresses);
}

void epochs_publish(struct known_worker *k, bool restarting)
{
	put_worker(k, restarting);
	new_epoch(k->w);
}

/* Marks an entry as not live, for the next epoch. */
static void put_absent(struct workers *w, const struct worker_entry *e,
		       bool restarting)
{
	struct worker_info info = e->info;

	info.live = false;
	info.restarting = restarting;
	info.changed = w->epoch + 1;
	put_entry(w, &info);
}

/* ---- restarts ---- */

bool workers_is_restarting(const struct workers *w, uint32_t id)
{
	const struct worker_entry *e = worker_table_get(&w->table, id);

	return e && e->info.restarting;
}

void epochs_end_restart(struct workers *w, uint32_t id)
{
	if (!workers_is_restarting(w, id))
		return;
	put_absent(w, worker_table_get(&w->table, id), false);
	new_epoch(w);
}

void epochs_expire_restarts(struct workers *w)
{
	const uint64_t now_ms = awake_clock_ms(w->o.clock);
	const struct worker_entry *e;
	bool changed = false;

	for (unsigned i = 0; i < w->n_restarting; i++) {
		e = worker_table_get(&w->table, w->live[w->n_live + i].id);
		if (now_ms < e->restart_end_ms)
			continue;
		log_warn("stopped worker has not returned",
			 "worker=%" PRIu32 " waited_ms=%" PRIu64
			 " effect=\"its blocks get new homes\"",
			 e->info.id, e->info.restart_ms);
		put_absent(w, e, false);
		changed = true;
	}
	if (changed)
		new_epoch(w);
}

/* ---- failover ---- */

static bool is_retired(const struct workers *w, uint32_t id)
{
	return namespace_worker_retired(w->o.tree(w->o.owner), id);
}

static void inherit_registered(struct known_worker *k,
			       const struct worker_info *info)
{
	struct worker_entry *e = worker_table_get(&k->w->table, k->id);

	if (!k->live)
		return;
	if (k->weight == k->capacity) { /* it may have restarted meanwhile */
		k->weight = epochs_steady_weight(info->capacity, k->capacity);
		put_worker(k, false);
	}
	if (info->changed && e->hash == worker_entry_hash(info))
		e->info.changed = info->changed;
}

void workers_inherit(struct workers *w, const struct workers_reply *set)
{
	const struct worker_info *info;
	struct known_worker *k;

	for (size_t i = 0; i < set->workers.n; i++) {
		info = &set->workers.at[i];
		k = workers_get(w, info->id);
		if (k) {
			inherit_registered(k, info);
			continue;
		}
		if (!info->id || info->id > w->table.last_id)
			continue;
		/* Workers that left before the previous term are forgotten. */
		if (worker_entry_hash(info) ||
		    worker_table_get(&w->table, info->id) || !info->changed ||
		    info->changed >> EPOCH_SHIFT == set->epoch >> EPOCH_SHIFT)
			put_entry(w, info);
		if (info->restarting && !info->live)
			worker_table_get(&w->table, info->id)->stopped = true;
		if (info->restarting && is_retired(w, info->id))
			put_absent(w, worker_table_get(&w->table, info->id),
				   false);
	}
	new_epoch(w);
}

/* Such a worker may have announced a restart too late for the others to learn
 * of it. */
void workers_give_up_missing(struct workers *w)
{
	const struct worker_entry *e;
	bool changed = false;

	for (size_t i = 0; i < w->table.n; i++) {
		e = w->table.at[i];
		if (!e->info.live || workers_get(w, e->info.id))
			continue;
		put_absent(w, e,
			   e->info.restart_ms && !is_retired(w, e->info.id));
		changed = true;
	}
	if (changed)
		new_epoch(w);
}
