/*
 * Queues policy updates for each worker, and sends them with the call `heed`.
 */

#include "master/workers/policy_updates.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "core/namespace/rules.h"

#define LOG_MODULE "master"
#include "runtime/log.h"

#define A_TURN      2000 /* inodes or files visited per loop iteration */
#define A_CALL      1000 /* files */
#define HEED_MS     30000
#define SOON_MS     10 /* first backoff after a failed call */
#define AGAIN_MS    1000
#define HOLDERS_MAX 64
/* A file that is reported within this time after a change may have outdated
 * policies. */
#define INFO_MS 60000

/* The pending updates for one worker. */
struct heeding {
	struct heeder *h;
	uint32_t worker;
	/* Queued from `first` on; `sent` of them are in flight. */
	uint64_t *files;
	size_t first, n, room, sent;
	/* The cursor for holders_files() while all of the worker's files are
	 * being scanned. */
	uint64_t held;
	bool tours;
	bool tells;    /* it is sending a block report in several parts */
	bool returned; /* it has not reported since it registered */
	/* Whether it must still be notified that some policy has changed, and
	 * whether the call in flight does so. */
	bool others, others_sent;
	bool calling;
	unsigned retries;
	struct rpc_pending pending;
	struct timer again;
};

static const struct namespace *tree(const struct heeder *h)
{
	return h->workers->o.tree(h->workers->o.owner);
}

static struct heeding *heeding_of(struct heeder *h, uint32_t worker)
{
	struct heeding *g;
	size_t i;

	for (i = 0; i < h->n; i++)
		if (h->at[i]->worker == worker)
			return h->at[i];
	g = mem_alloc(sizeof(*g));
	g->h = h;
	g->worker = worker;
	list_init(&g->again.link);
	h->at = mem_resize(h->at, h->n + 1, sizeof(struct heeding *));
	h->at[h->n++] = g;
	return g;
}

static void tell_later(struct heeding *g, uint64_t file)
{
	if (g->n == g->room && g->first > g->n / 2) {
		g->n -= g->first;
		memmove(g->files, g->files + g->first,
			g->n * sizeof(*g->files));
		g->first = 0;
	}
	if (g->n == g->room) {
		g->room = g->room ? 2 * g->room : 64;
		g->files = mem_resize(g->files, g->room, sizeof(*g->files));
	}
	g->files[g->n++] = file;
}

/* ---- calls ---- */

static void send_rules(struct heeding *g);

static void on_again(struct timer *t)
{
	send_rules(container_of(t, struct heeding, again));
}

static void on_heeded(struct rpc_pending *p, int code,
		      const void *reply ATTR_UNUSED)
{
	struct heeding *g = container_of(p, struct heeding, pending);
	struct known_worker *k = workers_get(g->h->workers, g->worker);
	const size_t sent = g->sent;

	g->sent = 0;
	g->calling = false;
	if (g->h->stopped || !k->live)
		return;
	if (!p->answered)
		peer_unreached(&k->peer, p, code);
	if (code && code != -EOPNOTSUPP) { /* -EOPNOTSUPP: an older release */
		log_debug("cannot send policy update",
			  "worker=%" PRIu32 " error=\"%s\"", g->worker,
			  p->err.msg);
		g->others |= g->others_sent;
		loop_timer_start(g->h->loop, &g->again,
				 backoff_ms(g->retries++, SOON_MS, AGAIN_MS),
				 on_again);
		return;
	}
	g->retries = 0;
	g->first += sent;
	send_rules(g);
}

static void send_rules(struct heeding *g)
{
	struct known_worker *k = workers_get(g->h->workers, g->worker);
	struct rules rules[A_CALL];
	struct heed_request req = { .rules.at = rules };
	size_t i;

	if (g->h->stopped || g->calling || (g->first == g->n && !g->others) ||
	    !list_empty(&g->again.link))
		return;
	if (!k || !k->live) { /* it gets a full update when it registers */
		g->first = g->n = 0;
		return;
	}
	g->sent = g->n - g->first < A_CALL ? g->n - g->first : A_CALL;
	for (i = 0; i < g->sent; i++)
		if (namespace_rules(tree(g->h), g->files[g->first + i],
				    &rules[i]))
			rules[i] = (struct rules){ 0 }; /* the file is gone */
	g->calling = true;
	req.others = g->others_sent = g->others;
	g->others = false;
	req.ids.at = g->sent ? g->files + g->first : NULL;
	req.ids.n = req.rules.n = g->sent;
	g->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(g->h->loop) + HEED_MS,
		.fd = -1,
	};
	rpc_call(peer_rpc(&k->peer), RPC_WORKER_METHOD(heed), &g->pending, &req,
		 on_heeded);
}

/* ---- scanning ---- */

static void tell_holders(struct heeder *h, uint64_t file)
{
	uint32_t holders[HOLDERS_MAX];
	unsigned i, n = workers_holders(h->workers, file, holders, HOLDERS_MAX);

	for (i = 0; i < n; i++)
		tell_later(heeding_of(h, holders[i]), file);
}

/* Walks one slice of the changed subtrees.  Returns false when all are done. */
static bool walk_some(struct heeder *h)
{
	struct inode_view v;
	unsigned i;

	for (i = 0; i < A_TURN; i++) {
		if (subtree_next(&h->walk, tree(h), &v)) {
			tell_holders(h, v.file_id);
			continue;
		}
		if (!h->n_changed)
			return false;
		subtree_start(&h->walk, h->changed[--h->n_changed]);
	}
	return true;
}

static bool has_rules(const struct rules *r)
{
	return r->pinned || r->min || r->max || r->never || r->ttl_end_ms ||
	       r->quota;
}

/* Whether a policy has changed in the last `ms`, possibly under another
 * leader. */
static bool changed_within(const struct heeder *h, uint64_t ms)
{
	const struct workers_options *o = &h->workers->o;
	const uint64_t ruled_ms = namespace_ruled_ms(tree(h));

	return ruled_ms && ruled_ms + ms > o->wall_ms(o->owner);
}

/* Queues a reported file if it has policies, or if they may have `changed`. */
static void look_at(struct heeding *g, uint64_t file, bool changed)
{
	struct rules rules;

	if (changed || (namespace_rules(tree(g->h), file, &rules) == 0 &&
			has_rules(&rules)))
		tell_later(g, file);
}

/* Queues one slice of the worker's files.  Files without policies are included,
 * because a policy may have been removed at any time in the past. */
static void tour_some(struct heeding *g)
{
	const struct holders *all = &g->h->workers->o.reports->holders;
	uint64_t files[A_TURN];
	unsigned i, n;

	n = holders_files(all, g->worker, &g->held, files, A_TURN);
	for (i = 0; i < n; i++)
		tell_later(g, files[i]);
	g->tours = g->held != 0;
}

static void on_turn(struct task *turn);

static void post(struct heeder *h)
{
	if (h->posted || h->stopped)
		return;
	h->posted = true;
	loop_post(h->loop, &h->turn, on_turn);
}

static void on_turn(struct task *turn)
{
	struct heeder *h = container_of(turn, struct heeder, turn);
	bool more;
	size_t i;

	h->posted = false;
	if (h->stopped)
		return;
	more = walk_some(h);
	for (i = 0; i < h->n && !more; i++)
		if (h->at[i]->tours) {
			tour_some(h->at[i]);
			more = true;
		}
	for (i = 0; i < h->n; i++)
		send_rules(h->at[i]);
	if (more)
		post(h);
}

void heeder_changed(struct heeder *h, uint64_t id)
{
	size_t i;

	for (i = 0; i < h->workers->n; i++)
		heeding_of(h, h->workers->at[i]->id)->others = true;
	if (h->n_changed == h->changed_room) {
		h->changed_room = h->changed_room ? 2 * h->changed_room : 16;
		h->changed = mem_resize(h->changed, h->changed_room,
					sizeof(*h->changed));
	}
	h->changed[h->n_changed++] = id;
	post(h);
}

static void tour_begin(struct heeding *g)
{
	g->tours = true;
	g->held = 0;
	post(g->h);
}

void heeder_registered(struct heeder *h, uint32_t worker)
{
	struct heeding *g = heeding_of(h, worker);

	if (!namespace_ruled_ms(tree(h)))
		return;
	/* Reset the backoff from calls that failed while it was unreachable. */
	loop_timer_stop(&g->again);
	g->retries = 0;
	g->returned = g->others = true;
	tour_begin(g);
}

/* A large report, such as a full one, is not processed here.  When its last
 * part has arrived, all of the worker's files are scanned in slices. */
void heeder_reported(struct heeder *h, const struct heartbeat_request *req)
{
	const size_t n = req->added.n + req->complete.n;
	struct heeding *g;
	bool changed;
	size_t i;

	if (!namespace_ruled_ms(tree(h)))
		return;
	g = heeding_of(h, req->worker);
	changed = g->returned || req->full || changed_within(h, INFO_MS);
	g->returned = false;
	if (n > A_TURN) {
		g->tells = true;
		return;
	}
	if (g->tells) {
		g->tells = false;
		tour_begin(g);
		return;
	}
	for (i = 0; i < n; i++)
		look_at(g,
			i < req->added.n ? req->added.at[i]
					 : req->complete.at[i - req->added.n],
			changed);
	if (n)
		post(h);
}

/* ---- lifecycle ---- */

void heeder_init(struct heeder *h, struct loop *loop, struct workers *workers)
{
	*h = (struct heeder){ .loop = loop, .workers = workers };
}

void heeder_stop(struct heeder *h)
{
	size_t i;

	h->stopped = true;
	for (i = 0; i < h->n; i++)
		loop_timer_stop(&h->at[i]->again);
}

bool heeder_idle(const struct heeder *h)
{
	size_t i;

	for (i = 0; i < h->n; i++)
		if (h->at[i]->calling)
			return false;
	return !h->posted;
}

void heeder_close(struct heeder *h)
{
	size_t i;

	for (i = 0; i < h->n; i++) {
		free(h->at[i]->files);
		free(h->at[i]);
	}
	free(h->at);
	free(h->changed);
	subtree_end(&h->walk);
}
