/*
 * Decides whether a short READ may succeed while the kernel's file size may be
 * too large; oversize.h explains the problem.
 *
 * Some decisions require a quiet period, without writes or invalidations.  That
 * period is counted in timer ticks, so that it excludes a stall of this
 * process, during which READs queue up unseen.  A receiver could stall alone,
 * so a tick counts only if they keep up.
 *
 * Only the first loop can tell at once that a READ was queued after a
 * notification.  So it recalls the receivers while a READ could fail for that.
 */
#include "fuse/coherence/oversize.h"

#include <errno.h>
#include <poll.h>

#include "fuse/session/receivers.h"

enum {
	QUIET_TICKS = 5,
	TICK_MS = OVERSIZE_QUIET_MS / QUIET_TICKS,
	/* A parked READ fails after this long, even if the node is
	 * not quiet. */
	PARKED_TICKS = 4 * QUIET_TICKS,
};

static void oversize_on_tick(struct timer *t);

static void oversize_start_ticking(struct oversize *o)
{
	if (o->suspected || oversize_is_paused(o))
		receivers_recall(o->queue->receivers);
	if (!list_empty(&o->tick.link))
		return;
	o->tick_position = receivers_position(o->queue->receivers);
	loop_timer_start(o->queue->loop, &o->tick, TICK_MS, oversize_on_tick);
}

static void oversize_guard(struct oversize *o, pid_t reader)
{
	o->guard_ticks = QUIET_TICKS;
	o->reader = reader;
	oversize_start_ticking(o);
}

/* Whether the kernel will take a size from the reply to a request that arrives
 * now, unless it is disturbed later. */
static bool oversize_is_quiet(const struct oversize *o)
{
	return !o->write_ticks &&
	       (!o->notice_ticks ||
		(!o->invalidating && o->queue->drains != o->notice_drains));
}

static void oversize_fail_parked(struct oversize *o)
{
	const bool quiet = oversize_is_quiet(o);
	struct oversize_read *r;
	struct list *l, *next;

	for (l = o->parked.next; l != &o->parked; l = next) {
		next = l->next;
		r = list_entry(l, struct oversize_read, link);
		if (!quiet && o->suspected && ++r->ticks < PARKED_TICKS)
			continue;
		list_remove(l);
		o->guarded -= r->guarded;
		if (o->suspected)
			oversize_guard(o, r->thread);
		r->done(r, -EAGAIN);
	}
}

static void oversize_on_tick(struct timer *t)
{
	struct oversize *o = container_of(t, struct oversize, tick);

	if (!receivers_keep_up(o->queue->receivers, o->tick_position)) {
		oversize_start_ticking(o);
		return;
	}
	o->write_ticks -= o->write_ticks != 0;
	o->notice_ticks -= o->notice_ticks != 0;
	o->guard_ticks -= o->guard_ticks != 0;
	o->guarded++; /* The owner must not free `o` in between. */
	oversize_fail_parked(o);
	o->guarded--;
	if (o->write_ticks || o->notice_ticks || oversize_is_paused(o))
		oversize_start_ticking(o);
	o->resumed(o);
}

void oversize_init(struct oversize *o, const struct oversize_queue *queue,
		   void (*resumed)(struct oversize *o))
{
	*o = (struct oversize){ .queue = queue, .resumed = resumed };
	list_init(&o->parked);
	list_init(&o->tick.link);
}

void oversize_close(struct oversize *o)
{
	assert(oversize_is_idle(o));
	loop_timer_stop(&o->tick);
}

bool oversize_is_idle(const struct oversize *o)
{
	return !o->guarded && list_empty(&o->parked);
}

void oversize_note_thread(struct oversize *o, pid_t thread)
{
	if (thread > 0 && thread == o->reader)
		o->guard_ticks = 0;
	if (thread > 0 && thread == o->writer)
		o->write_ticks = 0;
}

void oversize_write_ends(struct oversize *o, pid_t thread)
{
	o->disturbances++;
	o->write_ticks = QUIET_TICKS;
	o->writer = thread;
	oversize_start_ticking(o);
}

void oversize_notified(struct oversize *o)
{
	struct pollfd queue = { .fd = o->queue->device, .events = POLLIN };

	o->disturbances++;
	if (!o->invalidating && !receivers_are_active(o->queue->receivers) &&
	    poll(&queue, 1, 0) == 0) {
		o->notice_ticks = 0;
		return;
	}
	o->notice_ticks = QUIET_TICKS;
	o->notice_drains = o->queue->drains;
	oversize_start_ticking(o);
}

void oversize_invalidation_begins(struct oversize *o)
{
	o->invalidating = true;
	oversize_notified(o);
	o->invalidation_began = o->disturbances;
}

/* An invalidation that ran for the whole quiet time sent its notification long
 * ago.  It may have waited for a failed READ, whose retry is now in flight. */
void oversize_invalidation_ends(struct oversize *o, bool to_the_end)
{
	o->invalidating = false;
	if (to_the_end && o->disturbances == o->invalidation_began)
		o->notice_ticks = 0; /* It has waited for all earlier READs. */
	else if (o->notice_ticks)
		oversize_notified(o);
}

bool oversize_size_reported(struct oversize *o, pid_t thread)
{
	oversize_note_thread(o, thread);
	if (!oversize_is_quiet(o))
		return false;
	if (o->suspected)
		oversize_guard(o, thread);
	o->suspected = false;
	return true;
}

bool oversize_is_guarding(const struct oversize *o)
{
	return o->guarded || o->guard_ticks;
}

bool oversize_is_paused(const struct oversize *o)
{
	return oversize_is_guarding(o) || !list_empty(&o->parked);
}

static void oversize_park(struct oversize *o, struct oversize_read *r)
{
	r->ticks = 0;
	list_push_back(&o->parked, &r->link);
	oversize_start_ticking(o);
}

void oversize_await_quiet(struct oversize *o, struct oversize_read *r)
{
	r->guarded = false;
	if (!oversize_is_quiet(o)) {
		oversize_park(o, r);
		return;
	}
	oversize_guard(o, r->thread);
	r->done(r, 0);
}

void oversize_read_begins(struct oversize *o, struct oversize_read *r,
			  enum oversize_reach reach)
{
	if (r->thread > 0 && r->thread == o->writer)
		o->write_ticks = 0;
	r->disturbances = o->disturbances;
	r->quiet = oversize_is_quiet(o);
	r->guarded =
		o->suspected && (reach == READ_PAST_LAST_PAGE ||
				 (reach == READ_INTO_LAST_PAGE && r->quiet));
	o->guarded += r->guarded;
	if (r->guarded)
		oversize_start_ticking(o);
}

void oversize_read_ends(struct oversize *o, struct oversize_read *r, int result,
			enum oversize_end end)
{
	const bool is_short = end != READ_FULL;

	if (is_short && o->suspected) {
		if (!r->quiet || r->disturbances != o->disturbances) {
			oversize_park(o, r);
			return;
		}
		if (end == READ_TO_END)
			o->suspected = false;
		else /* The kernel ignores the size from other READs now. */
			oversize_notified(o);
		/* The reader may not have woken up and applied the size yet. */
		oversize_guard(o, r->thread);
	}
	o->guarded -= r->guarded;
	o->end_cached |= is_short;
	r->done(r, result);
}
