/*
 * Decides where on this host the pages of a large file go.  If it is cached
 * here, the kernel can keep them twice: for the mountpoint, where
 * a hit is cheapest, and for the cache file, where a miss is cheapest.
 *
 * A file that is in neither place is opened for direct I/O, unless it has been
 * mapped, or its latest reads were short or random.  Any other open uses the
 * mountpoint's pages, which then replace those of the cache file.
 *
 * A descriptor cannot leave direct I/O, and loaders keep theirs for a whole
 * job.  So the process must also have streamed the last two large files that it
 * has read, or the last one three times.  And the file's name must not suggest
 * random reads.  An uncached file is never direct, since nothing shows yet
 * whether it will be read at random.
 *
 * A direct read from another host leaves no pages that could show whether the
 * file would stay in memory.  So such a file is direct only for a few passes
 * after it has lost the mountpoint's pages.
 *
 * A read is short below 32 KiB, and counts as random below about 512 KiB.  A
 * file is in memory if its pages have stayed, and less than the job's memory
 * was read since.
 *
 * Pure.  Sizes are in bytes.
 */
#pragma once

#include <stdint.h>

/* The last two files that a process has read, the latest first.  Zero it. */
struct local_reader {
	struct local_verdict {
		uint64_t id;
		bool streamed; /* by its latest reads */
		unsigned streams;
	} files[2];
};

/* Zero it and call local_pages_assign(); the fields are private. */
struct local_pages {
	int64_t credit;    /* streamed bytes, less the cost of other reads */
	uint64_t sample;   /* for local_pages_sample(); 0 if unknown */
	uint64_t paged;    /* read into the mountpoint's pages in this pass */
	uint64_t in_order; /* read in order since the last open */
	uint64_t direct_left; /* until a remote file tries the pages again */
	uint8_t losses;       /* of a remote file's pages */
	bool sampled;         /* since the last open */
	bool short_reads;     /* The last pass began with a short read. */
	bool never_direct;
	enum local_pass {
		LOCAL_PASS_COPYING, /* The cache file's pages stay. */
		LOCAL_PASS_MOVING,  /* The mountpoint's pages replace them. */
		LOCAL_PASS_DIRECT,
	} pass;
};

/* Gives the state to a file, which is probably read like the previous one. */
void local_pages_assign(struct local_pages *p, const char *name);
/* Records an open.  Returns whether it should be direct if the file is not in
 * memory. */
bool local_pages_open(struct local_pages *p, const struct local_reader *reader);
/* Whether no stream has begun since the last open. */
bool local_pages_are_unread(const struct local_pages *p);
/* The offset of the byte that shows whether the file is in memory. */
uint64_t local_pages_sample(const struct local_pages *p, uint64_t length);
/* Whether a remote file should be direct if it is not in memory. */
bool local_pages_were_filled(const struct local_pages *p, uint64_t length);
/* Records an open that is direct because the file is not in memory. */
void local_pages_note_loss(struct local_pages *p, uint64_t length);
/* Makes all later opens use the mountpoint's pages. */
void local_pages_forbid_direct(struct local_pages *p);

struct local_read {
	uint64_t offset, len;
	uint64_t id, length; /* of the file */
	struct local_reader *reader;
	bool direct;
	bool in_order;  /* It begins where another one has ended. */
	bool from_disk; /* At offset 0: the cache file is not in memory. */
};

/* The pages of the cache file that a read makes unnecessary. */
enum local_drop { LOCAL_DROP_NONE, LOCAL_DROP_BEHIND, LOCAL_DROP_ALL };

/* Records a read that the mountpoint's pages have not served. */
enum local_drop local_pages_note_read(struct local_pages *p,
				      const struct local_read *r);
