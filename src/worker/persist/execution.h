/*
 * The state of one persist operation (a change that is being written back to a
 * storage) while this worker executes it.  Private to the persist module.
 */
#pragma once

#include <stdatomic.h>

#include "ufs/ufs_write.h"
#include "worker/persist/executor.h"

enum carry_state {
	CARRY_MOUNTING,
	CARRY_ASKING,  /* for its permit */
	CARRY_WAITING, /* for memory */
	CARRY_RUNNING,
};

/* One call `carry_out`. */
struct carry {
	struct executor *executor;
	const struct carry_out_request *req;
	char *path, *to;
	struct ufs *ufs;
	struct ufs_condition condition;
	bool condition_unsure; /* as in struct persist_op_condition */
	/* The storage's threads read it too; 0: it was cancelled. */
	_Atomic uint64_t permitted_until_us;
	struct err cancelled; /* why, if its code is not 0 */
	struct list ops;      /* requests to the storage that are under way */
	struct cluster_call *telling; /* the call `moved` under way, or NULL */

	/* What the answer tells. */
	enum persist_op_result result;
	struct ufs_version version, was;
	bool has_attrs, unsure;
	struct ufs_stat theirs; /* what has the name: struct persist_op_end */

	/* persist.c's */
	struct rpc_call *call;
	struct list link;
	enum carry_state state;
	struct mount_wait mount_wait;
	struct mount *mount;
	uint64_t asks; /* as struct executor had it when the wait began */
	struct share_wait turn;
	bool holds_draft;
	bool advanced; /* since the leader was told last */
	struct task task;
};

/* One request to the storage at a time. */
struct carry_op {
	struct carry *carry;
	struct ufs_write write;
	struct ufs_req look;   /* stat and list */
	const struct err *err; /* of the last one, if that has failed */

	/* private */
	struct list link;
	bool writes;
	void (*done)(struct carry_op *op, int code);
	struct task task;
};

typedef void (*carry_op_fn)(struct carry_op *op, int code);

/* Has `fn` do what op->write, or op->look, says.  If the step is cancelled,
 * before or meanwhile, `done` comes with -ECANCELED. */
void carry_write(struct carry_op *op, ufs_write_fn fn, carry_op_fn done);
void carry_look(struct carry_op *op,
		void (*fn)(struct ufs *u, struct ufs_req *req,
			   ufs_done_fn done),
		carry_op_fn done);

/* In the place of carry_write() for the prepared put of a request that has a
 * `source`. */
void carry_link(struct carry_op *step, carry_op_fn done);

bool carry_condition_ok(const struct persist_op_condition *c);
/* Sets c->condition from the request. */
void carry_take_condition(struct carry *c);
/* The path that the condition is about. */
const char *carry_target(const struct carry *c);

/* Whether `found` is the file to which a step has given this length and time.
 * Always false in a storage that does not keep such times. */
bool carry_is_own_file(const struct carry *c, const struct ufs_stat *found,
		       uint64_t length, uint64_t mtime_ns);

enum conflict_verdict {
	CONFLICT_REAL, /* the step's result is set */
	CONFLICT_GONE, /* the condition holds by now */
	/* It is our own file in an unknown version: c->condition has that. */
	CONFLICT_OWN_VERSION,
};

/* The storage has refused the condition.  `found` has the name now; NULL:
 * nothing has. */
enum conflict_verdict carry_judge_conflict(struct carry *c,
					   const struct ufs_stat *found);

/* Each ends with carry_end(), in a later turn. */
void carry_step(struct carry *c);
void carry_tree(struct carry *c);
void carry_aside(struct carry *c);
/* No request of it is under way.  `err` has the sentence unless `code` is 0. */
void carry_end(struct carry *c, int code, const struct err *err);
