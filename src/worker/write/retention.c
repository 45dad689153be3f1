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
#include "worker/state.h"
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

static void keeping_ask(struct worker *w, bool crowded);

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
	keeping_ask(container_of(t, struct worker, keeping.soon), false);
}

static void ask_soon(struct worker *w)
{
	struct keeping *k = &w->keeping;

	if (!k->stopped && !k->asked && !list_empty(&k->queue) &&
	    list_empty(&k->soon.link))
		loop_timer_start(w->loop, &k->soon,
				 k->noted.used < KEEP_DRAFTS_MAX ? GATHER_MS
								 : 0,
				 on_soon);
}

void keeping_note(struct worker *w, uint64_t draft)
{
	note(&w->keeping, draft);
	ask_soon(w);
}

static bool is_as_asked(const struct worker *w, const struct draft_state *then)
{
	struct draft_state now;

	return !then->open && drafts_get(w, then->draft, &now) && !now.open &&
	       now.touched_ms == then->touched_ms && now.sealed == then->sealed;
}

/* The answer has them in the order of the question. */
static void drop_unneeded(struct worker *w, const struct keep_reply *r)
{
	const struct keeping *k = &w->keeping;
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
		if (is_as_asked(w, &k->asked[i]))
			drafts_drop(w, d->draft, d->mark, as);
	}
}

static void on_kept(struct cluster_call *call, int code, const void *reply)
{
	struct worker *w = container_of(call, struct worker, keeping.call);
	struct keeping *k = &w->keeping;
	size_t i;

	if (!code && !k->stopped)
		drop_unneeded(w, reply);
	for (i = 0; code && i < k->n_asked; i++)
		note(k, k->asked[i].draft);
	free(k->asked);
	k->asked = NULL;
	if (!code)
		ask_soon(w);
}

/* Takes the first of those that are noted; the caller frees the result. */
static struct draft_info *take_noted(struct worker *w)
{
	struct keeping *k = &w->keeping;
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
		if (drafts_get(w, n->draft, st))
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

static void keeping_ask(struct worker *w, bool crowded)
{
	struct keeping *k = &w->keeping;
	struct keep_request req = {
		.cluster = { store_cluster(w->store), 16 },
		.worker = w->control.id,
		.crowded = crowded,
	};
	struct draft_info *infos;

	if (k->stopped || k->asked || !req.worker ||
	    (!crowded && list_empty(&k->queue)))
		return;
	infos = take_noted(w);
	req.drafts = (schema_draft_info_array){ infos, k->n_asked };
	if (crowded)
		k->crowded_ms = loop_now_ms(w->loop);
	cluster_ask(&w->cluster, &k->call,
		    &(struct cluster_how){ .once = true },
		    RPC_MASTER_METHOD(keep), &req, on_kept);
	free(infos);
}

static void sweep_if_due(struct worker *w)
{
	struct keeping *k = &w->keeping;
	struct draft_state *all;
	size_t i;

	if (loop_now_ms(w->loop) < k->sweep_ms)
		return;
	all = drafts_list(w, &k->n_swept);
	for (i = 0; i < k->n_swept; i++)
		if (!all[i].open || all[i].damaged || k->sweeps_open)
			note(k, all[i].draft);
	free(all);
	k->sweeps_open = false;
	k->swept_ms = loop_now_ms(w->loop);
	k->sweep_ms = k->swept_ms + SWEEP_MS + k->n_swept * SWEEP_EACH_MS;
}

void keeping_beat(struct worker *w)
{
	const struct keeping *k = &w->keeping;

	sweep_if_due(w);
	keeping_ask(w,
		    drafts_are_crowded(w) &&
			    loop_now_ms(w->loop) >= k->crowded_ms + CROWDED_MS);
}

/* An open draft may be the only copy of a file that counts as lost. */
void keeping_registered(struct worker *w)
{
	w->keeping.sweep_ms = 0;
	w->keeping.sweeps_open = true;
}

void serve_drafts_spare(void *role, struct rpc_call *call, const void *request)
{
	const struct drafts_spare_request *req = request;
	struct worker *w = role;
	struct keeping *k = &w->keeping;
	const uint64_t soonest_ms = k->swept_ms + k->n_swept / SWEPT_A_MS;
	struct draft_state st;
	size_t i;

	for (i = 0; i < req->drafts.n; i++)
		if (drafts_get(w, req->drafts.at[i], &st) && !st.open)
			note(k, st.draft);
	if (req->all && soonest_ms < k->sweep_ms) {
		k->sweep_ms = soonest_ms;
		sweep_if_due(w);
	}
	ask_soon(w);
	rpc_reply(call, &(struct drafts_spare_reply){ true });
}

static uint64_t count_open(const struct worker *w)
{
	size_t n, i;
	struct draft_state *all = drafts_list(w, &n);
	uint64_t open = spills_count(w);

	for (i = 0; i < n; i++)
		open += all[i].open;
	free(all);
	return open;
}

void serve_drafts_lacking(void *role, struct rpc_call *call,
			  const void *request)
{
	const struct drafts_lacking_request *req = request;
	struct draft_info *lacking =
		mem_array(req->drafts.n + 1, sizeof(*lacking));
	struct drafts_lacking_reply reply = { .lacking.at = lacking };
	const struct worker *w = role;
	const struct draft_info *d;
	struct draft_state st;
	size_t i;

	for (i = 0; i < req->drafts.n; i++) {
		d = &req->drafts.at[i];
		if (!drafts_get(w, d->draft, &st) || st.damaged ||
		    st.sealed < d->mark)
			lacking[reply.lacking.n++] = *d;
	}
	if (req->count)
		reply.open = count_open(w);
	rpc_reply(call, &reply);
	free(lacking);
}

void keeping_start(struct worker *w)
{
	map_init(&w->keeping.noted);
	list_init(&w->keeping.queue);
	list_init(&w->keeping.soon.link);
}

void keeping_stop(struct worker *w)
{
	w->keeping.stopped = true;
	loop_timer_stop(&w->keeping.soon);
}

void keeping_close(struct worker *w)
{
	struct list *link;

	keeping_stop(w);
	while ((link = list_pop_front(&w->keeping.queue)))
		free(list_entry(link, struct noted, link));
	map_close(&w->keeping.noted);
}
