/* The bits with which a client makes sure that the storage still has the
 * version that it opens.  Release 0.7.0 neither sets nor reads them. */
#pragma once

enum {
	/*
	 * In attr.flags: the file is on file:// or has a sync interval, so
	 * others are expected to replace it in the storage.
	 *
	 * In getattr_request.settle: the leader first compares the file with
	 * the storage.  If the workers have all of it, the leader clears the
	 * bit in its reply instead.
	 */
	ATTR_REPLACEABLE = 1 << 9,
	/* In getattr_request.settle: a worker has refused the version, so the
	 * leader compares it even if it seems to be cached. */
	SETTLE_REFUSED = 1,
};
