/* Serves the calls of wire/security.h. */

#include <errno.h>

#include "master/serve/serve.h"

#define UNSUPPORTED(number, name, req, rep)                              \
	void serve_##name(void *role ATTR_UNUSED, struct rpc_call *call, \
			  const void *request ATTR_UNUSED)               \
	{                                                                \
		rpc_fail(call, -EOPNOTSUPP,                              \
			 "the master does not support call %u", number); \
	}
UNSUPPORTED(MASTER_CALL_tickets, tickets, 0, 0)
