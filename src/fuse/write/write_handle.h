/*
 * Write handles.  A node (the kernel's inode) that is open for writing has one
 * write handle, shared by all its descriptors.  The handle owns the writer
 * (client/write/writer.h) that buffers and commits the edits.
 *
 * While a node has a write handle, all its reads go through it.  The handle
 * closes itself when the last writing descriptor is closed and everything is
 * committed; for a removed file, when the last descriptor of any kind is
 * closed.  A deferred commit (deferred.h) keeps it open.  Its memory survives a
 * restart of the fuse process, and the next process resumes it.
 *
 * Every `done` callback may be called before the function returns.
 */
#pragma once

#include "client/write/writer.h"
#include "fuse/write/writes.h"

/* Resumes the write handles of the previous process.  Returns 0 or -errno. */
int write_handles_init(struct fs_writes *writes) MUST_CHECK;
/* Commits all dirty files before the process exits. */
void write_handles_finish(struct fs_writes *writes, bool unmounted,
			  void (*done)(void *writes));
/* The number of files whose last commit has failed. */
unsigned write_handles_lost(const struct fs_writes *writes);
bool write_handles_exist(const struct fs_writes *writes);

enum write_handle_start {
	START_FROM_VERSION, /* with the content of the version */
	START_CREATED, /* the same, but a commit is needed even without edits */
	START_EMPTY,   /* empty; the commit replaces any version */
	/* Like START_EMPTY, for an open that has no file handle yet. */
	START_TRUNCATING,
};

/* Gives the node a write handle for the version `a`.  It replaces an existing
 * handle, which must have no edits.  Call write_handle_settle() afterwards.
 * Returns -ENFILE if there are too many write handles. */
int write_handle_open(struct fs_writes *writes, struct node *n,
		      const struct attr *a, const struct write_plan *plan,
		      enum write_handle_start start) MUST_CHECK;
/* Commits and closes the node's write handle if no descriptor needs it.  Call
 * it after a close, and after an open that may have failed. */
void write_handle_settle(struct node *n);

/* Call it after changing the node's authors, so that the next process knows
 * them too. */
void write_handle_save_authors(const struct node *n);

/* Whether a commit is needed or in flight. */
bool write_handle_is_dirty(const struct write_handle *p);
/* The same, but false if a commit would only wait for the storage. */
bool write_handle_has_edits(const struct write_handle *p);
/* See writer_holds_version(). */
bool write_handle_holds_version(const struct write_handle *p);
/* If true, the master may have a later version than the node, and no lease
 * invalidation will report it. */
bool write_handle_is_committing(const struct write_handle *p);

struct write_handle_work {
	/* Not WRITER_COMMIT.  An append goes to the real end of the file,
	 * whatever `offset` the kernel assumed. */
	enum writer_verb verb;
	uint64_t offset, len;
	void *buf;
	uint64_t unique;   /* FUSE request number; detects a resent append */
	bool mapped;       /* the bytes were written to a mapping */
	bool may_continue; /* as in writeback.h */
};

/* Runs a read or an edit.  `done` gets the writer's result, or -EIO if the node
 * has no write handle. */
void write_handle_run(struct fs_writes *writes, fuse_ino_t node,
		      const struct write_handle_work *work, fs_done_fn done,
		      void *arg);

/* Returns the node through which the file of `node` is being written.  That is
 * another node if readers have kept `node` at an old version.  Returns `node`
 * if the file is not being written. */
fuse_ino_t write_handle_node(const struct fs_writes *writes, fuse_ino_t node);

/* Commits the edits of the node's file, if it has a write handle. */
void fs_commit(struct fs_writes *writes, fuse_ino_t node, fs_done_fn done,
	       void *arg);
/* Commits the node itself, and does not call pages_wait() afterwards. */
void write_handle_commit_no_wait(struct fs_writes *writes, fuse_ino_t node,
				 fs_done_fn done, void *arg);

/* The same, but only if the node has uncommitted writes to a mapping. */
void write_handle_commit_mapped(struct fs_writes *writes, fuse_ino_t node,
				fs_done_fn done, void *arg);

/* For writeback.h. */
void write_handle_commit_in_background(struct fs_writes *writes,
				       fuse_ino_t node);
/* If a background commit is in flight, returns true and calls `done` after that
 * commit. */
bool write_handle_await_background(struct write_handle *p, fs_done_fn done,
				   void *arg);
/* Makes the next background commit due now, if all edits are appends. */
void write_handle_expedite(struct write_handle *p);

/* For deferred.h.  A handle may defer if it is dirty and has had no error.  Its
 * weight is an upper bound of the bytes in its buffer. */
bool write_handle_may_defer(const struct write_handle *p);
uint64_t write_handle_weight(const struct write_handle *p);
/* Only for queries, writer_hold_commits() and writer_hurry(). */
struct writer *write_handle_writer(const struct write_handle *p);
struct writeback *write_handle_writeback(const struct write_handle *p);

/* Sets the mtime locally if the next commit can carry it; a later write still
 * overrides it.  False: the caller must send the time to the master. */
bool write_handle_set_time(struct fs_writes *writes, struct node *n,
			   uint64_t mtime_ns);
