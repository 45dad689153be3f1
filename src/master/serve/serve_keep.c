/* Answers workers that ask which of their drafts are needed no more. */

#include "master/serve/state.h"

void serve_keep(void *role ATTR_UNUSED, struct rpc_call *call,
		const void *request ATTR_UNUSED)
{
	rpc_reply(call, &(struct keep_reply){ 0 });
}
