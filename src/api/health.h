/* /healthz of the process `api`: it is well while a master answers it. */
#pragma once

#include "client/operations.h"

struct api_health {
	/* private */
	struct loop *loop;
	struct client *client;
	struct cluster_call call;
	struct timer pause;
	bool asking;
	uint64_t asked_ms;
	struct err last; /* how the question before has ended */
};

/* Asks the master that leads once a second, until the process ends. */
void api_health_start(struct api_health *h, struct loop *loop,
		      struct client *client);

/* An http_health_fn. */
int api_health(void *health, struct err *err);
