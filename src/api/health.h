/* The /healthz endpoint of the `api` process, which is healthy as long as the
 * leading master replies. */
#pragma once

#include "client/operations.h"

struct api_health {
	/* private */
	struct loop *loop;
	struct client *client;
	struct cluster_call call;
	struct timer poll_timer;
	bool in_flight;
	uint64_t sent_ms;
	struct err last; /* result of the previous call */
};

/* Polls the leader once per second until the process exits. */
void api_health_start(struct api_health *h, struct loop *loop,
		      struct client *client);

/* An http_health_fn. */
int api_health(void *health, struct err *err);
