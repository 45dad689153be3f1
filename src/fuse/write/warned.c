/*
 * Implements warned.h.  A wait polls the master, and *gives up* at a deadline
 * that is put off for as long as the storage works.  A mount's
 * --persist-timeout also limits the time without progress.
 *
 * A checkpoint may have thousands of files, which cannot each wait for a dead
 * storage.  So after each wait that gives up, the next ones have an eighth of
 * its patience.  They do not stop waiting altogether, because the cause may
 * concern only one file.  The last wait that gave up keeps polling, and the
 * full patience returns when the storage has taken a newer change.
 */
#include "fuse/write/warned.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "base/time_ns.h"
#include "client/operations.h"
#include "launch/warning.h"
#include "runtime/system/clock.h"

#define LOG_MODULE "fuse"
#include "runtime/report/log.h"

enum {
	PATIENCE_MS = WARNING_PATIENCE_S * 1000,
	PATIENCE_SHIFT = 3,
	SETBACKS_MAX = 5, /* No patience is left then. */
	/* A pause between changes earns this part of its length as patience. */
	PAUSE_DIVISOR = 4,
	/* The deadline is at least so long after a reply without an error, and
	 * after one with an error that is being retried. */
	HEALTHY_MS = 10000,
	RETRYING_MS = 2000,
};

struct warned {
	const struct fs_env *env;
	struct warning *warning;
	/* How often the patience has been cut; 0: the storage works. */
	unsigned setbacks;
	uint64_t down_since_ns;    /* time of day, if there are setbacks */
	uint64_t gave_up_ms;       /* when the last wait did so */
	struct warned_wait *probe; /* that wait, while it polls */
};

struct warned_wait {
	struct warned *all;
	uint64_t id;
	fs_done_fn done; /* NULL once it has been called */
	void *arg;
	unsigned setbacks;    /* at its start */
	uint64_t since, left; /* from the last reply */
	uint64_t progress_ms; /* when it began, or last saw progress */
	uint64_t deadline_ms;
	struct timer timer;
	struct cluster_call call;
};

void warned_init(struct fs_writes *writes, const char *state_dir)
{
	struct warning *warning = warning_open(state_dir);

	if (!warning)
		return;
	writes->warned = mem_alloc(sizeof(*writes->warned));
	writes->warned->env = writes->env;
	writes->warned->warning = warning;
}

bool warned_is_active(const struct fs_writes *writes)
{
	return writes->warned && warning_is_active(writes->warned->warning);
}

static void wait_release(struct warned_wait *w)
{
	const fs_done_fn done = w->done;

	loop_timer_stop(&w->timer);
	w->done = NULL;
	if (done)
		done(w->arg, 0);
}

static void wait_free(struct warned_wait *w)
{
	if (w->all->probe == w)
		w->all->probe = NULL;
	free(w);
}

/* Waits that began together count as one setback. */
static void wait_give_up(struct timer *t)
{
	struct warned_wait *w = container_of(t, struct warned_wait, timer);
	struct warned *all = w->all;

	if (!all->setbacks) {
		all->down_since_ns =
			clock_wall_ns() - PATIENCE_MS * (TIME_NS_S / 1000);
		log_warn(
			"the storage is down, so changes no longer wait for it",
			"id=%" PRIu64, w->id);
	}
	if (all->setbacks <= w->setbacks && all->setbacks < SETBACKS_MAX)
		all->setbacks++;
	all->gave_up_ms = loop_now_ms(all->env->loop);
	all->probe = w;
	warning_note_event(all->warning, WARNING_GAVE_UP);
	wait_release(w);
}

static void wait_at_least(struct warned_wait *w, uint64_t ms)
{
	const uint64_t limit_ms = warning_patience_ms(w->all->warning);
	struct loop *loop = w->all->env->loop;
	const uint64_t now_ms = loop_now_ms(loop);
	uint64_t end_ms = now_ms + ms;

	if (limit_ms)
		end_ms = MIN(end_ms, w->progress_ms + limit_ms + RETRYING_MS);
	if (!w->done || end_ms < MAX(w->deadline_ms, now_ms))
		return;
	w->deadline_ms = end_ms;
	loop_timer_stop(&w->timer);
	loop_timer_start(loop, &w->timer, end_ms - now_ms, wait_give_up);
}

static void wait_on_attr(struct cluster_call *call, int code, const void *reply)
{
	struct warned_wait *w = container_of(call, struct warned_wait, call);
	const struct plan_write_reply *p = reply;

	if (!code && S_ISREG(p->attr.mode) &&
	    p->attr.persistence == PERSISTED &&
	    (p->attr.ctime_ns ? p->attr.ctime_ns : p->attr.mtime_ns) >
		    w->all->down_since_ns)
		w->all->setbacks = 0;
	wait_free(w);
}

/* A wait also ends at once if there was nothing to store, which does not show
 * that the storage is back. */
static void wait_end(struct warned_wait *w, int code)
{
	if (code && code != -ESTALE && code != -ENOENT)
		warning_note_event(w->all->warning, WARNING_GAVE_UP);
	wait_release(w);
	if (!code && w->all->setbacks)
		client_run(w->all->env->client, &w->call,
			   client_plan_write(w->id), wait_on_attr);
	else
		wait_free(w);
}

static void wait_poll(struct warned_wait *w);

/* An attempt shows no error until it has used up its own retries, so such a
 * reply means nothing while the storage is known to be down. */
static void wait_on_reply(struct cluster_call *call, int code,
			  const void *reply)
{
	struct warned_wait *w = container_of(call, struct warned_wait, call);
	const struct persist_reply *p = reply;
	uint64_t left;

	if (code || p->done) {
		wait_end(w, code);
		return;
	}
	if (!w->done && w->all->probe != w) {
		wait_free(w);
		return;
	}
	left = p->entries + p->bytes + p->moved;
	if (p->uploading || (w->since && left != w->left))
		w->progress_ms = loop_now_ms(w->all->env->loop);
	if (w->since && left != w->left)
		wait_at_least(w, PATIENCE_MS);
	else if (!p->trouble && !p->stalled.len && !w->all->setbacks)
		wait_at_least(w, HEALTHY_MS);
	else if (p->uploading)
		wait_at_least(w, RETRYING_MS);
	w->since = p->since;
	w->left = left;
	wait_poll(w);
}

static void wait_poll(struct warned_wait *w)
{
	client_run(w->all->env->client, &w->call,
		   client_persist((struct client_at){ w->id, "" }, false,
				  w->since),
		   wait_on_reply);
}

void warned_await_storage(struct fs_writes *writes, uint64_t id,
			  fs_done_fn done, void *arg)
{
	struct warned *all = writes->warned;
	struct warned_wait *w = mem_alloc(sizeof(*w));
	const uint64_t patience_ms =
		((uint64_t)PATIENCE_MS >> PATIENCE_SHIFT * all->setbacks) +
		(loop_now_ms(all->env->loop) - all->gave_up_ms) / PAUSE_DIVISOR;

	w->all = all;
	w->id = id;
	w->done = done;
	w->arg = arg;
	w->setbacks = all->setbacks;
	w->progress_ms = loop_now_ms(all->env->loop);
	list_init(&w->timer.link);
	wait_at_least(w, patience_ms < PATIENCE_MS ? patience_ms : PATIENCE_MS);
	wait_poll(w);
}
