/* Serves the call `keep_entries` (wire/memory.h). */

#include <errno.h>

#include "master/serve/serve.h"

void serve_keep_entries(void *role, struct rpc_call *call, const void *request)
{
	const struct keep_entries_request *req = request;
	struct term *t = role;

	if (req->files.n > KEEP_ENTRIES_MAX ||
	    req->trees.n > KEEP_ENTRIES_MAX) {
		rpc_fail(call, -EINVAL, "a list has more than %d ids",
			 KEEP_ENTRIES_MAX);
		return;
	}
	needed_keep(&t->forgetter.needed, req);
	rpc_reply(call, &(struct keep_entries_reply){ true });
}
