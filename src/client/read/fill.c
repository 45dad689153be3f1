/* Implements fill.h with one call after another, up to the first failure. */

#include "client/read/fill.h"

#include <assert.h>
#include <sys/param.h>

#include "client/internal.h"
#include "runtime/loop/timeout.h"

#define ANSWER_MS timeout_scaled(5000)

static void fill_on_reply(struct cluster_call *call, int code,
			  const void *reply)
{
	struct client_fill *fill = container_of(call, struct client_fill, call);

	fill->is_declined |=
		code || !((const struct fill_reply *)reply)->cached;
	if (code || fill->sent == fill->len)
		fill->done(fill);
	else
		client_fill(fill->client, fill);
}

void client_fill(struct client *c, struct client_fill *fill)
{
	const uint64_t offset = fill->offset + fill->sent;
	const struct fill_request req = {
		.id = fill->id,
		.offset = offset,
		.bytes = { fill->bytes + fill->sent,
			   MIN(fill->len - fill->sent,
			       FILL_BYTES - offset % FILL_BYTES) },
		.opens = !fill->sent && !fill->continues,
		.is_guess = fill->is_guess,
	};
	const struct cluster_call_options how = {
		.target = CLUSTER_HOME,
		.file = fill->id,
		.offset = offset,
		.once = true,
		.borrows = true,
		.answer_ms = ANSWER_MS,
	};

	assert(req.bytes.len);
	fill->client = c;
	fill->sent += req.bytes.len;
	cluster_send(&c->cluster, &fill->call, &how, RPC_WORKER_METHOD(fill),
		     &req, fill_on_reply);
}
