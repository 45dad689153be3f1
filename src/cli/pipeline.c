/* Implements pipeline.h. */

#include "cli/pipeline.h"

#include <assert.h>
#include <errno.h>

#include "runtime/loop/loop_uv.h"

void pipeline_init(struct pipeline *p, struct cli *cli)
{
	*p = (struct pipeline){ .cli = cli };
	list_init(&p->items);
}

void pipeline_add(struct pipeline *p, struct pipeline_item *item)
{
	item->pipeline = p;
	list_push_back(&p->items, &item->link);
	p->n++;
}

static void pipeline_end_call(struct pipeline_item *item, int code,
			      const struct err *err)
{
	item->is_busy = false;
	item->code = code;
	if (code)
		err_set(&item->err, code, "%s",
			err->msg[0] ? err->msg : err_text(code));
	if (item->pipeline->items.next == &item->link)
		loop_uv_stop(item->pipeline->cli->loop);
}

static void pipeline_on_reply(struct cluster_call *call, int code,
			      const void *reply)
{
	struct pipeline_item *item =
		container_of(call, struct pipeline_item, call);

	pipeline_end_call(item, code, &call->err);
	if (!code && item->on_reply)
		item->on_reply(item, reply);
}

void pipeline_call(struct pipeline_item *item,
		   struct client_operation operation,
		   pipeline_reply_fn on_reply)
{
	struct cli *cli = item->pipeline->cli;

	assert(!item->is_busy && cli->client);
	item->is_busy = true;
	item->on_reply = on_reply;
	item->call = (struct cluster_call){ 0 };
	client_run(cli->client, &item->call, operation, pipeline_on_reply);
}

static void pipeline_on_read(struct client_read *read, ssize_t n)
{
	const int code = n < 0 ? (int)n : (size_t)n < read->len ? -EIO : 0;

	pipeline_end_call(container_of(read, struct pipeline_item, read), code,
			  &read->err);
}

void pipeline_read(struct pipeline_item *item, const struct client_read *read)
{
	assert(!item->is_busy);
	item->is_busy = true;
	item->read = *read;
	client_read(item->pipeline->cli->client, &item->read, pipeline_on_read);
}

struct pipeline_item *pipeline_take(struct pipeline *p)
{
	struct pipeline_item *item;

	if (!p->n)
		return NULL;
	item = list_entry(p->items.next, struct pipeline_item, link);
	while (item->is_busy)
		loop_uv_run(p->cli->loop);
	list_remove(&item->link);
	p->n--;
	if (item->code)
		p->cli->err = item->err;
	return item;
}
