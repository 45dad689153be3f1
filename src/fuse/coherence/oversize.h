/*
 * Protects cached reads while the kernel's size of a node may be larger than
 * the file, because another host has made it shorter.
 *
 * FUSE cannot tell the kernel of a smaller size.  The kernel takes it from a
 * READ that ends short, unless a write has ended or a notification has come
 * while that READ was under way.  In that case it shows zeros up to its size.
 *
 * So a short READ succeeds only if neither can have happened.  Otherwise writes
 * and invalidations pause, and the READ fails once the node is quiet.  Failed
 * read-ahead is not seen by the program: the kernel sends a new READ.
 *
 * A notification cannot have disturbed a READ that is queued after it.  The end
 * of a write is not reported.  It is known when the same thread sends another
 * request, and assumed OVERSIZE_QUIET_MS after the reply otherwise.
 *
 * A cached append that waits for the READ's page lock is not reported either,
 * and also makes the kernel ignore the size.  Failing the READ would not help,
 * as its retry may take the lock first.
 */
#pragma once

#include "fuse/fs.h"

enum { OVERSIZE_QUIET_MS = 100 };

/* The kernel's queue of requests. */
struct oversize_queue {
	struct loop *loop;
	int device;
	uint64_t drains; /* how often it has been read to its end */
};

struct oversize {
	const struct oversize_queue *queue;
	/* The pause may have ended.  It may free `o` if that is idle. */
	void (*resumed)(struct oversize *o);
	bool suspected;  /* The kernel's size may be too large. */
	bool end_cached; /* A short READ has filled the last page with zeros. */

	/* private */
	uint64_t disturbances;
	bool invalidating;
	uint64_t invalidation_began; /* `disturbances` then */
	uint64_t notice_drains; /* queue->drains at the last notification */
	unsigned write_ticks, notice_ticks,
		guard_ticks;  /* until each is over */
	pid_t writer, reader; /* of write_ticks and guard_ticks */
	unsigned guarded;     /* READs under way that must not be disturbed */
	struct list parked;   /* READs that will fail */
	struct timer tick;
};

/* How a READ ends.  The kernel takes the end of a short one for the size, which
 * is still too large if the READ has begun behind the end of the file. */
enum oversize_end { READ_FULL, READ_TO_END, READ_BEHIND_END };

/* A cached READ; the caller's memory until `done`. */
struct oversize_read {
	pid_t thread;
	void (*done)(struct oversize_read *r, int result);

	/* private */
	uint64_t disturbances;
	bool quiet, guarded;
	unsigned ticks;
	struct list link;
};

void oversize_init(struct oversize *o, const struct oversize_queue *queue,
		   void (*resumed)(struct oversize *o));
/* Only while it is idle. */
void oversize_close(struct oversize *o);
bool oversize_is_idle(const struct oversize *o);

/* A request of this thread has arrived, so its earlier calls have returned. */
void oversize_note_thread(struct oversize *o, pid_t thread);
/* A WRITE is being answered. */
void oversize_write_ends(struct oversize *o, pid_t thread);
/* A notification has been sent. */
void oversize_notified(struct oversize *o);
void oversize_invalidation_begins(struct oversize *o);
void oversize_invalidation_ends(struct oversize *o, bool to_the_end);
/* A GETATTR has arrived and is answered at once.  Returns whether the kernel
 * will take the size. */
bool oversize_size_told(struct oversize *o, pid_t thread);

/* No write may end, and no invalidation begin.  The second is true also while
 * READs wait for quiet; a write whose invalidation is done goes before them. */
bool oversize_is_guarding(const struct oversize *o);
bool oversize_is_paused(const struct oversize *o);

void oversize_read_begins(struct oversize *o, struct oversize_read *r,
			  bool reaches_end);
/* r->done gets `result` at once, or -EAGAIN later. */
void oversize_read_ends(struct oversize *o, struct oversize_read *r, int result,
			enum oversize_end end);
