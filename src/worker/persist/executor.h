/*
 * Carrying out the steps that the leader hands over (wire/persist.h).
 *
 *	persist.c       the call, its permit and its memory
 *	persist_step.c  what each kind of step asks of a storage
 *	persist_conflict.c  its condition, and conflicts
 *	persist_link.c  putting a hard link, by a copy where that is possible
 *	persist_tree.c  moving and removing a directory file by file
 *	persist_aside.c renaming objects that would be replaced unseen
 *
 * On the worker's loop.
 */
#pragma once

#include <stdatomic.h>

#include "rpc/server.h"
#include "ufs/ufs_write.h"
#include "worker/common/mounts.h"
#include "worker/common/shares.h"

struct persisting {
	struct list carries;
	struct shares memory;

	uint64_t permit, until_us; /* by loop_clock_us() */
	struct timer renewal, expiry;
	struct cluster_call ask;
	bool asking;
	bool advanced;     /* any step has, or has ended, since the last ask */
	uint64_t asks;     /* for a permit, that were sent */
	uint64_t asked_us; /* when the last one was */
};

void persisting_open(struct worker *w);
/* What is under way ends soon, and nothing more is begun. */
void persisting_stop(struct worker *w);
void persisting_close(struct worker *w);

void serve_carry_out(void *role, struct rpc_call *call, const void *request);

/* From here on: for the files above. */

enum carry_state {
	CARRY_MOUNTING,
	CARRY_ASKING,  /* for its permit */
	CARRY_WAITING, /* for memory */
	CARRY_RUNNING,
};

/* One call `carry_out`. */
struct carry {
	struct worker *w;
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
	uint64_t asks; /* as struct persisting had it when the wait began */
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

/* Whether a code says that there is nothing at the path. */
bool carry_is_missing(int code);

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
