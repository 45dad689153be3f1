/*
 * Relays between TLS connections and the HTTP server (tunnel.h).
 *
 * Each event runs both directions until they would block.  The socket pair has
 * a small buffer and the server runs on the same thread, so that takes a
 * bounded time.
 *
 * The TLS close_notify is sent only after the server has detached.  By then it
 * has reset the TCP socket if a response failed, so a client cannot mistake a
 * truncated response for a whole one.
 *
 * Failures: after a TLS or TCP error both sockets are closed, and the server
 * sees a disconnect.  If the server closes first, the client has HTTP_ANSWER_MS
 * to read the rest.
 */
#include "http/tunnel.h"

#include <assert.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/map.h"
#include "base/mem.h"
#include "http/http.h"
#include "runtime/loop/watch.h"

#define LOG_MODULE "http"
#include "runtime/report/log.h"

enum {
	/* A whole TLS record, so that OpenSSL never holds back plain text. */
	INBOUND_BYTES = 16 << 10,
	OUTBOUND_BYTES = 64 << 10,
};

/* One direction of a tunnel.  An idle one has no buffer. */
struct tunnel_flow {
	char *buffer;
	size_t start, end; /* the bytes that are still to be written */
	bool ended;        /* Its source has no more bytes. */
};

struct http_tunnel {
	struct http_tunnels *all;
	struct list link;
	SSL *ssl;       /* NULL once the sockets are closed */
	int tcp, inner; /* `inner` is our end of the socket pair. */
	struct watch *tcp_watch, *inner_watch;
	unsigned tcp_events, inner_events; /* what the last run waits for */
	struct tunnel_flow inbound, outbound;
	bool detached;
	struct timer linger; /* runs after it was detached */
};

struct http_tunnels {
	struct http_tunnels_options o;
	struct list open;
	struct map unattached; /* by the descriptor that the server has */
};

/* ---- closing ---- */

/* A forked child may have a copy of the descriptor. */
static void tunnel_close_socket(int fd, struct watch *w)
{
	watch_free(w);
	shutdown(fd, SHUT_RDWR);
	close(fd);
}

/* Closes the sockets, and frees the tunnel unless the server still has it. */
static void tunnel_close(struct http_tunnel *t)
{
	if (t->ssl) {
		SSL_free(t->ssl);
		t->ssl = NULL;
		tunnel_close_socket(t->tcp, t->tcp_watch);
		tunnel_close_socket(t->inner, t->inner_watch);
		t->tcp = t->inner = -1;
		free(t->inbound.buffer);
		free(t->outbound.buffer);
		ERR_clear_error();
	}
	if (!t->detached)
		return;
	loop_timer_stop(&t->linger);
	list_remove(&t->link);
	atomic_fetch_sub(t->all->o.count, 1);
	free(t);
}

/* ---- relaying ---- */

/* Unread bytes would turn the close into a reset, which can destroy the
 * response. */
static void tunnel_refuse_plain_http(const struct http_tunnel *t)
{
	static const char response[] =
		"HTTP/1.1 400 Bad Request\r\n"
		"Content-Type: text/plain\r\n"
		"Connection: close\r\n\r\n"
		"this port uses TLS; connect with https:// or swebhdfs://\n";

	recv(t->tcp, NULL, OUTBOUND_BYTES, MSG_TRUNC);
	send(t->tcp, response, sizeof(response) - 1, MSG_NOSIGNAL);
}

/* Handles the result of an OpenSSL call that moved no bytes.  Returns false if
 * the connection has failed. */
static bool tunnel_wait_for_ssl(struct http_tunnel *t, int error)
{
	const char *why;

	if (error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE) {
		t->tcp_events |=
			error == SSL_ERROR_WANT_READ ? WATCH_READ : WATCH_WRITE;
		return true;
	}
	if (ERR_GET_REASON(ERR_peek_error()) == SSL_R_HTTP_REQUEST)
		tunnel_refuse_plain_http(t);
	why = ERR_reason_error_string(ERR_peek_error());
	log_debug("HTTPS connection failed", "why=\"%s\"",
		  why ? why : "the client disconnected");
	return false;
}

static void tunnel_flow_release(struct tunnel_flow *f)
{
	if (f->start < f->end)
		return;
	free(f->buffer);
	*f = (struct tunnel_flow){ .ended = f->ended };
}

/* From the client to the server.  This also performs the handshake. */
static bool tunnel_relay_inbound(struct http_tunnel *t)
{
	struct tunnel_flow *f = &t->inbound;
	ssize_t sent;
	int n, error;

	while (!f->ended) {
		if (f->start == f->end) {
			if (!f->buffer)
				f->buffer = mem_resize(NULL, INBOUND_BYTES, 1);
			n = SSL_read(t->ssl, f->buffer, INBOUND_BYTES);
			error = SSL_get_error(t->ssl, n);
			if (error == SSL_ERROR_ZERO_RETURN) {
				f->ended = true;
				shutdown(t->inner, SHUT_WR);
				break;
			}
			if (n <= 0)
				return tunnel_wait_for_ssl(t, error);
			f->start = 0;
			f->end = (size_t)n;
		}
		sent = send(t->inner, f->buffer + f->start, f->end - f->start,
			    MSG_NOSIGNAL);
		if (sent < 0 && errno == EAGAIN) {
			t->inner_events |= WATCH_WRITE;
			break;
		}
		/* The server may respond and close before it has read all. */
		f->ended = sent < 0;
		f->start = sent < 0 ? f->end : f->start + (size_t)sent;
	}
	return true;
}

/* From the server to the client. */
static bool tunnel_relay_outbound(struct http_tunnel *t)
{
	struct tunnel_flow *f = &t->outbound;
	ssize_t got;
	int n;

	while (!f->ended) {
		if (f->start == f->end) {
			if (!f->buffer)
				f->buffer = mem_resize(NULL, OUTBOUND_BYTES, 1);
			got = recv(t->inner, f->buffer, OUTBOUND_BYTES, 0);
			if (got <= 0) {
				f->ended =
					!got || errno != EAGAIN || t->detached;
				t->inner_events |= f->ended ? 0 : WATCH_READ;
				break;
			}
			f->start = 0;
			f->end = (size_t)got;
		}
		n = SSL_write(t->ssl, f->buffer + f->start,
			      (int)(f->end - f->start));
		if (n <= 0)
			return tunnel_wait_for_ssl(t, SSL_get_error(t->ssl, n));
		f->start += (size_t)n;
	}
	return true;
}

/* Returns true while the close_notify is waiting for space. */
static bool tunnel_notify_close(struct http_tunnel *t)
{
	const int rv = SSL_is_init_finished(t->ssl) ? SSL_shutdown(t->ssl) : 0;

	t->tcp_events = WATCH_WRITE;
	return rv < 0 && SSL_get_error(t->ssl, rv) == SSL_ERROR_WANT_WRITE;
}

/* May free the tunnel. */
static void tunnel_run(struct http_tunnel *t)
{
	bool open;

	ERR_clear_error();
	t->tcp_events = t->inner_events = 0;
	open = (t->detached || tunnel_relay_inbound(t)) &&
	       tunnel_relay_outbound(t);
	if (open && t->detached && t->outbound.ended)
		open = tunnel_notify_close(t);
	if (!open) {
		tunnel_close(t);
		return;
	}
	tunnel_flow_release(&t->inbound);
	tunnel_flow_release(&t->outbound);
	watch_set(t->tcp_watch, t->tcp_events);
	watch_set(t->inner_watch, t->inner_events);
}

static void tunnel_on_ready(void *owner, int, unsigned)
{
	tunnel_run(owner);
}

/* ---- the server's side ---- */

struct http_tunnel *http_tunnel_attach(struct http_tunnels *all, int fd)
{
	struct http_tunnel *t = map_remove(&all->unattached, (uint64_t)fd);

	assert(t);
	return t;
}

static void tunnel_on_linger(struct timer *timer)
{
	tunnel_close(container_of(timer, struct http_tunnel, linger));
}

void http_tunnel_detach(struct http_tunnel *t)
{
	t->detached = true;
	loop_timer_start(t->all->o.loop, &t->linger, HTTP_ANSWER_MS,
			 tunnel_on_linger);
	if (t->ssl)
		tunnel_run(t);
	else
		tunnel_close(t);
}

int http_tunnel_socket(const struct http_tunnel *t)
{
	return t->tcp;
}

/* ---- opening ---- */

void http_tunnel_open(struct http_tunnels *all, int tcp,
		      const struct sockaddr *peer, socklen_t len)
{
	const int type = SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, one = 1;
	SSL *ssl = http_certificate_new_ssl(all->o.certificate);
	struct http_tunnel *t;
	int pair[2];

	if (!ssl || !SSL_set_fd(ssl, tcp) ||
	    socketpair(AF_UNIX, type, 0, pair)) {
		SSL_free(ssl);
		close(tcp);
		return;
	}
	setsockopt(tcp, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	SSL_set_accept_state(ssl);
	SSL_set_mode(ssl,
		     SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_RELEASE_BUFFERS);
	/* Otherwise a stream of control messages would keep us in SSL_read. */
	SSL_clear_mode(ssl, SSL_MODE_AUTO_RETRY);
	t = mem_alloc(sizeof(*t));
	*t = (struct http_tunnel){
		.all = all, .ssl = ssl, .tcp = tcp, .inner = pair[0]
	};
	t->tcp_watch = watch_new(all->o.loop, tcp, tunnel_on_ready, t);
	t->inner_watch = watch_new(all->o.loop, pair[0], tunnel_on_ready, t);
	watch_set(t->tcp_watch, WATCH_READ);
	list_init(&t->linger.link);
	list_push_back(&all->open, &t->link);
	atomic_fetch_add(all->o.count, 1);
	map_put(&all->unattached, (uint64_t)pair[1], t);
	if (!all->o.opened(all->o.owner, pair[1], peer, len) &&
	    map_remove(&all->unattached, (uint64_t)pair[1]))
		http_tunnel_detach(t);
}

struct http_tunnels *http_tunnels_new(const struct http_tunnels_options *o)
{
	struct http_tunnels *all = mem_alloc(sizeof(*all));

	all->o = *o;
	list_init(&all->open);
	map_init(&all->unattached);
	return all;
}

void http_tunnels_free(struct http_tunnels *all)
{
	struct http_tunnel *t;
	struct list *link;

	while ((link = list_pop_front(&all->open))) {
		t = list_entry(link, struct http_tunnel, link);
		t->detached = true;
		tunnel_close(t);
	}
	map_close(&all->unattached);
	free(all);
}
