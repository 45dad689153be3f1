#include "rpc/conn.h"

#include <assert.h>
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "rpc/handshake.h"
#include "runtime/report/metrics.h"
#include "security/credential.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

#define BUF_SIZE (16u << 10)

/* After a long payload another one is likely.  So little more than its header
 * is read, since what comes along is copied twice. */
#define HEADER_LIKELY 128

/* Before a peer has said who it is, it gets no more room than it needs. */
#define HELLO_FRAME_MAX 1024
#define HELLO_SIZE      (FRAME_LENGTHS + HELLO_FRAME_MAX)

/* A call with this much data costs more than handing it to another loop. */
#define BULK_BYTES (128u << 10)

/* ---- out ---- */

void conn_send(struct conn *c, struct out *o)
{
	if (c->phase == CONN_CLOSED)
		out_drop(o, c->loop);
	else
		c->loop->transport->ops->write(c->connection, &o->write);
}

struct out *conn_begin(struct conn *c, enum frame_kind kind, uint32_t id,
		       uint32_t number, msgpack_packer *body)
{
	const struct envelope e = { .kind = kind, .id = id, .number = number };

	return out_new(c->pool, &e, body);
}

void conn_finish(struct conn *c, struct out *o)
{
	if (out_finish(o, 0))
		out_free(o);
	else
		conn_send(c, o);
}

void conn_send_bare(struct conn *c, enum frame_kind kind, uint32_t id)
{
	msgpack_packer body;
	struct out *o = conn_begin(c, kind, id, 0, &body);

	msgpack_pack_nil(&body);
	conn_finish(c, o);
}

/* ---- slots for long calls ---- */

static struct out *conn_begin_slots(struct conn *c, enum frame_kind kind,
				    uint32_t id)
{
	msgpack_packer body;
	struct out *o = conn_begin(c, kind, id, FRAME_PING_SLOTS, &body);

	msgpack_pack_nil(&body);
	return o;
}

void conn_request_slots(struct conn *c)
{
	if (c->slots_requested || !c->peer.local)
		return;
	c->slots_requested = true;
	conn_finish(c, conn_begin_slots(c, FRAME_PING, 0));
}

static void conn_on_slots_sent(void *fd)
{
	close((int)(intptr_t)fd);
}

static void conn_answer_ping(struct conn *c, const struct envelope *ping)
{
	struct out *o;
	int fd;

	metric_add_for(METRIC_calls_served, "ping", 1);
	if (ping->number != FRAME_PING_SLOTS || !c->trusted || c->tls ||
	    c->slots || !(c->slots = call_slots_create(&fd))) {
		conn_send_bare(c, FRAME_PONG, ping->id);
		return;
	}
	o = conn_begin_slots(c, FRAME_PONG, ping->id);
	o->write.pass_fd = fd;
	o->sent = conn_on_slots_sent;
	o->owner = (void *)(intptr_t)fd;
	conn_finish(c, o);
}

/* ---- the end ---- */

static void close_with(struct conn *c, int code)
{
	if (c->phase == CONN_CLOSED)
		return;
	c->phase = CONN_CLOSED;
	c->err.code = code;
	loop_timer_stop(&c->timer);
	c->loop->transport->ops->close(c->connection);
}

void conn_close(struct conn *c, int code, const char *fmt, ...)
{
	char text[300];
	va_list ap;

	if (c->phase == CONN_CLOSED)
		return;
	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	err_set(&c->err, code, "%s: %s", c->what, text);
	close_with(c, code);
}

void conn_close_if_moved(struct conn *c)
{
	const struct transport_ops *ops = c->loop->transport->ops;

	if (c->phase == CONN_CLOSED || !ops->has_moved ||
	    !ops->has_moved(c->connection))
		return;
	log_info("an IP address has changed, reconnecting", "address=%s",
		 c->what);
	conn_close(c, -ECONNRESET, "its IP address or this host's has changed");
}

void conn_close_if_unacknowledged(struct conn *c)
{
	const struct transport_ops *ops = c->loop->transport->ops;

	if (c->phase != CONN_CLOSED && ops->is_retransmitting &&
	    ops->is_retransmitting(c->connection))
		conn_close(c, -ECONNRESET, "its host does not respond");
}

/* What came is no frame that we accept. */
static void bad_frame(struct conn *c, const char *reason)
{
	metric_add(METRIC_bad_frames, 1);
	log_warn("connection closed because of an invalid frame",
		 "peer=\"%s\" reason=\"%s\"", c->peer.address, reason);
	conn_close(c, -EPROTO, "bad frame: %s", reason);
}

static void on_closed(void *owner, int code)
{
	struct conn *c = owner;
	unsigned i;

	if (c->phase != CONN_CLOSED) {
		loop_timer_stop(&c->timer);
		err_set(&c->err, code, "%s: %s", c->what, err_text(code));
	}
	handshake_tls_closed(c);
	c->phase = CONN_CLOSED;
	for (i = 0; i < c->n_fds; i++)
		close(c->fds[i]);
	if (c->header_len && c->frame.fd >= 0)
		close(c->frame.fd);
	free(c->buf);
	free(c->scratch);
	free(c->what);
	c->ops->closed(c->owner, c->err.code, &c->err);
}

void conn_release(struct conn *c)
{
	if (c->verified)
		credential_peer_free(c->verified);
	c->verified = NULL;
	c->peer.principal = NULL;
	call_slots_free(c->slots);
	c->slots = NULL;
}

/* ---- in ---- */

static void dispatch(struct conn *c, struct frame *f)
{
	struct err err = { 0 };
	int rv = 0;

	if (c->phase != CONN_READY || f->e.kind <= FRAME_REFUSED) {
		rv = handshake_frame(c, f);
		if (rv)
			err_set(&err, rv, "unexpected frame type %u",
				f->e.kind);
	} else if (f->e.kind == FRAME_PING) {
		conn_answer_ping(c, &f->e);
	} else if (f->e.kind != FRAME_PONG) {
		rv = c->ops->frame(c->owner, f, &err);
	} else if (f->fd >= 0 && c->slots_requested && !c->slots) {
		c->slots = call_slots_attach(c->loop, f->fd);
	}
	if (f->fd >= 0)
		close(f->fd);
	if (rv)
		bad_frame(c, err.msg[0] ? err.msg : err_text(rv));
}

static size_t header_max(const struct conn *c)
{
	return c->phase == CONN_READY ? FRAME_HEADER_MAX : HELLO_FRAME_MAX;
}

/* The descriptor that belongs to a frame which says that it has one.  A process
 * that has run out of descriptors can do without slots. */
static bool take_fd(struct conn *c, struct frame *f)
{
	const bool has_slots =
		f->e.kind == FRAME_PONG && f->e.number == FRAME_PING_SLOTS;

	f->fd = -1;
	if (!has_slots &&
	    (f->e.kind != FRAME_REPLY || !(f->e.extra & FRAME_HAS_FD)))
		return true;
	if (c->n_fds == 0)
		return has_slots;
	f->fd = c->fds[0];
	memmove(c->fds, c->fds + 1, --c->n_fds * sizeof(c->fds[0]));
	return true;
}

/* The payload of c->frame is complete, or there was none. */
static void frame_complete(struct conn *c)
{
	struct frame f = c->frame;

	c->frame.fd = -1;
	dispatch(c, &f);
	c->start += c->header_len;
	c->header_len = 0;
	free(c->scratch);
	c->scratch = NULL;
}

/* Raw bytes have come after the header: how many of `len` are payload. */
static void payload_came(struct conn *c, size_t len)
{
	c->got += len;
	if (c->sink && c->ops->progress)
		c->ops->progress(c->owner, &c->frame, c->got);
	if (c->got == c->frame.payload_len)
		frame_complete(c);
}

/* A whole header is in the buffer. */
static void header_came(struct conn *c, size_t header, uint32_t payload)
{
	const uint8_t *at = c->buf + c->start + FRAME_LENGTHS;
	size_t here;

	c->frame.payload_len = payload;
	if (envelope_get(&c->frame.e, at, header)) {
		bad_frame(c, "invalid envelope");
		return;
	}
	if (!take_fd(c, &c->frame)) {
		bad_frame(c, "the announced file descriptor is missing");
		return;
	}
	c->header_len = FRAME_LENGTHS + header;
	c->got = 0;
	if (!payload) {
		frame_complete(c);
		return;
	}
	if (c->phase != CONN_READY || c->server ||
	    c->frame.e.kind != FRAME_REPLY) {
		bad_frame(c, "unexpected payload");
		return;
	}
	here = c->end - c->start - c->header_len;
	if (c->clear_payloads && here) {
		bad_frame(c, "encrypted bytes in place of a clear payload");
		return;
	}
	if (c->clear_payloads)
		c->loop->transport->ops->receive_clear(c->connection, payload);
	c->sink = c->ops->payload(c->owner, &c->frame);
	if (here > payload)
		here = payload;
	if (c->sink)
		memcpy(c->sink, at + header, here);
	/* Behind the header are the next frame's bytes from now on. */
	memmove(c->buf + c->start + c->header_len,
		c->buf + c->start + c->header_len + here,
		c->end - c->start - c->header_len - here);
	c->end -= here;
	if (here)
		payload_came(c, here);
}

/* Room for a frame of `need` bytes at `start`. */
static void make_room(struct conn *c, size_t need)
{
	if (c->start > 0) {
		memmove(c->buf, c->buf + c->start, c->end - c->start);
		c->end -= c->start;
		c->start = 0;
	}
	if (need > c->size) {
		c->buf = mem_resize(c->buf, need, 1);
		c->size = need;
	}
}

/* Uses what is in the buffer, as far as it goes. */
static void parse(struct conn *c)
{
	uint32_t header, payload;

	while (c->phase != CONN_CLOSED && !c->header_len &&
	       c->end - c->start >= FRAME_LENGTHS &&
	       (!c->ops->hungry || c->ops->hungry(c->owner))) {
		frame_get_lengths(c->buf + c->start, &header, &payload);
		if (header == 0 || header > header_max(c)) {
			bad_frame(c, "invalid header length");
			return;
		}
		if (c->end - c->start < FRAME_LENGTHS + header) {
			make_room(c, FRAME_LENGTHS + header);
			return;
		}
		header_came(c, header, payload);
	}
	if (c->start == c->end)
		c->start = c->end = 0;
}

/* A place for payload that nobody wants. */
static void *scratch(struct conn *c, size_t *len)
{
	if (!c->scratch)
		c->scratch = mem_resize(NULL, BUF_SIZE, 1);
	if (*len > BUF_SIZE)
		*len = BUF_SIZE;
	return c->scratch;
}

static void *on_room(void *owner, size_t *len)
{
	struct conn *c = owner;

	if (c->phase == CONN_CLOSED)
		return NULL;
	if (c->header_len) {
		*len = c->frame.payload_len - c->got;
		return c->sink ? c->sink + c->got : scratch(c, len);
	}
	if (c->ops->hungry && !c->ops->hungry(c->owner))
		return NULL;
	if (c->start == c->end) {
		c->start = c->end = 0;
		/* One long frame was enough; a hello needs little. */
		if (c->size != BUF_SIZE && c->phase == CONN_READY) {
			c->buf = mem_resize(c->buf, BUF_SIZE, 1);
			c->size = BUF_SIZE;
		}
	}
	if (c->size - c->end < FRAME_LENGTHS)
		make_room(c, c->end - c->start + FRAME_LENGTHS);
	*len = c->size - c->end;
	if (!c->end && c->frame.payload_len > BUF_SIZE)
		*len = HEADER_LIKELY;
	return c->buf + c->end;
}

/* Only a server gets long frames often, and it gets no payloads. */
static size_t on_frame_left(void *owner)
{
	const struct conn *c = owner;
	uint32_t header, payload;
	size_t at = c->start;

	if (!c->server)
		return SIZE_MAX;
	for (; at + FRAME_LENGTHS <= c->end;
	     at += FRAME_LENGTHS + (size_t)header)
		frame_get_lengths(c->buf + at, &header, &payload);
	return at < c->end ? SIZE_MAX : at - c->end;
}

static bool on_adopt(void *owner, void *bytes, size_t len)
{
	struct conn *c = owner;

	if (c->end)
		return false;
	free(c->buf);
	c->buf = bytes;
	c->size = len;
	return true;
}

static void on_received(void *owner, size_t len, int fd)
{
	struct conn *c = owner;

	c->heard_ms = loop_now_ms(c->loop);
	c->heard++;
	if (fd >= 0 &&
	    (c->phase != CONN_READY || c->server || c->n_fds == CONN_FDS)) {
		close(fd);
		bad_frame(c, "unexpected file descriptor");
		return;
	}
	if (fd >= 0)
		c->fds[c->n_fds++] = fd;
	if (c->header_len)
		payload_came(c, len);
	else
		c->end += len;
	parse(c);
}

void conn_resume(struct conn *c)
{
	if (c->phase == CONN_CLOSED)
		return;
	parse(c);
	if (c->phase != CONN_CLOSED)
		c->loop->transport->ops->resume(c->connection);
}

/* Only this loop can find the clear payloads among the TLS records. */
void conn_note_bulk(struct conn *c, size_t bytes)
{
	const struct transport_ops *ops = c->loop->transport->ops;

	if (bytes >= BULK_BYTES && c->phase == CONN_READY &&
	    !c->clear_payloads && ops->note_bulk)
		ops->note_bulk(c->connection);
}

/* parse() rewinds `start` and `end` before the new buffer is used. */
void *conn_take_call(struct conn *c)
{
	void *taken = c->buf;

	if (c->frame.e.kind != FRAME_CALL || c->size <= BUF_SIZE ||
	    c->header_len != c->size)
		return NULL;
	assert(c->start == 0 && c->end == c->size);
	c->buf = mem_resize(NULL, BUF_SIZE, 1);
	c->size = BUF_SIZE;
	return taken;
}

void conn_forget_payload(struct conn *c, uint32_t id)
{
	if (c->header_len && c->frame.e.id == id)
		c->sink = NULL;
}

static void on_secured(void *owner)
{
	handshake_tls_secured(owner);
}

static const struct connection_events events = {
	.room = on_room,
	.received = on_received,
	.secured = on_secured,
	.closed = on_closed,
	.frame_left = on_frame_left,
	.adopt = on_adopt,
};

void conn_init(struct conn *c, struct loop *loop, struct connection *connection,
	       const struct peer_credentials *peer, const char *address,
	       const struct rpc_identity *me, struct out_pool *pool,
	       const struct conn_ops *ops, void *owner)
{
	*c = (struct conn){
		.loop = loop,
		.connection = connection,
		.ops = ops,
		.owner = owner,
		.me = me,
		.what = mem_str(address),
		.pool = pool,
		.server = peer != NULL,
		.trusted = peer && handshake_trusts(peer),
		.heard_ms = loop_now_ms(loop),
		.buf = mem_resize(NULL, HELLO_SIZE, 1),
		.size = HELLO_SIZE,
	};
	if (!loop->transport->ops->trusts_all)
		c->credential = me->credential;
	c->peer.local = peer ? peer->local : strncmp(address, "unix:", 5) == 0;
	c->peer.uid = peer ? peer->uid : 0;
	snprintf(c->peer.address, sizeof(c->peer.address), "%s", address);
	loop->transport->ops->start(connection, &events, c);
	handshake_start(c);
}
