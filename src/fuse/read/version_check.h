/*
 * Finds out during an OPEN whether the storage still has an uncached version.
 * If it does not, ESTALE makes the kernel look the name up again and open the
 * new version.  A READ has no such second attempt.
 *
 * Only files with ATTR_REPLACEABLE are checked.  The check reads the head of
 * the file into a stream (streams.h), where the first READ finds it.  So a
 * small file costs no further request.  A cached head proves nothing about the
 * rest; the leader then compares the file with the storage.  On file:// it also
 * compares a cached file that was only fetched ahead.
 *
 * A check that fails or takes too long counts as passed, since each fetch
 * names its version anyway.  Use it on the first loop.
 */
#pragma once

#include "client/operations.h"
#include "fuse/read/streams.h"

struct fs_reads;

enum { CHECKED_VERSIONS = 1 << 14 };

/* Initialize it to zeros, except for the list. */
struct version_checks {
	/* The large files that were checked recently, hashed by id. */
	struct checked_version {
		uint64_t id, at_ms;
		uint64_t valid_ms; /* No check is needed for so long. */
	} recent[CHECKED_VERSIONS];
	/* The running comparisons of files that were fetched ahead. */
	struct list ahead;
	uint64_t paused_until_ms; /* after a comparison has timed out */
};

enum version_check_step {
	CHECK_READ,    /* reads the head */
	CHECK_COMPARE, /* asks the leader */
	/* A worker has answered ESTALE.  The leader must know the new version
	 * before the kernel asks for it. */
	CHECK_REFUSED,
};

/* The caller zeroes it, and sets the fields down to `done`. */
struct version_check {
	struct fs_reads *reads;
	uint64_t id;
	enum version_check_step step; /* the first one */
	bool opens;    /* The read takes the place of client_open(). */
	bool is_ahead; /* A worker has said HINT_COMPARE. */
	/* Called once, also after a cancellation, and never at once. */
	void (*done)(struct version_check *c, bool is_stale);

	/* private */
	struct stream_read head;
	struct cluster_call call;
	struct timer limit;
	struct list link; /* in version_checks.ahead */
	bool is_calling;
};

/* Whether an open of the version needs a check unless it is cached. */
bool version_check_is_due(struct fs_reads *reads, uint64_t id);
/* Whether the check of an open with these flags fetches all of the version. */
bool version_check_fetches_all(const struct fs_reads *reads, uint64_t id,
			       int flags);
/* Whether another open is finding out if the bytes that were fetched ahead are
 * still the file's. */
bool version_check_doubts(const struct fs_reads *reads, uint64_t id);
/* Returns false, without calling `done`, if there is nothing to wait for. */
bool version_check_begin(struct version_check *c) MUST_CHECK;
void version_check_cancel(struct version_check *c);
