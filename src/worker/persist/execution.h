/*
 * The state of one persist operation (a change that is being written back to a
 * storage) while this worker executes it.  Private to the persist module.
 */
#pragma once

#include <stdatomic.h>

#include "core/namespace/conditions/seen_symlinks.h"
#include "ufs/ufs_links.h"
#include "worker/common/storage_watch.h"
#include "worker/persist/executor.h"

enum execution_state {
	EXECUTION_OPENING_MOUNT,
	EXECUTION_AWAITING_LEASE,
	EXECUTION_AWAITING_MEMORY,
	EXECUTION_RUNNING,
};

/* The part of a put that a call executes.  Other operations are whole. */
enum put_phase { PUT_WHOLE, PUT_STAGE, PUT_PUBLISH };

/* One `carry_out` call. */
struct execution {
	struct executor *executor;
	const struct carry_out_request *req;
	char *path, *to;
	enum put_phase phase;
	char *stage_dir, *receipt; /* as in struct ufs_write, or NULL */
	struct ufs *ufs; /* the mount's storage, or `links` around it */
	struct ufs_links links;
	struct ufs_condition condition;
	bool condition_unsure;     /* as in struct persist_op_condition */
	bool guarded;              /* by REQUIRES_NO_LOSS */
	bool streams;              /* The move needs execute_rename_copy(). */
	struct ufs_stat moved_dir; /* as the storage has it */
	/* The link version of the link that it brings to its target, or empty.
	 */
	char own_link[LINK_VERSION_SIZE];
	/* Expiry of the fencing lease, or 0 after cancellation.  The storage's
	 * threads read it too. */
	_Atomic uint64_t lease_until_us;
	/* The reason for cancellation, if its code is not 0. */
	struct err cancelled;
	struct err unread; /* why the draft could not be read */
	struct list ops;   /* storage requests in flight */

	struct ufs_progress progress; /* of a put */

	/* The `moved` call in flight, or NULL. */
	struct cluster_call *reporting;

	/* Results, for the reply. */
	enum persist_op_result result;
	struct ufs_version version, was;
	uint32_t server_time;
	bool has_attrs, unsure;
	bool copied;       /* Only the deletes of the move remain. */
	char *new_receipt; /* or NULL */
	/* The conflicting file: see struct persist_op_end. */
	struct ufs_stat theirs;
	bool is_redundant; /* The storage already had the put's bytes. */
	uint32_t *kept;    /* as in struct carry_out_reply */
	size_t n_kept;

	/* private to executor.c */
	struct rpc_call *call;
	struct list link;
	enum execution_state state;
	struct mount_wait mount_wait;
	struct storage_use storage;
	struct open_mount *mount;
	uint64_t asks; /* executor.asks when the wait began */
	struct share_wait share;
	bool holds_draft;
	bool advanced; /* It has made progress since the last renewal. */
	struct task task;
};

/* Runs storage requests for an operation, one at a time. */
struct storage_call {
	struct execution *exec;
	struct ufs_write write;
	struct ufs_req query;  /* for stat and list */
	struct ufs *ufs;       /* for `query`, unless it is NULL */
	const struct err *err; /* the error of the last request, if it failed */
	size_t n_missing; /* of write.paths, which do not count as deleted */

	/* private */
	struct list link;
	bool writes;
	void (*done)(struct storage_call *op, int code);
	struct task task;
};

typedef void (*storage_call_fn)(struct storage_call *op, int code);

/* Call `fn` with op->write or op->query, which the caller has filled in.  If
 * the operation is cancelled, before or during the request, `done` gets
 * -ECANCELED. */
void storage_call_write(struct storage_call *op, ufs_write_fn fn,
			storage_call_fn done);
void storage_call_query(struct storage_call *op,
			void (*fn)(struct ufs *u, struct ufs_req *req,
				   ufs_done_fn done),
			storage_call_fn done);

/* Makes the results of op->write those of the operation, and counts the object
 * that it has replaced. */
void storage_call_take_answer(struct storage_call *op);

/* The `pull` for the put of a storage_call.  It reads the request's draft. */
void execution_pull_draft(struct ufs_write *write, struct ufs_pull *pull);
/* For the put of a storage_call.  It admits extra parts while the window for
 * uploads and the memory have room. */
extern const struct ufs_part_gate execution_part_gate;

/* Replaces storage_call_write() for a prepared put whose request has a
 * `source`, that is, for a hard link. */
void execute_hard_link(struct storage_call *parent, storage_call_fn done);

/* Copies the source of a file rename that has failed with -EXDEV to its target,
 * and sets the results of the rename.  The source remains. */
void execute_rename_copy(struct storage_call *parent, storage_call_fn done);
/* Replaces storage_call_write() for a prepared `copy`.  If the server cannot
 * make it, this worker reads and uploads the object. */
void execute_copy(struct storage_call *parent, storage_call_fn done);
/* Whether that copy has arrived, but its source has changed meanwhile.  The
 * source then stays, and it is unknown which version was copied. */
static inline bool copy_is_outdated(const struct storage_call *op, int code)
{
	return code == ERR_CHANGED && op->write.is_copied;
}
/* Starts the waiting copies that may run now, and ends the cancelled ones. */
void rename_copy_admit(struct executor *executor);

/* Whether `source` has the version that the leader knows.  If not, an earlier
 * attempt may have copied another one. */
bool own_copy_knows_source(const struct execution *exec,
			   const struct ufs_stat *source);
/* Returns the tag for the move's copy of `source`. */
uint64_t own_copy_tag(const struct execution *exec,
		      const struct ufs_stat *source);
/* Sets exec->version, and `was` if that is known, if an earlier attempt of the
 * move has created its target. */
void own_copy_seek(struct storage_call *parent, storage_call_fn done);
/*
 * An earlier attempt may have moved the file or changed its attributes without
 * the leader learning the new version.  If that explains the version `found`,
 * sets `was` to the leader's, so that readers of the file can continue.
 *
 * Call this only if the file already has the operation's name or mode.
 * Otherwise the new version is another writer's, who has restored the mtime.
 */
bool own_copy_explains(struct execution *exec, const struct ufs_version *found);

enum target_state {
	/* The storage has denied the check, or there is no condition. */
	TARGET_UNCHECKED,
	TARGET_MISSING,
	TARGET_SEEN, /* It has the expected content, in the version `found`. */
	TARGET_FOREIGN,
};

/* A path with an implied condition. */
struct target {
	const char *path;
	const struct persist_op_condition *wanted;

	/* Results. */
	enum target_state state;
	struct ufs_stat found;
	bool is_unreadable; /* `found` comes from a listing, or has no mode. */
	bool is_seen_link;
};

/* Sets the results of the targets.  `done` runs in a later loop iteration, and
 * finds any error in parent->err. */
void targets_check(struct storage_call *parent, struct target *targets,
		   size_t n, storage_call_fn done);

/* Deletes the checked targets that are not TARGET_FOREIGN.  One that changes
 * meanwhile may get that state.  `done` finds any error in parent->err. */
void targets_remove(struct storage_call *parent, struct target *targets,
		    size_t n, storage_call_fn done);
/* Checks the targets first. */
void targets_check_and_remove(struct storage_call *parent,
			      struct target *targets, size_t n,
			      storage_call_fn done);
/* Deletes the source of the operation's move, unless it has changed since it
 * was `copied`.  That must stay valid until `done`. */
void source_remove(struct storage_call *parent, const struct ufs_stat *copied,
		   storage_call_fn done);
/* Warns that a move has left this source, which another writer has changed. */
void source_warn_of_change(const struct execution *exec, const char *path);

/* Compares the operation's target `theirs` with the move's `source`, or with
 * the put's data if that is NULL.  They must have the same size.  `done` gets 0
 * if they are equal, ERR_CONFLICT if not, or another error.  For empty files it
 * runs before this returns. */
void same_bytes_check(struct storage_call *parent,
		      const struct ufs_stat *source,
		      const struct ufs_stat *theirs, storage_call_fn done);

/* For the prepared copy or rename of one file of a directory, whose target is
 * taken.  If that has the same bytes, `done` gets 0 and the results of a copy.
 * It gets ERR_CONFLICT if not, -ENOENT if it is gone, or another error. */
void same_copy_check(struct storage_call *parent, storage_call_fn done);
/* Returns the conflict name for `path`, which the caller frees.  It is the same
 * in each attempt. */
char *execution_conflict_path(const struct execution *exec, const char *path);

/* Sets exec->phase, stage_dir and receipt from the request. */
void staging_init(struct execution *exec);
/* Whether a request to stage gets the empty receipt at once. */
bool staging_is_skipped(const struct execution *exec);
/* Converts a driver's receipt for the reply.  The caller frees the result. */
char *staging_wrap_receipt(const struct execution *exec, const char *receipt);
/* Like execution_end(), but first aborts the staged upload if this outcome
 * means that it will never be published. */
void staging_end(struct execution *exec, int code, const struct err *err);

/* Refuses a guarded operation because `path` exists.  Returns the code. */
int execution_refuse_loss(struct execution *exec, const char *path,
			  struct err *err);
bool execution_conditions_are_valid(const struct carry_out_request *req);
struct ufs_version execution_condition_version(
	const struct persist_op_condition *c);
/* Warns, once for each mount, that an implied condition has been waived. */
void execution_warn_unchecked(const struct execution *exec);
/* Sets exec->condition from the request. */
void execution_set_condition(struct execution *exec);
/* Returns the path that the condition applies to. */
const char *execution_target(const struct execution *exec);

/* Returns whether `found` is the file to which one of our operations gave this
 * length and mtime.  Always false for a storage that does not preserve
 * mtimes. */
bool execution_is_own_file(const struct execution *exec,
			   const struct ufs_stat *found, uint64_t length,
			   uint64_t mtime_ns);

/* Sets exec->own_link.  `target` may be NULL. */
void execution_set_link(struct execution *exec, const char *target);
/* Whether `found` is a symbolic link that the implied condition `c` admits, or
 * one that equals the operation's own. */
bool execution_admits_link(const struct execution *exec,
			   const struct persist_op_condition *c,
			   const struct ufs_stat *found);

enum conflict_verdict {
	CONFLICT_REAL, /* The operation's result has been set. */
	CONFLICT_GONE, /* The condition holds again. */
	/* Nothing would be lost.  For example, the file is ours, in a version
	 * that was unknown.  The condition now admits what is there. */
	CONFLICT_RESOLVED,
	CONFLICT_SAME_SIZE, /* The bytes decide. */
};

/* Call it when the storage has rejected the condition.  `found` is the file now
 * at the target path, or NULL. */
enum conflict_verdict execution_check_conflict(struct execution *exec,
					       const struct ufs_stat *found);
/* The same for an implied condition.  `size` is that of our file. */
enum conflict_verdict execution_check_target(struct execution *exec,
					     const struct target *t,
					     uint64_t size);
/* Sets the result PERSIST_OP_CONFLICT.  `found` may be NULL. */
void execution_set_conflict(struct execution *exec,
			    const struct ufs_stat *found);

/* Each of these calls execution_end() in a later loop iteration. */
void execute_operation(struct execution *exec);
void execute_removal(struct execution *exec);
void execute_tree(struct execution *exec);
void execute_set_aside(struct execution *exec);
/* Replies and frees the execution.  No storage request may be in flight.  `err`
 * holds the message unless `code` is 0. */
void execution_end(struct execution *exec, int code, const struct err *err);
