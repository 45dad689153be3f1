/* Gets a certificate for a program on this host from the leader. */
#pragma once

#include "client/client.h"

/* `to` has the program's paths, uid and groups.  The certificate never exceeds
 * the client's own rights.  The reply is a struct enroll_reply. */
void client_certify(struct client *c, struct cluster_call *call,
		    schema_bytes public_key, const struct principal *to,
		    cluster_done_fn done);
