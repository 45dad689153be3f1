/*
 * Tells the leader which bytes programs read for the first time, so that it can
 * preload (wire/preload.h).  Only files that have recently missed or were
 * preloaded are followed, so a warm cache reports nothing.  Nor does a mount
 * whose preloading is off.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/fetcher.h"

struct loads;

/* A bounded map to numbers other than 0.  It forgets unused keys. */
struct aging_map {
	struct map young, old;
};

enum { UNCONFIRMED_BITS = 10 };

struct first_reads {
	struct aging_map files; /* the tag of each file that is followed */
	struct aging_map seen;  /* bitmaps, by tag and position */
	/* New bytes before `end` that no program had asked for, by a hash. */
	struct unconfirmed {
		uint64_t file, end, bytes;
	} unconfirmed[1 << UNCONFIRMED_BITS];
	uint64_t last_tag;
	uint64_t watch_until_ms;
	uint64_t first_paying_tag; /* Older files are of earlier preloads. */
	uint64_t unpaid; /* preloaded bytes; see first_reads_awaits() */

	struct read_report queued[FIRST_READS_MAX];
	uint32_t mounts[FIRST_READS_MAX]; /* of their files; 0: unknown */
	size_t n_queued;
	bool is_urgent; /* They do not wait for a fuller batch. */
	uint64_t calls; /* since the start */
	bool calling;
	uint64_t next_call_ms;
	struct timer send;
	struct mount_wait mount_wait;
	struct cluster_call call;
};

void first_reads_open(struct loads *loads);
void first_reads_close(struct loads *loads);

/* A client's read is about to start a fetch, at the block's home. `speculative`
 * is as in read_request. */
void first_reads_note_miss(struct loads *loads, const struct file *f,
			   uint64_t offset, uint64_t len, uint64_t speculative);
/* A preload is about to start a fetch. */
void first_reads_note_preload(struct loads *loads, const struct file *f,
			      uint64_t len);
/* A client has read these bytes.  Noting them twice does no harm. */
void first_reads_note_read(struct loads *loads, uint64_t file, uint64_t offset,
			   uint64_t len, uint64_t speculative);
/* Whether a running preload has fetched the file, nobody has read it, and the
 * preload may be short of reads.  The file must not be granted yet then, since
 * only visible reads pay for more preloading. */
bool first_reads_awaits(const struct loads *loads, uint64_t file);
