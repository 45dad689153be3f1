/*
 * Translates each kind of persist operation into requests to the storage: put
 * (upload), set attributes, move (rename) and delete.
 *
 * Operations are idempotent, and tolerate changes by other writers.  If the
 * object to move, delete or update is missing or has another type, it is left
 * alone and the operation succeeds.  An operation never removes an object that
 * it does not name.
 *
 * In a storage without rename, a move stats the file, copies exactly the
 * version that the stat returned, and then deletes that version.  It is
 * reported as `was`, from which the leader learns whether the copy has our
 * bytes or another writer's.  A retry that finds no source seeks its own copy
 * (own_copy.c).  So a move that reports no version has found neither.
 *
 * A spilled file (write/spill.h) was uploaded while it was written, and exists
 * only as that object.  Its writer gets an error unless the move to the final
 * name reports a version.  A retry of a move that succeeded finds no source.
 * So the move marks the object with the operation's mtime or tag, by which the
 * retry recognizes it at the target.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/transition.h"
#include "core/namespace/persist/persist_ops.h"
#include "ufs/ufs_temporary.h"
#include "wire/persist_errors.h"
#include "worker/persist/execution.h"

/* The purpose of the request in flight.  An operation can end in any state. */
enum operation_state {
	OPERATION_NEW,
	OPERATION_DISCARDING, /* the leftovers of an earlier attempt */
	OPERATION_INSPECTING, /* the source or target, before any change */
	OPERATION_WRITING,    /* a put, copy, rename or attribute change */
	OPERATION_REMOVING,
	OPERATION_RECOGNIZING, /* the result of an earlier attempt */
	OPERATION_CHECKING_CONFLICT,
};

#define TO_BEGIN                                            \
	(TO(OPERATION_INSPECTING) | TO(OPERATION_WRITING) | \
	 TO(OPERATION_REMOVING))
#define TO_CONFLICT TO(OPERATION_CHECKING_CONFLICT)

/* No change follows a removal.
 * Only a resolved conflict makes the operation begin again. */
static const unsigned operation_transitions[] = {
	[OPERATION_NEW] = TO_BEGIN | TO(OPERATION_DISCARDING),
	[OPERATION_DISCARDING] =
		TO_BEGIN | TO(OPERATION_RECOGNIZING) | TO_CONFLICT,
	[OPERATION_INSPECTING] =
		TO_BEGIN | TO(OPERATION_RECOGNIZING) | TO_CONFLICT,
	[OPERATION_WRITING] =
		TO(OPERATION_WRITING) | TO(OPERATION_REMOVING) | TO_CONFLICT,
	[OPERATION_REMOVING] = TO_CONFLICT,
	[OPERATION_RECOGNIZING] =
		TO(OPERATION_RECOGNIZING) | TO(OPERATION_WRITING) | TO_CONFLICT,
	[OPERATION_CHECKING_CONFLICT] = TO_BEGIN | TO_CONFLICT,
};

struct operation {
	struct storage_call op;
	enum operation_state state;
	char *target;
	char *edited;           /* the object that a put has changed, or NULL */
	struct ufs_stat source; /* the source of a move, as stat returned it */
	/* The version in which a retried attribute change found its mode. */
	struct ufs_version with_mode;
	struct target in_the_way; /* after an implied condition has failed */
};

static struct operation *operation_of(struct storage_call *op)
{
	return container_of(op, struct operation, op);
}

static const struct ufs_write_ops *write_ops(const struct storage_call *op)
{
	return op->exec->ufs->ops->write;
}

static void operation_free(struct operation *s)
{
	free(s->target);
	free(s->edited);
	ufs_req_close(&s->op.query);
	free(s);
}

static void operation_begin(struct storage_call *op);
static void on_conflicting(struct storage_call *op, int code);
static void on_target_checked(struct storage_call *op, int code);

static void operation_enter(struct storage_call *op, enum operation_state to)
{
	ASSERT_TRANSITION(operation_transitions, operation_of(op)->state, to);
	operation_of(op)->state = to;
}

static void operation_write(struct storage_call *op, enum operation_state state,
			    ufs_write_fn fn, storage_call_fn done)
{
	operation_enter(op, state);
	storage_call_write(op, fn, done);
}

static void stat_target(struct storage_call *op, enum operation_state state,
			storage_call_fn done)
{
	operation_enter(op, state);
	op->query.path = execution_target(op->exec);
	storage_call_query(op, op->exec->ufs->ops->stat, done);
}

static void check_target(struct storage_call *op, storage_call_fn done)
{
	struct target *t = &operation_of(op)->in_the_way;

	operation_enter(op, OPERATION_CHECKING_CONFLICT);
	t->path = execution_target(op->exec);
	t->wanted = &op->exec->req->condition;
	targets_check(op, t, 1, done);
}

static void operation_end(struct storage_call *op, int code)
{
	if (code == ERR_CONFLICT && op->exec->guarded) {
		code = execution_refuse_loss(
			op->exec, execution_target(op->exec), &op->write.err);
		op->err = &op->write.err;
	} else if (code == ERR_CONFLICT &&
		   op->exec->condition.kind != UFS_ALWAYS) {
		if (op->exec->condition.lenient)
			check_target(op, on_target_checked);
		else
			stat_target(op, OPERATION_CHECKING_CONFLICT,
				    on_conflicting);
		return;
	}
	staging_end(op->exec, code,
		    op->exec->unread.code ? &op->exec->unread : op->err);
	operation_free(operation_of(op));
}

/* Resets the write request to the operation's paths and attributes. */
static void operation_prepare(struct storage_call *op)
{
	const struct execution *exec = op->exec;
	const struct carry_out_request *req = exec->req;

	op->write = (struct ufs_write){
		.path = exec->path,
		.to = exec->to,
		.tag = req->tag,
		.stage_dir = exec->stage_dir,
		.receipt = exec->receipt,
		.condition = exec->condition,
		.marker = req->empty,
		.vacant = req->vacant,
		.by_author = exec->executor->hints.workers != 0,
		.stat = { .size = req->length,
			  .mtime_ns = req->mtime_ns,
			  .mode = req->mode,
			  .uid = req->uid,
			  .gid = req->gid,
			  .target = operation_of(op)->target },
	};
	if (req->acls.n == 2) {
		const schema_bytes *acls = req->acls.at;

		op->write.acls.given = true;
		op->write.acls.access =
			(struct ufs_acl){ acls[0].ptr, acls[0].len };
		op->write.acls.inheritable =
			(struct ufs_acl){ acls[1].ptr, acls[1].len };
	}
}

static void take_answer(struct storage_call *op)
{
	storage_call_take_answer(op);
	if (ufs_version_equal(&op->write.was, &operation_of(op)->with_mode))
		(void)own_copy_explains(op->exec, &op->write.was);
}

/* ---- deleting ---- */

static void on_removed(struct storage_call *op, int code)
{
	/* The file has arrived, and a retention period keeps its spill. */
	if (code == ERR_REFUSED && op->exec->version.len &&
	    ufs_is_spill(op->exec->path))
		code = 0;
	operation_end(
		op, mount_path_is_missing(code) || code == -EISDIR ? 0 : code);
}

/* Removes the operation's path without a condition. */
static void remove_path(struct storage_call *op, uint32_t type)
{
	operation_prepare(op);
	op->write.paths = (const char *const *)&op->exec->path;
	op->write.n_paths = 1;
	op->write.stat.mode = type;
	operation_write(op, OPERATION_REMOVING, write_ops(op)->remove,
			on_removed);
}

/* Giving up a delete makes the leader list the directory again.  For a put, the
 * other writer's file is a conflict. */
static void on_target_removed(struct storage_call *op, int code)
{
	const struct target *t = &operation_of(op)->in_the_way;
	const bool stays = !code && t->state == TARGET_FOREIGN;

	if (stays && op->exec->req->kind == PERSIST_OP_PUT)
		execution_set_conflict(op->exec, &t->found);
	else if (stays)
		op->exec->result = PERSIST_OP_ABANDONED;
	operation_end(op, code);
}

static void remove_target(struct storage_call *op)
{
	operation_enter(op, OPERATION_REMOVING);
	targets_remove(op, &operation_of(op)->in_the_way, 1, on_target_removed);
}

static void on_delete_target(struct storage_call *op, int code)
{
	struct target *t = &operation_of(op)->in_the_way;

	if (code) {
		operation_end(op, mount_path_is_missing(code) ? 0 : code);
		return;
	}
	*t = (struct target){ .path = op->exec->path,
			      .wanted = &op->exec->req->condition,
			      .state = TARGET_SEEN,
			      .found = op->query.stat };
	if (!ufs_version_equal(&t->found.version, &op->exec->condition.version))
		t->state = TARGET_FOREIGN;
	remove_target(op);
}

static void on_guarded_delete(struct storage_call *op, int code)
{
	operation_end(op, !code                         ? ERR_CONFLICT
			  : mount_path_is_missing(code) ? 0
							: code);
}

/* ---- creating and uploading ---- */

static void on_put(struct storage_call *op, int code)
{
	if (!code)
		take_answer(op);
	operation_end(op, code);
}

static void on_replaced_checked(struct storage_call *op, int code)
{
	const struct target *t = &operation_of(op)->in_the_way;

	if (code || t->state == TARGET_MISSING || S_ISDIR(t->found.mode))
		operation_end(op, code);
	else
		remove_target(op);
}

/* If the storage cannot hold the entry and it is not a directory, deletes the
 * file that it may have replaced. */
static void on_made(struct storage_call *op, int code)
{
	if (code != -EOPNOTSUPP) {
		on_put(op, code);
		return;
	}
	op->exec->result = PERSIST_OP_NOT_STORABLE;
	if (S_ISDIR(op->exec->req->mode) || op->exec->guarded)
		operation_end(op, 0);
	else if (op->exec->condition.lenient)
		check_target(op, on_replaced_checked);
	else
		remove_path(op, S_IFREG);
}

/* If the storage rejects staging, the ordinary put either works or reports the
 * cause. */
static void on_staged(struct storage_call *op, int code)
{
	if (!code)
		op->exec->new_receipt =
			staging_wrap_receipt(op->exec, op->write.new_receipt);
	else if (!op->exec->unread.code &&
		 !persist_error_is_transient((uint32_t)err_errno(code)))
		code = 0;
	free(op->write.new_receipt);
	operation_end(op, code);
}

static void publish_staged(struct storage_call *op)
{
	if (op->write.receipt) {
		storage_call_write(op, write_ops(op)->publish, on_put);
		return;
	}
	op->err = &op->write.err;
	operation_end(op, err_set(&op->write.err, -ESTALE,
				  "%s: the receipt of the staged upload is "
				  "invalid, so the file must be uploaded again",
				  op->exec->path));
}

static void put_entry(struct storage_call *op)
{
	const uint32_t mode = op->exec->req->mode;

	operation_prepare(op);
	operation_enter(op, OPERATION_WRITING);
	op->write.pull = execution_pull_draft;
	op->write.gate = &execution_part_gate;
	op->write.progress = &op->exec->progress;
	op->write.original = operation_of(op)->edited;
	op->write.edits =
		op->exec->req->source.path.len && !op->exec->req->source.id;
	if (op->exec->phase == PUT_STAGE)
		storage_call_write(op, write_ops(op)->stage, on_staged);
	else if (op->exec->phase == PUT_PUBLISH)
		publish_staged(op);
	else if (op->exec->req->source.id)
		execute_hard_link(op, on_put);
	else if (S_ISREG(mode))
		storage_call_write(op, write_ops(op)->put, on_put);
	else if (S_ISDIR(mode) || S_ISLNK(mode))
		storage_call_write(op, write_ops(op)->make, on_made);
	else
		on_made(op, -EOPNOTSUPP);
}

/* Attributes that the storage rejects are kept in the journal. */
static void on_attrs_set(struct storage_call *op, int code)
{
	if (mount_path_is_missing(code) || code == -EOPNOTSUPP ||
	    code == -EPERM || ufs_error_is_final(code))
		operation_end(op, 0);
	else
		on_put(op, code);
}

static void set_attrs(struct storage_call *op)
{
	operation_prepare(op);
	operation_write(op, OPERATION_WRITING, write_ops(op)->set_attrs,
			on_attrs_set);
}

static void on_attrs_sought(struct storage_call *op, int code)
{
	if (code) {
		on_attrs_set(op, code);
		return;
	}
	if (op->query.stat.mode == op->exec->req->mode)
		operation_of(op)->with_mode = op->query.stat.version;
	set_attrs(op);
}

/* ---- moving ---- */

static void continue_file_by_file(struct storage_call *op)
{
	execute_tree(op->exec);
	operation_free(operation_of(op));
}

static void on_copied(struct storage_call *op, int code)
{
	struct execution *exec = op->exec;
	const struct ufs_stat *source = &operation_of(op)->source;

	if (copy_is_outdated(op, code)) {
		source_warn_of_change(exec, exec->path);
		on_put(op, 0);
		return;
	}
	if (code) {
		operation_end(op, code);
		return;
	}
	take_answer(op);
	exec->was = source->version;
	exec->server_time = source->server_time;
	exec->copied = true;
	if (exec->req->spared.n && S_ISREG(source->mode) &&
	    exec->req->spared.at[0].len == exec->req->path.len) {
		operation_end(op, 0);
	} else if (ufs_is_spill(exec->path)) {
		remove_path(op, S_IFREG);
	} else {
		operation_enter(op, OPERATION_REMOVING);
		source_remove(op, source, operation_end);
	}
}

static void on_streamed(struct storage_call *op, int code)
{
	operation_of(op)->source.version = op->write.was;
	on_copied(op, code);
}

/* If other writers have put files into the target directory, merges into it. */
static void on_renamed(struct storage_call *op, int code)
{
	op->exec->streams = code == -EXDEV;
	if (S_ISDIR(op->exec->req->mode) &&
	    (code == -ENOTEMPTY || code == -EEXIST || code == -EXDEV))
		continue_file_by_file(op);
	else if (code == -EXDEV)
		execute_rename_copy(op, on_streamed);
	else
		on_put(op, code);
}

static void copy_source(struct storage_call *op)
{
	op->write.stat.size = operation_of(op)->source.size;
	op->write.stat.version = operation_of(op)->source.version;
	operation_enter(op, OPERATION_WRITING);
	execute_copy(op, on_copied);
}

static void on_spill_renamed(struct storage_call *op, int code)
{
	op->write.was = operation_of(op)->source.version;
	on_renamed(op, code);
}

static void on_spill_stamped(struct storage_call *op, int code)
{
	if (code && code != -EOPNOTSUPP && code != -EPERM) {
		operation_end(op, code);
		return;
	}
	operation_prepare(op);
	operation_write(op, OPERATION_WRITING, write_ops(op)->rename,
			on_spill_renamed);
}

/* A conditional copy gets the tag, so the condition is set to the target's
 * current state.  If that changes meanwhile, the operation fails and is
 * retried.  The version of a stored link is that of another object. */
static void on_spill_target(struct storage_call *op, int code)
{
	if (code && !mount_path_is_missing(code)) {
		operation_end(op, code);
		return;
	}
	if (code || S_ISDIR(op->query.stat.mode))
		op->write.condition.kind = UFS_IF_ABSENT;
	else if (S_ISLNK(op->query.stat.mode))
		op->write.tagged = true;
	else
		op->write.condition = (struct ufs_condition){
			.kind = UFS_IF_VERSION,
			.version = op->query.stat.version
		};
	copy_source(op);
}

static void on_spill_recognized(struct storage_call *op, int code)
{
	if (!code)
		op->exec->version = op->write.version;
	operation_end(op, code);
}

static void on_spill_sought(struct storage_call *op, int code)
{
	const struct carry_out_request *req = op->exec->req;

	if (!code && write_ops(op)->recognize) {
		op->write.path = op->exec->to;
		operation_write(op, OPERATION_RECOGNIZING,
				write_ops(op)->recognize, on_spill_recognized);
		return;
	}
	if (!code && execution_is_own_file(op->exec, &op->query.stat,
					   req->length, req->mtime_ns))
		op->exec->version = op->query.stat.version;
	operation_end(op, mount_path_is_missing(code) ? 0 : code);
}

static void on_spill_source(struct storage_call *op, int code)
{
	const struct ufs_stat *found = &op->query.stat;

	if (code && !mount_path_is_missing(code)) {
		operation_end(op, code);
		return;
	}
	operation_of(op)->source = *found;
	operation_prepare(op);
	if (code || !S_ISREG(found->mode) ||
	    found->size != op->exec->req->length)
		stat_target(op, OPERATION_RECOGNIZING, on_spill_sought);
	else if (write_ops(op)->rename)
		operation_write(op, OPERATION_WRITING, write_ops(op)->set_attrs,
				on_spill_stamped);
	else if (op->exec->condition.kind == UFS_ALWAYS)
		stat_target(op, OPERATION_INSPECTING, on_spill_target);
	else
		copy_source(op);
}

/* The source may be a file or link that this entry has replaced. */
static void prepare_move(struct storage_call *op)
{
	operation_prepare(op);
	op->write.stat.mode = (op->write.stat.mode & ~(uint32_t)S_IFMT) |
			      (operation_of(op)->source.mode & S_IFMT);
}

static void copy_file(struct storage_call *op)
{
	prepare_move(op);
	op->write.tagged = true;
	op->write.tag = own_copy_tag(op->exec, &operation_of(op)->source);
	copy_source(op);
}

/* A copy of an earlier version of the source is replaced.  The driver might
 * take it for the result of this attempt. */
static void on_outdated_copy_sought(struct storage_call *op, int code)
{
	struct execution *exec = op->exec;

	if (code && code != -EACCES) {
		operation_end(op, code);
		return;
	}
	if (exec->version.len)
		exec->condition = (struct ufs_condition){ 0 };
	exec->version.len = exec->was.len = 0;
	copy_file(op);
}

static void seek_own_copy(struct storage_call *op, storage_call_fn done)
{
	operation_enter(op, OPERATION_RECOGNIZING);
	own_copy_seek(op, done);
}

static void on_source(struct storage_call *op, int code)
{
	const struct carry_out_request *req = op->exec->req;
	const struct ufs_stat *found = &op->query.stat;
	const bool is_dir = S_ISDIR(req->mode);

	if (code && !mount_path_is_missing(code)) {
		operation_end(op, code);
		return;
	}
	if (code || S_ISDIR(found->mode) != is_dir) {
		if (is_dir && op->exec->condition.lenient)
			op->exec->result = PERSIST_OP_VANISHED;
		if (req->again && S_ISREG(req->mode))
			seek_own_copy(op, operation_end);
		else
			operation_end(op, 0);
		return;
	}
	op->exec->moved_dir = operation_of(op)->source = *found;
	execution_set_link(op->exec, found->target);
	if (write_ops(op)->rename) {
		prepare_move(op);
		if (is_dir) /* It never replaces a directory that has files. */
			op->write.condition = (struct ufs_condition){ 0 };
		operation_write(op, OPERATION_WRITING, write_ops(op)->rename,
				on_renamed);
	} else if (is_dir) {
		continue_file_by_file(op);
	} else if (req->again && op->exec->condition.kind != UFS_ALWAYS &&
		   !own_copy_knows_source(op->exec, found)) {
		seek_own_copy(op, on_outdated_copy_sought);
	} else {
		copy_file(op);
	}
}

/* ---- conflicts ---- */

/* Returns the file that a move brings to its target, or NULL for a put. */
static const struct ufs_stat *moved_file(struct storage_call *op)
{
	return op->exec->req->kind == PERSIST_OP_MOVE
		       ? &operation_of(op)->source
		       : NULL;
}

static void on_compared(struct storage_call *op, int code)
{
	const struct ufs_stat *theirs = &operation_of(op)->in_the_way.found;

	if (code == ERR_CONFLICT)
		execution_set_conflict(op->exec, theirs);
	if (code) {
		operation_end(op, code == ERR_CONFLICT ? 0 : code);
		return;
	}
	op->exec->is_redundant = true;
	op->write = (struct ufs_write){ .version = theirs->version,
					.server_time = theirs->server_time };
	if (moved_file(op))
		on_copied(op, 0);
	else
		on_put(op, 0);
}

static void follow_verdict(struct storage_call *op,
			   enum conflict_verdict verdict)
{
	switch (verdict) {
	case CONFLICT_REAL:
		operation_end(op, 0);
		break;
	case CONFLICT_GONE:
		op->err = &op->write.err;
		operation_end(op, err_set(&op->write.err, -EAGAIN,
					  "%s: another writer has just changed "
					  "it in the storage",
					  execution_target(op->exec)));
		break;
	case CONFLICT_RESOLVED:
		operation_begin(op);
		break;
	case CONFLICT_SAME_SIZE:
		same_bytes_check(op, moved_file(op),
				 &operation_of(op)->in_the_way.found,
				 on_compared);
		break;
	}
}

static void on_conflicting(struct storage_call *op, int code)
{
	if (code && !mount_path_is_missing(code))
		operation_end(op, code);
	else
		follow_verdict(
			op, execution_check_conflict(
				    op->exec, code ? NULL : &op->query.stat));
}

static void judge_target(struct storage_call *op, int code)
{
	const struct ufs_stat *source = moved_file(op);
	const struct carry_out_request *req = op->exec->req;
	/* A link has no bytes to compare. */
	const uint64_t size = !S_ISREG(source ? source->mode : req->mode)
				      ? UINT64_MAX
			      : source ? source->size
				       : req->length;

	if (code)
		operation_end(op, code);
	else
		follow_verdict(
			op,
			execution_check_target(
				op->exec, &operation_of(op)->in_the_way, size));
}

static void on_link_sought(struct storage_call *op, int code)
{
	struct target *t = &operation_of(op)->in_the_way;

	if (!code &&
	    !execution_admits_link(op->exec, t->wanted, &op->query.stat)) {
		t->state = TARGET_FOREIGN;
		t->found = op->query.stat;
		t->found.target = NULL;
	}
	judge_target(op,
		     mount_path_is_missing(code) || code == -EACCES ? 0 : code);
}

static void on_target_checked(struct storage_call *op, int code)
{
	if (code || operation_of(op)->in_the_way.state != TARGET_MISSING ||
	    !op->exec->req->links) {
		judge_target(op, code);
		return;
	}
	op->query.path = execution_target(op->exec);
	storage_call_query(op, ufs_links_stat_link, on_link_sought);
}

/* A link that our file hides is a leftover, and so is the source of a move. */
static bool operation_may_destroy(void *owner, const char *path,
				  const struct ufs_stat *link)
{
	const struct operation *s = owner;
	const struct execution *exec = s->op.exec;

	return s->in_the_way.state == TARGET_SEEN ||
	       strcmp(path, execution_target(exec)) != 0 ||
	       execution_admits_link(exec, &exec->req->condition, link);
}

/* `ours` is the version that the put has created if it took effect, or NULL. */
static void end_given_up(struct storage_call *op, int code,
			 const struct ufs_version *ours)
{
	if (!code && ours && ours->len) {
		op->exec->theirs = op->query.stat;
		op->exec->version = *ours;
	}
	operation_end(op, code && persist_error_is_transient(
					  (uint32_t)err_errno(code))
				  ? code
				  : 0);
}

static void on_recognized(struct storage_call *op, int code)
{
	end_given_up(op, code, &op->write.version);
}

/* The leader must learn whether an abandoned put took effect.  The condition of
 * its retry depends on that, as does that of a file which has replaced this
 * one. */
static void on_given_up(struct storage_call *op, int code)
{
	const struct carry_out_request *req = op->exec->req;
	const struct ufs_stat *found = &op->query.stat;

	if (code || !S_ISREG(found->mode) || found->size != req->length) {
		end_given_up(op, code, NULL);
	} else if (write_ops(op)->recognize) {
		operation_prepare(op);
		operation_write(op, OPERATION_RECOGNIZING,
				write_ops(op)->recognize, on_recognized);
	} else {
		end_given_up(op, 0,
			     execution_is_own_file(op->exec, found, req->length,
						   req->mtime_ns)
				     ? &found->version
				     : NULL);
	}
}

/* ---- starting an operation ---- */

static void operation_begin(struct storage_call *op)
{
	const struct carry_out_request *req = op->exec->req;

	switch ((enum persist_op_kind)req->kind) {
	case PERSIST_OP_PUT:
		put_entry(op);
		break;
	case PERSIST_OP_ATTRS:
		if (req->source.version.len && write_ops(op)->same_content)
			stat_target(op, OPERATION_INSPECTING, on_attrs_sought);
		else
			set_attrs(op);
		break;
	case PERSIST_OP_MOVE:
		operation_enter(op, OPERATION_INSPECTING);
		op->query.path = op->exec->path;
		storage_call_query(op, op->exec->ufs->ops->stat,
				   S_ISREG(req->mode) &&
						   ufs_is_spill(op->exec->path)
					   ? on_spill_source
					   : on_source);
		break;
	case PERSIST_OP_DELETE:
		if (op->exec->guarded)
			stat_target(op, OPERATION_INSPECTING,
				    on_guarded_delete);
		else if (op->exec->condition.kind == UFS_IF_VERSION)
			stat_target(op, OPERATION_INSPECTING, on_delete_target);
		else
			remove_path(op, S_ISDIR(req->mode) ? S_IFDIR : S_IFREG);
		break;
	case PERSIST_OP_DELETE_TREE:
		if (op->exec->guarded)
			stat_target(op, OPERATION_INSPECTING,
				    on_guarded_delete);
		else
			continue_file_by_file(op);
		break;
	case PERSIST_OP_SET_ASIDE:
		execute_set_aside(op->exec);
		operation_free(operation_of(op));
		break;
	}
}

/* A permanent failure to discard an earlier attempt's leftovers does not block
 * the operation. */
static void on_discarded(struct storage_call *op, int code)
{
	if (code && persist_error_is_transient((uint32_t)err_errno(code))) {
		operation_end(op, code);
	} else if (op->exec->req->give_up) {
		op->exec->result = PERSIST_OP_ABANDONED;
		if (op->exec->req->kind != PERSIST_OP_PUT ||
		    !S_ISREG(op->exec->req->mode))
			operation_end(op, 0);
		else
			stat_target(op, OPERATION_RECOGNIZING, on_given_up);
	} else {
		operation_begin(op);
	}
}

void execute_operation(struct execution *exec)
{
	const struct carry_out_request *req = exec->req;
	const bool copies = req->kind == PERSIST_OP_MOVE &&
			    !S_ISDIR(req->mode) &&
			    !exec->ufs->ops->write->rename;
	const bool writes =
		(req->kind == PERSIST_OP_PUT && exec->phase != PUT_PUBLISH) ||
		req->kind == PERSIST_OP_ATTRS;
	struct operation *s;

	if (req->kind == PERSIST_OP_DELETE &&
	    (exec->condition.lenient || req->others.n)) {
		execute_removal(exec);
		return;
	}
	s = mem_alloc(sizeof(*s));
	s->op.exec = exec;
	if (req->target.len)
		s->target = mem_strn(req->target.ptr, req->target.len);
	execution_set_link(exec, s->target);
	if (exec->condition.lenient && !S_ISDIR(req->mode) &&
	    req->kind != PERSIST_OP_SET_ASIDE) {
		exec->links.may_destroy = operation_may_destroy;
		exec->links.owner = s;
	}
	if (req->source.path.len && !req->source.id &&
	    exec->ufs->ops->write->copy)
		s->edited =
			mem_strn(req->source.path.ptr, req->source.path.len);
	if (!(req->give_up && writes) &&
	    !(req->again && !S_ISDIR(req->mode) && (copies || writes))) {
		operation_begin(&s->op);
		return;
	}
	operation_prepare(&s->op);
	if (copies)
		s->op.write.path = exec->to;
	operation_write(&s->op, OPERATION_DISCARDING,
			write_ops(&s->op)->discard, on_discarded);
}
