/* The bits with which a client makes sure that the storage still has the
 * version that it opens.  Release 0.7.0 neither sets nor reads them. */
#pragma once

enum {
	/*
	 * In attr.flags: others may have replaced the file in the storage
	 * since its lookup.
	 *
	 * In getattr_request.settle: the leader first compares the file with
	 * the storage.  If the workers have all of it, the leader clears the
	 * bit in its reply instead.
	 */
	ATTR_REPLACEABLE = 1 << 9,
	/* In getattr_request.settle: a worker has refused the version, so the
	 * leader compares it even if it seems to be cached. */
	SETTLE_REFUSED = 1,
	/* Likewise after HINT_COMPARE, but only on file://.  Release 0.10.0
	 * ignores it. */
	SETTLE_AHEAD = 2,
};

/* How long an answer of the storage counts as a check of the version.  Programs
 * open a file for each record. */
enum { VERSION_CHECK_MS = 1000 };

/* A worker's advice to a client that opens a file.  0.10.0 gives none. */
enum check_hint {
	HINT_NONE,
	/* The uncached part needs no check.  Either the pool has all of the
	 * file, or it is being fetched ahead, and the storage has just sent
	 * bytes of this version. */
	HINT_SKIP,
	/* It was only fetched ahead, and may be on file://.  So it needs a
	 * check even if it is cached. */
	HINT_COMPARE,
};
