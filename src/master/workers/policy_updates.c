/*
 * Queues policy updates for each worker, and sends them with the call `heed`.
 *
 * A rename between directories with different policies changes the policy
 * version.
 */

#include "master/workers/policy_updates.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/policy/rules.h"
#include "master/workers/slot_set.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define SLICE           2000 /* inodes walked, and files sent, per iteration */
#define CALL_COST       20   /* a call takes as long as this many files */
#define FLUSH_SLICES    256  /* of a walk, after which short batches are sent */
#define FILES_PER_CALL  1000
#define CALL_TIMEOUT_MS 30000
#define RETRY_FIRST_MS  10 /* first backoff after a failed call */
#define RETRY_MAX_MS    1000
#define NOTIFY_MS       1000 /* renames within this time share a notification */
#define VERSIONS_MAX    16
/* A file that is reported within this time after a change may have outdated
 * policies. */
#define INFO_MS 60000

/* What is known about the files in a worker's next block report. */
enum report_state {
	REPORT_NEW_FILES, /* it has cached them since its last report */
	REPORT_CURRENT,   /* it has registered with current policies */
	REPORT_OUTDATED,  /* they may have missed a change at any time */
};

/* The pending updates for one worker.  They are kept while it is down. */
struct worker_updates {
	struct policy_updater *u;
	struct known_worker *worker;
	struct list link; /* in `ready`, in `filling`, or in neither */
	struct slot_set queued;
	/* All its files need an update, from this cursor of holders_files(). */
	bool scanning;
	uint64_t cursor;
	enum report_state report;
	bool others; /* it must be notified that some policy has changed */

	/* The call in flight, if `sent` is not NULL. */
	uint64_t *sent;
	size_t n_sent;
	bool others_sent;
	struct rpc_pending pending;
	unsigned retries;
	struct timer retry;
};

static const struct namespace *tree(const struct policy_updater *u)
{
	return u->workers->o.tree(u->workers->o.owner);
}

static const struct holders *holders_of(const struct policy_updater *u)
{
	return &u->workers->o.reports->holders;
}

/* Whether a policy has changed within INFO_MS, possibly under another leader.
 */
static bool changed_recently(const struct policy_updater *u)
{
	const struct workers_options *o = &u->workers->o;

	return namespace_ruled_ms(tree(u)) + INFO_MS > o->wall_ms(o->owner) ||
	       loop_now_ms(u->loop) < u->moved_until_ms;
}

static bool has_updates(const struct worker_updates *w)
{
	return w->queued.n || w->scanning || w->others;
}

static void on_update_slice(struct timer *t);

static void schedule_slice(struct policy_updater *u)
{
	if (!u->stopped && list_empty(&u->slice.link))
		loop_timer_start(u->loop, &u->slice, 0, on_update_slice);
}

/* Queues the worker for its next call, if it needs one and can take it. */
static void updates_schedule(struct worker_updates *w)
{
	struct policy_updater *u = w->u;
	const bool waits = !subtree_queue_is_empty(&u->changed) && !w->others &&
			   !w->scanning && w->queued.n < FILES_PER_CALL;

	if (!has_updates(w) || w->sent || !list_empty(&w->retry.link) ||
	    !w->worker->live || (waits && !list_empty(&w->link)))
		return;
	list_remove(&w->link);
	list_push_back(waits ? &u->filling : &u->ready, &w->link);
	schedule_slice(u);
}

/* ---- calls ---- */

static void on_retry(struct timer *t)
{
	updates_schedule(container_of(t, struct worker_updates, retry));
}

static void on_updated(struct rpc_pending *p, int code, const void *)
{
	struct worker_updates *w =
		container_of(p, struct worker_updates, pending);
	const bool failed = code != 0;

	for (size_t i = 0; failed && i < w->n_sent; i++)
		slot_set_add(&w->queued, (uint32_t)w->sent[i]);
	w->others |= failed && w->others_sent;
	free(w->sent);
	w->sent = NULL;
	w->u->calls--;
	if (w->u->stopped || !w->worker->live)
		return;
	if (!p->answered)
		peer_unreached(&w->worker->peer, p, code);
	if (failed) {
		log_debug("cannot send policy update",
			  "worker=%" PRIu32 " error=\"%s\"", w->worker->id,
			  p->err.msg);
		loop_timer_start(
			w->u->loop, &w->retry,
			backoff_ms(w->retries++, RETRY_FIRST_MS, RETRY_MAX_MS),
			on_retry);
		return;
	}
	w->u->workers->revocations++;
	w->retries = 0;
	updates_schedule(w);
}

/* Takes the files for the next call.  A scan includes files without policies,
 * because a policy may have been removed at any time in the past. */
static void updates_take(struct worker_updates *w)
{
	const struct holders *h = holders_of(w->u);
	unsigned taken = 0;
	uint32_t slot;

	w->sent = mem_array(FILES_PER_CALL + VERSIONS_MAX, sizeof(*w->sent));
	w->n_sent = 0;
	while (taken++ < FILES_PER_CALL && w->n_sent < FILES_PER_CALL &&
	       slot_set_take(&w->queued, &slot))
		w->n_sent +=
			holders_versions(h, slot, w->worker->id,
					 w->sent + w->n_sent, VERSIONS_MAX);
	if (w->scanning && w->n_sent < FILES_PER_CALL) {
		w->n_sent += holders_files(
			h, w->worker->id, &w->cursor, w->sent + w->n_sent,
			FILES_PER_CALL + VERSIONS_MAX - (unsigned)w->n_sent);
		w->scanning = w->cursor != 0;
	}
	w->u->visited += w->n_sent;
}

static void updates_send(struct worker_updates *w)
{
	struct rules rules[FILES_PER_CALL + VERSIONS_MAX];
	struct heed_request req = { .rules.at = rules, .others = w->others };

	updates_take(w);
	for (size_t i = 0; i < w->n_sent; i++)
		if (namespace_rules(tree(w->u), w->sent[i], &rules[i]))
			rules[i] = (struct rules){ 0 }; /* the file is gone */
	req.ids.at = w->sent;
	req.ids.n = req.rules.n = w->n_sent;
	w->others_sent = w->others;
	w->others = false;
	w->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(w->u->loop) + CALL_TIMEOUT_MS,
		.fd = -1,
	};
	w->u->calls++;
	rpc_call(peer_rpc(&w->worker->peer), RPC_WORKER_METHOD(heed),
		 &w->pending, &req, on_updated);
}

/* ---- changes ---- */

/* A holder that has not registered yet will not have the current version. */
static void queue_for_holders(struct policy_updater *u, uint64_t file)
{
	uint32_t holders[FILE_HOLDERS_MAX];
	const unsigned n =
		holders_get(holders_of(u), file, holders, FILE_HOLDERS_MAX);
	struct worker_updates *w;

	for (unsigned i = 0; i < n; i++) {
		w = map_get(&u->by_worker, holders[i]);
		if (w && slot_set_add(&w->queued, (uint32_t)file))
			updates_schedule(w);
	}
}

static void on_update_slice(struct timer *t)
{
	struct policy_updater *u =
		container_of(t, struct policy_updater, slice);
	struct worker_updates *w;
	struct inode_view v;
	struct list *link;
	size_t i;

	for (i = 0; i < SLICE && subtree_queue_next(&u->changed, tree(u), &v);
	     i++)
		queue_for_holders(u, v.file_id);
	u->visited += i;
	if (i < SLICE || ++u->slices % FLUSH_SLICES == 0)
		while ((link = list_pop_front(&u->filling)))
			list_push_back(&u->ready, link);
	for (i = 0; i < SLICE && (link = list_pop_front(&u->ready));) {
		w = list_entry(link, struct worker_updates, link);
		if (!w->worker->live)
			continue;
		updates_send(w);
		i += CALL_COST + w->n_sent;
	}
	if (!subtree_queue_is_empty(&u->changed) || !list_empty(&u->ready))
		schedule_slice(u);
}

static void notify_all(struct policy_updater *u)
{
	const struct map_slot *slot;
	struct worker_updates *w;
	size_t at = 0;

	while ((slot = map_next(&u->by_worker, &at))) {
		w = slot->value;
		w->others = true;
		/* The walk misses the files that it has not reported yet. */
		if (w->report == REPORT_CURRENT)
			w->report = REPORT_OUTDATED;
		updates_schedule(w);
	}
}

void policy_updater_changed(struct policy_updater *u, uint64_t id)
{
	subtree_queue_add(&u->changed, id);
	notify_all(u);
	schedule_slice(u);
}

static void on_notify(struct timer *t)
{
	notify_all(container_of(t, struct policy_updater, notify));
}

void policy_updater_moved(struct policy_updater *u, uint64_t id)
{
	subtree_queue_add(&u->changed, id);
	u->moved_until_ms = loop_now_ms(u->loop) + INFO_MS;
	if (!u->stopped && list_empty(&u->notify.link))
		loop_timer_start(u->loop, &u->notify, NOTIFY_MS, on_notify);
	schedule_slice(u);
}

/* The workers of an uploaded draft need no hint, since they release it. */
void policy_updater_applying(struct policy_updater *u,
			     const struct journal_record *record)
{
	const schema_persist_op_end_array *ends = &record->persist.ends;
	struct persist_op_view op;
	struct inode_view v;

	for (size_t i = 0; record->type == JOURNAL_persist && i < ends->n;
	     i++) {
		if (!persist_ops_get(tree(u), ends->at[i].step, &op) ||
		    op.staged.draft || namespace_get_ino(tree(u), op.ino, &v))
			continue;
		if (S_ISREG(v.mode)) {
			queue_for_holders(u, v.file_id);
		} else if (op.kind == PERSIST_OP_MOVE) {
			subtree_queue_add(&u->changed, v.id);
			schedule_slice(u);
		}
	}
}

/* ---- registrations and reports ---- */

void policy_updater_registered(struct policy_updater *u, uint32_t worker,
			       uint64_t version)
{
	struct worker_updates *w = map_get(&u->by_worker, worker);
	const bool is_current = version &&
				version == namespace_ruled_ms(tree(u)) &&
				!changed_recently(u);

	if (!w) {
		w = mem_alloc(sizeof(*w));
		w->u = u;
		w->worker = workers_get(u->workers, worker);
		list_init(&w->link);
		list_init(&w->retry.link);
		map_put(&u->by_worker, worker, w);
	}
	/* Reset the backoff from calls that failed while it was unreachable. */
	loop_timer_stop(&w->retry);
	w->retries = 0;
	w->report = REPORT_CURRENT;
	if (namespace_ruled_ms(tree(u)) && !is_current) {
		w->report = REPORT_OUTDATED;
		w->scanning = w->others = true;
		w->cursor = 0;
	}
	updates_schedule(w);
}

static bool has_rules(const struct policy_updater *u, uint64_t file)
{
	struct rules r;

	return !namespace_rules(tree(u), file, &r) &&
	       (r.pinned || r.partial || r.min || r.max || r.never ||
		r.ttl_end_ms || r.quota);
}

/* Queues all these files, or only those that have policies. */
static void queue_reported(struct worker_updates *w,
			   const schema_u64_array *files, bool all)
{
	for (size_t i = 0; i < files->n; i++)
		if (all || has_rules(w->u, files->at[i]))
			slot_set_add(&w->queued, (uint32_t)files->at[i]);
}

void policy_updater_reported(struct policy_updater *u,
			     const struct heartbeat_request *req)
{
	struct worker_updates *w = map_get(&u->by_worker, req->worker);
	bool all;

	if (!w)
		return;
	if (req->full && w->report == REPORT_NEW_FILES)
		w->report = REPORT_OUTDATED;
	if (namespace_ruled_ms(tree(u)) && w->report != REPORT_CURRENT) {
		all = w->report == REPORT_OUTDATED || changed_recently(u);
		queue_reported(w, &req->added, all);
		queue_reported(w, &req->complete, all);
		updates_schedule(w);
	}
	if (!w->worker->reporting &&
	    req->added.n + req->complete.n < REPORT_MANY_FILES)
		w->report = REPORT_NEW_FILES;
}

/* The version is the time of the last change.  It is withheld while that change
 * is recent, because reported files may still need an update, and another
 * change may get the same time. */
uint64_t policy_updater_version(const struct policy_updater *u, uint32_t worker)
{
	const struct worker_updates *w = map_get(&u->by_worker, worker);

	if (!w || has_updates(w) || w->sent || w->report == REPORT_OUTDATED ||
	    !subtree_queue_is_empty(&u->changed) || changed_recently(u))
		return 0;
	return namespace_ruled_ms(tree(u));
}

/* ---- lifecycle ---- */

void policy_updater_init(struct policy_updater *u, struct loop *loop,
			 struct workers *workers)
{
	*u = (struct policy_updater){ .loop = loop, .workers = workers };
	list_init(&u->ready);
	list_init(&u->filling);
	list_init(&u->slice.link);
	list_init(&u->notify.link);
}

void policy_updater_stop(struct policy_updater *u)
{
	const struct map_slot *slot;
	size_t at = 0;

	u->stopped = true;
	loop_timer_stop(&u->slice);
	loop_timer_stop(&u->notify);
	while ((slot = map_next(&u->by_worker, &at)))
		loop_timer_stop(&((struct worker_updates *)slot->value)->retry);
}

bool policy_updater_idle(const struct policy_updater *u)
{
	return !u->calls;
}

void policy_updater_close(struct policy_updater *u)
{
	const struct map_slot *slot;
	struct worker_updates *w;
	size_t at = 0;

	while ((slot = map_next(&u->by_worker, &at))) {
		w = slot->value;
		slot_set_clear(&w->queued);
		free(w);
	}
	map_close(&u->by_worker);
	subtree_queue_clear(&u->changed);
}
