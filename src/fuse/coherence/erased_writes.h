/*
 * Detects a write whose bytes the kernel may have replaced with zeros before we
 * received them.
 *
 * The rule of page_cache.h cannot replace this before Linux 6.9: an O_RDWR
 * descriptor may be mapped, so it has to write through the page cache.  The
 * descriptors that release 0.3.0 has opened may do so on any kernel.
 *
 * A write through the page cache copies its bytes into a page.  If the page is
 * valid, the kernel unlocks it, and copies the bytes from there when we read
 * the WRITE request.  A thread that gets a new size in a reply with attributes
 * zeroes the page from that size to its end, without the inode's lock.  If it
 * does so between the two copies, the request contains zeros.  If it does so
 * later, only the page does.  The kernel reports neither step, so we cannot
 * order them, and the program's bytes are gone.
 *
 * So each size that may be new to the kernel is recorded.  A write of another
 * thread that has zeros behind that size, in the same page, must be refused.  A
 * size erases at most once, so the zeros are real if they arrive again.
 *
 * A record expires once the node has had no request in flight for
 * ERASED_WRITES_MS in total, since a request may hold the page's lock.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"
#include "runtime/loop/loop.h"

enum { ERASED_WRITES_MS = 1000 };

struct erased_writes;

struct erased_writes_ops {
	bool (*is_busy)(struct erased_writes *e);
	/* Cached pages from `offset` on may have lost accepted bytes.  May
	 * close `e`. */
	void (*invalidate)(struct erased_writes *e, uint64_t offset);
};

/* One for each node.  All fields are private. */
struct erased_writes {
	struct loop *loop;
	const struct erased_writes_ops *ops;
	struct list sizes; /* struct reported_size, oldest first */
	unsigned n_sizes;
	struct timer tick;
};

void erased_writes_init(struct erased_writes *e, struct loop *loop,
			const struct erased_writes_ops *ops);
void erased_writes_close(struct erased_writes *e);

/* A reply gives the size of `version` to `thread`, which is 0 if it is outside
 * our PID namespace.  No page from `cached_end` on is valid. */
void erased_writes_note_size(struct erased_writes *e, uint64_t version,
			     uint64_t size, pid_t thread, uint64_t cached_end);
/* The pages that lie wholly in this range become valid. */
void erased_writes_note_filled(struct erased_writes *e, uint64_t from,
			       uint64_t to);
/* Returns false if this write through the page cache must be refused. */
bool erased_writes_admit(struct erased_writes *e, pid_t thread, uint64_t offset,
			 const char *bytes, size_t len) MUST_CHECK;
