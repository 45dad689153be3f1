/*
 * Keeps reads through the page cache from returning false zeros after another
 * host has shortened a file, while the kernel still has the old, larger size.
 *
 * The rule of page_cache.h cannot replace this.  A descriptor that was opened
 * on a file at rest cannot change to direct I/O, and yet it must follow a lock
 * or a writer of its mountpoint to the shorter version.
 *
 * FUSE has no notification for a smaller size.  The kernel learns it from a
 * short READ, unless that READ was *disturbed*: a write ended or a notification
 * arrived while it was in flight.  Then the kernel shows zeros up to its size.
 *
 * So a short READ succeeds only if it cannot have been disturbed.  Otherwise
 * writes and invalidations pause, and once none is in flight, we fail the READ
 * on purpose.  The program does not see a failed read-ahead: the kernel sends a
 * new READ.
 *
 * A notification cannot have disturbed a READ that is queued after it.  The
 * kernel does not report when it has finished a write(2).  That is known when
 * the same thread sends another request, and assumed OVERSIZE_QUIET_MS after
 * the reply otherwise.
 *
 * That assumption is wrong for a write that waits for a READ's page lock.  If
 * the READ fails, the write ends during the retry, which must not fail.  After
 * our reply to a direct append, newer kernels lock the page at their own end of
 * file.  So no READ may hold that page then:
 *
 * - While a READ covers pages behind the real end, no write is answered.
 * - A READ that is still queued is invisible.  But a read(2) that passes the
 *   kernel's end of file first sends a GETATTR.  That is answered only when no
 *   write is in flight, and writes then pause for the READ.
 *
 * Two races remain, in which a write waits for the page lock unseen: a cached
 * append before Linux 6.9, and an append that is answered just as the
 * read-ahead of a smaller read(2) reaches the kernel's end of file.
 */
#pragma once

#include "fuse/common/env.h"

enum { OVERSIZE_QUIET_MS = 100 };

/* The kernel's queue of requests. */
struct oversize_queue {
	struct loop *loop;
	int device;
	struct receivers *receivers;
	uint64_t drains; /* how often it has been read to its end */
};

struct oversize {
	const struct oversize_queue *queue;
	/* Called when the pause may have ended.  May free `o` if it is idle. */
	void (*resumed)(struct oversize *o);
	bool suspected;  /* The kernel's size may be too large. */
	bool end_cached; /* A short READ has filled the last page with zeros. */

	/* private */
	uint64_t disturbances;
	bool invalidating;
	uint64_t invalidation_began; /* the value of `disturbances` then */
	uint64_t notice_drains; /* queue->drains at the last notification */
	/* Ticks until a write, a notification and a guarded read are assumed to
	 * have completed in the kernel. */
	unsigned write_ticks, notice_ticks, guard_ticks;
	pid_t writer, reader; /* of write_ticks and guard_ticks */
	unsigned guarded;     /* unanswered READs that no write may overtake */
	struct list parked;   /* READs that will fail, and GETATTRs */
	struct timer tick;
	uint64_t tick_position; /* of the receivers, when `tick` was started */
};

/* How a READ ends.  The kernel takes the end of a short one for the size, which
 * is still too large if the READ has begun behind the end of the file. */
enum oversize_end { READ_FULL, READ_TO_END, READ_BEHIND_END };

/* A cached READ.  The caller keeps it allocated until `done`. */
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
/* `o` must be idle. */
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
bool oversize_size_reported(struct oversize *o, pid_t thread);

/* While either is true, no write may end and no invalidation may begin.  The
 * second is also true while READs wait for quiet; a write whose invalidation is
 * complete checks only the first, and so overtakes those READs. */
bool oversize_is_guarding(const struct oversize *o);
bool oversize_is_paused(const struct oversize *o);

/* For the GETATTR of a read(2), while the size is suspected.  r->done is called
 * when the READ that follows can succeed; its result has no meaning. */
void oversize_await_quiet(struct oversize *o, struct oversize_read *r);

/* How far a READ extends, compared with the real end of the file. */
enum oversize_reach : uint8_t {
	READ_INSIDE,
	READ_INTO_LAST_PAGE,
	READ_PAST_LAST_PAGE,
};

void oversize_read_begins(struct oversize *o, struct oversize_read *r,
			  enum oversize_reach reach);
/* r->done gets `result` at once, or -EAGAIN later. */
void oversize_read_ends(struct oversize *o, struct oversize_read *r, int result,
			enum oversize_end end);
