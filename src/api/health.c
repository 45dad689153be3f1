/* A call waits long for a master that is away, so one that is overdue counts as
 * one that has failed. */
#include "api/health.h"

#include <errno.h>

/* Another master leads within the second of these. */
enum { PAUSE_MS = 1000, OVERDUE_MS = 3000 };

static void on_pause_over(struct timer *t);

static void on_answer(struct cluster_call *call, int code,
		      const void *reply ATTR_UNUSED)
{
	struct api_health *h = container_of(call, struct api_health, call);

	h->asking = false;
	h->last.code = 0;
	if (code)
		err_set(&h->last, code, "no master answers: %s", call->err.msg);
	loop_timer_start(h->loop, &h->pause, PAUSE_MS, on_pause_over);
}

/* The paths of no file are the least that only a leader tells. */
static void on_pause_over(struct timer *t)
{
	struct api_health *h = container_of(t, struct api_health, pause);

	h->asking = true;
	h->asked_ms = loop_now_ms(h->loop);
	client_run(h->client, &h->call, client_paths(NULL, 0), on_answer);
}

void api_health_start(struct api_health *h, struct loop *loop,
		      struct client *client)
{
	*h = (struct api_health){ .loop = loop, .client = client };
	err_set(&h->last, -EAGAIN, "no master answers yet");
	on_pause_over(&h->pause);
}

int api_health(void *health, struct err *err)
{
	const struct api_health *h = health;
	const uint64_t ms = loop_now_ms(h->loop) - h->asked_ms;

	if (h->last.code)
		return err_set(err, h->last.code, "%s", h->last.msg);
	if (h->asking && ms > OVERDUE_MS)
		return err_set(err, -ETIMEDOUT,
			       "no master answers: none has for %u s",
			       (unsigned)(ms / 1000));
	return 0;
}
