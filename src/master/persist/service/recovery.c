/* Runs recoveries (recovery.h). */

#include "master/persist/service/recovery.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/path.h"
#include "master/metadata/own_options.h"
#include "master/persist/service/recovery_plan.h"
#include "master/persist/service/service.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	POLL_MS = 500,       /* between automatic attempts */
	ENTRIES_PER_MS = 50, /* scanned entries that add 1 ms to that */
	SETTLE_MS = 5000,    /* longest wait for operations to be settled */
	LISTED_BYTES = 256 << 10, /* of the paths in a reply or record */
};

enum recovery_state { RECOVERY_SCANS, RECOVERY_PLANNED, RECOVERY_JOURNALS };

struct recovery {
	struct list link;
	enum recovery_state state;
	struct rpc_call *call; /* NULL: automatic */
	bool confirmed;
	uint64_t max_lost;
	/* Operations that had ended at `planned_ms` hide stored files until
	 * they are settled. */
	uint64_t ended, planned_ms;
	size_t next, n_sent; /* steps */
	struct list *logged; /* the last of plan.changes that is in the log */
	struct journal_req req;
	struct recovery_plan plan;
};

static struct recovery *recovery_new(struct persister *p, schema_bytes path)
{
	struct recovery *r = mem_alloc(sizeof(*r));
	char *to = mem_alloc(path.len + 1);
	const char *name;
	size_t len;

	r->plan.p = p;
	r->plan.path = to;
	list_init(&r->plan.changes);
	r->logged = &r->plan.changes;
	for (size_t at = 0;
	     (name = path_component(path.ptr, path.len, &at, &len));
	     at += len) {
		*to++ = '/';
		to = mempcpy(to, name, len);
	}
	list_push_back(&p->recoveries.queue, &r->link);
	persister_wake(p);
	return r;
}

static void recovery_set_undoing(const struct recovery *r, bool undoing)
{
	r->plan.p->recoveries.holds_steps = undoing;
	for (size_t i = 0; i < r->plan.ops.n; i++) {
		struct scheduled_op *s =
			map_get(&r->plan.p->ops, r->plan.ops.at[i]);

		if (s)
			op_set_undoing(s, undoing);
	}
}

/* Names the changes of the steps that were just journalled.  If their record
 * has stopped early, it is unknown which of them have taken effect. */
static void recovery_log_steps(struct recovery *r, bool complete)
{
	static const char *const effects[RECOVERED_KINDS] = {
		[RECOVERED_LOST] = "lost file dropped",
		[RECOVERED_REMOVAL] = "removal undone",
		[RECOVERED_RENAME] = "rename undone",
		[RECOVERED_KEPT] = "kept as .recovered-ID/NAME.kept",
		[RECOVERED_DROPPED] = "loss acknowledged",
	};

	for (; r->logged->next != &r->plan.changes;
	     r->logged = r->logged->next) {
		const struct recovery_change *c = list_entry(
			r->logged->next, struct recovery_change, link);

		if (c->step > r->next)
			break;
		log_warn("recovery step",
			 "path=\"%s\" effect=\"%s\" interrupted=%d", c->path,
			 effects[c->kind], !complete);
	}
}

/* The changes that fit into a reply. */
struct recovery_listing {
	schema_bytes paths[RECOVER_LISTED];
	uint32_t kinds[RECOVER_LISTED];
	size_t n, bytes;
};

/* Adds either the lost files or the other changes. */
static void listing_add(struct recovery_listing *out, struct list *changes,
			bool lost)
{
	for (struct list *l = changes->next;
	     l != changes && out->n < RECOVER_LISTED &&
	     out->bytes < LISTED_BYTES;
	     l = l->next) {
		const struct recovery_change *c =
			list_entry(l, struct recovery_change, link);

		if ((c->kind == RECOVERED_LOST) != lost)
			continue;
		out->paths[out->n] = (schema_bytes){ c->path, strlen(c->path) };
		out->kinds[out->n++] = c->kind;
		out->bytes += strlen(c->path);
	}
}

static void recovery_log(const struct recovery *r, const char *first)
{
	const uint64_t *n = r->plan.counts;

	log_warn("recovered from lost changes",
		 "path=\"%s/\" automatic=%d lost=%" PRIu64
		 " removals_undone=%" PRIu64 " renames_undone=%" PRIu64
		 " kept=%" PRIu64 " first=\"%s\"",
		 r->plan.path, !r->call, n[RECOVERED_LOST],
		 n[RECOVERED_REMOVAL], n[RECOVERED_RENAME], n[RECOVERED_KEPT],
		 first);
}

/* `err` may be NULL. */
static void recovery_end(struct recovery *r, int code, const struct err *err)
{
	struct recovery_plan *plan = &r->plan;
	struct recovery_listing listing = { 0 };
	struct recover_reply reply;

	listing_add(&listing, &plan->changes, true);
	listing_add(&listing, &plan->changes, false);
	reply = (struct recover_reply){
		.paths = { listing.paths, listing.n },
		.kinds = { listing.kinds, listing.n },
		.counts = { plan->counts, RECOVERED_KINDS },
		.expected = plan->expected,
	};
	if (!code && r->confirmed)
		recovery_plan_release(plan);
	if (!code && r->next)
		recovery_log(r, listing.n ? listing.paths[0].ptr : "");
	if (r->call && code)
		rpc_fail_err(r->call, code, err);
	else if (r->call)
		rpc_reply(r->call, &reply);
	else
		plan->p->recoveries.next_ms =
			persister_now_ms(plan->p) + POLL_MS +
			(plan->walk.visited + plan->p->ops.used) /
				ENTRIES_PER_MS;
	recovery_set_undoing(r, false);
	list_remove(&r->link);
	persister_wake(plan->p);
	recovery_plan_close(plan);
	free(r);
}

static void recovery_outdated(struct recovery *r)
{
	struct err err;

	recovery_end(r,
		     err_set(&err, -EBUSY,
			     "the files have changed during the recovery: run "
			     "the command again"),
		     &err);
}

static void recovery_make_plan(struct recovery *r)
{
	struct recovery_plan *plan = &r->plan;
	const struct namespace *ns = persister_tree(plan->p);
	const struct principal *who =
		r->call ? rpc_call_principal(r->call) : NULL;
	const bool restricted = who && principal_is_restricted(who);
	struct err *err = &plan->obstacle;
	struct access_caller caller;

	if (!restricted || access_caller_init(&caller, ns, who, err) == 0)
		recovery_plan_make(plan, restricted ? &caller : NULL);
	if (!r->confirmed && !plan->too_early && err->code == -EBUSY)
		err->code = 0;
	if (r->confirmed && !err->code &&
	    plan->counts[RECOVERED_LOST] > r->max_lost)
		err_set(err, -ECANCELED,
			"more files were lost since they were listed: run the "
			"command again");
	if (err->code || !r->confirmed || !plan->ids.n) {
		recovery_end(r, err->code, err);
		return;
	}
	recovery_set_undoing(r, true);
	r->ended = persist_ops_totals(ns).ended;
	r->planned_ms = persister_now_ms(plan->p);
	r->state = RECOVERY_PLANNED;
	persister_wake(plan->p);
}

/* ---- journalling ---- */

static void step_applied(struct persister *p, uint64_t action, uint64_t id)
{
	struct scheduled_op *s =
		action == RECOVER_UNDO ? map_get(&p->ops, id) : NULL;
	struct persist_op_view op;

	if (!s || op_result(s) || persist_ops_get(persister_tree(p), id, &op))
		return;
	assert(op_state(s) != OP_RUNNING);
	op_forget(s);
}

static void on_steps(struct journal_req *req,
		     const struct namespace_result *res)
{
	struct recovery *r = container_of(req, struct recovery, req);
	struct persister *p = r->plan.p;

	if (p->stopped) {
		recovery_end(r, ERR_NOT_LEADER, NULL);
		return;
	}
	for (; r->n_sent; r->n_sent--, r->next++)
		step_applied(p, r->plan.actions.at[r->next],
			     r->plan.ids.at[r->next]);
	if (!res->code)
		recovery_log_steps(r, res->updated);
	loader_forget_absent(p->o.loader);
	metric_add(METRIC_recovered_files, res->id);
	r->state = RECOVERY_PLANNED;
	persister_wake(p);
	if (res->code == -EAGAIN || (!res->code && !res->updated))
		recovery_outdated(r);
	else if (res->code || r->next == r->plan.ids.n)
		recovery_end(r, res->code, NULL);
}

static bool has_returned(const struct persister *p, uint64_t id)
{
	struct inode_view v;

	return namespace_get(persister_tree(p), id, &v) == 0 &&
	       namespace_get(persister_tree(p), v.file_id, &v) == 0 &&
	       !persister_knows_loss(p, &v.staged);
}

static void recovery_journal(struct recovery *r)
{
	const struct recovery_plan *plan = &r->plan;
	const uint64_t *planned = plan->actions.at + r->next,
		       *ids = plan->ids.at + r->next;
	struct journal_record record = { .type = JOURNAL_recover };
	uint32_t actions[PERSIST_BATCH];
	schema_bytes paths[PERSIST_BATCH];
	size_t n = 0, bytes = 0;

	for (; r->next + n < plan->ids.n && n < PERSIST_BATCH &&
	       bytes < LISTED_BYTES;
	     n++) {
		const char *path = map_get(&plan->paths, r->next + n + 1);

		paths[n] = (schema_bytes){ path, path ? strlen(path) : 0 };
		bytes += paths[n].len;
		actions[n] = (uint32_t)planned[n];
		if ((actions[n] == RECOVER_DROP || actions[n] == RECOVER_LOG) &&
		    has_returned(plan->p, ids[n])) {
			recovery_outdated(r);
			return;
		}
	}
	record.recover = (struct recover_record){ plan->made,
						  plan->applied,
						  { actions, n },
						  { ids, n },
						  { paths, bytes ? n : 0 } };
	r->n_sent = n;
	r->state = RECOVERY_JOURNALS;
	journal_submit(plan->p->o.journal, &record, &r->req, on_steps);
}

static void recovery_continue(struct recovery *r)
{
	struct persister *p = r->plan.p;

	if (r->state == RECOVERY_JOURNALS)
		return;
	if (r->state == RECOVERY_SCANS && recovery_plan_scan(&r->plan))
		recovery_make_plan(r);
	else if (r->state == RECOVERY_SCANS)
		persister_wake_at(p, persister_now_ms(p) + 1);
	else if (persist_ops_totals(persister_tree(p)).settled < r->ended &&
		 persister_now_ms(p) < r->planned_ms + SETTLE_MS)
		persister_wake_at(p, r->planned_ms + SETTLE_MS);
	else
		recovery_journal(r);
}

/* ---- starting ---- */

void persister_recover(struct persister *p, struct rpc_call *call,
		       const struct recover_request *req)
{
	struct recovery *r;

	if (p->stopped || !path_ok(req->path.ptr, req->path.len)) {
		rpc_fail_err(call, p->stopped ? ERR_NOT_LEADER : -EINVAL, NULL);
		return;
	}
	r = recovery_new(p, req->path);
	r->call = call;
	r->confirmed = req->confirm;
	r->max_lost = req->max_lost;
}

static void recoveries_start_automatic(struct persister *p)
{
	const struct namespace *ns = persister_tree(p);
	const uint64_t faulty_ms =
		persister_now_ms(p) - p->recoveries.healthy_ms;
	struct mount_view m = { 0 };
	char path[PERSIST_PATH];
	struct recovery *r;

	while (namespace_next_mount(ns, m.id, &m) == 0) {
		const uint64_t delay_ms = own_options_of(ns, m.id).recover_ms;

		if (faulty_ms < delay_ms || persister_suspends(p, m.id) ||
		    namespace_path(ns, m.root, path, sizeof(path)) < 0)
			continue;
		r = recovery_new(p, (schema_bytes){ path, strlen(path) });
		r->confirmed = true;
		r->max_lost = UINT64_MAX;
		r->plan.automatic = m.id;
		r->plan.delay_ms = delay_ms;
	}
}

void recoveries_update(struct persister *p)
{
	struct recoveries *all = &p->recoveries;
	const uint64_t now_ms = persister_now_ms(p);
	const bool faulty =
		persister_numbers(p).lost || steps_count_stranded(p);

	if (!faulty)
		all->healthy_ms = now_ms;
	/* The leader itself may have been cut off, and the workers do not all
	 * return at once. */
	if (faulty && !p->o.workers->n_live && p->o.workers->n)
		all->next_ms = now_ms + WORKERS_DEAD_MS;
	if (!list_empty(&all->queue)) {
		recovery_continue(
			list_entry(all->queue.next, struct recovery, link));
	} else if (faulty) {
		persister_wake_at(p, now_ms + POLL_MS);
		if (now_ms < all->next_ms || !p->o.workers->n_live)
			return;
		all->next_ms = now_ms + POLL_MS;
		recoveries_start_automatic(p);
	}
}

void recoveries_init(struct persister *p)
{
	list_init(&p->recoveries.queue);
	p->recoveries.began_ms = p->recoveries.healthy_ms = persister_now_ms(p);
	p->recoveries.next_ms = persister_now_ms(p) + WORKERS_DEAD_MS;
}

void recoveries_stop(struct persister *p)
{
	struct list *queue = &p->recoveries.queue, *next;

	for (struct list *l = queue->next; l != queue; l = next) {
		struct recovery *r = list_entry(l, struct recovery, link);

		next = l->next;
		if (r->state != RECOVERY_JOURNALS)
			recovery_end(r, ERR_NOT_LEADER, NULL);
	}
}
