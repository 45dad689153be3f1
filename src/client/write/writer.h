/*
 * Writes one file.  Writes, truncations and hole punches (together: edits) are
 * sent to workers, which store them as a draft (wire/drafts.h).  A commit turns
 * the draft into a new version of the file, which every client can read.
 *
 * Every accepted edit is either on a worker or in the writer's `memory`.  If
 * that memory outlives the process, the next process can resume the writer, no
 * matter when this one was killed.  Once data has been lost, all further
 * operations fail with -EIO.  After any other failure the accepted edits are
 * intact, and can still be committed.
 *
 * Call all functions on the client's loop.
 */
#pragma once

#include "client/client.h"

/* The size of a writer's memory.  A small file touches only a few pages. */
#define WRITER_MEMORY (4 << 20)
/* The leading part of that memory, which holds the writer's state. */
#define WRITER_HEAD 4096

/* From this file size on, background commits limit write-back. */
#define WRITER_LARGE (UINT64_C(16) << 20)

struct writer;

/* Places the drafts of several writers together, even from different hosts. */
struct writer_affinity {
	uint64_t group;  /* a number that they share; 0: no affinity */
	uint32_t worker; /* their first choice; or 0 */
};

struct writer_options {
	/* WRITER_MEMORY bytes, uninitialized.  NULL: the writer allocates them.
	 */
	void *memory;
	/* From client_create() or client_plan_write(); both are copied. */
	const struct attr *attr;
	const struct write_plan *plan;
	uint64_t session; /* the caller's lease session, or 0 */
	/* Start with an empty file, as O_TRUNC does.  The first commit replaces
	 * any existing version, and is made even if nothing was written. */
	bool anew;
	/* The file was just created.  The first commit is made even if nothing
	 * was written, unless another host has committed the file. */
	bool created;
	/* This writer replaces one for which writer_owes_storage() is true. */
	bool owes_storage;
	struct writer_affinity affinity; /* see writer_join.h */
};

struct writer *writer_new(struct client *c, const struct writer_options *o);
/* Resumes a writer from the memory that an earlier process left behind.
 * Returns NULL if the memory has a different layout. */
struct writer *writer_resume(struct client *c, void *memory);
/* No operation may be in progress.  Uncommitted edits are discarded.  The
 * caller may reuse the memory at once. */
void writer_close(struct writer *w);

/* Call before the process exits.  Reports closed writers to their workers
 * immediately, so that these can free the space.  `done` is called later. */
void writers_finish(struct client *c, void (*done)(void *owner), void *owner);

/* The capacity in bytes of the smallest worker that accepts writes.  Returns 0
 * if no worker is known yet, and then requests the list from the master. */
uint64_t writers_min_capacity(struct client *c);

uint64_t writer_length(const struct writer *w);
/* The id of the version that the writer last committed, or started from. */
uint64_t writer_version(const struct writer *w);
bool writer_is_scratch(const struct writer *w);
/* Whether a commit would have any work to do. */
bool writer_is_dirty(const struct writer *w);
/* Whether the writer has edits that are not known to be committed. */
bool writer_has_edits(const struct writer *w);
/* Whether the writer has committed this version from a draft that it still has
 * open.  Its reads and edits then need no other copy. */
bool writer_holds_version(const struct writer *w, uint64_t id);
/* Whether the next commit will wait for the storage, even without edits. */
bool writer_owes_storage(const struct writer *w);
/* Whether all uncommitted edits are WRITER_APPEND. */
bool writer_only_appends(const struct writer *w);
/* Whether the writer has edits that may be committed before the program calls
 * fsync or close: appends, and any edits of a new file.  A file that is being
 * replaced or modified in place must keep its old content until then. */
bool writer_may_commit_in_background(const struct writer *w);

struct writer_progress {
	/* Edits are numbered in ascending order, also across writer_resume().
	 */
	uint64_t last_edit, committed_edit;
	/* It has edits, and write-back would store a background commit. */
	bool is_log;
	/* Write-back stores its last commit only after the next explicit one.
	 */
	bool is_held;
};

struct writer_progress writer_progress(const struct writer *w);

/* Whether the next commit is expected to succeed without the storage: the write
 * type does not wait for it, and no error is pending. */
bool writer_may_defer_commit(const struct writer *w);
/* Applies client_hurry() to the calls that the writer has in flight. */
void writer_hurry(struct writer *w);
/* While `hold` is set, a new commit syncs the edits and then waits. */
void writer_hold_commits(struct writer *w, bool hold);

enum writer_verb {
	WRITER_WRITE, /* `len` bytes of `buf` at `offset`, 1 MiB at most */
	/* The same, where `offset` is the end of the file.  If another host
	 * commits in the meantime, the data is placed after that host's. */
	WRITER_APPEND,
	WRITER_RESIZE, /* sets the length to `offset` */
	WRITER_ZERO,   /* zeroes `len` bytes at `offset` */
	WRITER_READ,   /* into `buf`; short only at the end of the file */
	/* Completes when all earlier edits are as durable as the write type
	 * requires.  If another host has committed in the meantime, the edits
	 * are merged into its version.  If the file was removed, nothing is
	 * committed and the result is 0.  Fails with -ESTALE if the file was
	 * changed directly in its storage. */
	WRITER_COMMIT,
	/* Completes when the workers have all earlier edits.  During `done`,
	 * the caller may discard the memory after the first WRITER_HEAD bytes.
	 */
	WRITER_DRAIN,
};

/* The caller owns this struct, and keeps it valid until `done` is called. */
struct writer_op {
	enum writer_verb verb;
	uint64_t offset, len;
	void *buf; /* data to write is copied before writer_run() returns */

	/* The next five fields are for WRITER_COMMIT only. */
	uint64_t mtime_ns; /* 0: the current time */
	/* From locks_session().  If these locks are lost, all uncommitted edits
	 * are lost too. */
	uint64_t lock_session;
	/* Leave the wait for the storage to the next commit, so that the file
	 * can be renamed in between. */
	bool storage_later;
	/* The program has not requested this commit.  For a file of at least
	 * WRITER_LARGE bytes, appends are then persisted at a limited rate and
	 * other changes not at all, until the next explicit commit.  A
	 * background commit may complete without creating a version. */
	bool background;
	bool ctime_is_mtime; /* see COMMIT_CTIME_IS_MTIME */
	bool keeps_time;     /* see COMMIT_KEEPS_TIME */

	/* `result` is a byte count, 0, or -ENOSPC, -EDQUOT, -EFBIG, -ETIMEDOUT
	 * or -EIO.  May be called before writer_run() returns, and may close
	 * the writer. */
	void (*done)(struct writer_op *op, ssize_t result);

	/* Results of a commit.  They are valid during `done`, even if a later
	 * step failed.  `committed` is the master's reply, or NULL if no
	 * version was created.  `merged`: that version includes another host's
	 * data. */
	const struct commit_reply *committed;
	bool merged;
	struct err err;

	/* private */
	struct list link;
	void *state;
};

/* Queues an operation.  Any number may be in progress, and they take effect in
 * call order. */
void writer_run(struct writer *w, struct writer_op *op);
