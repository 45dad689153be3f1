/*
 * Deferred opens: files that a program has opened without their worker being
 * notified.  The worker is notified before the first READ, so that it can
 * record the access and grant a short-circuit read; a hit or miss is counted
 * then.
 *
 * With -o dataset every open is deferred, because the kernel reports no opens.
 * A READ counts as an open if it is at offset 0, or if no READ of the file has
 * counted for ten seconds; it also advances the prefetch lists.  Reads that the
 * page cache serves are not seen at all.
 *
 * Otherwise an open is deferred for a small file that was fully cached at its
 * last open and for which the worker passed no descriptor, for example because
 * it is on another host.  The kernel may serve such a file from its page cache
 * without any READ, so a call to the worker would be wasted.  If it is closed
 * without a READ, the open is reported to the worker within one second.
 *
 * A small file on another host cannot be granted, so its first `read` call also
 * reports the open.  On a read-only mount even its first open is deferred.  A
 * file that can be overwritten must be known to be cached, because the master
 * retains an uncached version only for readers that its worker has announced.
 * So must any file of a restricted client: to one that may not write, all
 * mounts look read-only, and the `open` call is what refuses a file it may not
 * read.
 *
 * The worker has already counted the open of a file that a prefetch list has
 * pulled (prefetch/pull.h), so that one is deferred and needs no call at all.
 */
#pragma once

#include "client/client.h"
#include "fuse/session/session.h"

struct fs_reads;

enum { DEFERRED_OPEN_SLOTS = 1 << 12, DEFERRED_OPEN_BATCH = 1 << 10 };

/* Initialize it to zeros. */
struct deferred_opens {
	/* Hashed by id: the deferred opens, or with -o dataset the READs that
	 * last counted as opens. */
	struct deferred_open_slot {
		uint64_t id, until_ms;
	} slots[DEFERRED_OPEN_SLOTS];

	struct client_file unreported[DEFERRED_OPEN_BATCH];
	size_t n_unreported;
	struct timer report_timer; /* runs while n_unreported > 0 */
};

/* Counts an open that a worker or an existing grant has served. */
void deferred_open_count(struct fs_reads *reads, uint64_t id, bool cached);
/* Whether a `read` call can report the open of a file that may be uncached.  If
 * the version needs a check (version_check.h), the OPEN makes that call. */
bool deferred_open_read_suffices(struct fs_reads *reads, const struct attr *a);
/* Returns true, and records the open, if it needs no call to the worker. */
bool deferred_open_defer(struct fs_reads *reads, uint64_t id);
void deferred_open_release(struct fs_reads *reads, uint64_t id);

/* The handler for READ.  Completes a deferred open, then calls fs_read(). */
void deferred_open_read(fuse_req_t req, fuse_ino_t node, size_t size, off_t off,
			struct fuse_file_info *fi);
/* Call if the read that reported an open did not find the file cached. */
void deferred_open_missed(struct fs_reads *reads, uint64_t id);
