/*
 * Decides whether the written pages of large drafts stay in the page cache.
 *
 * They save the upload from reading the disk, but may only take memory that is
 * free.  With a fast disk they are dropped anyway, because new pages cost the
 * writer more than reused ones.  A slow writer reveals nothing about the disk,
 * so a disk counts as slow until it has been seen to be fast.
 */
#pragma once

#include <stdint.h>

#include "runtime/threads/lock.h"

/* The state of one cache directory.  Initialize `mutex`, and zero the rest. */
struct draft_pages {
	struct mutex mutex;
	bool disk_is_fast;
	/* The current sample of the disk's speed. */
	uint64_t began_ns, bytes, waited_ns;
	/* The last result of memory_unused(), and the bytes written since. */
	uint64_t unused, unused_ns, unused_age_bytes;
};

/* A range of a draft that has reached the disk. */
struct written_range {
	uint64_t bytes;
	uint64_t now_ns;
	uint64_t waited_ns;   /* by its writer, for the disk */
	uint64_t draft_bytes; /* of all drafts in the directory */
};

enum pages_verdict {
	PAGES_KEEP,
	PAGES_DROP,
	PAGES_DROP_ALL, /* Memory has run out, so earlier ranges go too. */
};

/* Call it on any disk thread. */
enum pages_verdict draft_pages_decide(struct draft_pages *p,
				      const struct written_range *r);
