/*
 * Read-ahead from workers into the memory of the fuse process.
 *
 * The kernel's own window stays small, because it also reads that much around
 * each page fault, and direct I/O has none.  Here the reads of each version of
 * a file are classified (core/policy/access_pattern.h), and the bytes that will
 * follow are requested in parallel, in *chunks*.  A version never changes, so
 * chunks need no invalidation.
 *
 * Each request carries the prediction, and the worker fetches from the storage
 * as much of it as its budget allows.
 *
 * A chunk is freed when it has been read, when the file is closed, and when its
 * reader has left.  A run of reads gets no more memory than stays free, so busy
 * readers end up with equal shares.
 *
 * After any error but a timeout, the caller reads for itself.
 *
 * Call all functions on the first loop.
 */
#pragma once

#include <sys/uio.h>

#include "fuse/common/loops.h"

/* Chunks consist of whole pages, as workers fetch and verify them. */
#define STREAM_PAGE (UINT64_C(128) << 10)

enum { STREAM_PARTS = 9 }; /* the pages that a read of 1 MiB can touch */

struct read_streams;

/* `memory` is the limit for all chunks, in bytes. */
struct read_streams *read_streams_new(struct loop *loop, struct loops *loops,
				      uint64_t memory);
/* All reads must have ended. */
void read_streams_free(struct read_streams *all);
/* Call when the last descriptor of a version is closed. */
void read_streams_forget(struct read_streams *all, uint64_t id);

/* Call when a declined read has succeeded, since it shows what is cached. */
void read_streams_note_reply(struct read_streams *all,
			     const struct client_read *read);

enum stream_result {
	STREAM_DECLINED, /* The read has ended without the bytes. */
	STREAM_READY,    /* `parts` has them until stream_read_end(). */
	STREAM_PENDING,  /* `done` will be called with one of the others. */
	/* Only for `done`: the cluster was unreachable for the whole timeout,
	 * which another attempt would double. */
	STREAM_TIMED_OUT,
};

/* The caller zeroes it, and sets the fields down to `done`. */
struct stream_read {
	uint64_t id, length; /* of the version */
	uint64_t offset;
	size_t len; /* not 0, and within the file */
	bool opens; /* as in struct client_read */
	bool paged; /* It fills the page cache, so the kernel reads ahead. */
	bool has_large_window; /* for a head: see kernel_window.h */
	uint64_t excess;       /* from kernel_window_excess() */
	/* Returns whether the home of the range is on this host. */
	bool (*is_near)(const struct stream_read *r);
	/* Like names_copy_name(), for the directory `*at`, or for this file if
	 * that is 0.  It moves `*at` to the parent. */
	char *(*copy_name)(struct stream_read *r, uint64_t *at);
	void (*done)(struct stream_read *r, enum stream_result result);

	struct read_prediction prediction; /* to send with a declined read */
	bool in_order; /* It belongs to a long or complete pass over the file.
			*/
	bool missed;   /* as in struct client_read */
	uint32_t hint; /* likewise, of its last part */
	const struct err *err; /* with STREAM_TIMED_OUT, during `done` */
	int code;              /* the error of a chunk that it has waited for */
	unsigned n_parts;
	struct iovec parts[STREAM_PARTS]; /* Any thread may read the bytes. */

	/* private */
	struct stream_chunk *chunks[STREAM_PARTS];
	struct list link;
};

enum stream_result stream_read_begin(struct read_streams *all,
				     struct stream_read *r) MUST_CHECK;
/* Like stream_read_begin(), but for the head of a file that is being opened.
 * The head is the range that the first read is expected to need, which may be a
 * footer.  It sets `offset` and `len` itself, and leaves the bytes for that
 * read.  It declines if memory is short, and is never ready at once. */
enum stream_result stream_read_head(struct read_streams *all,
				    struct stream_read *r) MUST_CHECK;
bool read_streams_have_head(const struct read_streams *all, uint64_t id);
/* Releases the parts of a ready read, or cancels a pending one. */
void stream_read_end(struct stream_read *r);
