/*
 * Writes one file: edits go to workers as a draft (wire/drafts.h), and a commit
 * makes a version of them, which all can read.
 *
 * All that a writer has accepted lies with workers or in its `memory`.  If that
 * outlives the process, the next one goes on there, wherever this one was
 * killed.  Once bytes are lost, all further operations fail with -EIO.  After
 * any other failure what was accepted is still there, and can be committed.
 *
 * On the client's loop.
 */
#pragma once

#include "client/client.h"

/* Pages of it that a short file does not need stay untouched. */
#define WRITER_MEMORY (4 << 20)
#define WRITER_HEAD   4096

#define WRITER_LARGE (UINT64_C(16) << 20)

struct writer;

struct writer_options {
	void *memory; /* WRITER_MEMORY bytes, of any content; NULL: its own */
	/* From client_create() or client_plan_write(); both are copied. */
	const struct attr *attr;
	const struct write_plan *plan;
	uint64_t session; /* of the caller's leases, or 0 */
	/* It begins empty, and the first commit, which is made even if nothing
	 * was written, replaces whatever version there is. */
	bool anew;
	/* The file is new and waits for a first commit, which is made even if
	 * nothing was written, unless another host has made one. */
	bool created;
	/* It replaces a writer of which writer_owes_storage() is true. */
	bool owes_storage;
};

struct writer *writer_new(struct client *c, const struct writer_options *o);
/* Goes on in the memory of a writer of a process that has ended; NULL if that
 * is of another layout. */
struct writer *writer_resume(struct client *c, void *memory);
/* No operation is under way.  What is not committed is given up, and the memory
 * is the caller's again at once. */
void writer_close(struct writer *w);

/* Before the process ends: workers are told at once of the writers that were
 * closed, and need not keep room for them.  `done` comes later. */
void writers_finish(struct client *c, void (*done)(void *owner), void *owner);

/* The capacity of the smallest worker that takes writes, in bytes.  0: none is
 * known yet, and the master is asked. */
uint64_t writers_least_capacity(struct client *c);

uint64_t writer_length(const struct writer *w);
/* The id of the version that it began with, or has committed last. */
uint64_t writer_version(const struct writer *w);
/* Whether a commit has anything to do. */
bool writer_is_dirty(const struct writer *w);
/* Whether it has edits that are not known to be committed. */
bool writer_has_edits(const struct writer *w);
/* Whether the next commit will wait for the storage, even without edits. */
bool writer_owes_storage(const struct writer *w);
/* Whether all its uncommitted edits are WRITER_APPEND. */
bool writer_only_appends(const struct writer *w);
/* Whether it has edits that may be committed though the program has not asked:
 * appends, and any edits of a new file.  A file that is being replaced or
 * changed in place keeps its old content.  `upgraded`: of the write plan. */
bool writer_may_commit_in_background(const struct writer *w, bool upgraded);

enum writer_verb {
	WRITER_WRITE, /* `len` bytes of `buf` at `offset`, 1 MiB at most */
	/* The same at the end, which `offset` is.  If another host has
	 * committed meanwhile, they come behind what it has written. */
	WRITER_APPEND,
	WRITER_RESIZE, /* to `offset` */
	WRITER_ZERO,   /* `len` bytes at `offset` */
	WRITER_READ,   /* into `buf`; short only at the end */
	/* Ends when all before it is as safe as the write type says.  If
	 * another host has committed meanwhile, the edits are laid over its
	 * version.  Of a file that was removed nothing is committed, and that
	 * is no error; -ESTALE if it was changed in its storage. */
	WRITER_COMMIT,
	/* Ends when workers have all before it.  During its `done` only the
	 * first WRITER_HEAD bytes of the memory matter. */
	WRITER_SHED,
};

/* The caller's memory until `done`. */
struct writer_op {
	enum writer_verb verb;
	uint64_t offset, len;
	void *buf; /* what is written is copied before writer_run() returns */
	uint64_t mtime_ns; /* of a commit; 0: now */
	/* Of a commit, from locks_session(): if these locks are lost, so is all
	 * that is not committed. */
	uint64_t lock_session;
	/* Of a commit: a wait for the storage is left to the next one, so that
	 * the file can get its name in between. */
	bool storage_later;
	/* Of a commit that the program has not asked for.  From WRITER_LARGE on
	 * the storage gets appends at a limited rate, and other files not at
	 * all, until a commit without this.  It may end without a version. */
	bool background;
	/* `result`: bytes, 0, or -ENOSPC, -EDQUOT, -EFBIG, -ETIMEDOUT, -EIO.
	 * May come before writer_run() returns, and may close the writer. */
	void (*done)(struct writer_op *op, ssize_t result);

	/* Of a commit, during `done`, also if it fails later: the master's
	 * answer, NULL if it made no version; whether that has bytes of another
	 * host. */
	const struct commit_reply *committed;
	bool merged;
	struct err err;

	/* private */
	struct list link;
	void *state;
};

/* Any number may be under way, and take effect in the order of these calls. */
void writer_run(struct writer *w, struct writer_op *op);
