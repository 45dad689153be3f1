/*
 * Drops the drafts that nobody needs.
 *
 * When all goes well: a draft is noted when its writer closes it, and again
 * when the master says that it may be spare.  What is noted is asked about, one
 * call at a time.  A draft goes if the answer says so, and if it was closed
 * before the question and has not been touched since: then no commit of it can
 * have come after the master looked.
 *
 * What can fail: the call, which is made again after the next heartbeat; and
 * the master's word that a draft is spare.  So all drafts are noted now and
 * then, the more seldom the more there are.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "worker/write/draft.h"
#include "worker/write/drafts.h"

#define GATHER_MS  20 /* for more drafts to ask about with the first */
#define CROWDED_MS 500

/* Between two sweeps: at least, and for each draft. */
#define SWEEP_MS      10000
#define SWEEP_EACH_MS 3
/* A master that asks for sweeps gets so many drafts a millisecond. */
#define SWEPT_A_MS 20

struct noted {
	struct list link;
	uint64_t draft;
};

static void keeping_ask(struct drafts *drafts, bool crowded);

static void note(struct keeping *k, uint64_t draft)
{
	struct noted *n;

	if (map_get(&k->noted, draft))
		return;
	n = mem_alloc(sizeof(*n));
	n->draft = draft;
	map_put(&k->noted, draft, n);
	list_push_back(&k->queue, &n->link);
}

static void on_soon(struct timer *t)
{
	keeping_ask(container_of(t, struct drafts, keeping.soon), false);
}

static void ask_soon(struct drafts *drafts)
{
	struct keeping *k = &drafts->keeping;

	if (!k->stopped && !k->asked && !list_empty(&k->queue) &&
	    list_empty(&k->soon.link))
		loop_timer_start(drafts->loop, &k->soon,
				 k->noted.used < KEEP_DRAFTS_MAX ? GATHER_MS
								 : 0,
				 on_soon);
}

void keeping_note(struct drafts *drafts, uint64_t draft)
{
	note(&drafts->keeping, draft);
	ask_soon(drafts);
}

static bool is_as_asked(const struct drafts *drafts,
			const struct draft_state *then)
{
	struct draft_state now;

	return !then->open && drafts_get(drafts, then->draft, &now) &&
	       !now.open && now.touched_ms == then->touched_ms &&
	       now.sealed == then->sealed;
}

/* The answer has them in the order of the question. */
static void drop_unneeded(struct drafts *drafts, const struct keep_reply *r)
{
	const struct keeping *k = &drafts->keeping;
	const struct file_info *as;
	const struct draft_info *d;
	size_t i, next = 0, cached = 0;

	for (i = 0; i < k->n_asked && next < r->unneeded.n; i++) {
		d = &r->unneeded.at[next];
		if (d->draft != k->asked[i].draft)
			continue;
		next++;
		as = d->id && cached < r->cached.n ? &r->cached.at[cached++]
						   : NULL;
		if (is_as_asked(drafts, &k->asked[i]))
			drafts_drop(drafts, d->draft, d->mark, as);
	}
}

static void on_kept(struct cluster_call *call, int code, const void *reply)
{
	struct drafts *drafts = container_of(call, struct drafts, keeping.call);
	struct keeping *k = &drafts->keeping;
	size_t i;

	if (!code && !k->stopped)
		drop_unneeded(drafts, reply);
	for (i = 0; code && i < k->n_asked; i++)
		note(k, k->asked[i].draft);
	free(k->asked);
	k->asked = NULL;
	if (!code)
		ask_soon(drafts);
}

/* Takes the first of those that are noted; the caller frees the result. */
static struct draft_info *take_noted(struct drafts *drafts)
{
	struct keeping *k = &drafts->keeping;
	const size_t max = k->noted.used < KEEP_DRAFTS_MAX ? k->noted.used
							   : KEEP_DRAFTS_MAX;
	struct draft_info *infos = mem_array(max + 1, sizeof(*infos));
	struct draft_state *st;
	struct noted *n;
	size_t i;

	k->asked = mem_array(max + 1, sizeof(*k->asked));
	k->n_asked = 0;
	for (i = 0; i < max; i++) {
		n = list_entry(list_pop_front(&k->queue), struct noted, link);
		map_remove(&k->noted, n->draft);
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

static void keeping_ask(struct drafts *drafts, bool crowded)
{
	struct keeping *k = &drafts->keeping;
	struct keep_request req = {
		.cluster = { store_cluster(drafts->store), 16 },
		.worker = drafts->env->id,
		.crowded = crowded,
	};
	struct draft_info *infos;

	if (k->stopped || k->asked || !req.worker ||
	    (!crowded && list_empty(&k->queue)))
		return;
	infos = take_noted(drafts);
	req.drafts = (schema_draft_info_array){ infos, k->n_asked };
	if (crowded)
		k->crowded_ms = loop_now_ms(drafts->loop);
	cluster_ask(drafts->cluster, &k->call,
		    &(struct cluster_how){ .once = true },
		    RPC_MASTER_METHOD(keep), &req, on_kept);
	free(infos);
}

static void sweep_if_due(struct drafts *drafts)
{
	struct keeping *k = &drafts->keeping;
	struct draft_state *all;
	size_t i;

	if (loop_now_ms(drafts->loop) < k->sweep_ms)
		return;
	all = drafts_list(drafts, &k->n_swept);
	for (i = 0; i < k->n_swept; i++)
		if (!all[i].open || all[i].damaged || k->sweeps_open)
			note(k, all[i].draft);
	free(all);
	k->sweeps_open = false;
	k->swept_ms = loop_now_ms(drafts->loop);
	k->sweep_ms = k->swept_ms + SWEEP_MS + k->n_swept * SWEEP_EACH_MS;
}

void keeping_beat(struct drafts *drafts)
{
	const struct keeping *k = &drafts->keeping;

	sweep_if_due(drafts);
	keeping_ask(drafts, drafts_are_crowded(drafts) &&
				    loop_now_ms(drafts->loop) >=
					    k->crowded_ms + CROWDED_MS);
}

/* An open draft may be the only copy of a file that counts as lost. */
void keeping_registered(struct drafts *drafts)
{
	drafts->keeping.sweep_ms = 0;
	drafts->keeping.sweeps_open = true;
}

void serve_drafts_spare(struct drafts *drafts, struct rpc_call *call,
			const struct drafts_spare_request *req)
{
	struct keeping *k = &drafts->keeping;
	const uint64_t soonest_ms = k->swept_ms + k->n_swept / SWEPT_A_MS;
	struct draft_state st;
	size_t i;

	for (i = 0; i < req->drafts.n; i++)
		if (drafts_get(drafts, req->drafts.at[i], &st) && !st.open)
			note(k, st.draft);
	if (req->all && soonest_ms < k->sweep_ms) {
		k->sweep_ms = soonest_ms;
		sweep_if_due(drafts);
	}
	ask_soon(drafts);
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

void keeping_start(struct drafts *drafts)
{
	map_init(&drafts->keeping.noted);
	list_init(&drafts->keeping.queue);
	list_init(&drafts->keeping.soon.link);
}

void keeping_stop(struct drafts *drafts)
{
	drafts->keeping.stopped = true;
	loop_timer_stop(&drafts->keeping.soon);
}

void keeping_close(struct drafts *drafts)
{
	struct list *link;

	keeping_stop(drafts);
	while ((link = list_pop_front(&drafts->keeping.queue)))
		free(list_entry(link, struct noted, link));
	map_close(&drafts->keeping.noted);
}
