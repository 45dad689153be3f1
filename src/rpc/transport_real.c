#include "rpc/transport.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "rpc/connection.h"
#include "rpc/listener.h"
#include "rpc/socket.h"
#include "rpc/tls_stream.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/loop/watch.h"

#define READS_A_TURN 64         /* then the other connections' turn */
#define BYTES_A_TURN (4u << 20) /* the same */

/* After a long clear payload another one is likely.  Little more than its
 * header is received into the TLS stream, which would copy it once more. */
#define LONG_PAYLOAD  (16u << 10)
#define HEADER_LIKELY 256

struct real {
	struct transport transport;
	struct loop *loop;
	struct turn_end *turn_end;
	struct resolver *resolver;
	struct dialer dialer;
	struct spread *spread; /* NULL: no connection leaves this loop */
	struct pacer *pacer;
	struct link_share share;
	bool shares_link;
	struct list connections, listeners;
	struct list dirty; /* connections with something to send */
};

struct listener {
	struct list link;
	struct real *real;
	struct listener_sockets *sockets;
	void (*accepted)(void *owner, struct connection *c,
			 const struct peer_credentials *peer);
	void *owner;
};

static struct real *to_real(struct transport *t)
{
	return container_of(t, struct real, transport);
}

static void mark_dirty(struct connection *c)
{
	if (list_empty(&c->dirty))
		list_push_back(&c->real->dirty, &c->dirty);
	loop_uv_need_turn(c->real->loop);
}

/* ---- the end of a connection ---- */

/* The last callbacks; frees it. */
static void finish(struct connection *c)
{
	send_queue_end(&c->out, c->code);
	list_remove(&c->link);
	if (c->events)
		c->events->closed(c->owner, c->code);
	free(c->address);
	free(c);
}

static void on_end(struct task *t)
{
	finish(container_of(t, struct connection, end));
}

static void release_socket(struct connection *c)
{
	if (c->dial)
		dial_cancel(c->dial);
	c->dial = NULL;
	if (c->watch)
		watch_free(c->watch);
	c->watch = NULL;
	link_flow_close(&c->flow);
	if (c->fd >= 0)
		close(c->fd);
	c->fd = -1;
}

void connection_fail(struct connection *c, int code)
{
	if (c->state == CLOSED)
		return;
	c->state = CLOSED;
	c->code = code;
	if (c->unconfirmed)
		dialer_note_failure(&c->real->dialer, c->address,
				    &c->dialed.remote);
	list_remove(&c->dirty);
	loop_timer_stop(&c->reread);
	if (c->relay) { /* It fails again at home. */
		watch_set(c->watch, 0);
		c->events->closed(c->owner, code);
		return;
	}
	if (pacer_cancel(&c->step))
		c->lent = false;
	if (c->lent) { /* its return does the rest */
		watch_set(c->watch, 0);
		shutdown(c->fd, SHUT_RDWR);
		return;
	}
	release_socket(c);
	loop_post(c->real->loop, &c->end, on_end);
}

static void set_watch(struct connection *c)
{
	unsigned events = 0;

	if (!c->lent && c->out.full)
		events |= WATCH_WRITE;
	if (c->state == OPEN && c->events && !c->paused)
		events |= WATCH_READ;
	if (c->state == SECURING && !c->lent)
		events |= WATCH_READ;
	watch_set(c->watch, events);
}

static void read_some(struct connection *c);

static void after_flush(struct connection *c, int rv)
{
	if (c->relay)
		relay_report_sent(c->relay);
	else
		send_queue_tell_sent(&c->out);
	if (c->state != OPEN)
		return;
	if (!rv) {
		set_watch(c);
		return;
	}
	if (c->events) /* it may have said why */
		read_some(c);
	connection_fail(c, rv == -EPIPE ? -ECONNRESET : rv);
}

static struct connection *first_dirty(const struct real *r)
{
	return list_empty(&r->dirty)
		       ? NULL
		       : list_entry(r->dirty.next, struct connection, dirty);
}

/* Returns false if the connection has moved to another loop instead. */
static bool send_queued(struct connection *c)
{
	const struct real *r = c->real;

	list_remove(&c->dirty);
	if (c->state == SECURING) { /* only the hello has been sent */
		send_queue_tell_sent(&c->out);
		return true;
	}
	c->out.tcp = !c->local;
	if (r->spread && (c->movable || c->bulk) &&
	    spread_take(r->spread, c, first_dirty(r)))
		return false;
	after_flush(c, send_queue_flush(&c->out));
	return true;
}

/* At the end of a turn: many small frames of a connection in one message. */
static void flush_all(void *owner)
{
	struct real *r = owner;
	struct connection *c;
	struct list *link;

	while ((link = list_pop_front(&r->dirty))) {
		c = list_entry(link, struct connection, dirty);
		send_queued(c);
	}
}

static void on_queued(struct send_queue *q)
{
	struct connection *c = container_of(q, struct connection, out);

	if (c->state == OPEN && !q->full)
		mark_dirty(c);
}

void connection_push(struct connection *c, struct connection_write *w)
{
	send_queue_push(&c->out, w);
	on_queued(&c->out);
}

static void real_write(struct connection *c, struct connection_write *w)
{
	if (c->home->shares_link && (c->relay || c->state == OPEN) &&
	    !c->local && (w->len2 || w->file_len))
		link_share_note_write(&c->home->share, &c->flow, c->fd);
	if (c->relay)
		relay_write(c->relay, w);
	else
		connection_push(c, w);
}

static void real_replace_data(struct connection *c, struct connection_write *w,
			      const void *copy)
{
	mutex_lock(&c->out.flushing);
	w->buf2 = copy;
	mutex_unlock(&c->out.flushing);
}

/* ---- receiving ---- */

/* Asks the owner where the next bytes go, and pauses if it has no room. */
static void *find_room(struct connection *c, size_t *len)
{
	void *to = c->events->room(c->owner, len);

	if (!to && c->state == OPEN) {
		c->paused = true;
		set_watch(c);
	}
	return to;
}

/* Until the socket is empty; a read that fills its room has perhaps more. */
static void read_clear(struct connection *c)
{
	size_t len, bytes = 0;
	ssize_t n;
	void *to;
	int i, fd;

	for (i = 0; i < READS_A_TURN && c->state == OPEN && !c->paused; i++) {
		to = find_room(c, &len);
		if (!to)
			return;
		n = socket_receive(c->fd, c->local, to, len, &fd);
		if (n > 0) {
			c->events->received(c->owner, (size_t)n, fd);
			bytes += (size_t)n;
			if (((size_t)n < len && fd < 0) ||
			    bytes >= BYTES_A_TURN)
				return;
		} else if (n == 0 || (errno != EAGAIN && errno != EINTR)) {
			connection_fail(c, n ? -errno : -ECONNRESET);
		} else if (errno == EAGAIN) {
			return;
		}
	}
}

/* Gives the owner the next bytes of the TLS stream's input. */
static void deliver_input(struct connection *c)
{
	size_t len;
	void *to = find_room(c, &len);
	ssize_t n;

	if (!to)
		return;
	if (c->clear_left) {
		n = tls_stream_read_clear(c->out.tls, to,
					  len < c->clear_left ? len
							      : c->clear_left);
		c->clear_left -= n > 0 ? (size_t)n : 0;
	} else {
		n = tls_stream_read(c->out.tls, to, len);
	}
	if (n > 0)
		c->events->received(c->owner, (size_t)n, -1);
	else if (n < 0)
		connection_fail(c, (int)n);
}

/* Receives into the TLS stream.  Returns the number of bytes or a negative
 * code.  `*more` says that the socket may hold more. */
static ssize_t receive_records(struct connection *c, bool *more)
{
	const size_t max = c->header_likely ? HEADER_LIKELY : TLS_STREAM_INPUT;
	const ssize_t n = tls_stream_receive(c->out.tls, c->fd, max);

	if (n > 0)
		c->header_likely = false;
	*more = n == (ssize_t)max;
	return n;
}

/* The same for a clear payload, which goes straight to its place. */
static ssize_t receive_payload(struct connection *c, bool *more)
{
	size_t len;
	void *to = find_room(c, &len);
	ssize_t n;
	int fd;

	if (!to)
		return -EAGAIN;
	if (len > c->clear_left)
		len = c->clear_left;
	n = socket_receive(c->fd, false, to, len, &fd);
	if (n <= 0)
		return !n ? -ECONNRESET : errno == EINTR ? -EAGAIN : -errno;
	*more = (size_t)n == len;
	c->clear_left -= (size_t)n;
	c->events->received(c->owner, (size_t)n, -1);
	return n;
}

/* Leaves input in the stream only if the owner has no room, because the socket
 * does not become readable for it again. */
static void read_encrypted(struct connection *c)
{
	size_t bytes = 0;
	bool more = true;
	int reads = 0;
	ssize_t n;

	while (c->state == OPEN && !c->paused && c->out.tls) {
		if (tls_stream_has_input(c->out.tls)) {
			deliver_input(c);
			continue;
		}
		if (!more || reads++ == READS_A_TURN || bytes >= BYTES_A_TURN)
			return;
		n = c->clear_left ? receive_payload(c, &more)
				  : receive_records(c, &more);
		if (n == -EAGAIN)
			return;
		if (n < 0)
			connection_fail(c, (int)n);
		else
			bytes += (size_t)n;
	}
}

static void read_some(struct connection *c)
{
	if (c->out.tls)
		read_encrypted(c);
	else
		read_clear(c);
}

static void on_reread(struct timer *t)
{
	read_some(container_of(t, struct connection, reread));
}

void connection_resume(struct connection *c)
{
	if (!c->paused)
		return;
	c->paused = false;
	if (c->state != OPEN)
		return;
	set_watch(c);
	if (c->out.tls && list_empty(&c->reread.link))
		loop_timer_start(c->real->loop, &c->reread, 0, on_reread);
}

static void real_resume(struct connection *c)
{
	if (c->relay)
		relay_resume(c->relay);
	else
		connection_resume(c);
}

/* ---- TLS ---- */

/* Runs on the loop or on a thread of the pacer. */
static int handshake_step(struct pacer_job *job)
{
	struct connection *c = container_of(job, struct connection, step);

	return tls_stream_handshake(c->out.tls, c->fd);
}

static void on_handshake_step(struct pacer_job *job, int code)
{
	struct connection *c = container_of(job, struct connection, step);

	c->lent = false;
	if (c->state == CLOSED) {
		release_socket(c);
		finish(c);
		return;
	}
	if (code && code != -EAGAIN) {
		connection_fail(c, code);
		return;
	}
	c->out.full = tls_stream_output_len(c->out.tls) > 0;
	if (!code)
		c->state = OPEN;
	set_watch(c);
	if (code)
		return;
	mark_dirty(c);
	c->events->secured(c->owner);
	read_some(c);
}

static void queue_handshake_step(struct connection *c)
{
	c->lent = true;
	set_watch(c);
	pacer_submit(c->real->pacer, &c->step, c->priority);
	if (c->priority == PACER_NEW)
		c->priority = PACER_STARTED;
}

/* Sends all writes before TLS starts or stops.  They are a hello, for which a
 * new socket always has room.  Returns false if the connection has failed. */
static bool flush_before_switch(struct connection *c)
{
	int rv;

	if (c->state != OPEN)
		return false;
	rv = send_queue_flush(&c->out);
	if (rv || c->out.full)
		connection_fail(c, -ECONNRESET);
	return c->state == OPEN;
}

static void real_start_tls(struct connection *c,
			   const struct connection_tls *tls)
{
	if (!flush_before_switch(c))
		return;
	c->state = SECURING;
	c->out.tls = tls->stream;
	c->step = (struct pacer_job){ .work = handshake_step,
				      .done = on_handshake_step,
				      .on_loop = tls->on_loop };
	c->priority = tls->urgent ? PACER_QUORUM : PACER_NEW;
	if (c->accepted) /* the client speaks first */
		set_watch(c);
	else
		queue_handshake_step(c);
}

static void real_stop_tls(struct connection *c)
{
	assert(!c->lent);
	if (flush_before_switch(c) && tls_stream_has_input(c->out.tls))
		connection_fail(c, -EPROTO);
	c->out.tls = NULL;
}

static void real_send_clear_payloads(struct connection *c)
{
	assert(!c->lent);
	c->out.clear_payloads = true;
}

static void real_receive_clear(struct connection *c, size_t len)
{
	c->clear_left = len;
	c->header_likely = len > LONG_PAYLOAD;
}

/* ---- connecting ---- */

static void on_ready(void *owner, int fd, unsigned events)
{
	struct connection *c = owner;
	socklen_t len = sizeof(int);
	int code = 0;

	if (events & WATCH_ERROR) {
		getsockopt(fd, SOL_SOCKET, SO_ERROR, &code, &len);
		if (code) {
			connection_fail(c, -code);
			return;
		}
		events |= WATCH_READ; /* which says what is the matter */
	}
	if (c->state == SECURING) {
		if (!c->lent)
			queue_handshake_step(c);
		return;
	}
	if (events & WATCH_WRITE) {
		c->out.full = false;
		if (!send_queued(c))
			return;
	}
	if ((events & WATCH_READ) && c->state == OPEN)
		read_some(c);
	if (c->state == OPEN)
		set_watch(c);
}

static void on_dialed(void *owner, int fd, const struct dial_result *result)
{
	struct connection *c = owner;

	c->dial = NULL;
	if (fd < 0) {
		connection_fail(c, fd);
		return;
	}
	c->state = OPEN;
	c->dialed = *result;
	c->unconfirmed = true;
	c->fd = c->out.fd = fd;
	c->watch = watch_new(c->real->loop, fd, on_ready, c);
	socket_tune(fd);
	if (!list_empty(&c->out.writes))
		mark_dirty(c);
	set_watch(c);
}

static struct connection *connection_new(struct real *r, int fd)
{
	struct connection *c = mem_alloc(sizeof(*c));

	c->home = c->real = r;
	c->fd = fd;
	c->state = OPEN;
	list_init(&c->dirty);
	send_queue_init(&c->out, fd);
	link_flow_init(&c->flow);
	list_init(&c->reread.link);
	c->out.loop = r->loop;
	c->out.resumed = on_queued;
	list_push_back(&r->connections, &c->link);
	if (fd >= 0)
		c->watch = watch_new(r->loop, fd, on_ready, c);
	return c;
}

static struct connection *real_connect(struct transport *t, const char *address)
{
	const char *path = socket_unix_path(address);
	struct real *r = to_real(t);
	struct connection *c;
	int fd = -1, rv;

	if (path) {
		rv = socket_connect_unix(path, &fd);
		c = connection_new(r, fd);
		c->local = true;
		if (rv)
			connection_fail(c, rv);
		return c;
	}
	c = connection_new(r, -1);
	c->address = mem_str(address);
	c->state = CONNECTING;
	c->dial = dial_start(&r->dialer, address, on_dialed, c);
	return c;
}

static void real_confirm(struct connection *c)
{
	if (c->unconfirmed)
		dialer_forget_failure(&c->real->dialer, c->address,
				      &c->dialed.remote);
	c->unconfirmed = false;
	c->movable = c->accepted;
}

static bool real_has_moved(struct connection *c)
{
	return c->address && (c->relay || c->state == OPEN) &&
	       dialer_has_moved(&c->home->dialer, c->address, c->fd,
				&c->dialed);
}

static bool real_is_retransmitting(struct connection *c)
{
	return (c->relay || c->state == OPEN) &&
	       socket_is_retransmitting(c->fd);
}

static bool real_is_acknowledged(struct connection *c)
{
	return (c->relay || c->state == OPEN || c->state == SECURING) &&
	       !socket_is_unacknowledged(c->fd);
}

static void real_note_bulk(struct connection *c)
{
	c->bulk = true;
}

static void real_start(struct connection *c,
		       const struct connection_events *events, void *owner)
{
	c->events = events;
	c->owner = owner;
	if (c->state == OPEN)
		set_watch(c);
}

static void real_close(struct connection *c)
{
	if (c->relay) {
		relay_close(c->relay);
		return;
	}
	if (c->state == OPEN)
		send_queue_flush(&c->out);
	connection_fail(c, -ECANCELED);
}

/* ---- moving between loops ---- */

void connection_detach(struct connection *c)
{
	list_remove(&c->dirty);
	loop_timer_stop(&c->reread);
	send_queue_disown_deferred(&c->out);
	watch_free(c->watch);
	c->watch = NULL;
	c->real = NULL;
}

void connection_attach(struct connection *c, struct loop *loop)
{
	assert(!c->real);
	c->real = to_real(loop->transport);
	c->out.loop = loop;
	c->watch = watch_new(loop, c->fd, on_ready, c);
	c->state = OPEN;
	c->paused = true; /* The TLS stream may hold input. */
	connection_resume(c);
	mark_dirty(c);
}

/* ---- listening ---- */

static void on_accepted(void *owner, int fd)
{
	struct listener *l = owner;
	struct connection *c = connection_new(l->real, fd);
	struct peer_credentials peer;

	socket_peer(fd, &peer);
	c->accepted = true;
	c->local = peer.local;
	if (c->local)
		socket_tune_local(fd);
	else
		socket_tune(fd);
	l->accepted(l->owner, c, &peer);
}

static int real_listen(struct transport *t, const char *address,
		       void (*accepted)(void *owner, struct connection *c,
					const struct peer_credentials *peer),
		       void *owner, struct listener **out, char *bound,
		       struct err *err)
{
	struct listener *l = mem_alloc(sizeof(*l));
	struct real *r = to_real(t);
	const struct listener_options o = {
		.loop = r->loop,
		.resolver = r->resolver,
		.address = address,
		.accepted = on_accepted,
		.owner = l,
	};
	const int rv = listener_open(&l->sockets, &o, bound, err);

	if (rv) {
		free(l);
		return rv;
	}
	pacer_allow_threads(r->pacer); /* servers do not fork */
	l->real = r;
	l->accepted = accepted;
	l->owner = owner;
	list_push_back(&r->listeners, &l->link);
	*out = l;
	return 0;
}

static void real_unlisten(struct transport *, struct listener *l)
{
	listener_close(l->sockets);
	list_remove(&l->link);
	free(l);
}

static void real_describe(const struct listener *l, struct listener_info *out)
{
	listener_describe(l->sockets, out);
}

static const struct transport_ops real_ops = {
	.listen = real_listen,
	.unlisten = real_unlisten,
	.connect = real_connect,
	.start = real_start,
	.write = real_write,
	.resume = real_resume,
	.close = real_close,
	.describe = real_describe,
	.confirm = real_confirm,
	.has_moved = real_has_moved,
	.is_retransmitting = real_is_retransmitting,
	.is_acknowledged = real_is_acknowledged,
	.note_bulk = real_note_bulk,
	.start_tls = real_start_tls,
	.stop_tls = real_stop_tls,
	.send_clear_payloads = real_send_clear_payloads,
	.receive_clear = real_receive_clear,
	.replace_data = real_replace_data,
};

void transport_real_init(struct loop *l)
{
	struct real *r = mem_alloc(sizeof(*r));

	r->transport.ops = &real_ops;
	r->loop = l;
	r->resolver = resolver_new(l);
	r->pacer = pacer_new(l);
	link_share_init(&r->share, l);
	dialer_init(&r->dialer, l, r->resolver);
	r->turn_end = turn_end_new(l, flush_all, r);
	list_init(&r->connections);
	list_init(&r->listeners);
	list_init(&r->dirty);
	l->transport = &r->transport;
}

void transport_real_spread(struct loop *l, struct loop_pool *pool)
{
	struct real *r = to_real(l->transport);

	assert(!r->spread);
	r->spread = spread_new(l, pool);
}

void transport_real_share_link(struct loop *l)
{
	to_real(l->transport)->shares_link = true;
}

void transport_real_close(struct loop *l)
{
	struct real *r = to_real(l->transport);

	while (!list_empty(&r->listeners))
		real_unlisten(l->transport, list_entry(r->listeners.next,
						       struct listener, link));
	if (r->spread)
		spread_free(r->spread);
	r->spread = NULL;
	pacer_stop_threads(r->pacer);
	flush_all(r);
	do { /* what a callback posts is done too */
		struct list *c;

		for (c = r->connections.next; c != &r->connections; c = c->next)
			real_close(list_entry(c, struct connection, link));
	} while (loop_turn(l));
	assert(list_empty(&r->connections));
	link_share_close(&r->share);
	pacer_free(r->pacer);
	dialer_close(&r->dialer);
	resolver_free(r->resolver);
	loop_turn(l); /* for answers that the resolver has posted */
	turn_end_free(r->turn_end);
	free(r);
	l->transport = NULL;
}

void transport_real_abandon(struct loop *l)
{
	const struct real *r = to_real(l->transport);
	const struct list *at = r->connections.next;
	const struct connection *c;

	for (; at != &r->connections; at = at->next) {
		c = list_entry(at, struct connection, link);
		if (c->fd >= 0)
			close(c->fd);
		if (c->dial)
			dial_abandon(c->dial);
	}
}
