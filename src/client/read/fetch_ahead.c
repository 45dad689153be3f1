/* Prefetching: requests a worker to fetch the start of a file from its storage
 * before a program reads it. */

#include "client/internal.h"

static void encode_fetch_ahead(struct cluster_call *call)
{
	const struct client_ahead *a =
		container_of(call, struct client_ahead, call);
	const struct fetch_ahead_request req = {
		.id = a->id,
		.len = a->len,
		.epoch = call->epoch,
		.is_guess = a->is_guess,
	};

	cluster_encode(call, &req);
}

static void on_fetch_ahead_reply(struct cluster_call *call, int code,
				 const void *reply)
{
	struct client_ahead *a = container_of(call, struct client_ahead, call);
	const struct fetch_ahead_reply *r = reply;

	a->has_failed = code != 0;
	a->is_cached = !code && r->cached;
	a->was_cached = a->is_cached && !r->fetched;
	a->done(a);
}

void client_fetch_ahead(struct client *c, struct client_ahead *ahead,
			client_ahead_fn done)
{
	const struct cluster_call_options how = {
		.target = CLUSTER_HOME,
		.file = ahead->id,
		.endless = true,
		.prepare = encode_fetch_ahead,
	};

	ahead->done = done;
	cluster_send(&c->cluster, &ahead->call, &how,
		     RPC_WORKER_METHOD(fetch_ahead), NULL,
		     on_fetch_ahead_reply);
}

void client_ahead_cancel(struct client_ahead *ahead)
{
	cluster_cancel(&ahead->call);
}
