/* Sends a frame in two writes, of which the first ends with borrowed data. */
#include "rpc/borrowed.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

struct borrowed {
	struct borrowed **handle; /* NULL once the data has been copied */
	struct conn *conn;
	struct connection_write *write;
	void *copy;
};

struct frame_tail {
	struct connection_write write;
	char bytes[];
};

/* Nothing is left to do that would justify waking the caller's loop. */
static void borrowed_on_release(struct connection_write *w ATTR_UNUSED)
{
}

static void borrowed_on_sent(void *owner)
{
	struct borrowed *b = owner;

	if (b->handle)
		*b->handle = NULL;
	free(b->copy);
	free(b);
}

static void tail_on_sent(struct connection_write *w, int code ATTR_UNUSED)
{
	free(container_of(w, struct frame_tail, write));
}

/* A client defers no write, so nothing comes between the two. */
static void tail_send(struct conn *c, struct iovec tail)
{
	struct frame_tail *t = mem_alloc(sizeof(*t) + tail.iov_len);

	t->write = (struct connection_write){
		.buf = memcpy(t->bytes, tail.iov_base, tail.iov_len),
		.len = tail.iov_len,
		.file = -1,
		.pass_fd = -1,
		.sent = tail_on_sent,
	};
	c->loop->transport->ops->write(c->connection, &t->write);
}

void borrowed_send(struct borrowed **handle, struct conn *c, struct out *o,
		   struct iovec data, struct iovec tail)
{
	struct borrowed *b = mem_alloc(sizeof(*b));

	assert(c->phase == CONN_READY && !c->server);
	assert(o->borrowed == data.iov_len + tail.iov_len);
	*b = (struct borrowed){ .handle = handle,
				.conn = c,
				.write = &o->write };
	*handle = b;
	o->write.buf2 = data.iov_base;
	o->write.len2 = data.iov_len;
	o->write.release = borrowed_on_release;
	o->sent = borrowed_on_sent;
	o->owner = b;
	conn_note_bulk(c, data.iov_len);
	conn_send(c, o);
	if (tail.iov_len)
		tail_send(c, tail);
}

/* The connection exists until all its writes have ended. */
void borrowed_return(struct borrowed **handle)
{
	struct borrowed *b = *handle;

	if (!b)
		return;
	b->copy = mem_copy(b->write->buf2, b->write->len2);
	b->conn->loop->transport->ops->replace_data(b->conn->connection,
						    b->write, b->copy);
	b->handle = NULL;
	*handle = NULL;
}
