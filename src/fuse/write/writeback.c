/* The timer and state machine that start a file's background commits. */
#include "fuse/write/writeback.h"

#include <stdlib.h>

#include "base/mem.h"
#include "client/operations.h"
#include "fuse/write/write_handle.h"

/* A write(2) is assumed to be complete after this long without a request. */
enum {
	/* After a request that the kernel had no reason to cut short, except in
	 * a writev(2) of more than 256 segments. */
	GAP_MS = 20,
	/* A commit that is overdue by this much does not wait for GAP_MS. */
	GAP_AWAITED_MS = 3000,
	LONG_GAP_MS = 1000, /* After any other request. */
};

enum writeback_state {
	WRITEBACK_CLEAN,
	WRITEBACK_WAITING, /* for the interval */
	WRITEBACK_ASKING,  /* The call to the master is in flight. */
	WRITEBACK_DUE,     /* waiting for a gap between writes */
};

struct writeback {
	struct fs_writes *writes;
	fuse_ino_t node;
	enum writeback_state state;
	struct timer timer;
	struct writeback_call *call; /* in state WRITEBACK_ASKING */
	uint64_t due_ms;

	unsigned edits; /* in flight */
	bool may_continue;
	uint64_t edited_ms;
};

/* Allocated separately, because a cancelled call may outlive its owner. */
struct writeback_call {
	struct cluster_call call;
	struct writeback *owner; /* or NULL */
};

struct writeback *writeback_new(struct fs_writes *writes, fuse_ino_t node)
{
	struct writeback *w = mem_alloc(sizeof(*w));

	w->writes = writes;
	w->node = node;
	list_init(&w->timer.link);
	return w;
}

void writeback_reset(struct writeback *w)
{
	struct writeback_call *c = w->call;

	loop_timer_stop(&w->timer);
	w->state = WRITEBACK_CLEAN;
	w->call = NULL;
	if (c) {
		c->owner = NULL;
		client_cancel(&c->call);
	}
}

void writeback_free(struct writeback *w)
{
	writeback_reset(w);
	free(w);
}

static void writeback_on_gap(struct timer *t)
{
	struct writeback *w = container_of(t, struct writeback, timer);

	w->state = WRITEBACK_CLEAN;
	write_handle_commit_in_background(w->writes, w->node);
}

static void writeback_await_gap(struct writeback *w)
{
	const uint64_t now_ms = loop_now_ms(w->writes->env->loop);
	uint64_t at_ms = w->edited_ms;

	if (w->state != WRITEBACK_DUE || w->edits)
		return;
	if (w->may_continue)
		at_ms += LONG_GAP_MS;
	else if (now_ms < w->due_ms + GAP_AWAITED_MS)
		at_ms += GAP_MS;
	loop_timer_start(w->writes->env->loop, &w->timer,
			 at_ms > now_ms ? at_ms - now_ms : 0, writeback_on_gap);
}

static void writeback_on_plan(struct cluster_call *call, int code, const void *)
{
	struct writeback_call *c =
		container_of(call, struct writeback_call, call);
	struct writeback *w = c->owner;

	if (w) {
		w->call = NULL;
		w->state = code ? WRITEBACK_CLEAN : WRITEBACK_DUE;
		w->due_ms = loop_now_ms(w->writes->env->loop);
		if (code)
			writeback_schedule(w);
		else
			writeback_await_gap(w);
	}
	free(c);
}

static void writeback_on_interval(struct timer *t)
{
	struct writeback *w = container_of(t, struct writeback, timer);

	w->state = WRITEBACK_ASKING;
	w->call = mem_alloc(sizeof(*w->call));
	w->call->owner = w;
	client_run(w->writes->env->client, &w->call->call,
		   client_plan_write(view_ino(w->writes->view, w->node)),
		   writeback_on_plan);
}

void writeback_schedule(struct writeback *w)
{
	if (w->state != WRITEBACK_CLEAN ||
	    !w->writes->env->o.commit_interval_ms)
		return;
	w->state = WRITEBACK_WAITING;
	loop_timer_start(w->writes->env->loop, &w->timer,
			 w->writes->env->o.commit_interval_ms,
			 writeback_on_interval);
}

void writeback_begin(struct writeback *w)
{
	if (w->state != WRITEBACK_CLEAN && w->state != WRITEBACK_WAITING)
		return;
	loop_timer_stop(&w->timer);
	writeback_on_interval(&w->timer);
}

void writeback_hurry(struct writeback *w)
{
	if (w->state == WRITEBACK_WAITING)
		writeback_begin(w);
}

void writeback_edit_begins(struct writeback *w)
{
	w->edits++;
	if (w->state == WRITEBACK_DUE)
		loop_timer_stop(&w->timer);
	writeback_schedule(w);
}

void writeback_edit_ends(struct writeback *w, bool may_continue)
{
	w->edits--;
	w->may_continue = may_continue;
	w->edited_ms = loop_now_ms(w->writes->env->loop);
	writeback_await_gap(w);
}
