/*
 * Decides which opens bypass the kernel's page cache.  Filling it is nearly
 * half of the cost of a remote read, and is wasted if the pages are evicted
 * before the file is read again.
 *
 * A *job* is the processes that share a memory limit.  An open bypasses the
 * cache if its job has been streaming more than fits into that memory, unless
 * the file was used so recently that its pages would have stayed.  So data that
 * fits is cached by its second reading at the latest.  Random reads, and direct
 * reads that are too short to gain, count against streaming.
 *
 * Small files are too many to remember.  A sample of them shows how often the
 * job reuses one in time, and only the latest are known individually.  They
 * gain only if the program reads them in one piece.
 *
 * Direct reads of less than 24 KiB are too short.  Files of up to 1 MiB are
 * small, and bypass the cache only while it would serve less than about a fifth
 * of them.  If more than 65,536 larger files fit into memory, most of them use
 * the cache.
 *
 * Pure.  Sizes are in bytes.
 */
#pragma once

#include <stdint.h>

/* Zero it; the fields are private. */
struct page_bypass {
	struct bypass_job {
		uint64_t key, memory;
		uint64_t clock;    /* all bytes that it has read */
		uint64_t streamed; /* the evidence for streaming */
		uint64_t scanned;  /* the same, from small files */
		uint64_t used_ms;
	} jobs[64];
	struct bypass_file {
		uint64_t id;
		uint64_t used_at;                   /* the reader's clock */
		struct bypass_job *opener, *reader; /* the latest, or NULL */
	} files[1 << 16];
	struct bypass_file latest[1 << 14], sample[1 << 14]; /* small files */
};

struct bypass_open {
	uint64_t id, length;  /* of the file */
	uint64_t job, memory; /* a number that names the job, and its limit */
	uint64_t now_ms;
};

/* Records an open, and returns whether it should use direct I/O. */
bool page_bypass_open(struct page_bypass *b, const struct bypass_open *o);
/* The same for a file that one read can cover. */
bool page_bypass_open_small(struct page_bypass *b, const struct bypass_open *o);

struct bypass_read {
	uint64_t id, len;
	bool in_order, direct;
	uint64_t now_ms;
};

/* Records a read that the page cache has not served. */
void page_bypass_note_read(struct page_bypass *b, const struct bypass_read *r);
/* The same for a small file.  `in_order` says that the read covers it. */
void page_bypass_note_small_read(struct page_bypass *b,
				 const struct bypass_read *r);
