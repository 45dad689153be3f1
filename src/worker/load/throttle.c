/* Implements throttle.h: limits the fetches of load jobs while clients read,
 * and those from a file server at all times. */

#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "runtime/threads/workpool_elastic.h"
#include "worker/load/loads.h"

/* How often waiting loads check whether the readers have finished. */
#define RECHECK_MS 100

/* So many slots do not wait for the storage's window. */
#define SLOTS_MIN 16
/* Readers keep a quarter of the connections that a storage usually has. */
#define SLOTS_MAX 384

/* Exists while the mount has slots that are taken or waiting. */
struct throttle_mount {
	struct list link; /* in throttle.mounts */
	uint32_t id;
	struct list taken, waiting;
	unsigned n_taken;
	uint64_t taken_bytes;
};

void throttle_open(struct loads *loads)
{
	list_init(&loads->throttle.mounts);
	list_init(&loads->throttle.recheck.link);
}

void throttle_note_reader(struct loads *loads, uint64_t ms)
{
	const uint64_t until_ms = loop_now_ms(loads->loop) + ms;

	if (loads->throttle.readers_until_ms < until_ms)
		loads->throttle.readers_until_ms = until_ms;
}

bool throttle_has_readers(const struct loads *loads)
{
	return !loads->env->stopping &&
	       loop_now_ms(loads->loop) < loads->throttle.readers_until_ms;
}

static struct throttle_mount *throttle_mount(struct throttle *th, uint32_t id)
{
	struct throttle_mount *m;

	for (struct list *l = th->mounts.next; l != &th->mounts; l = l->next) {
		m = list_entry(l, struct throttle_mount, link);
		if (m->id == id)
			return m;
	}
	m = mem_alloc(sizeof(*m));
	m->id = id;
	list_init(&m->taken);
	list_init(&m->waiting);
	list_push_back(&th->mounts, &m->link);
	return m;
}

/* A slot outlasts its fetch while the disk is written, and a fetch from a peer
 * is not in the window at all.  So the slots themselves are limited too. */
static bool throttle_is_in_window(const struct loads *loads,
				  const struct throttle_mount *m)
{
	const struct storage_window *w =
		&mount_traffic(loads->fetcher->mounts, m->id)->reads;

	return m->n_taken < SLOTS_MAX && storage_window_has_room(w) &&
	       most(m->taken_bytes, m->n_taken * STORAGE_REQUEST_MIN) <
		       storage_window_size(w);
}

/* A file server never refuses requests as too many, and has other users. */
static bool throttle_server_is_busy(const struct loads *loads, uint32_t id)
{
	const struct open_mount *m =
		map_get(&loads->fetcher->mounts->by_id, id);

	return m && m->local && !loads->env->stopping &&
	       workpool_is_wide(m->ufs->env.pool) &&
	       !storage_window_has_room(
		       &mount_traffic(loads->fetcher->mounts, id)->reads);
}

/* A mount may use half of max_fetching, and its loads get half of that. */
static bool throttle_has_slot(const struct loads *loads,
			      const struct throttle_mount *m)
{
	const bool fits =
		m->n_taken < SLOTS_MIN || throttle_is_in_window(loads, m);

	if (!throttle_has_readers(loads))
		return fits || !throttle_server_is_busy(loads, m->id);
	return !m->n_taken ||
	       (fits && m->taken_bytes < loads->max_fetching / 4);
}

static void throttle_grant(struct throttle_mount *m, struct throttle_slot *slot)
{
	slot->taken = true;
	list_push_back(&m->taken, &slot->link);
	m->n_taken++;
	m->taken_bytes += slot->bytes;
}

/* Returns a mount with waiters, preferably one with a free slot, or NULL. */
static struct throttle_mount *throttle_next(const struct loads *loads)
{
	const struct list *all = &loads->throttle.mounts;
	struct throttle_mount *m, *full = NULL;

	for (struct list *l = all->next; l != all; l = l->next) {
		m = list_entry(l, struct throttle_mount, link);
		if (list_empty(&m->waiting))
			continue;
		if (throttle_has_slot(loads, m))
			return m;
		full = m;
	}
	return full;
}

static void throttle_on_timer(struct timer *t);

static void throttle_schedule(struct loads *loads)
{
	const struct throttle_mount *m = throttle_next(loads);

	loop_timer_stop(&loads->throttle.recheck);
	if (m)
		loop_timer_start(loads->loop, &loads->throttle.recheck,
				 throttle_has_slot(loads, m) ? 0 : RECHECK_MS,
				 throttle_on_timer);
}

static void throttle_on_timer(struct timer *t)
{
	struct loads *loads = container_of(t, struct loads, throttle.recheck);
	struct throttle_mount *m;
	struct throttle_slot *slot;

	while ((m = throttle_next(loads)) && throttle_has_slot(loads, m)) {
		slot = list_entry(m->waiting.next, struct throttle_slot, link);
		list_remove(&slot->link);
		throttle_grant(m, slot);
		slot->begin(slot);
	}
	throttle_schedule(loads);
}

bool throttle_take(struct loads *loads, struct throttle_slot *slot)
{
	struct throttle_mount *m =
		throttle_mount(&loads->throttle, slot->mount);

	if (list_empty(&m->waiting) && throttle_has_slot(loads, m)) {
		throttle_grant(m, slot);
		return true;
	}
	metric_add(METRIC_load_yields, 1);
	slot->taken = false;
	list_push_back(&m->waiting, &slot->link);
	throttle_schedule(loads);
	return false;
}

void throttle_release(struct loads *loads, struct throttle_slot *slot)
{
	struct throttle_mount *m;

	if (list_empty(&slot->link))
		return;
	m = throttle_mount(&loads->throttle, slot->mount);
	list_remove(&slot->link);
	if (slot->taken) {
		m->n_taken--;
		m->taken_bytes -= slot->bytes;
	}
	if (!m->n_taken && list_empty(&m->waiting)) {
		list_remove(&m->link);
		free(m);
	}
	throttle_schedule(loads);
}
