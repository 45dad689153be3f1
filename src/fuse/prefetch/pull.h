/*
 * A pull copies the start of one version of a file from another host into the
 * memory of the fuse process, and answers READs from there.
 *
 * It first asks the kernel whether its page cache has those bytes.  If not, it
 * opens and reads the file as a READ would, with the same tickets, checksums
 * and replicas.  The worker counts that as the file's open.  A READ that
 * arrives meanwhile waits for the pull, and goes to a worker if that fails.
 *
 * Runs on the first loop.
 */
#pragma once

#include "fuse/session/session.h"

struct prefetch;
struct pull;

enum pull_result {
	PULL_HIT,      /* It has the bytes, which the worker had cached. */
	PULL_MISS,     /* It has the bytes, which the worker had to fetch. */
	PULL_UNNEEDED, /* The page cache or a worker on this host has them. */
	PULL_FAILED,
};

struct pull_options {
	uint64_t id, length; /* of the version */
	size_t len;          /* the bytes to copy, from 1 to `length` */
	/* Called once, unless pull_free() comes first, and never inside a call
	 * of the owner other than pull_note_probe(). */
	void (*done)(void *owner, enum pull_result result);
	void *owner;
};

struct pull *pull_start(struct prefetch *prefetch,
			const struct pull_options *o);
/* READs that are waiting are still answered. */
void pull_free(struct pull *p);

/* Call with the kernel's answer to session_probe_page() for the file. */
void pull_note_probe(struct pull *p, bool cached);

/* Whether it has the bytes, or has requested them. */
bool pull_has_begun(const struct pull *p);
/* After `done`: whether a worker has said HINT_COMPARE. */
bool pull_is_unchecked(const struct pull *p);
/* Returns true if it answers the READ, now or later.  It may call
 * prefetch_released() before it returns. */
bool pull_serve(struct pull *p, fuse_req_t req, fuse_ino_t node, size_t size,
		uint64_t offset, const struct fuse_file_info *fi);
