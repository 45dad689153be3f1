/*
 * Sends the call `announce_readers`.  One call is in flight at a time, and
 * versions are batched meanwhile.
 *
 * Failures: announcements that were lost, or did not fit, are not repeated.
 * The next call has `incomplete` set instead.
 */
#include "worker/fetch/announcer.h"

#include <stdlib.h>

#include "base/mem.h"

#define QUEUED_MAX 16384

static void on_send(struct timer *t);

static void schedule_call(struct announcer *a)
{
	if ((a->n_queued || a->incomplete) && !a->calling &&
	    !a->env->stopping && list_empty(&a->send.link))
		loop_timer_start(a->env->loop, &a->send, 0, on_send);
}

static void on_announced(struct cluster_call *call, int code, const void *)
{
	struct announcer *a = container_of(call, struct announcer, call);

	a->calling = false;
	if (code)
		a->incomplete = true;
	else
		schedule_call(a);
}

static void on_send(struct timer *t)
{
	struct announcer *a = container_of(t, struct announcer, send);
	const struct announce_readers_request req = {
		.worker = a->env->id,
		.ids = { a->queued, a->n_queued },
		.incomplete = a->incomplete,
	};

	if (!req.worker || a->env->stopping)
		return;
	a->calling = true;
	a->incomplete = false;
	a->n_queued = 0;
	cluster_send(a->env->cluster, &a->call,
		     &(struct cluster_call_options){ .once = true },
		     RPC_MASTER_METHOD(announce_readers), &req, on_announced);
}

void announcer_note(struct announcer *a, uint64_t file)
{
	const uint64_t now_ms = loop_now_ms(a->env->loop);
	struct recent_announcement *recent =
		&a->recent[(file * UINT64_C(0x9e3779b97f4a7c15) >> 40) %
			   ANNOUNCER_RECENT];

	if ((recent->file == file && now_ms < recent->until_ms) ||
	    env_is_home(a->env, (struct block_id){ .file = file }, 0))
		return;
	if (a->n_queued == QUEUED_MAX) {
		a->incomplete = true;
		return;
	}
	if (a->n_queued == a->capacity) {
		a->capacity = a->capacity ? 2 * a->capacity : 64;
		a->queued =
			mem_resize(a->queued, a->capacity, sizeof(*a->queued));
	}
	a->queued[a->n_queued++] = file;
	*recent = (struct recent_announcement){ file, now_ms + ANNOUNCE_MS };
	schedule_call(a);
}

void announcer_registered(struct announcer *a)
{
	a->incomplete = true;
	schedule_call(a);
}

void announcer_heartbeat(struct announcer *a)
{
	schedule_call(a);
}

void announcer_init(struct announcer *a, struct worker_env *env)
{
	a->env = env;
	list_init(&a->send.link);
}

void announcer_close(struct announcer *a)
{
	loop_timer_stop(&a->send);
	free(a->queued);
}
