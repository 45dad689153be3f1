/* Serves the file lock calls (wire/locks.h) by passing them to leases/locks.c.
 */

#include "master/serve/serve.h"

void serve_renew_locks(void *role, struct rpc_call *call, const void *req)
{
	lock_keeper_renew(&((struct term *)role)->locks, call, req);
}

void serve_set_locks(void *role, struct rpc_call *call, const void *req)
{
	lock_keeper_set(&((struct term *)role)->locks, call, req);
}

void serve_test_lock(void *role, struct rpc_call *call, const void *req)
{
	lock_keeper_test(&((struct term *)role)->locks, call, req);
}
