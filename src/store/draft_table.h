/*
 * The drafts of a store in memory, on its loop.  Only store/ includes this.
 *
 * A draft has a branch for each time that it began here: one, unless its
 * content at some mark was copied, from another worker or to a larger
 * directory.  A branch has its pieces
 * in a log.  One that begins on a draft of this store goes on in the log of
 * that, and sees the runs of pieces that were its base: nothing is copied, and
 * a read costs the same however many came before.
 */
#pragma once

#include "store/draft_log.h"

struct draft_log {
	struct log_files files; /* the disk thread's while a job runs */
	struct pieces pieces;
	struct list branches;
	struct list jobs; /* The first of them runs. */
	unsigned users;   /* branches, and reads under way */
	uint64_t bytes;   /* on disk, after the last job */
	bool failed;      /* It takes no more. */
	bool damaged;     /* Something in it could not be read. */
	bool leaving;     /* Its files are being removed, or gone. */
	bool loaded;      /* An earlier process wrote it. */
	/* As they are known to the loop, for the names of the files. */
	struct log_files named;
};

struct branch {
	struct list link, in_log;
	struct draft_log *log;
	uint64_t draft, ino;
	uint64_t first;      /* mark */
	struct numbers ends; /* of the view of each mark from that on */
	struct run *runs;
	size_t n_runs;
	uint64_t first_length; /* of the content, until it has that mark */
	uint64_t sealed;
	bool begun; /* The log knows of it. */
	bool closed;
};

struct stored_draft {
	uint64_t id;
	struct list branches;   /* those with a mark, the newest first */
	struct branch *pending; /* by store_draft_begin(); or NULL */
	struct list link;       /* in drafts.aside */
};

struct draft_table {
	struct map by_id;
	struct list shelves;
	/* Those of other clusters, since requests for them may be under way. */
	struct list aside;
	uint64_t next_seq;
	uint64_t memory, max_memory; /* bytes of the tables */
	bool told_of_memory;         /* that the only directories lie there */
};

/* draft_table.c */
struct draft_log *draft_log_new(struct shelf *shelf, uint64_t draft,
				uint64_t seq);
void draft_log_put(struct draft_log *log);
/* One that sees these runs, and no draft has yet. */
struct branch *branch_new(struct draft_log *log, uint64_t draft,
			  const struct run *runs, size_t n_runs);
void branch_free(struct branch *b);
/* The record is in its log. */
void branch_apply(struct branch *b, const struct draft_record *r);
uint64_t branch_mark(const struct branch *b); /* its last one */
struct view branch_view(const struct branch *b, uint64_t mark);
uint64_t branch_length(const struct branch *b, uint64_t mark);
/* It is made if there is none. */
struct stored_draft *stored_get(struct store *s, uint64_t id);
/* The branch that has the mark; NULL: none. */
struct branch *stored_branch_at(struct store *s, uint64_t id, uint64_t mark);
/* The one that edits go to; NULL: none. */
struct branch *stored_top(const struct stored_draft *d);
/* With its branches. */
void stored_free(struct store *s, struct stored_draft *d);
/* Whether a directory is for drafts. */
bool dir_takes_drafts(const struct dir *d);
