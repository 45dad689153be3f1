/*
 * Starts an attempt at a persist operation: builds its request, or decides that
 * it must wait or be abandoned.
 *
 * An upload or an attribute change can safely be abandoned, because its entry
 * is queued again if it still exists.  Its step decides that (steps.h).  One
 * without a step is abandoned when the entry is removed, or when no live worker
 * has its data.  Either is abandoned when it has failed, and is outdated or
 * blocks others.
 */

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/conditions/seen.h"
#include "core/namespace/links/links.h"
#include "master/persist/edits.h"
#include "master/persist/link_races.h"
#include "master/persist/recheck.h"
#include "master/persist/refusals.h"
#include "master/persist/step_graph.h"
#include "master/persist/trees.h"
#include "wire/persist_errors.h"

enum {
	PAUSE_MS = 100, /* while it waits for another operation */
	YIELD_AFTER_FAILURES =
		5, /* failures after which a put yields to others */

	HELD_MS = 250, /* poll interval for an operation held for readers */
	AWAITED_HELD_MS = 5,
	BRIEF_HOLD_MS = 2000,
	ADMIT_MS = 25, /* poll interval for persister_options.admit */
	RECHECK_MS = 10,

	DELETES_MS = 50, /* time to collect deletes for one call */
	DELETES_BYTES = 256 << 10,
};

static bool has_path(const struct scheduled_op *s,
		     const struct persist_op_view *v, uint64_t id)
{
	char path[PERSIST_PATH];
	const ssize_t len = namespace_ufs_path(persister_tree(s->p), id, path,
					       sizeof(path));
	const schema_str now = { path, (size_t)len };
	const schema_str then = { v->path.ptr, v->path.len };

	return len >= 0 && schema_str_same(&now, &then);
}

/* Whether the storage rejects the operation permanently, or its draft is
 * missing or may be damaged. */
static bool has_permanent_error(const struct scheduled_op *s)
{
	return !persist_error_is_transient(s->error) || s->error == ENODATA ||
	       (s->error == EIO && s->failures >= YIELD_AFTER_FAILURES);
}

/* Whether to abandon the operation.  Also updates `v` with the workers that now
 * have the data. */
static bool should_abandon(const struct scheduled_op *s,
			   struct persist_op_view *v, bool conditional)
{
	struct inode_view now;

	if (!op_is_claimed(s))
		return false;
	if (namespace_get_ino(persister_tree(s->p), v->ino, &now))
		return !(s->hold.change || s->hold.is_parent) ||
		       (s->failures && has_permanent_error(s));
	if (now.id == v->id && now.staged.draft)
		v->staged = now.staged;
	if (s->hold.abandons &&
	    !(conditional && s->tried && s->hold.was_released))
		return true;
	if (v->to.len && now.id == v->id && !s->hold.abandons)
		return false;
	if (s->kind == PERSIST_OP_PUT && !s->hold.change &&
	    claims_is_lost(s->p, &v->staged))
		return true;
	/* A later put would mistake the data of this one for a conflict. */
	if (!s->failures || (conditional && !has_permanent_error(s)))
		return false;
	/* Its step would be incomplete. */
	if (v->to.len ||
	    (s->hold.change && (now.id == v->id || steps_has_others(s)) &&
	     !has_permanent_error(s)))
		return has_permanent_error(s);
	return now.id != v->id || !has_path(s, v, now.id) ||
	       (s->failures >= YIELD_AFTER_FAILURES &&
		order_blocks_others(&s->order));
}

static bool find_other_than_delete(void *found, struct order_entry *e)
{
	*(bool *)found |= op_of_order(e)->kind != PERSIST_OP_DELETE;
	return !*(bool *)found;
}

/* Only deletes are overtaken (step_overtake.c).  So an operation that waits for
 * anything but a delete has never run, not even under an earlier leader. */
static bool cannot_have_run(const struct scheduled_op *s)
{
	bool found = false;

	order_walk(&s->order, ORDER_EARLIER, find_other_than_delete, &found);
	return found;
}

/* Whether the operation must wait for readers.  If so, pauses it. */
static bool is_held(struct scheduled_op *s, const struct persist_op_view *v)
{
	const struct persister_options *o = &s->p->o;
	const bool was_held = s->held;
	const uint64_t now_ms = persister_now_ms(s->p);
	const bool may_wait = o->holds && (!s->readers_until_ms ||
					   now_ms < s->readers_until_ms);
	bool loading;

	s->held = s->undoing || (may_wait && o->holds(o->owner, v, s->awaited));
	loading = s->held && !s->undoing && o->is_loading(o->owner, v);
	s->advancing_ms = loading ? now_ms + 2 * (uint64_t)HELD_MS : 0;
	if (list_empty(&s->watch) || (was_held && !s->held) || loading)
		health_progress(s);
	if (!s->held)
		return false;
	if (!was_held)
		s->held_ms = now_ms;
	/* Most holds last only for a round trip. */
	op_schedule(s, s->awaited && now_ms < s->held_ms + BRIEF_HOLD_MS
			       ? AWAITED_HELD_MS
			       : HELD_MS);
	return true;
}

/* Whether the attempt may start.  If not, pauses or ends the operation. */
static bool is_admitted(struct scheduled_op *s, const struct persist_op_view *v,
			struct persist_op_condition *condition)
{
	const struct persister_options *o = &s->p->o;
	struct persist_op_condition found = { 0 };
	struct err err = { 0 };
	const int rv = o->admit ? o->admit(o->owner, v, &found, &err) : 0;
	const struct persist_op_end refusal = {
		.result = PERSIST_OP_REFUSED,
		.trouble = rv == ERR_CONFLICT ? EEXIST : EPERM,
		.why = { err.msg, strlen(err.msg) },
	};

	s->condition_is_admitted = found.kind && !condition->kind;
	if (s->condition_is_admitted)
		*condition = found;
	if (rv == -EINPROGRESS)
		op_schedule(s, ADMIT_MS);
	else if (rv == ERR_REFUSED || rv == ERR_CONFLICT)
		op_ended(s, &refusal, 0);
	else if (rv)
		op_failed(s, (uint32_t)err_errno(rv), err.msg, 0);
	return !rv;
}

/* Whether the operation must wait for an ACL, for its condition or to learn if
 * it is guarded, or must leave its batch because it is.  If so, schedules it
 * again. */
static bool awaits_guard(struct scheduled_op *s,
			 const struct persist_op_view *v)
{
	struct err err;

	if (!s->hold.stage && stored_acls_retry(s->p->o.loader, v, &err)) {
		op_failed(s, EAGAIN, err.msg, 0);
		return true;
	}
	if (recheck_is_pending(s, v)) {
		op_schedule(s, RECHECK_MS);
		return true;
	}
	if (refusals_delay(persister_tree(s->p), v) ||
	    stored_acls_delay(s->p->o.loader, v)) {
		op_schedule(s, PAUSE_MS);
		return true;
	}
	if (!v->guarded || s->kind != PERSIST_OP_DELETE || s->checks_version)
		return false;
	s->checks_version = true;
	op_schedule(s, 0);
	return true;
}

/* Moves further deletes from their queue into the batch, and stores their paths
 * in `others` and their implied conditions in `conditions`.  Returns their
 * number. */
static size_t collect_deletes(struct persister *p, struct persist_storage *st,
			      struct list *ops, schema_bytes *others,
			      struct persist_op_condition *conditions)
{
	size_t n = 0, bytes = 0;
	struct scheduled_op *s;
	struct persist_op_view v;
	struct list *link;

	while (n + 1 < PERSIST_BATCH && bytes < DELETES_BYTES &&
	       (link = list_pop_front(&st->queues[QUEUE_DELETES]))) {
		s = list_entry(link, struct scheduled_op, link);
		if (!persist_ops_get(persister_tree(p), s->number, &v)) {
			op_forget(s);
			continue;
		}
		if (awaits_guard(s, &v) || is_held(s, &v) ||
		    !is_admitted(s, &v, &(struct persist_op_condition){ 0 }))
			continue;
		list_push_back(ops, link);
		if (!persist_ops_seen(persister_tree(p), &v, &conditions[n]))
			conditions[n] = (struct persist_op_condition){ 0 };
		bytes += v.path.len + conditions[n].version.len;
		others[n++] = v.path;
	}
	if (list_empty(&st->queues[QUEUE_DELETES]))
		st->next_deletes_ms = persister_now_ms(p) + DELETES_MS;
	return n;
}

static bool is_empty_directory(const struct namespace *ns, uint64_t ino)
{
	struct inode_view dir, child;

	return !namespace_get_ino(ns, ino, &dir) && S_ISDIR(dir.mode) &&
	       namespace_next(ns, dir.id, 0, &child) == -ENOENT;
}

struct overtaken_search {
	const struct scheduled_op *put;
	size_t found;
};

static void count_overtaken(void *owner, struct order_entry *e)
{
	struct overtaken_search *search = owner;
	const struct scheduled_op *op = op_of_order(e);

	search->found += op->kind == PERSIST_OP_DELETE &&
			 op->number < search->put->number;
}

/* Whether the put of a directory runs ahead of deletes that empty it.  What a
 * listing finds there then does not keep the directory in the storage. */
static bool precedes_deletes(const struct scheduled_op *s,
			     const struct persist_op_view *v)
{
	struct overtaken_search search = { s, 0 };

	order_each(&s->p->order, v->mount, v->path, count_overtaken, &search);
	return search.found > 0;
}

static bool put_is_vacant(const struct scheduled_op *s,
			  const struct persist_op_view *v)
{
	return !s->hold.overtakes &&
	       (persist_op_is_first(persister_tree(s->p), v) ||
		(s->hold.change && s->hold.change->overwrites));
}

static struct carry_out_request request_for(const struct scheduled_op *s,
					    const struct persist_op_view *v)
{
	const struct namespace *ns = persister_tree(s->p);
	const bool links = persist_ops_store_links(ns, v->mount);
	const bool puts = links && v->kind == PERSIST_OP_PUT;
	const bool empty = puts && is_empty_directory(ns, v->ino);

	return (struct carry_out_request){
		.step = v->number,
		.kind = v->kind,
		.mount = v->mount,
		.path = v->path,
		.to = { v->to.ptr,
			v->kind == PERSIST_OP_MOVE ||
					v->kind == PERSIST_OP_SET_ASIDE
				? v->to.len
				: 0 },
		.mode = stored_acls_mode(s->p->o.loader, v),
		.uid = v->uid,
		.gid = v->gid,
		.length = v->length,
		.mtime_ns = v->mtime_ns,
		.target = v->target,
		.again = s->tried ||
			 (s->hold.stage_tried && !s->hold.receipt.len),
		.stage = s->hold.stage,
		.contested = s->hold.declined != STAGE_NONE,
		.copies_first = s->hold.change != NULL,
		.receipt = s->hold.receipt,
		.stage_dir = { v->path.ptr,
			       s->hold.stage_dir ? s->hold.stage_dir - 1 : 0 },
		.urgent = s->urgent,
		.replaces = seen_has_object(ns, v->number),
		.links = links,
		.empty = empty,
		.vacant = empty ? precedes_deletes(s, v)
				: puts && put_is_vacant(s, v),
	};
}

/* Returns the version that the storage had of the file before `v` moved it or
 * changed its attributes.  It is empty if that is no longer known. */
static schema_bytes op_known_version(const struct namespace *ns,
				     const struct persist_op_view *v,
				     struct file_strings *strings)
{
	struct inode_view file;
	struct file_info info;

	if ((v->kind != PERSIST_OP_MOVE && v->kind != PERSIST_OP_ATTRS) ||
	    !S_ISREG(v->mode))
		return (schema_bytes){ 0 };
	if (!namespace_get(ns, v->id, &file) &&
	    !namespace_locate(ns, &file, &info, strings) && !info.staged.draft)
		return info.version;
	return v->kind == PERSIST_OP_MOVE ? persist_ops_base_version(ns, v)
					  : (schema_bytes){ 0 };
}

/* Pauses the staging while an earlier operation is changing the key.  That
 * includes giving up a put, which may abort all uploads to its path. */
static bool awaits_key(struct scheduled_op *s)
{
	const enum key_state key =
		s->hold.stage ? steps_key_state(s) : KEY_FREE;

	s->hold.declined = key == KEY_CONTESTED ? s->hold.stage : STAGE_NONE;
	if (key == KEY_BUSY)
		op_schedule(s, PAUSE_MS);
	return key == KEY_BUSY;
}

/* Sets `source` if the put is that of a hard link.  Returns false if the link
 * is outdated, and has no draft to fall back on.  A copy cannot be staged, so a
 * link that must be staged is uploaded. */
static bool find_source(const struct namespace *ns,
			const struct persist_op_view *v,
			struct carry_out_request *req,
			struct file_strings *strings)
{
	struct inode_view link;

	if (!persist_op_needs_source(v) &&
	    (!v->staged.draft || req->receipt.len ||
	     req->stage == STAGE_ALWAYS || namespace_get(ns, v->id, &link) ||
	     link.id == link.file_id))
		return true;
	return !persist_op_source(ns, v, &req->source, strings);
}

/* A step strands its put if the worker does not return. */
static void op_await_worker(struct scheduled_op *s)
{
	op_leave_backlog(s);
	if (s->hold.change)
		op_schedule(s, HELD_MS);
	else
		op_failed(s, ENODATA,
			  "a renamed or linked file is LOST until a worker "
			  "that has its data returns, or until it is removed",
			  0);
}

/* A batch can only have implied conditions. */
static void op_send_deletes(struct scheduled_op *s, struct known_worker *k,
			    struct list *ops, struct carry_out_request *req)
{
	struct persist_op_condition *conditions =
		mem_array(PERSIST_BATCH, sizeof(*conditions));
	schema_bytes others[PERSIST_BATCH];

	if (req->condition.implied || !req->condition.kind)
		req->others = (schema_bytes_array){
			others, collect_deletes(s->p, s->storage, ops, others,
						conditions)
		};
	for (size_t i = 0; i < req->others.n; i++)
		if (conditions[i].kind)
			req->other_conditions =
				(schema_persist_op_condition_array){
					conditions, req->others.n
				};
	calls_begin(s->p, k, ops, req);
	free(conditions);
}

static void op_send(struct scheduled_op *s, const struct persist_op_view *v,
		    struct known_worker *k, struct carry_out_request req)
{
	schema_bytes others[PERSIST_BATCH];
	char link_version[LINK_VERSION_SIZE];
	struct put_acls acls;
	struct list ops;

	req.acls = stored_acls_for_put(s->p->o.loader, v, &acls);
	list_init(&ops);
	list_push_back(&ops, &s->link);
	if (op_is_batchable(s)) {
		op_send_deletes(s, k, &ops, &req);
		return;
	}
	s->hold.spares_unseen =
		s->kind == PERSIST_OP_DELETE_TREE && !req.condition.implied;
	if (s->kind == PERSIST_OP_DELETE_TREE)
		req.others =
			(schema_bytes_array){ others,
					      steps_list_spared(s, v, others) };
	else if (s->kind == PERSIST_OP_MOVE)
		req.spared =
			(schema_bytes_array){ others,
					      steps_list_spared(s, v, others) };
	s->hold.spares |= req.spared.n || req.others.n;
	link_race_adjust_request(s, &req, link_version);
	calls_begin(s->p, k, &ops, &req);
}

/* Sets the implied condition, if there is one.  An exclusive put that overtakes
 * a removal has lost its explicit condition, and gets this one instead. */
static void imply_condition(struct scheduled_op *s,
			    const struct persist_op_view *v,
			    struct persist_op_condition *c)
{
	if (S_ISDIR(v->mode))
		trees_set_condition(s, c);
	else if (!s->hold.overtakes_unseen)
		persist_ops_expected(persister_tree(s->p), v, c);
}

/* After many failures any worker will do, because those with the draft may be
 * unable to reach the storage. */
static struct known_worker *op_choose_worker(
	struct scheduled_op *s, const struct persist_op_view *v,
	const struct carry_out_request *req)
{
	const struct staged any = { 0 };

	return calls_choose(
		s->p, s->failures < YIELD_AFTER_FAILURES ? &req->staged : &any,
		v->mount);
}

void op_start(struct scheduled_op *s)
{
	const struct persist_op_end abandoned = {
		.result = PERSIST_OP_ABANDONED
	};
	const struct staged any = { 0 };
	struct persister *p = s->p;
	struct carry_out_request req;
	struct file_strings source;
	struct known_worker *k;
	struct persist_op_view v;
	struct staged draft;

	if (!persist_ops_get(persister_tree(p), s->number, &v)) {
		op_forget(s);
		return;
	}
	if ((s->undoing && is_held(s, &v)) || awaits_guard(s, &v) ||
	    awaits_key(s) || tree_listing_delays(s))
		return;
	if (v.journal_only) {
		op_ended(s,
			 &(struct persist_op_end){ .result = PERSIST_OP_DONE },
			 0);
		return;
	}
	req = request_for(s, &v);
	persist_ops_condition(persister_tree(p), &v, &req.condition, &req.tag);
	if (s->hold.overtakes) /* The delete has made the name free. */
		req.condition = (struct persist_op_condition){ 0 };
	if (v.guarded && !req.condition.kind)
		req.condition.kind = REQUIRES_NO_LOSS;
	req.again |= req.tag != v.number;
	req.give_up = should_abandon(s, &v, req.condition.kind) ||
		      !find_source(persister_tree(p), &v, &req, &source);
	if (req.source.id)
		v.staged = req.source.staged;
	else if (req.again || v.kind == PERSIST_OP_MOVE)
		req.source.version =
			op_known_version(persister_tree(p), &v, &source);
	if (!req.source.id)
		req.source.path = edits_find_original(s, &v);
	s->never_ran = req.give_up && (!s->tried || cannot_have_run(s));
	if (req.give_up && !s->tried && !s->hold.stage_tried) {
		op_ended(s, &abandoned, 0);
		return;
	}
	if (req.give_up)
		req.stage = STAGE_NONE;
	draft = v.staged;
	if (req.receipt.len)
		v.staged = any;
	if (!req.give_up && claims_is_lost(p, &v.staged)) {
		op_await_worker(s);
		return;
	}
	if (s->kind == PERSIST_OP_PUT && !req.give_up)
		req.staged = v.staged;
	k = op_choose_worker(s, &v, &req);
	if (req.staged.draft && !s->urgent &&
	    slots_park(&s->storage->slots, k->id, s))
		return;
	if (req.stage && list_empty(&s->watch))
		health_progress(s);
	if (!req.give_up && !req.stage &&
	    (is_held(s, &v) || !is_admitted(s, &v, &req.condition)))
		return;
	if (!req.condition.kind)
		imply_condition(s, &v, &req.condition);
	/* After a failed condition the worker compares the bytes. */
	if (req.condition.implied && req.receipt.len && !req.give_up)
		req.staged = draft;
	op_send(s, &v, k, req);
}
