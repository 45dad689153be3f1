/* Helpers shared by the tests of a worker's open, drop and explain calls. */
#pragma once

#include "worker_fixture.h"

/* Calls the first worker, and returns the call's result. */
#define CALL(name, req, reply) \
	call_worker(0, RPC_WORKER_METHOD(name), req, reply, sizeof(*(reply)))

/* Restarts the first worker with the "retain" eviction policy. */
static inline void restart_with_retain(void)
{
	node_stop(0);
	f.evictor = "retain";
	node_start(0);
}
