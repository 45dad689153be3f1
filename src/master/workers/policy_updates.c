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

#define SLICE           2000 /* inodes or files visited per loop iteration */
#define FILES_PER_CALL  1000 /* files */
#define CALL_TIMEOUT_MS 30000
#define RETRY_FIRST_MS  10 /* first backoff after a failed call */
#define RETRY_MAX_MS    1000
#define HOLDERS_MAX     64
/* A file that is reported within this time after a change may have outdated
 * policies. */
#define INFO_MS 60000

/* The pending updates for one worker. */
struct worker_updates {
	struct policy_updater *u;
	uint32_t worker;
	/* Queued from `first` on; `sent` of them are in flight. */
	uint64_t *files;
	size_t first, n, capacity, sent;
	/* The cursor for holders_files() while all of the worker's files are
	 * being scanned. */
	uint64_t cursor;
	bool scanning;
	bool in_large_report; /* it is sending a block report in several parts
			       */
	bool returned;        /* it has not reported since it registered */
	/* Whether it must still be notified that some policy has changed, and
	 * whether the call in flight does so. */
	bool others, others_sent;
	bool calling;
	unsigned retries;
	struct rpc_pending pending;
	struct timer retry;
};

static const struct namespace *tree(const struct policy_updater *u)
{
	return u->workers->o.tree(u->workers->o.owner);
}

static struct worker_updates *updates_of(struct policy_updater *u,
					 uint32_t worker)
{
	struct worker_updates *w;
	size_t i;

	for (i = 0; i < u->n; i++)
		if (u->at[i]->worker == worker)
			return u->at[i];
	w = mem_alloc(sizeof(*w));
	w->u = u;
	w->worker = worker;
	list_init(&w->retry.link);
	u->at = mem_resize(u->at, u->n + 1, sizeof(struct worker_updates *));
	u->at[u->n++] = w;
	return w;
}

static void queue_file(struct worker_updates *w, uint64_t file)
{
	if (w->n == w->capacity && w->first > w->n / 2) {
		w->n -= w->first;
		memmove(w->files, w->files + w->first,
			w->n * sizeof(*w->files));
		w->first = 0;
	}
	if (w->n == w->capacity) {
		w->capacity = w->capacity ? 2 * w->capacity : 64;
		w->files = mem_resize(w->files, w->capacity, sizeof(*w->files));
	}
	w->files[w->n++] = file;
}

/* ---- calls ---- */

static void send_rules(struct worker_updates *w);

static void on_retry(struct timer *t)
{
	send_rules(container_of(t, struct worker_updates, retry));
}

static void on_updated(struct rpc_pending *p, int code,
		       const void *reply ATTR_UNUSED)
{
	struct worker_updates *w =
		container_of(p, struct worker_updates, pending);
	struct known_worker *k = workers_get(w->u->workers, w->worker);
	const size_t sent = w->sent;

	w->sent = 0;
	w->calling = false;
	if (w->u->stopped || !k->live)
		return;
	if (!p->answered)
		peer_unreached(&k->peer, p, code);
	if (code && code != -EOPNOTSUPP) { /* -EOPNOTSUPP: an older release */
		log_debug("cannot send policy update",
			  "worker=%" PRIu32 " error=\"%s\"", w->worker,
			  p->err.msg);
		w->others |= w->others_sent;
		loop_timer_start(
			w->u->loop, &w->retry,
			backoff_ms(w->retries++, RETRY_FIRST_MS, RETRY_MAX_MS),
			on_retry);
		return;
	}
	w->retries = 0;
	w->first += sent;
	send_rules(w);
}

static void send_rules(struct worker_updates *w)
{
	struct known_worker *k = workers_get(w->u->workers, w->worker);
	struct rules rules[FILES_PER_CALL];
	struct heed_request req = { .rules.at = rules };
	size_t i;

	if (w->u->stopped || w->calling || (w->first == w->n && !w->others) ||
	    !list_empty(&w->retry.link))
		return;
	if (!k || !k->live) { /* it gets a full update when it registers */
		w->first = w->n = 0;
		return;
	}
	w->sent = w->n - w->first < FILES_PER_CALL ? w->n - w->first
						   : FILES_PER_CALL;
	for (i = 0; i < w->sent; i++)
		if (namespace_rules(tree(w->u), w->files[w->first + i],
				    &rules[i]))
			rules[i] = (struct rules){ 0 }; /* the file is gone */
	w->calling = true;
	req.others = w->others_sent = w->others;
	w->others = false;
	req.ids.at = w->sent ? w->files + w->first : NULL;
	req.ids.n = req.rules.n = w->sent;
	w->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(w->u->loop) + CALL_TIMEOUT_MS,
		.fd = -1,
	};
	rpc_call(peer_rpc(&k->peer), RPC_WORKER_METHOD(heed), &w->pending, &req,
		 on_updated);
}

/* ---- scanning ---- */

static void queue_for_holders(struct policy_updater *u, uint64_t file)
{
	uint32_t holders[HOLDERS_MAX];
	unsigned i, n = workers_holders(u->workers, file, holders, HOLDERS_MAX);

	for (i = 0; i < n; i++)
		queue_file(updates_of(u, holders[i]), file);
}

/* Walks one slice of the changed subtrees.  Returns false when all are done. */
static bool walk_slice(struct policy_updater *u)
{
	struct inode_view v;
	unsigned i;

	for (i = 0; i < SLICE; i++) {
		if (subtree_next(&u->walk, tree(u), &v)) {
			queue_for_holders(u, v.file_id);
			continue;
		}
		if (!u->n_changed)
			return false;
		subtree_start(&u->walk, u->changed[--u->n_changed]);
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
static bool changed_within(const struct policy_updater *u, uint64_t ms)
{
	const struct workers_options *o = &u->workers->o;
	const uint64_t ruled_ms = namespace_ruled_ms(tree(u));

	return ruled_ms && ruled_ms + ms > o->wall_ms(o->owner);
}

/* Queues a reported file if it has policies, or if they may have `changed`. */
static void queue_if_needed(struct worker_updates *w, uint64_t file,
			    bool changed)
{
	struct rules rules;

	if (changed || (namespace_rules(tree(w->u), file, &rules) == 0 &&
			has_rules(&rules)))
		queue_file(w, file);
}

/* Queues one slice of the worker's files.  Files without policies are included,
 * because a policy may have been removed at any time in the past. */
static void scan_slice(struct worker_updates *w)
{
	const struct holders *all = &w->u->workers->o.reports->holders;
	uint64_t files[SLICE];
	unsigned i, n;

	n = holders_files(all, w->worker, &w->cursor, files, SLICE);
	for (i = 0; i < n; i++)
		queue_file(w, files[i]);
	w->scanning = w->cursor != 0;
}

static void on_update_slice(struct task *task);

static void schedule_slice(struct policy_updater *u)
{
	if (u->posted || u->stopped)
		return;
	u->posted = true;
	loop_post(u->loop, &u->task, on_update_slice);
}

static void on_update_slice(struct task *task)
{
	struct policy_updater *u =
		container_of(task, struct policy_updater, task);
	bool more;
	size_t i;

	u->posted = false;
	if (u->stopped)
		return;
	more = walk_slice(u);
	for (i = 0; i < u->n && !more; i++)
		if (u->at[i]->scanning) {
			scan_slice(u->at[i]);
			more = true;
		}
	for (i = 0; i < u->n; i++)
		send_rules(u->at[i]);
	if (more)
		schedule_slice(u);
}

void policy_updater_changed(struct policy_updater *u, uint64_t id)
{
	size_t i;

	for (i = 0; i < u->workers->n; i++)
		updates_of(u, u->workers->at[i]->id)->others = true;
	if (u->n_changed == u->changed_capacity) {
		u->changed_capacity =
			u->changed_capacity ? 2 * u->changed_capacity : 16;
		u->changed = mem_resize(u->changed, u->changed_capacity,
					sizeof(*u->changed));
	}
	u->changed[u->n_changed++] = id;
	schedule_slice(u);
}

static void scan_begin(struct worker_updates *w)
{
	w->scanning = true;
	w->cursor = 0;
	schedule_slice(w->u);
}

void policy_updater_registered(struct policy_updater *u, uint32_t worker)
{
	struct worker_updates *w = updates_of(u, worker);

	if (!namespace_ruled_ms(tree(u)))
		return;
	/* Reset the backoff from calls that failed while it was unreachable. */
	loop_timer_stop(&w->retry);
	w->retries = 0;
	w->returned = w->others = true;
	scan_begin(w);
}

/* A large report, such as a full one, is not processed here.  When its last
 * part has arrived, all of the worker's files are scanned in slices. */
void policy_updater_reported(struct policy_updater *u,
			     const struct heartbeat_request *req)
{
	const size_t n = req->added.n + req->complete.n;
	struct worker_updates *w;
	bool changed;
	size_t i;

	if (!namespace_ruled_ms(tree(u)))
		return;
	w = updates_of(u, req->worker);
	changed = w->returned || req->full || changed_within(u, INFO_MS);
	w->returned = false;
	if (n > SLICE) {
		w->in_large_report = true;
		return;
	}
	if (w->in_large_report) {
		w->in_large_report = false;
		scan_begin(w);
		return;
	}
	for (i = 0; i < n; i++)
		queue_if_needed(w,
				i < req->added.n
					? req->added.at[i]
					: req->complete.at[i - req->added.n],
				changed);
	if (n)
		schedule_slice(u);
}

/* ---- lifecycle ---- */

void policy_updater_init(struct policy_updater *u, struct loop *loop,
			 struct workers *workers)
{
	*u = (struct policy_updater){ .loop = loop, .workers = workers };
}

void policy_updater_stop(struct policy_updater *u)
{
	size_t i;

	u->stopped = true;
	for (i = 0; i < u->n; i++)
		loop_timer_stop(&u->at[i]->retry);
}

bool policy_updater_idle(const struct policy_updater *u)
{
	size_t i;

	for (i = 0; i < u->n; i++)
		if (u->at[i]->calling)
			return false;
	return !u->posted;
}

void policy_updater_close(struct policy_updater *u)
{
	size_t i;

	for (i = 0; i < u->n; i++) {
		free(u->at[i]->files);
		free(u->at[i]);
	}
	free(u->at);
	free(u->changed);
	subtree_end(&u->walk);
}
