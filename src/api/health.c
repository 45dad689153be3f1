/*
 * The health check of the `api` process: polls the leading master.
 *
 * A call to an unreachable master is retried for a long time, so a call that is
 * overdue already counts as failed.
 */
#include "api/health.h"

#include <errno.h>

#include "runtime/loop/timeout.h"

/* OVERDUE_MS is long enough for a new leader to be elected. */
enum { POLL_MS = 1000, OVERDUE_MS = 3000 };

static void health_poll(struct timer *t);

static void on_health_reply(struct cluster_call *call, int code, const void *)
{
	struct api_health *h = container_of(call, struct api_health, call);

	h->in_flight = false;
	h->last.code = 0;
	if (code)
		err_set(&h->last, code, "no master answers: %s", call->err.msg);
	loop_timer_start(h->loop, &h->poll_timer, POLL_MS, health_poll);
}

/* Requesting the paths of zero files is the cheapest call that only the leader
 * serves. */
static void health_poll(struct timer *t)
{
	struct api_health *h = container_of(t, struct api_health, poll_timer);

	h->in_flight = true;
	h->sent_ms = loop_now_ms(h->loop);
	client_run(h->client, &h->call, client_paths(NULL, 0), on_health_reply);
}

void api_health_start(struct api_health *h, struct loop *loop,
		      struct client *client)
{
	*h = (struct api_health){ .loop = loop, .client = client };
	err_set(&h->last, -EAGAIN, "no master answers yet");
	health_poll(&h->poll_timer);
}

int api_health(void *health, struct err *err)
{
	const struct api_health *h = health;
	const uint64_t ms = loop_now_ms(h->loop) - h->sent_ms;

	if (h->last.code)
		return err_set(err, h->last.code, "%s", h->last.msg);
	if (h->in_flight && ms > timeout_scaled(OVERDUE_MS))
		return err_set(err, -ETIMEDOUT,
			       "no master answers: no reply for %u s",
			       (unsigned)(ms / 1000));
	return 0;
}
