/*
 * The files of drafts.  They block: for disk threads, and for the start.
 *
 * A directory has a folder for the drafts of each cluster, `drafts-1-CLUSTER`.
 * A draft lies in a log, DRAFT.SEQ.HEAD: records that are only appended, each
 * with its checksum, its pieces (pieces.h) and their bytes.  Nothing in it is
 * overwritten, so each mark stays, and a seal is one sync.
 *
 * As long as a file is written in order its bytes lie at their own offsets
 * instead, so that they can become a cached file by a rename: in the data file
 * DRAFT.SEQ, or, if they come with their seal at once, in the first HEAD bytes
 * of the log, which saves a short file the second sync.
 *
 * A record SYNCED follows each sync.  The bytes of those behind the last one
 * are compared at the start, and the log ends before the first that is wrong.
 */
#pragma once

#include "store/disk.h"
#include "store/pieces.h"

/* The folder of one cluster's drafts in one directory. */
struct shelf {
	struct list link; /* in drafts.shelves */
	struct dir *dir;
	char name[48];
	bool aside; /* The cluster is another now; protected by store->mutex. */
	bool syncs_names; /* The sync of a new file keeps its name too. */

	/* One sync of the folder is for all who wait for one. */
	struct mutex syncing;
	atomic_uint_fast64_t asked; /* for so many */
	uint64_t synced;            /* of them */
	atomic_bool rooted;         /* Its own name is synced. */
};

enum record_flags {
	/* The draft begins at mark `first`, with `n_runs` of earlier pieces. */
	RECORD_BEGINS = 1,
	RECORD_SEALS = 2,
	RECORD_SYNCED = 4,
	RECORD_CLOSES = 8,
	RECORD_DROPS = 16,
};

/* In the machine's byte order.  Runs, pieces and `bytes` bytes follow. */
struct record_head {
	uint32_t magic;
	uint32_t crc; /* of its place, and of what follows but the bytes */
	uint16_t flags, n_runs;
	uint32_t n_pieces;
	uint64_t draft, ino, first, bytes;
};

#define RUNS_MAX 16 /* that a draft begins with */

struct draft_record {
	struct record_head head;
	struct run runs[RUNS_MAX];
	struct piece *pieces;
};

/* How far the two files of a log go, in bytes. */
struct log_ends {
	uint64_t log, data;
};

/* The files of one log.  One thread at a time uses it. */
struct log_files {
	struct shelf *shelf;
	uint64_t draft, seq, head; /* its name */
	struct log_ends end;
	struct log_ends synced;  /* as far as is known */
	struct log_ends flushed; /* The disk was told to write so much. */
	struct log_ends kept;    /* What is before may have been sealed. */
	uint64_t charged;        /* bytes of the directory's room */
	uint64_t next; /* A write at this offset goes on with `sum`. */
	uint32_t sum;
	bool scattered; /* Not all was written in order. */
	bool torn;      /* The files may be longer than `end`. */
	bool failed;    /* A sync has, so nothing more can be promised. */
};

#define LOG_PATH 112

/* draft_log.c */
void draft_log_path(const struct log_files *f, bool data, char path[LOG_PATH]);
uint64_t record_size(const struct record_head *head); /* without its bytes */
uint32_t record_sum(const struct draft_record *r, uint64_t at);
#define DRAFT_MAGIC UINT32_C(0xd4af7106)
/*
 * Appends a record, all of it or nothing, and syncs if it seals.  `bytes` has
 * those of each piece, whose places and checksums are set here.  -ENOSPC: there
 * is no room, and if *hopeless there will be none.
 */
int draft_log_append(struct log_files *f, struct draft_record *r,
		     const void *const *bytes, bool *hopeless);
/* The directory is charged for the files as they are, without a search for
 * room. */
void draft_log_charge(struct log_files *f);
/* What is left of them. */
void draft_log_remove(struct log_files *f);

/* draft_read.c: reads the pieces of one log. */
struct log_reader {
	int dir;
	char paths[2][LOG_PATH]; /* the log, the data file */
	int fds[2];
	char *page;
};

void log_reader_open(struct log_reader *r, const struct log_files *f);
void log_reader_close(struct log_reader *r);
/* Reads a piece into r->page.  -EBADMSG: the bytes are wrong, or missing. */
int log_reader_check(struct log_reader *r, const struct piece *piece);

/* draft_keep.c: makes the cached file `req->file`, of `req->length` bytes with
 * these checksums, out of one of the two files, and removes the other. */
void draft_log_keep(struct log_files *f, const struct store_draft_req *req,
		    bool apart, const uint32_t *sums, bool verified);
