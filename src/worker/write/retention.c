/*
 * Drops the drafts (the bytes of written files) that are no longer needed.
 *
 * A draft is queued when its writer closes it, and again when the master hints
 * that it may be reclaimable.  Queued drafts are sent to the master, one call
 * at a time.  A draft is dropped if the reply allows it, and if it was closed
 * before the call and has not changed since.  This ensures that no commit of it
 * can have arrived after the master's check.
 *
 * Failures: a failed call is retried after the next heartbeat.  A hint from the
 * master can be lost, so a periodic sweep queues all drafts.  Its interval
 * grows with their number.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "store/verify/removals.h"
#include "worker/write/draft.h"
#include "worker/write/drafts.h"

#define BATCH_MS   20 /* delay that batches drafts into one call */
#define CROWDED_MS 500

/* Interval between sweeps: a minimum, plus a time per draft. */
#define SWEEP_MS      10000
#define SWEEP_EACH_MS 3
/* Limit, in drafts per millisecond, on sweeps that the master requests. */
#define SWEPT_PER_MS 20

struct queued_draft {
	struct list link;
	uint64_t draft;
};

static void retention_send_batch(struct drafts *drafts, bool crowded);

static void enqueue(struct draft_retention *k, uint64_t draft)
{
	struct queued_draft *n;

	if (map_get(&k->queued, draft))
		return;
	n = mem_alloc(sizeof(*n));
	n->draft = draft;
	map_put(&k->queued, draft, n);
	list_push_back(&k->queue, &n->link);
}

static void on_batch_due(struct timer *t)
{
	retention_send_batch(
		container_of(t, struct drafts, retention.batch_timer), false);
}

static void schedule_batch(struct drafts *drafts)
{
	struct draft_retention *k = &drafts->retention;

	if (!k->stopped && !k->asked && !list_empty(&k->queue) &&
	    list_empty(&k->batch_timer.link))
		loop_timer_start(drafts->loop, &k->batch_timer,
				 k->queued.used < KEEP_DRAFTS_MAX ? BATCH_MS
								  : 0,
				 on_batch_due);
}

void draft_retention_queue(struct drafts *drafts, uint64_t draft)
{
	enqueue(&drafts->retention, draft);
	schedule_batch(drafts);
}

static bool is_unchanged(const struct drafts *drafts,
			 const struct draft_state *then)
{
	struct draft_state now;

	return !then->open && drafts_get(drafts, then->draft, &now) &&
	       !now.open && now.touched_ms == then->touched_ms &&
	       now.sealed == then->sealed;
}

/* The reply lists drafts in the order of the request. */
static void drop_unneeded(struct drafts *drafts, const struct keep_reply *r)
{
	const struct draft_retention *k = &drafts->retention;
	const struct file_info *as;
	const struct draft_info *d;
	size_t i, next = 0, cached = 0;

	for (i = 0; i < r->removed.n; i++) {
		struct worker_draft *open =
			map_get(&drafts->by_id, r->removed.at[i]);

		if (open)
			open->file_removed = true;
	}
	for (i = 0; i < k->n_asked && next < r->unneeded.n; i++) {
		d = &r->unneeded.at[next];
		if (d->draft != k->asked[i].draft)
			continue;
		next++;
		as = d->id && cached < r->cached.n ? &r->cached.at[cached++]
						   : NULL;
		if (is_unchanged(drafts, &k->asked[i]))
			drafts_drop(drafts, d->draft, d->mark, as);
	}
}

static void on_keep_reply(struct cluster_call *call, int code,
			  const void *reply)
{
	struct drafts *drafts =
		container_of(call, struct drafts, retention.call);
	struct draft_retention *k = &drafts->retention;
	size_t i;

	if (!code && !k->stopped)
		drop_unneeded(drafts, reply);
	for (i = 0; code && i < k->n_asked; i++)
		enqueue(k, k->asked[i].draft);
	free(k->asked);
	k->asked = NULL;
	if (!code)
		schedule_batch(drafts);
}

/* Dequeues one batch of drafts.  The caller frees the result. */
static struct draft_info *dequeue_batch(struct drafts *drafts)
{
	struct draft_retention *k = &drafts->retention;
	const size_t max = k->queued.used < KEEP_DRAFTS_MAX ? k->queued.used
							    : KEEP_DRAFTS_MAX;
	struct draft_info *infos = mem_array(max + 1, sizeof(*infos));
	struct draft_state *st;
	struct queued_draft *n;
	size_t i;

	k->asked = mem_array(max + 1, sizeof(*k->asked));
	k->n_asked = 0;
	for (i = 0; i < max; i++) {
		n = list_entry(list_pop_front(&k->queue), struct queued_draft,
			       link);
		map_remove(&k->queued, n->draft);
		st = &k->asked[k->n_asked];
		if (drafts_get(drafts, n->draft, st))
			infos[k->n_asked++] = (struct draft_info){
				.draft = st->draft,
				.ino = st->ino,
				.mark = st->sealed,
				.damaged = st->damaged,
				.open = st->open,
			};
		free(n);
	}
	return infos;
}

static void retention_send_batch(struct drafts *drafts, bool crowded)
{
	struct draft_retention *k = &drafts->retention;
	struct keep_request req = {
		.cluster = { store_cluster(drafts->store), 16 },
		.worker = drafts->env->id,
		.crowded = crowded,
	};
	struct draft_info *infos;

	if (k->stopped || k->asked || !req.worker ||
	    (!crowded && list_empty(&k->queue)))
		return;
	infos = dequeue_batch(drafts);
	req.drafts = (schema_draft_info_array){ infos, k->n_asked };
	if (crowded)
		k->crowded_ms = loop_now_ms(drafts->loop);
	cluster_send(drafts->cluster, &k->call,
		     &(struct cluster_call_options){ .once = true },
		     RPC_MASTER_METHOD(keep), &req, on_keep_reply);
	free(infos);
}

static void sweep_if_due(struct drafts *drafts)
{
	struct draft_retention *k = &drafts->retention;
	const uint64_t removed = store_removed_drafts(drafts->store);
	struct draft_state *all;
	size_t i;

	if (loop_now_ms(drafts->loop) < k->sweep_ms && removed == k->removed)
		return;
	k->removed = removed;
	all = drafts_list(drafts, &k->n_swept);
	for (i = 0; i < k->n_swept; i++)
		if (!all[i].open || all[i].damaged || k->sweeps_open)
			enqueue(k, all[i].draft);
	free(all);
	k->sweeps_open = false;
	k->swept_ms = loop_now_ms(drafts->loop);
	k->sweep_ms = k->swept_ms + SWEEP_MS + k->n_swept * SWEEP_EACH_MS;
}

void draft_retention_heartbeat(struct drafts *drafts)
{
	const struct draft_retention *k = &drafts->retention;

	sweep_if_due(drafts);
	retention_send_batch(drafts,
			     drafts_are_low_on_space(drafts) &&
				     loop_now_ms(drafts->loop) >=
					     k->crowded_ms + CROWDED_MS);
}

/* An open draft may be the only replica of a file that the master considers
 * lost. */
void draft_retention_registered(struct drafts *drafts)
{
	drafts->retention.sweep_ms = 0;
	drafts->retention.sweeps_open = true;
}

void serve_drafts_spare(struct drafts *drafts, struct rpc_call *call,
			const struct drafts_spare_request *req)
{
	struct draft_retention *k = &drafts->retention;
	const uint64_t soonest_ms = k->swept_ms + k->n_swept / SWEPT_PER_MS;
	struct draft_state st;
	size_t i;

	for (i = 0; i < req->drafts.n; i++)
		if (drafts_get(drafts, req->drafts.at[i], &st) && !st.open)
			enqueue(k, st.draft);
	if (req->all && soonest_ms < k->sweep_ms) {
		k->sweep_ms = soonest_ms;
		sweep_if_due(drafts);
	}
	schedule_batch(drafts);
	rpc_reply(call, &(struct drafts_spare_reply){ true });
}

static uint64_t count_open(const struct drafts *drafts)
{
	size_t n, i;
	struct draft_state *all = drafts_list(drafts, &n);
	uint64_t open = spills_count(drafts);

	for (i = 0; i < n; i++)
		open += all[i].open;
	free(all);
	return open;
}

void serve_drafts_lacking(struct drafts *drafts, struct rpc_call *call,
			  const struct drafts_lacking_request *req)
{
	struct draft_info *lacking =
		mem_array(req->drafts.n + 1, sizeof(*lacking));
	struct drafts_lacking_reply reply = { .lacking.at = lacking };
	const struct draft_info *d;
	struct draft_state st;
	size_t i;

	for (i = 0; i < req->drafts.n; i++) {
		d = &req->drafts.at[i];
		if (!drafts_get(drafts, d->draft, &st) || st.damaged ||
		    st.sealed < d->mark)
			lacking[reply.lacking.n++] = *d;
	}
	if (req->count)
		reply.open = count_open(drafts);
	rpc_reply(call, &reply);
	free(lacking);
}

void draft_retention_init(struct drafts *drafts)
{
	map_init(&drafts->retention.queued);
	list_init(&drafts->retention.queue);
	list_init(&drafts->retention.batch_timer.link);
}

void draft_retention_stop(struct drafts *drafts)
{
	drafts->retention.stopped = true;
	loop_timer_stop(&drafts->retention.batch_timer);
}

void draft_retention_close(struct drafts *drafts)
{
	struct list *link;

	draft_retention_stop(drafts);
	while ((link = list_pop_front(&drafts->retention.queue)))
		free(list_entry(link, struct queued_draft, link));
	map_close(&drafts->retention.queued);
}
