/*
 * The in-memory tables that describe a store's drafts (the bytes of files being
 * written).  They are private to store/, and used only on the store's loop.
 *
 * A draft has one *branch* for each time it was started on this worker.  There
 * is usually one.  Another is added when the content as of some edit is copied
 * from another worker, or to a larger cache directory.
 *
 * A branch stores its edits as pieces (pieces.h) in a log.  A branch whose base
 * (the content that it starts from) is another draft of this store appends to
 * that draft's log, and inherits the runs of pieces that make up the base.
 * Nothing is copied, and the cost of a read does not depend on the number of
 * earlier drafts.
 */
#pragma once

#include "store/drafts/draft_log.h"

struct draft_log {
	struct log_files files; /* owned by a disk thread while a job runs */
	struct pieces pieces;
	struct list branches;
	struct list jobs; /* a queue; the first job is running */
	unsigned users;   /* reference count: branches and reads in flight */
	uint64_t bytes;   /* on disk, after the last job */
	bool failed;      /* It accepts no more appends. */
	bool damaged;     /* Some part of it could not be read. */
	bool removed;     /* by another program; it is failed and damaged too */
	bool leaving;     /* Its files are being removed, or already are. */
	bool loaded;      /* It was written by an earlier process. */
	bool stays;       /* Leaving must not remove its inherited files. */
	/* The loop's copy of `files`, valid only for building file names. */
	struct log_files named;
};

struct branch {
	struct list link, in_log;
	struct draft_log *log;
	uint64_t draft, ino;
	uint64_t first; /* sequence number of the initial content */
	/* ends.at[i] is the view.end of the content at edit `first` + i. */
	struct piece_numbers ends;
	struct run *runs;
	size_t n_runs;
	uint64_t first_length; /* of the initial content, until it is written */
	uint64_t synced_seq;
	bool begun; /* Its RECORD_BEGINS is in the log. */
	bool closed;
};

struct stored_draft {
	uint64_t id;
	struct list branches;   /* those that have content, newest first */
	struct branch *pending; /* prepared by store_draft_begin(), or NULL */
	struct list link;       /* in draft_table.inactive */
};

struct draft_table {
	struct map by_id;
	struct list folders;
	/* Drafts of other clusters.  Requests may still refer to them. */
	struct list inactive;
	uint64_t next_seq;
	uint64_t n_removed;          /* see store_removed_drafts() */
	uint64_t memory, max_memory; /* bytes used by the tables */
	bool warned_memory_only; /* logged that drafts are stored in memory only
				  */
};

/* draft_table.c */
struct draft_log *draft_log_new(struct draft_folder *folder, uint64_t draft,
				uint64_t seq);
void draft_log_put(struct draft_log *log);
/* Creates a branch that inherits `runs`.  The caller adds it to a draft. */
struct branch *branch_new(struct draft_log *log, uint64_t draft,
			  const struct run *runs, size_t n_runs);
void branch_free(struct branch *b);
/* Updates the tables for a record that is already in the branch's log. */
void branch_apply(struct branch *b, const struct draft_record *r);
uint64_t branch_last_seq(const struct branch *b);
struct view branch_view(const struct branch *b, uint64_t edit_seq);
uint64_t branch_length(const struct branch *b, uint64_t edit_seq);
/* Looks up a draft, and creates it if it does not exist. */
struct stored_draft *stored_draft_get(struct store *s, uint64_t id);
/* Returns the branch that has the content at `edit_seq`, or NULL. */
struct branch *stored_draft_branch_at(struct store *s, uint64_t id,
				      uint64_t edit_seq);
/* Returns the branch that new edits are appended to, or NULL. */
struct branch *stored_draft_top(const struct stored_draft *d);
/* Frees a draft and its branches. */
void stored_draft_free(struct store *s, struct stored_draft *d);
/* Returns whether drafts may be stored in this directory. */
bool dir_takes_drafts(const struct dir *d);
