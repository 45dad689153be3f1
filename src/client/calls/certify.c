#include "client/calls/certify.h"

#include "client/internal.h"

void client_certify(struct client *c, struct cluster_call *call,
		    schema_bytes public_key, const struct principal *to,
		    cluster_done_fn done)
{
	const struct enroll_request request = {
		.public_key = public_key,
		.narrow = true,
		.to = *to,
	};

	cluster_send(&c->cluster, call, &(struct cluster_call_options){ 0 },
		     RPC_MASTER_METHOD(enroll), &request, done);
}
