/*
 * Implements calls with a timeout for the web UI: a timer cancels the call when
 * it expires.  Runs on the event loop thread.
 */
#include "api/web/timed_call.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

struct timed_call {
	struct cluster_call call;
	struct timer limit;
	timed_call_fn done;
	void *arg;
};

static void on_timeout(struct timer *t)
{
	client_cancel(&container_of(t, struct timed_call, limit)->call);
}

static void on_reply(struct cluster_call *call, int code, const void *reply)
{
	struct timed_call *a = container_of(call, struct timed_call, call);

	loop_timer_stop(&a->limit);
	if (code == -ECANCELED)
		code = err_set(&call->err, -ETIMEDOUT, "no answer within %d s",
			       CALL_TIMEOUT_MS / 1000);
	a->done(a->arg, code, reply, &call->err);
	free(a);
}

void timed_call(struct api *api, struct call_target target,
		struct client_operation operation, timed_call_fn done,
		void *arg)
{
	const struct client_process at = { api->loop, api->identity,
					   target.address, CALL_TIMEOUT_MS };
	struct timed_call *a = mem_alloc(sizeof(*a));

	a->done = done;
	a->arg = arg;
	list_init(&a->limit.link);
	if (target.address) {
		client_run_at(&at, &a->call, operation, on_reply);
		return;
	}
	if (target.worker)
		operation = client_of_worker(target.worker, operation);
	loop_timer_start(api->loop, &a->limit, CALL_TIMEOUT_MS, on_timeout);
	client_run(api->client, &a->call, operation, on_reply);
}
