/* Accepts connections, and hands each to a server (listener.h). */
#include "http/listener.h"

#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "http/internal.h"
#include "runtime/loop/watch.h"

#define LOG_MODULE "role"
#include "runtime/report/log.h"

enum {
	BACKLOG = 4096,
	KEEPALIVE_S = 60, /* then the kernel probes a silent client */
	ACCEPTS_PER_TURN = 16,
	/* While the servers are full, or the process lacks descriptors. */
	PAUSE_MS = 10,
	TLS_HANDSHAKE = 22, /* the type of a client's first record */
	FIRST_BYTE_S = 3,   /* With on_tls, accept() waits for it. */
};

struct http_listener {
	struct loop *loop;
	struct http_limits limits;
	int fd;
	char address[HTTP_ADDRESS_SIZE];
	struct watch *watch;
	struct timer pause;
	unsigned n_servers;
	struct http *servers[];
};

/* A connection on its way to a server. */
struct handoff {
	struct task task;
	struct http *server;
	int fd;
	struct sockaddr_storage peer;
	socklen_t peer_len;
};

/* ---- accepting ---- */

static struct http *least_busy_server(const struct http_listener *l)
{
	struct http *best = l->servers[0];

	for (unsigned i = 1; i < l->n_servers; i++)
		if (atomic_load(&l->servers[i]->connections) <
		    atomic_load(&best->connections))
			best = l->servers[i];
	return best;
}

/* Called when a connection is waiting.  Returns NULL if all servers are full.
 */
static struct http *choose_server(struct http_listener *l)
{
	struct http *h = least_busy_server(l);

	if (atomic_load(&h->connections) && l->n_servers < l->limits.loops) {
		l->limits.grow(l->limits.owner);
		h = least_busy_server(l);
	}
	return atomic_load(&h->connections) < h->limits.connections ? h : NULL;
}

static void handoff_finish(struct handoff *c)
{
	http_adopt(c->server, c->fd, (struct sockaddr *)&c->peer, c->peer_len);
	atomic_fetch_sub(&c->server->connections, 1);
}

static void on_handoff(struct task *t)
{
	struct handoff *c = container_of(t, struct handoff, task);

	handoff_finish(c);
	free(c);
}

static bool begins_with_tls(int fd)
{
	unsigned char first;

	return recv(fd, &first, 1, MSG_PEEK) == 1 && first == TLS_HANDSHAKE;
}

/* Returns 0, or a negative errno. */
static int accept_one(struct http_listener *l)
{
	struct handoff c = { .server = choose_server(l),
			     .peer_len = sizeof(c.peer) };
	struct handoff *posted;

	if (!c.server)
		return -EBUSY;
	c.fd = accept4(l->fd, (struct sockaddr *)&c.peer, &c.peer_len,
		       SOCK_NONBLOCK | SOCK_CLOEXEC);
	if (c.fd < 0)
		return -errno;
	if (l->limits.on_tls && begins_with_tls(c.fd)) {
		l->limits.on_tls();
		close(c.fd);
		return 0;
	}
	atomic_fetch_add(&c.server->connections, 1);
	if (c.server->loop == l->loop) {
		handoff_finish(&c);
	} else {
		posted = mem_copy(&c, sizeof(c));
		loop_post(c.server->loop, &posted->task, on_handoff);
	}
	return 0;
}

static bool has_waiting_connection(const struct http_listener *l)
{
	return poll(&(struct pollfd){ l->fd, POLLIN, 0 }, 1, 0) > 0;
}

static void on_pause_over(struct timer *t)
{
	watch_set(container_of(t, struct http_listener, pause)->watch,
		  WATCH_READ);
}

static void on_readable(void *owner, int, unsigned)
{
	struct http_listener *l = owner;
	int rv, n = 0;

	do
		rv = accept_one(l);
	while (!rv && ++n < ACCEPTS_PER_TURN && has_waiting_connection(l));
	if (rv && rv != -EAGAIN && rv != -ECONNABORTED) {
		watch_set(l->watch, 0);
		loop_timer_stop(&l->pause);
		loop_timer_start(l->loop, &l->pause, PAUSE_MS, on_pause_over);
	}
}

/* ---- the socket ---- */

static bool is_loopback(const struct sockaddr *sa)
{
	const struct sockaddr_in *v4 = (const void *)sa;
	const struct sockaddr_in6 *v6 = (const void *)sa;

	if (sa->sa_family == AF_INET)
		return ntohl(v4->sin_addr.s_addr) >> 24 == IN_LOOPBACKNET;
	return IN6_IS_ADDR_LOOPBACK(&v6->sin6_addr) ||
	       (IN6_IS_ADDR_V4MAPPED(&v6->sin6_addr) &&
		v6->sin6_addr.s6_addr[12] == IN_LOOPBACKNET);
}

/* "HOST:PORT", "[HOST]:PORT": a listening socket, or a negative code. */
static int listen_on(const char *address, bool reserved, bool only_loopback,
		     struct err *err)
{
	const struct addrinfo hints = {
		.ai_flags = AI_NUMERICSERV | AI_PASSIVE,
		.ai_socktype = SOCK_STREAM,
	};
	const char *colon = strrchr(address, ':');
	struct addrinfo *ai;
	char *host;
	const int one = 1, keepalive_s = KEEPALIVE_S;
	int fd, rv;

	if (!colon || colon == address)
		return err_set(err, -EINVAL, "\"%s\" is not HOST:PORT",
			       address);
	if (address[0] == '[' && colon[-1] == ']')
		host = mem_strn(address + 1, (size_t)(colon - address) - 2);
	else
		host = mem_strn(address, (size_t)(colon - address));
	rv = getaddrinfo(host, colon + 1, &hints, &ai);
	free(host);
	if (rv)
		return err_set(err, -EINVAL, "%s: %s", address,
			       gai_strerror(rv));
	if (only_loopback && !is_loopback(ai->ai_addr)) {
		freeaddrinfo(ai);
		return err_set(err, -EREMOTE, "%s is not a loopback address",
			       address);
	}
	fd = socket(ai->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK,
		    0);
	if (fd < 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) ||
	    (reserved &&
	     setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &one, sizeof(one))) ||
	    setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof(one)) ||
	    setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &keepalive_s,
		       sizeof(keepalive_s)) ||
	    bind(fd, ai->ai_addr, ai->ai_addrlen) || listen(fd, BACKLOG)) {
		rv = err_set(err, -errno, "listen on %s: %m", address);
		if (fd >= 0)
			close(fd);
		fd = rv;
	}
	freeaddrinfo(ai);
	return fd;
}

static void note_address(struct http_listener *l, int fd)
{
	struct sockaddr_storage sa = { 0 };
	socklen_t len = sizeof(sa);
	char host[INET6_ADDRSTRLEN] = "?", port[8] = "0";
	bool v6;

	getsockname(fd, (struct sockaddr *)&sa, &len);
	getnameinfo((struct sockaddr *)&sa, len, host, sizeof(host), port,
		    sizeof(port), NI_NUMERICHOST | NI_NUMERICSERV);
	v6 = strchr(host, ':') != NULL;
	snprintf(l->address, sizeof(l->address), "%s%s%s:%s", v6 ? "[" : "",
		 host, v6 ? "]" : "", port);
}

/* Debian maps the host's name to 127.0.1.1.  The listener stays there, because
 * on all interfaces it might expose a service that needs no authentication. */
static void warn_if_unreachable(const struct http_listener *l,
				const char *configured)
{
	if (strncmp(l->address, "127.0.1.1:", 10) == 0 &&
	    strncmp(configured, "127.", 4) != 0)
		log_warn("other hosts cannot reach this HTTP listener",
			 "address=%s why=\"the name resolves to 127.0.1.1; "
			 "configure 0.0.0.0 or an IP address of this host\"",
			 configured);
}

int http_listener_new(struct http_listener **out, struct loop *loop,
		      const char *address, const struct http_limits *limits,
		      struct err *err)
{
	const size_t mark = strlen(HTTP_RESERVED);
	const bool reserved = strncmp(address, HTTP_RESERVED, mark) == 0;
	const int fd = listen_on(address + (reserved ? mark : 0), reserved,
				 limits->only_loopback, err);
	struct http_listener *l;

	if (fd < 0)
		return fd;
	if (limits->on_tls)
		setsockopt(fd, IPPROTO_TCP, TCP_DEFER_ACCEPT,
			   &(int){ FIRST_BYTE_S }, sizeof(int));
	l = mem_alloc(sizeof(*l) + limits->loops * sizeof(struct http *));
	l->loop = loop;
	l->limits = *limits;
	l->fd = fd;
	list_init(&l->pause.link);
	note_address(l, fd);
	warn_if_unreachable(l, address);
	l->watch = watch_new(loop, fd, on_readable, l);
	watch_set(l->watch, WATCH_READ);
	*out = l;
	return 0;
}

void http_listener_free(struct http_listener *l)
{
	loop_timer_stop(&l->pause);
	watch_free(l->watch);
	close(l->fd);
	free(l);
}

const char *http_listener_address(const struct http_listener *l)
{
	return l->address;
}

void http_listener_add(struct http_listener *l, struct http *server)
{
	assert(l->n_servers < l->limits.loops);
	l->servers[l->n_servers++] = server;
}
