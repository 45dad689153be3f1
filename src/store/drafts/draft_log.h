/*
 * The on-disk format of drafts (the bytes of files being written), and the
 * functions that access it.  They block, so call them only on disk threads or
 * during startup.
 *
 * A cache directory has one folder of drafts per cluster, `drafts-1-CLUSTER`.
 * A draft is stored in an append-only log named DRAFT.SEQ.HEAD.  DRAFT is the
 * draft's id, SEQ is the log's serial number, and HEAD is the offset of the
 * first record.  Each record has a checksum, descriptions of edited ranges
 * (pieces.h), and their data.  Nothing is overwritten, so the content as of
 * every edit stays readable, and one sync makes it durable.
 *
 * As long as a file is written sequentially, its data is instead stored at its
 * own offsets, so that a rename can turn it into a cached file.  The data then
 * goes to the data file DRAFT.SEQ.  If the very first write requests a sync,
 * its data goes to the first HEAD bytes of the log, so that a small file needs
 * one sync instead of two.
 *
 * A joined draft has no data of its own.  Its pieces refer to the files of its
 * parts, to which it has hard links named DRAFT.SEQ-N.
 *
 * A RECORD_SYNCED is appended after each sync.  At startup, the data of the
 * records after the last RECORD_SYNCED is verified, and the log ends before the
 * first record that fails.
 */
#pragma once

#include "store/dirs/held_file.h"
#include "store/disk.h"
#include "store/drafts/draft_pages.h"
#include "store/drafts/pieces.h"

/* The folder that holds one cluster's drafts in one cache directory. */
struct draft_folder {
	struct list link; /* in draft_table.folders */
	struct dir *dir;
	char name[48];
	/* The store is now bound to another cluster.  Protected by
	 * store->mutex. */
	bool inactive;
	/* It belongs to another cluster of the same family (drafts.h). */
	bool inherited;
	/* Syncing a new file also makes its directory entry durable. */
	bool syncs_names;
	struct draft_pages pages;
	/* The batch that takes further jobs, or NULL.  Only for the loop. */
	struct job_batch *batch;

	/* Group commit: one fsync of the folder serves all waiting threads. */
	struct mutex sync_mutex;
	atomic_uint_fast64_t syncs_requested;
	uint64_t syncs_served;
	atomic_bool
		entry_synced; /* The folder's own directory entry is synced. */
};

enum record_flags {
	/* The draft starts at edit `first`, and inherits `n_runs` runs of
	 * earlier pieces of this log. */
	RECORD_BEGINS = 1,
	RECORD_REQUESTS_SYNC =
		2, /* The writer requested a sync with this record. */
	RECORD_SYNCED = 4,
	RECORD_CLOSES = 8,
	RECORD_DROPS = 16,
};

/* Stored in host byte order.  It is followed by the runs, the pieces, and
 * `bytes` bytes of data. */
struct record_head {
	uint32_t magic;
	/* Covers the record's offset, the fields below, the runs and the
	 * pieces, but not the data. */
	uint32_t crc;
	uint16_t flags, n_runs;
	uint32_t n_pieces;
	uint64_t draft, ino, first, bytes;
};

#define RUNS_MAX 16 /* that a draft can inherit from its base */

struct draft_record {
	struct record_head head;
	struct run runs[RUNS_MAX];
	struct piece *pieces;
	/* When appending: the path of a file that becomes the log's next linked
	 * file, or NULL. */
	const char *link;
};

/* A byte offset in the log, one in its data file, and the bytes in its linked
 * files. */
struct log_ends {
	uint64_t log, data, linked;
};

/* A log and its data file.  Only one thread may use it at a time. */
struct log_files {
	struct draft_folder *folder;
	uint64_t draft, seq, head; /* the parts of the file name */
	struct log_ends end;
	struct log_ends synced;  /* known to be synced up to here */
	struct log_ends flushed; /* Write-back was started up to here. */
	/* Bytes before this may have been acknowledged as synced. */
	struct log_ends acked;
	uint64_t written; /* The data file's write-back has ended up to here. */
	uint64_t kept;    /* Some of its pages before this await the upload. */
	uint64_t charged; /* bytes counted against the directory's capacity */
	uint64_t next;    /* A write at this offset continues checksum `sum`. */
	/* Both files stay open while they have unsynced edits. */
	struct held_file held_log, held_data;
	uint32_t sum;
	uint16_t links; /* the number of linked files */
	bool scattered; /* The file was not written purely sequentially. */
	bool torn;      /* The files may be longer than `end`. */
	bool failed;    /* A sync has failed, so all further appends fail. */
};

#define LOG_PATH 112

/* draft_log.c */
void draft_log_path(const struct log_files *f, bool data, char path[LOG_PATH]);
void draft_link_path(const char *data_path, unsigned link, char path[LOG_PATH]);
uint64_t record_size(const struct record_head *head); /* without the data */
uint32_t record_sum(const struct draft_record *r, uint64_t at);
#define DRAFT_MAGIC UINT32_C(0xd4af7106)
/*
 * Appends a record atomically, and syncs it if it has RECORD_REQUESTS_SYNC.
 * bytes[i] is the data of piece i.  The function sets each piece's location and
 * checksum.  Fails with -ENOSPC if there is no free space, and sets *never_fits
 * if waiting will not help.
 */
int draft_log_append(struct log_files *f, struct draft_record *r,
		     const void *const *bytes, bool evicts_pins,
		     bool *never_fits);
/* Counts the current size of the files against the directory's capacity,
 * without evicting anything. */
void draft_log_charge(struct log_files *f);
/* Drops the pages that were kept for the upload.  `fd` is the data file. */
void draft_log_drop_kept_pages(struct log_files *f, int fd);
/* Closes the files that are open between appends. */
void draft_log_release(struct log_files *f);
/* Removes whichever of its files still exist. */
void draft_log_remove(struct log_files *f);

/* draft_read.c: reads the pieces of one log. */
struct log_reader {
	int dir;
	char paths[2][LOG_PATH]; /* the log, the data file */
	int fds[3];              /* those two, and a linked file */
	uint16_t link;           /* the number of that linked file */
	char *page;
};

void log_reader_open(struct log_reader *r, const struct log_files *f);
void log_reader_close(struct log_reader *r);
/* Reads a piece into r->page.  -EBADMSG: its data is corrupt or missing. */
int log_reader_check(struct log_reader *r, const struct piece *piece);

/* draft_to_cache.c: turns the data file (if `in_data_file`) or the log into the
 * cached file `req->file` of `req->length` bytes, and removes the other file.
 * `sums` has the checksum of each page. */
void draft_log_to_cache(struct log_files *f, const struct store_draft_req *req,
			bool in_data_file, const uint32_t *sums, bool verified);
