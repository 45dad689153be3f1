/* Time is counted in ticks of a timer, so a stall of this process, during which
 * READs queue up unseen, does not count as quiet. */
#include "fuse/oversize.h"

#include <errno.h>

enum {
	QUIET_TICKS = 5,
	TICK_MS = OVERSIZE_QUIET_MS / QUIET_TICKS,
	PARKED_TICKS = 4 * QUIET_TICKS, /* Then it fails, quiet or not. */
};

static void oversize_on_tick(struct timer *t);

static void oversize_start_ticking(struct oversize *o)
{
	if (list_empty(&o->tick.link))
		loop_timer_start(o->loop, &o->tick, TICK_MS, oversize_on_tick);
}

static void oversize_guard(struct oversize *o, pid_t reader)
{
	o->guard_ticks = QUIET_TICKS;
	o->reader = reader;
	oversize_start_ticking(o);
}

static void oversize_fail_parked(struct oversize *o)
{
	const bool quiet = !o->write_ticks && !o->notice_ticks;
	struct oversize_read *r;
	struct list *l, *next;

	for (l = o->parked.next; l != &o->parked; l = next) {
		next = l->next;
		r = list_entry(l, struct oversize_read, link);
		if (!quiet && o->suspected && ++r->ticks < PARKED_TICKS)
			continue;
		list_remove(l);
		if (o->suspected)
			oversize_guard(o, r->thread);
		r->done(r, -EIO);
	}
}

static void oversize_on_tick(struct timer *t)
{
	struct oversize *o = container_of(t, struct oversize, tick);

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

void oversize_init(struct oversize *o, struct loop *loop,
		   void (*resumed)(struct oversize *o))
{
	*o = (struct oversize){ .loop = loop, .resumed = resumed };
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

/* A thread that writes has finished its read. */
void oversize_write_begins(struct oversize *o, pid_t thread)
{
	if (thread > 0 && thread == o->reader)
		o->guard_ticks = 0;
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
	o->disturbances++;
	o->notice_ticks = QUIET_TICKS;
	oversize_start_ticking(o);
}

void oversize_invalidated_all(struct oversize *o)
{
	o->notice_ticks = 0;
}

bool oversize_is_guarding(const struct oversize *o)
{
	return o->guarded || o->guard_ticks;
}

bool oversize_is_paused(const struct oversize *o)
{
	return oversize_is_guarding(o) || !list_empty(&o->parked);
}

void oversize_read_begins(struct oversize *o, struct oversize_read *r,
			  bool reaches_end)
{
	r->disturbances = o->disturbances;
	r->quiet =
		!o->notice_ticks &&
		(!o->write_ticks || (r->thread > 0 && r->thread == o->writer));
	r->guarded = o->suspected && reaches_end && r->quiet;
	r->ticks = 0;
	o->guarded += r->guarded;
	if (r->guarded)
		oversize_start_ticking(o);
}

void oversize_read_ends(struct oversize *o, struct oversize_read *r, int result,
			enum oversize_end end)
{
	const bool is_short = end != READ_FULL;

	o->guarded -= r->guarded;
	if (is_short && o->suspected) {
		if (!r->quiet || r->disturbances != o->disturbances) {
			list_push_back(&o->parked, &r->link);
			oversize_start_ticking(o);
			return;
		}
		if (end == READ_TO_END)
			o->suspected = false;
		else /* The kernel ignores the size from other READs now. */
			oversize_notified(o);
		/* The reader may have yet to wake up and apply the size. */
		oversize_guard(o, r->thread);
	}
	o->end_cached |= is_short;
	r->done(r, result);
}
