/* Answers the call `persist`. */

#include <errno.h>

#include "master/serve/state.h"

void serve_persist(void *role ATTR_UNUSED, struct rpc_call *call,
		   const void *request ATTR_UNUSED)
{
	rpc_fail(call, -ENOSYS, "this master does not write");
}

void serve_permit(void *role ATTR_UNUSED, struct rpc_call *call,
		  const void *request ATTR_UNUSED)
{
	rpc_fail(call, -ENOSYS, "this master does not write");
}

void serve_moved(void *role ATTR_UNUSED, struct rpc_call *call,
		 const void *request ATTR_UNUSED)
{
	rpc_fail(call, -ENOSYS, "this master does not write");
}
