/* Implements call_cost.h. */

#include "sim/call_cost.h"

#include "lib/sim.h"
#include "master/state/term.h"
#include "rpc/serving.h"

static uint64_t each_call_ms, each_listing_ms;

void call_cost_set(uint64_t call_ms, uint64_t listing_ms)
{
	each_call_ms = call_ms;
	each_listing_ms = listing_ms;
}

void __real_term_answer(struct term *t, struct rpc_call *call, const void *req,
			rpc_handler handler);
void __wrap_term_answer(struct term *t, struct rpc_call *call, const void *req,
			rpc_handler handler);

void __wrap_term_answer(struct term *t, struct rpc_call *call, const void *req,
			rpc_handler handler)
{
	const bool lists =
		call->method == &rpc_master_methods[MASTER_CALL_list];

	sim_spend(t->o.loop, each_call_ms + (lists ? each_listing_ms : 0));
	__real_term_answer(t, call, req, handler);
}
