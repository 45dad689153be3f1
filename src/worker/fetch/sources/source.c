/* Implements source.h. */

#include "worker/fetch/sources/source.h"

#include <assert.h>

#include "worker/fetch/fetch.h"

void source_call_begin(struct fetch *fetch, uint32_t worker)
{
	assert(fetch->state == FETCH_READING && !fetch->call.in_flight);
	fetch->call.worker = worker;
	fetch->call.in_flight = true;
}

struct fetch *source_call_end(struct rpc_pending *p)
{
	struct fetch *fetch = container_of(p, struct fetch, call.pending);

	assert(fetch->call.in_flight);
	fetch->call.in_flight = false;
	return fetch;
}

void source_call_cancel(struct fetch *fetch)
{
	if (fetch->call.in_flight)
		rpc_cancel(&fetch->call.pending);
}
