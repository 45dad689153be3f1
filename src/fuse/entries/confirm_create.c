/*
 * Delays the reply to a link or rename request until the storage has the new
 * name.
 */
#include "fuse/entries/confirm_create.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/calls/storage_wait.h"
#include "fuse/write/writes.h"

struct confirming {
	struct cluster_call call;
	struct awaited_call awaited;
	struct storage_wait wait;
	struct request *request;
	struct client *client;
	uint64_t id;
	/* The request's operations while it is delayed. */
	struct request_ops ops;
};

static void on_persisted(struct cluster_call *call, int code, const void *reply)
{
	struct confirming *c = container_of(call, struct confirming, call);

	code = storage_wait_check(c->client, &c->wait, code, reply, &call->err);
	if (code == -EINPROGRESS) {
		client_run(c->client, call,
			   storage_wait_request(&c->wait, c->id), on_persisted);
		return;
	}
	list_remove(&c->awaited.link);
	request_go_on(c->request, code);
	free(c);
}

static void confirmed(struct request *r, const void *)
{
	r->ops->fail(r, 0);
}

void confirm_start(struct request *r, uint64_t id,
		   void (*done)(struct request *r, int code))
{
	struct confirming *c = mem_alloc(sizeof(*c));

	c->client = r->env->client;
	c->id = id;
	c->ops = (struct request_ops){ r->ops->name, NULL, confirmed, done };
	r->ops = &c->ops;
	c->request = request_hold(r);
	awaited_call_add(r->modules->writes, &c->awaited, &c->call, r);
	client_run(c->client, &c->call, storage_wait_request(&c->wait, id),
		   on_persisted);
}
