/*
 * Implements calls with a timeout for the web UI: a timer cancels the call when
 * it expires.  Runs on the event loop thread.
 */
#include "api/web/timed_call.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

struct asking {
	struct cluster_call call;
	struct timer limit;
	ask_fn done;
	void *arg;
};

static void on_limit(struct timer *t)
{
	client_cancel(&container_of(t, struct asking, limit)->call);
}

static void on_answer(struct cluster_call *call, int code, const void *reply)
{
	struct asking *a = container_of(call, struct asking, call);

	loop_timer_stop(&a->limit);
	if (code == -ECANCELED)
		code = err_set(&call->err, -ETIMEDOUT, "no answer within %d s",
			       ASK_MS / 1000);
	a->done(a->arg, code, reply, &call->err);
	free(a);
}

void ask(struct api *api, struct whom whom, struct client_operation operation,
	 ask_fn done, void *arg)
{
	const struct client_process at = { api->loop, api->identity,
					   whom.address, ASK_MS };
	struct asking *a = mem_alloc(sizeof(*a));

	a->done = done;
	a->arg = arg;
	list_init(&a->limit.link);
	if (whom.address) {
		client_run_at(&at, &a->call, operation, on_answer);
		return;
	}
	if (whom.worker)
		operation = client_of_worker(whom.worker, operation);
	loop_timer_start(api->loop, &a->limit, ASK_MS, on_limit);
	client_run(api->client, &a->call, operation, on_answer);
}
