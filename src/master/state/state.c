/* Accessors for the state of a master, and the rejection of calls that only the
 * leader can serve. */
#include "master/state/state.h"

#include <errno.h>
#include <string.h>

const char master_removed_text[] =
	"this master was removed from the cluster: stop it";
const char master_no_space_text[] =
	"the disk of this master's state directory is full: free some space";

void master_refuse(const struct master *m, struct rpc_call *call)
{
	if (m->stopped)
		rpc_fail(call, -ESHUTDOWN, "the master is shutting down");
	else if (m->removed)
		rpc_fail(call, ERR_NOT_LEADER, "%s", master_removed_text);
	else if (journal_waits_for_space(m->journal))
		rpc_fail(call, ERR_NOT_LEADER, "%s", master_no_space_text);
	else if (m->leader)
		rpc_fail(call, ERR_NOT_LEADER, "the leader is at %s",
			 m->leader);
	else
		rpc_fail(call, ERR_NOT_LEADER, "there is no leader yet");
}

const char *own_address(const struct master *m)
{
	return m->own_address;
}

const char *own_addresses(const struct master *m)
{
	return m->own_addresses;
}
