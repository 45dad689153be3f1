/*
 * Serves the calls that change the namespace: create, rename, link, remove, set
 * attributes, and commit a written file (wire/entries.h).
 *
 * Each call becomes one journal command.  First, the metadata that the command
 * depends on is loaded from the storage (metadata/precheck.h).  After the
 * command is applied, the reply is delayed until the other affected mountpoints
 * have invalidated their caches.  A command that fails with -EAGAIN, because
 * too many renames are waiting to be persisted, is retried.
 *
 * The command of a restricted caller is authorized twice: its paths before the
 * precheck, and everything before it is submitted.  It also fails with -EAGAIN
 * if its paths have changed since (core/namespace/security/expected.h).
 */

#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "core/namespace/changes/scratch.h"
#include "core/namespace/conditions/conflicts.h"
#include "core/namespace/persist/persist_ops.h"
#include "core/namespace/security/access_change.h"
#include "master/jobs/copy_mark.h"
#include "master/metadata/precheck.h"
#include "master/metadata/stored_acls_mode.h"
#include "master/metadata/write_plan.h"
#include "master/serve/serve.h"

enum { RETRY_MS = 50, RETRY_LIMIT_MS = 30000, SETTLING_MS = 5000 };

/* The values from which the reply is built. */
struct entry_outcome {
	uint64_t id;
	struct attr attr;
	struct applied applied;
	struct write_plan plan;
};

struct entry_op {
	struct term *term;
	struct rpc_call *call;
	uint64_t session, arrived_ms;
	uint64_t lock_session;           /* of a commit */
	bool takes_turns;                /* see leases/commit_turns.h */
	uint64_t persist_ops_ended;      /* their total when the call arrived */
	struct journal_record record;    /* points into the request */
	bool restricted;                 /* the caller is */
	uint64_t expected[EXPECTED_MAX]; /* of the record's stamp */
	struct precheck precheck;
	struct journal_req journal;
	struct timer again;
	unsigned counted; /* from workers_begin_commit() */
};

static void run_precheck(struct entry_op *op);

static struct namespace *tree(const struct term *t)
{
	return journal_namespace(t->o.journal);
}

static const char *refusal_text(const struct entry_op *op, int code)
{
	switch (code) {
	case -EROFS:
		if (scratch_is_enabled(tree(op->term)))
			return "the entry is in a read-only storage; with "
			       "--scratch, a job can change only what it has "
			       "created";
		return "the path is on a read-only mount: make it writable "
		       "with `acached fs updateMount --writable`";
	case -EBUSY:
		return "the path is the root directory, or has a mount at or "
		       "below it";
	case -ENOLINK:
		return "the directory to which the file was being uploaded has "
		       "been removed: write the file again";
	case -EXDEV:
		return "the source and the destination are on different mounts";
	case -EDQUOT:
		return "the unpersisted data would exceed the directory's "
		       "quota";
	case -EIO:
		return "the storage is down, and the directory has too many "
		       "entries to be renamed without it: try again when the "
		       "storage is back";
	case -EAGAIN:
		return "too many changes are waiting to be persisted: `acached "
		       "fs persist` shows why";
	case -EOPNOTSUPP:
		return "the attribute is not supported on this path";
	case ERR_CHANGED:
		return "another writer has changed the file";
	default:
		return err_text(code);
	}
}

/* On -ESTALE a writer assumes that its file was removed, and silently discards
 * its data.  A file that was replaced in the storage therefore gets another
 * code. */
static void fail_stale(const struct term *t, struct rpc_call *call,
		       uint64_t ino)
{
	if (namespace_was_replaced(tree(t), ino) ||
	    conflicts_error(tree(t), ino))
		rpc_fail(call, ERR_CHANGED,
			 "the file was changed in the storage in the meantime");
	else
		rpc_fail_err(call, -ESTALE, NULL);
}

/* Fills in the attributes for the reply.  On a retry the entry may be gone, or
 * have a newer version, which a writer must not mistake for its own. */
static void describe(const struct entry_op *op, struct entry_outcome *o,
		     char version[VERSION_MAX])
{
	const enum journal_type type = op->record.type;
	const bool own = type == JOURNAL_create || type == JOURNAL_commit;
	struct term *t = op->term;
	struct inode_view v;

	if (own ? namespace_get(tree(t), o->id, &v)
		: namespace_get_ino(tree(t), o->id, &v)) {
		o->attr = (struct attr){ .id = o->id };
		if (type != JOURNAL_commit)
			return;
		o->attr.ino = op->record.commit.ino;
		o->attr.mode = S_IFREG;
		o->attr.length = op->record.commit.length;
		o->attr.persistence = TO_BE_PERSISTED;
		return;
	}
	o->attr = attr_of(t, &v, version);
	if (type == JOURNAL_create && S_ISDIR(v.mode))
		lease_on(t, op->session, v.id, COVER_NAMES);
	else if (type == JOURNAL_create)
		o->plan = write_plan_of(tree(t), &v, t->o.durable);
	o->plan.epoch = t->workers.epoch;
	o->applied.position = lease_on_entry(t, op->session, &v);
}

static void reply(struct entry_op *op, const struct entry_outcome *o)
{
	switch (op->record.type) {
	case JOURNAL_create:
		rpc_reply(op->call, &(struct create_reply){ o->attr, o->applied,
							    o->plan });
		break;
	case JOURNAL_rename:
		rpc_reply(op->call, &(struct rename_reply){
					    o->id, o->applied,
					    op->record.rename.undo &&
						    !S_ISDIR(o->attr.mode) });
		break;
	case JOURNAL_link:
		rpc_reply(op->call,
			  &(struct link_reply){ o->attr, o->applied, o->id,
						op->record.link.type });
		break;
	case JOURNAL_remove:
		rpc_reply(op->call,
			  &(struct remove_reply){ o->id, o->applied });
		break;
	case JOURNAL_set_attr:
		rpc_reply(op->call,
			  &(struct set_attr_reply){ o->attr, o->applied });
		break;
	case JOURNAL_set_xattr:
		rpc_reply(op->call,
			  &(struct set_xattr_reply){ o->attr, o->applied });
		break;
	default:
		rpc_reply(op->call,
			  &(struct commit_reply){ o->attr, o->applied });
	}
}

/* Collects the attributes, without versions, of the changed entries that still
 * exist and that the session has a lease on. */
static size_t attrs_of_changes(const struct entry_op *op,
			       const struct change *changes, size_t n,
			       struct attr *out)
{
	char version[VERSION_MAX];
	struct inode_view v;
	struct term *t = op->term;
	size_t found = 0;

	for (size_t i = 0; i < n; i++) {
		if (!changes[i].id ||
		    namespace_get(tree(t), changes[i].id, &v) ||
		    !sessions_has_lease(&t->sessions, op->session, v.parent))
			continue;
		sessions_lease_entry(&t->sessions, op->session, &v);
		out[found] = attr_of(t, &v, version);
		out[found++].version = (schema_bytes){ 0 };
	}
	return found;
}

/* A mountpoint treats any other entry that its rename marks `gone` as a removed
 * file.  That is wrong for a file that has further hard links. */
static bool survives_rename(const struct entry_op *op, uint64_t renamed,
			    uint64_t id)
{
	struct inode_view v;

	return op->record.type == JOURNAL_rename &&
	       !op->record.rename.exchange && id != renamed &&
	       namespace_get(tree(op->term), id, &v) == 0;
}

/* Only a mountpoint has to answer lookups without knowing their purpose. */
static void note_written(struct entry_op *op,
			 const struct namespace_result *res)
{
	struct loader *l = &op->term->loader;
	const bool is_mountpoint = rpc_call_peer(op->call)->role == RPC_FUSE;

	for (size_t i = 0; i < res->n_changes; i++) {
		const struct change *c = &res->changes[i];

		if (!c->id)
			loader_note_written(l, c->dir);
		if (is_mountpoint &&
		    (!c->id || op->record.type == JOURNAL_commit))
			loader_prepare_outage(l, c->dir);
	}
}

static void succeed(struct entry_op *op, const struct namespace_result *res)
{
	const size_t n = op->session ? res->n_changes : 0;
	struct change *changes = mem_array(n + 1, sizeof(*changes));
	struct attr *attrs = mem_array(n + 1, sizeof(*attrs));
	struct entry_outcome o = {
		.id = res->id,
		.applied = { .changes = { changes, n },
			     /* The changes of an earlier attempt are unknown.
			      */
			     .all = res->changed_all || res->repeated },
	};
	struct term *t = op->term;
	char version[VERSION_MAX];

	for (size_t i = 0; i < n; i++) {
		changes[i] = res->changes[i];
		changes[i].position = t->o.changes->position;
		if (survives_rename(op, res->id, changes[i].id))
			changes[i].gone = false;
	}
	note_written(op, res);
	if (op->record.type == JOURNAL_remove && op->record.remove.cache_only)
		loader_forget_absent(&t->loader);
	describe(op, &o, version);
	o.applied.attrs.at = attrs;
	o.applied.attrs.n = attrs_of_changes(op, changes, n, attrs);
	if (!o.applied.position && op->record.type == JOURNAL_remove)
		o.applied.position = t->o.changes->position;
	sessions_hold_change(&t->sessions, op->call, op->session,
			     res->n_changes || res->changed_all);
	reply(op, &o);
	free(changes);
	free(attrs);
}

static void on_retry(struct timer *timer)
{
	run_precheck(container_of(timer, struct entry_op, again));
}

/* `text` may be empty. */
static void fail_change(struct entry_op *op, int code, const char *text)
{
	const struct journal_record *r = &op->record;

	if (code == -ESTALE && r->type == JOURNAL_commit)
		fail_stale(op->term, op->call, r->commit.ino);
	else if (code == -ESTALE && r->type == JOURNAL_set_attr)
		fail_stale(op->term, op->call, r->set_attr.at.dir);
	else
		rpc_fail(op->call, code, "%s",
			 *text ? text : refusal_text(op, code));
}

static void on_changed(struct journal_req *journal,
		       const struct namespace_result *res)
{
	struct entry_op *op = container_of(journal, struct entry_op, journal);
	struct term *t = op->term;

	if (op->takes_turns && res->code != -EAGAIN)
		commit_turns_note(&t->commit_turns, op->record.commit.ino,
				  op->record.stamp.client,
				  res->code == ERR_CHANGED,
				  loop_now_ms(t->o.loop));
	if (res->code == -EAGAIN && t->state != TERM_SERVES) {
		rpc_fail_err(op->call, -ESHUTDOWN, NULL);
	} else if (res->code == -EAGAIN &&
		   loop_now_ms(t->o.loop) - op->arrived_ms < RETRY_LIMIT_MS) {
		loop_timer_start(t->o.loop, &op->again, RETRY_MS, on_retry);
		return;
	} else if (res->code) {
		fail_change(op, res->code, "");
	} else {
		succeed(op, res);
	}
	free(op);
}

/* An entry that is removed only from the cache should be found in the storage
 * again.  But a name is not looked up there until its persist operations have
 * settled (core/namespace/persist/persist_ops.h), so the removal waits for
 * that. */
static bool awaits_settling(const struct entry_op *op)
{
	const struct journal_record *r = &op->record;
	const struct term *t = op->term;
	struct inode_view v;

	return r->type == JOURNAL_remove && r->remove.cache_only &&
	       t->state == TERM_SERVES &&
	       persist_ops_totals(tree(t)).settled < op->persist_ops_ended &&
	       loop_now_ms(t->o.loop) - op->arrived_ms < SETTLING_MS &&
	       !precheck_follow(tree(t), &r->remove.at, &v, NULL) &&
	       persist_ops_hide_name(tree(t), v.parent, v.name);
}

static bool awaits_turn(const struct entry_op *op)
{
	const struct term *t = op->term;
	const uint64_t now_ms = loop_now_ms(t->o.loop);

	return op->takes_turns && t->state == TERM_SERVES &&
	       now_ms - op->arrived_ms < COMMIT_TURN_MAX_MS &&
	       commit_turns_must_wait(&t->commit_turns, op->record.commit.ino,
				      op->record.stamp.client, now_ms);
}

static void on_committed(struct journal_req *req,
			 const struct namespace_result *res)
{
	struct entry_op *op = container_of(req, struct entry_op, journal);

	workers_end_commit(&op->term->workers, &op->record.commit.staged,
			   op->counted);
	on_changed(req, res);
}

/* If the command has been applied before, fetches its result from the journal.
 * That is not authorized again, so it must not be applied if the result is
 * forgotten meanwhile. */
static bool submit_if_repeated(struct entry_op *op)
{
	struct journal_stamp *stamp = &op->record.stamp;

	if (!namespace_has_applied(tree(op->term), stamp->client,
				   stamp->sequence))
		return false;
	if (op->restricted)
		stamp->expected = expected_never();
	journal_submit(op->term->o.journal, &op->record, &op->journal,
		       on_changed);
	return true;
}

/* Returns false if it has failed the call and freed `op`. */
static bool authorize(struct entry_op *op, bool paths_only)
{
	const struct namespace *ns = tree(op->term);
	struct access_caller caller;
	struct err err;
	int rv;

	err.msg[0] = '\0';
	rv = access_caller_init(&caller, ns, rpc_call_principal(op->call),
				&err);
	if (!rv && paths_only)
		rv = access_check_paths(ns, &caller, &op->record, &err);
	else if (!rv)
		rv = access_check_change(ns, &caller, &op->record, op->expected,
					 &err);
	if (!rv)
		return true;
	fail_change(op, rv, err.msg);
	free(op);
	return false;
}

/* A removal frees memory, and a commit saves data that was already accepted.
 * Returns false if it has failed the call and freed `op`. */
static bool has_memory(struct entry_op *op)
{
	const struct journal_record *r = &op->record;
	struct err err;

	if (r->type == JOURNAL_remove || r->type == JOURNAL_commit ||
	    namespace_has_applied(tree(op->term), r->stamp.client,
				  r->stamp.sequence) ||
	    !memory_limit_admit_change(&op->term->loader.memory, &err))
		return true;
	rpc_fail_err(op->call, err.code, &err);
	free(op);
	return false;
}

static void on_precheck(struct precheck *g, int code, const struct err *err)
{
	struct entry_op *op = container_of(g, struct entry_op, precheck);
	struct journal_record *r = &op->record;
	struct term *t = op->term;
	struct inode_view v;

	if (op->restricted &&
	    (submit_if_repeated(op) || !authorize(op, code != 0)))
		return;
	if (code) {
		rpc_fail_err(op->call, code, err);
		free(op);
		return;
	}
	if (awaits_settling(op) || awaits_turn(op)) {
		loop_timer_start(t->o.loop, &op->again, RETRY_MS, on_retry);
		return;
	}
	if (!has_memory(op))
		return;
	if (r->type == JOURNAL_commit &&
	    !workers_begin_commit(&t->workers, &r->commit.staged,
				  &op->counted)) {
		rpc_fail(
			op->call, -EIO,
			"the worker that has the file's bytes was stopped with "
			"--persist: write the file again");
		free(op);
		return;
	}
	if (r->type == JOURNAL_commit)
		lock_keeper_note_commit(&t->locks, r->commit.ino,
					op->lock_session);
	if (r->type == JOURNAL_create) {
		r->create.unchecked = g->unchecked;
		/* The caller's type was only for the precheck. */
		r->create.type = WRITE_INHERITED;
	}
	if (r->type == JOURNAL_rename) {
		r->rename.unchecked = g->unchecked;
		persister_before_rename(&t->persister, &r->rename);
	}
	if (r->type == JOURNAL_create &&
	    precheck_follow(tree(t), &r->create.at, &v, NULL) == -ENOENT &&
	    v.mount && (v.flags & ATTR_WRITABLE))
		r->create.type = write_type_of(tree(t), &v);
	if (r->type == JOURNAL_link && !r->link.type &&
	    precheck_follow(tree(t), &r->link.to, &v, NULL) == -ENOENT)
		r->link.type = write_type_of(tree(t), &v);
	if (r->type == JOURNAL_create)
		stored_acls_limit_mode(&t->loader, &r->create);
	journal_submit(t->o.journal, r, &op->journal,
		       op->counted ? on_committed : on_changed);
}

static void run_precheck(struct entry_op *op)
{
	if (!submit_if_repeated(op) && (!op->restricted || authorize(op, true)))
		precheck_start(&op->precheck, &op->term->loader, &op->record,
			       on_precheck);
}

/* Whether the command may have been applied so long ago that its result is
 * forgotten.  A commit whose base version still exists was not applied. */
static bool is_too_late(const struct term *t, struct origin origin,
			const struct journal_record *r)
{
	struct inode_view v;

	return namespace_may_have_applied(tree(t), origin.client,
					  origin.sequence) &&
	       (r->type != JOURNAL_commit ||
		namespace_get(tree(t), r->commit.base, &v));
}

static void start_change(struct term *t, struct rpc_call *call,
			 struct origin origin, uint64_t session,
			 const struct journal_record *record,
			 uint64_t lock_session)
{
	struct entry_op *op;

	if (is_too_late(t, origin, record)) {
		rpc_fail(call, -ETIME,
			 "the request was retried too late for the master to "
			 "know its result: check whether it took effect");
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	op->session = session;
	op->lock_session = lock_session;
	/* Delaying is safe only with a base version, and with no lock that
	 * could expire meanwhile. */
	op->takes_turns = record->type == JOURNAL_commit &&
			  record->commit.base && !lock_session;
	op->restricted = principal_is_restricted(rpc_call_principal(call));
	op->arrived_ms = loop_now_ms(t->o.loop);
	op->persist_ops_ended = persist_ops_totals(tree(t)).ended;
	op->record = *record;
	op->record.stamp.client = origin.client;
	op->record.stamp.sequence = origin.sequence;
	list_init(&op->again.link);
	run_precheck(op);
}

static void change(struct term *t, struct rpc_call *call, struct origin origin,
		   uint64_t session, const struct journal_record *record)
{
	start_change(t, call, origin, session, record, 0);
}

void serve_create(void *role, struct rpc_call *call, const void *request)
{
	const struct create_request *req = request;
	const struct journal_record r = {
		.type = JOURNAL_create,
		.create = { req->at, req->mode, req->uid, req->gid,
			    req->parents, req->target, req->writing, req->umask,
			    req->type, .exclusive = req->exclusive },
	};

	change(role, call, req->origin, req->session, &r);
}

/* Whether the caller will wait until the rename is persisted. */
static bool is_awaited(const struct term *t, const struct rename_request *req)
{
	struct inode_view v;
	int rv;

	if (!req->confirms || !(req->keep || req->only))
		return false;
	rv = precheck_follow(tree(t), &req->to, &v, NULL);
	if ((rv && rv != -ENOENT) || !v.mount)
		return false;
	return write_type_waits(req->type ? req->type
					  : write_type_of(tree(t), &v));
}

void serve_rename(void *role, struct rpc_call *call, const void *request)
{
	const struct rename_request *req = request;
	const struct journal_record r = {
		.type = JOURNAL_rename,
		.rename = { req->from, req->to, req->into, req->keep,
			    req->exchange, .only = req->only,
			    .undo = is_awaited(role, req) },
	};

	change(role, call, req->origin, req->session, &r);
}

/* Its request has the same fields as that of `rename`. */
void serve_rename_if(void *role, struct rpc_call *call, const void *request)
{
	serve_rename(role, call, request);
}

void serve_link(void *role, struct rpc_call *call, const void *request)
{
	const struct link_request *req = request;
	const struct journal_record r = {
		.type = JOURNAL_link,
		.link = { req->from, req->to, req->type },
	};

	change(role, call, req->origin, req->session, &r);
}

void serve_remove(void *role, struct rpc_call *call, const void *request)
{
	const struct remove_request *req = request;
	const struct journal_record r = {
		.type = JOURNAL_remove,
		.remove = { req->at, req->what, req->cache_only, req->only },
	};

	change(role, call, req->origin, req->session, &r);
}

void serve_set_attr(void *role, struct rpc_call *call, const void *request)
{
	const struct set_attr_request *req = request;
	const struct journal_record r = {
		.type = JOURNAL_set_attr,
		.set_attr = { req->at, req->given, req->mode, req->uid,
			      req->gid, req->mtime_ns },
	};

	change(role, call, req->origin, req->session, &r);
}

void serve_set_xattr(void *role, struct rpc_call *call, const void *request)
{
	const struct set_xattr_request *req = request;
	const struct journal_record r = {
		.type = JOURNAL_set_xattr,
		.set_xattr = { req->at, req->xattr, req->how },
	};

	change(role, call, req->origin, req->session, &r);
}

/* An older client may choose such an id by chance.  The next run would delete
 * the draft, so the write must not be acknowledged. */
static bool mistakes_for_scratch(const struct term *t,
				 const struct commit_request *req)
{
	struct inode_view v;

	return draft_id_is_scratch(req->staged.draft) &&
	       scratch_is_enabled(tree(t)) &&
	       !namespace_get_ino(tree(t), req->ino, &v) &&
	       !flags_are_scratch(v.flags);
}

void serve_commit(void *role, struct rpc_call *call, const void *request)
{
	const struct commit_request *req = request;
	struct journal_record r = {
		.type = JOURNAL_commit,
		.commit = { req->ino, req->base, req->staged, req->length,
			    req->mtime_ns, req->type, req->spilled,
			    .flags = req->flags },
	};
	struct term *t = role;
	struct inode_view base;

	if ((req->flags & COMMIT_KEEPS_TIME) &&
	    !namespace_get(tree(t), req->base, &base) &&
	    base.mtime_ns != req->mtime_ns) {
		r.commit.mtime_ns = base.mtime_ns;
		r.commit.flags &= ~(uint32_t)COMMIT_CTIME_IS_MTIME;
	}
	if (mistakes_for_scratch(t, req))
		rpc_fail(call, -EIO,
			 "the client is too old for a job with --scratch: use "
			 "the acached that has started the job");
	else if (req->lock_session &&
		 !lock_keeper_confirm(&t->locks, req->lock_session))
		rpc_fail(
			call, -ENOLCK,
			"the file was written under a lock that has been lost");
	else
		start_change(role, call, req->origin, req->session, &r,
			     req->lock_session);
}

/* ---- queries ---- */

void serve_plan_write(void *role, struct rpc_call *call, const void *request)
{
	const struct plan_write_request *req = request;
	struct plan_write_reply reply;
	char version[VERSION_MAX];
	struct term *t = role;
	struct inode_view v;
	int rv = namespace_get_ino(tree(t), req->ino, &v);

	if (rv == -ESTALE) {
		fail_stale(t, call, req->ino);
		return;
	}
	if (rv) {
		rpc_fail_err(call, rv, NULL);
		return;
	}
	if (forgetter_defers(
		    &t->forgetter, v.parent,
		    (struct deferred_call){ serve_plan_write, t, call, req }))
		return;
	last_use_note(&t->loader.use, v.id); /* it is about to be open */
	reply.attr = attr_of(t, &v, version);
	reply.plan = write_plan_of(tree(t), &v, t->o.durable);
	reply.plan.epoch = t->workers.epoch;
	rpc_reply(call, &reply);
}

void serve_xattrs(void *role, struct rpc_call *call, const void *request)
{
	const struct xattrs_request *req = request;
	struct xattr *all = NULL, one;
	struct term *t = role;
	struct inode_view v;
	uint32_t place = 0;
	size_t n = 0;
	int rv = namespace_get_ino(tree(t), req->ino, &v);

	if (rv == -ESTALE && namespace_removed_acl(tree(t), req->ino, &one)) {
		rpc_reply(call, &(struct xattrs_reply){ { &one, 1 } });
		return;
	}
	if (rv) {
		rpc_fail_err(call, rv, NULL);
		return;
	}
	while (namespace_next_xattr(tree(t), v.id, &place, &one)) {
		if (copy_mark_is(&one))
			continue;
		if (n % 64 == 0)
			all = mem_resize(all, n + 64, sizeof(*all));
		all[n++] = one;
	}
	rpc_reply(call, &(struct xattrs_reply){ { all, n } });
	free(all);
}
