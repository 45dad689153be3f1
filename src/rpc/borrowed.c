/*
 * Sends a frame in two writes, of which the first ends with borrowed data.
 *
 * If a slot is free (call_slots.h), the frame is copied there instead.  The
 * loop that has the socket copies the data, which spares a busy caller's loop.
 */
#include "rpc/borrowed.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { CACHE_LINE = 64 };

struct borrowed {
	struct borrowed **handle; /* NULL once the data has been copied */
	struct conn *conn;
	struct connection_write *write;
	void *copy;

	char *in_slot; /* the place for the data, or NULL if there is no slot */
	uint32_t slot;
	struct mutex copying;
	struct iovec uncopied; /* protected by `copying` */
};

struct frame_tail {
	struct connection_write write;
	char bytes[];
};

/* Nothing is left to do that would justify waking the caller's loop. */
static void borrowed_on_release(struct connection_write *)
{
}

static void borrowed_on_sent(void *owner)
{
	struct borrowed *b = owner;

	if (b->handle)
		*b->handle = NULL;
	mutex_close(&b->copying);
	free(b->copy);
	free(b);
}

static void tail_on_sent(struct connection_write *w, int)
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

/* Any thread.  Only the first call copies. */
static void borrowed_fill_slot(struct borrowed *b)
{
	mutex_lock(&b->copying);
	memcpy(b->in_slot, b->uncopied.iov_base, b->uncopied.iov_len);
	b->uncopied.iov_len = 0;
	mutex_unlock(&b->copying);
}

static enum write_opening borrowed_on_open(struct connection_write *w,
					   struct loop *)
{
	struct borrowed *b = container_of(w, struct out, write)->owner;

	borrowed_fill_slot(b);
	call_slots_publish(b->conn->slots, b->slot);
	w->open = NULL;
	return WRITE_READY;
}

/* Returns false, and leaves `call` to the caller, if no slot is free. */
static bool borrowed_send_in_slot(struct borrowed *b, struct out *call,
				  struct iovec data, struct iovec tail)
{
	const size_t head = call->len - FRAME_LENGTHS;
	/* A copy is fastest if both ends have the same alignment. */
	const size_t offset = ((uintptr_t)data.iov_base - head) % CACHE_LINE;
	struct envelope position;
	msgpack_packer body;
	struct out *o;
	char *to = call_slots_take(b->conn->slots, offset,
				   head + call->borrowed, &position);

	if (!to)
		return false;
	b->in_slot = mempcpy(to, call->buf + FRAME_LENGTHS, head);
	b->slot = position.id;
	b->uncopied = data;
	memcpy(b->in_slot + data.iov_len, tail.iov_base, tail.iov_len);
	o = out_new(call->pool, &position, &body);
	out_free(call);
	msgpack_pack_nil(&body);
	o->write.open = borrowed_on_open;
	o->sent = borrowed_on_sent;
	o->owner = b;
	conn_finish(b->conn, o);
	return true;
}

void borrowed_send(struct borrowed **handle, struct conn *c, struct out *o,
		   struct iovec data, struct iovec tail)
{
	struct borrowed *b = mem_alloc(sizeof(*b));

	assert(c->phase == CONN_READY && !c->server);
	assert(o->borrowed == data.iov_len + tail.iov_len);
	*b = (struct borrowed){ .handle = handle, .conn = c };
	mutex_init(&b->copying);
	*handle = b;
	conn_note_bulk(c, data.iov_len);
	conn_request_slots(c);
	if (borrowed_send_in_slot(b, o, data, tail))
		return;
	b->write = &o->write;
	o->write.buf2 = data.iov_base;
	o->write.len2 = data.iov_len;
	o->write.release = borrowed_on_release;
	o->sent = borrowed_on_sent;
	o->owner = b;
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
	if (b->in_slot) {
		borrowed_fill_slot(b);
	} else {
		b->copy = mem_copy(b->write->buf2, b->write->len2);
		b->conn->loop->transport->ops->replace_data(b->conn->connection,
							    b->write, b->copy);
	}
	b->handle = NULL;
	*handle = NULL;
}
