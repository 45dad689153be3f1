/* Answering calls, and what their handlers may ask. */

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "rpc/send_queue.h"
#include "rpc/serving.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

static struct out *begin(struct rpc_call *call, enum frame_kind kind,
			 uint32_t number, uint64_t extra, msgpack_packer *body)
{
	const struct envelope e = {
		.kind = kind,
		.id = call->id,
		.number = number,
		.extra = extra,
	};

	return out_new(&call->session->server->outs, &e, body);
}

static void send_answer(struct rpc_call *call, struct out *o)
{
	struct rpc_session *s = call->session;
	const struct rpc_peer *peer = &s->conn.peer;

	if (call->cancelled) {
		out_drop(o, s->server->loop);
	} else {
		if (!peer->local) /* else it only costs time */
			out_compress(o);
		if (call->method)
			metric_add_for(METRIC_call_bytes_sent,
				       call->method->name, o->len);
		conn_send(&s->conn, o);
	}
	call_done(call);
}

static void answer(struct rpc_call *call, struct out *o, size_t payload)
{
	if (out_finish(o, payload)) {
		out_drop(o, rpc_call_loop(call));
		rpc_fail(call, -EMSGSIZE, "the reply to %s is too long",
			 call->method->name);
	} else if (call->on_held) {
		rpc_call_on_cancel(call, NULL, NULL);
		call->held = o;
		call->on_held(call->held_owner, call);
	} else {
		send_answer(call, o);
	}
}

void rpc_call_hold(struct rpc_call *call,
		   void (*fn)(void *owner, struct rpc_call *call), void *owner)
{
	call->on_held = fn;
	call->held_owner = owner;
}

void rpc_call_release(struct rpc_call *call, int code)
{
	call->on_held = NULL;
	if (!code) {
		send_answer(call, call->held);
		return;
	}
	out_drop(call->held, rpc_call_loop(call));
	rpc_fail_err(call, code, NULL);
}

static struct out *begin_reply(struct rpc_call *call, const void *reply,
			       uint64_t flags)
{
	msgpack_packer body;
	struct out *o = begin(call, FRAME_REPLY, 0, flags, &body);

	assert(!call->intercept);
	call->method->encode_reply(reply, &body);
	return o;
}

void rpc_call_intercept(struct rpc_call *call, rpc_intercept_fn fn, void *owner)
{
	call->intercept = fn;
	call->intercept_owner = owner;
}

static bool is_intercepted(struct rpc_call *call, const void *reply, int code,
			   const struct err *err)
{
	const rpc_intercept_fn fn = call->intercept;

	call->intercept = NULL;
	if (fn)
		fn(call->intercept_owner, reply, code, err);
	return fn != NULL;
}

void rpc_reply(struct rpc_call *call, const void *reply)
{
	if (!is_intercepted(call, reply, 0, NULL))
		answer(call, begin_reply(call, reply, 0), 0);
}

void rpc_reply_data(struct rpc_call *call, const void *reply, const void *data,
		    size_t len, void (*sent)(void *owner), void *owner)
{
	struct out *o = begin_reply(call, reply, 0);

	o->write.buf2 = data;
	o->write.len2 = len;
	o->sent = sent;
	o->owner = owner;
	answer(call, o, len);
}

static void release_offered(struct connection_write *w)
{
	struct rpc_offer *offer = container_of(w, struct out, write)->owner;

	offer->release(offer);
}

static enum write_opening open_offered(struct connection_write *w,
				       struct loop *loop)
{
	struct rpc_offer *offer = container_of(w, struct out, write)->owner;
	const enum write_opening opening = offer->open(offer, loop);

	if (opening != WRITE_READY)
		return opening;
	w->open = NULL;
	w->release = offer->release ? release_offered : NULL;
	if (offer->data) {
		w->buf2 = offer->data;
		w->len2 = offer->len;
		w->file_len = 0;
	} else {
		w->file = offer->fd;
	}
	return WRITE_READY;
}

static void on_offer_sent(struct connection_write *w, int code)
{
	struct out *o = container_of(w, struct out, write);
	struct rpc_offer *offer = o->owner;
	const bool declined = !code && w->open;

	out_free(o);
	if (!declined)
		call_done(offer->call);
	offer->done(offer, declined ? -EAGAIN : code);
}

bool rpc_offer_file(struct rpc_call *call, const void *reply,
		    struct rpc_offer *offer)
{
	struct conn *conn = &call->session->conn;
	struct out *o = begin_reply(call, reply, 0);

	assert(!call->on_held && offer->len);
	if (call->cancelled || conn->phase == CONN_CLOSED ||
	    out_finish(o, offer->len)) {
		out_free(o);
		return false;
	}
	offer->call = call;
	offer->out = o;
	o->owner = offer;
	o->write.file_offset = offer->offset;
	o->write.file_len = offer->len;
	o->write.open = open_offered;
	o->write.sent = on_offer_sent;
	metric_add_for(METRIC_call_bytes_sent, call->method->name, o->len);
	conn_send(conn, o);
	return true;
}

static void on_offer_disowned(struct task *t)
{
	struct out *o = container_of(t, struct out, task);
	const struct rpc_offer *offer = o->owner;
	struct conn *conn = &offer->call->session->conn;

	if (conn->phase == CONN_CLOSED)
		on_offer_sent(&o->write, -ECONNRESET);
	else
		conn_send(conn, o);
}

void rpc_offer_resume(struct rpc_offer *offer)
{
	if (!send_queue_resume(&offer->out->write))
		loop_post(rpc_call_loop(offer->call), &offer->out->task,
			  on_offer_disowned);
}

static void close_passed(void *fd)
{
	close((int)(intptr_t)fd);
}

void rpc_reply_fd(struct rpc_call *call, const void *reply, int fd)
{
	struct out *o;

	assert(call->session->conn.peer.local);
	fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
	if (fd < 0) {
		rpc_fail(call, -errno,
			 "%s: cannot pass the file descriptor: %s",
			 call->method->name, err_text(-errno));
		return;
	}
	o = begin_reply(call, reply, FRAME_HAS_FD);
	o->write.pass_fd = fd;
	o->sent = close_passed;
	o->owner = (void *)(intptr_t)fd;
	answer(call, o, 0);
}

void rpc_fail(struct rpc_call *call, int code, const char *fmt, ...)
{
	struct err err = { .code = code };
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(err.msg, sizeof(err.msg), fmt, ap);
	va_end(ap);
	rpc_fail_err(call, code, &err);
}

void rpc_fail_err(struct rpc_call *call, int code, const struct err *err)
{
	const char *text = err && err->msg[0] ? err->msg : err_text(code);
	const struct failure failure = { { text, strlen(text) } };
	msgpack_packer body;
	struct out *o;

	assert(code < 0);
	if (is_intercepted(call, NULL, code, err))
		return;
	call->code = code;
	metric_add(METRIC_rpc_errors, 1);
	o = begin(call, FRAME_ERROR, (uint32_t)-code, 0, &body);
	failure_encode(&failure, &body);
	answer(call, o, 0);
}

/* ---- what handlers ask ---- */

const struct rpc_peer *rpc_call_peer(const struct rpc_call *call)
{
	return &call->session->conn.peer;
}

const struct principal *rpc_call_principal(const struct rpc_call *call)
{
	return call->session->conn.peer.principal;
}

const struct rpc_method *rpc_call_method(const struct rpc_call *call)
{
	return call->method;
}

bool rpc_call_is_abandoned(const struct rpc_call *call)
{
	return call->cancelled ||
	       (call->deadline_ms &&
		loop_now_ms(rpc_call_loop(call)) >= call->deadline_ms);
}

uint64_t rpc_call_caller(const struct rpc_call *call)
{
	const struct rpc_session *s = call->session;

	return s->conn.peer.session ? s->conn.peer.session : s->number;
}

uint64_t rpc_session_number(const struct rpc_session *s)
{
	return s->number;
}

struct rpc_session *rpc_call_session(const struct rpc_call *call)
{
	return call->session;
}

struct loop *rpc_call_loop(const struct rpc_call *call)
{
	return call->session->server->loop;
}

static void on_deadline(struct timer *t)
{
	call_cancel(container_of(t, struct rpc_call, timer));
}

void rpc_call_on_answered(struct rpc_call *call, void (*fn)(void *owner),
			  void *owner)
{
	call->on_answered = fn;
	call->answered_owner = owner;
}

void rpc_call_on_outcome(struct rpc_call *call, rpc_outcome_fn fn, void *owner)
{
	call->on_outcome = fn;
	call->outcome_owner = owner;
}

void rpc_call_on_cancel(struct rpc_call *call, void (*fn)(void *owner),
			void *owner)
{
	struct loop *loop = rpc_call_loop(call);
	uint64_t now = loop_now_ms(loop), delay = 0;

	call->on_cancel = fn;
	call->cancel_owner = owner;
	loop_timer_stop(&call->timer);
	if (!fn || (!call->deadline_ms && !call->cancelled))
		return;
	if (!call->cancelled && call->deadline_ms > now)
		delay = call->deadline_ms - now;
	loop_timer_start(loop, &call->timer, delay, on_deadline);
}

void rpc_notify(struct rpc_session *s, unsigned number, const void *body,
		size_t len)
{
	const struct envelope e = { .kind = FRAME_NOTICE, .number = number };
	msgpack_packer packer;
	struct out *o = out_new(&s->server->outs, &e, &packer);

	packer.callback(packer.data, body, len);
	if (out_finish(o, 0)) {
		log_error("notification is too long to send", "bytes=%zu", len);
		out_free(o);
		return;
	}
	conn_send(&s->conn, o);
}
