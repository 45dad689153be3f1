#include "http/internal.h"

#include <arpa/inet.h>
#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/watch.h"

#define LOG_MODULE "role"
#include "runtime/log.h"

enum {
	BACKLOG = 4096,
	MEMORY = 32 << 10, /* a connection; more costs rate, libraries.md */
	KEEPALIVE_S =
		60, /* then the kernel asks whether a silent host is there */
};

struct http_connection *http_connection(struct MHD_Connection *conn)
{
	return MHD_get_connection_info(conn, MHD_CONNECTION_INFO_SOCKET_CONTEXT)
		->socket_context;
}

int http_socket(struct MHD_Connection *conn)
{
	return http_connection(conn)->fd;
}

int http_tcp_socket(struct MHD_Connection *conn)
{
	const struct http_connection *c = http_connection(conn);

	return c->tunnel ? http_tunnel_socket(c->tunnel) : c->fd;
}

const char *http_peer(struct MHD_Connection *conn)
{
	struct http_connection *c = http_connection(conn);

	if (c->host[0] == '\0')
		getnameinfo(MHD_get_connection_info(
				    conn, MHD_CONNECTION_INFO_CLIENT_ADDRESS)
				    ->client_addr,
			    sizeof(struct sockaddr_in6), c->host,
			    sizeof(c->host), NULL, 0, NI_NUMERICHOST);
	return c->host;
}

static void on_connection(void *owner, struct MHD_Connection *conn,
			  void **context, enum MHD_ConnectionNotificationCode e)
{
	struct http_connection *c = *context;
	struct http *h = owner;

	if (e == MHD_CONNECTION_NOTIFY_STARTED) {
		*context = c = mem_alloc(sizeof(*c));
		c->fd = MHD_get_connection_info(
				conn, MHD_CONNECTION_INFO_CONNECTION_FD)
				->connect_fd;
		list_init(&c->link);
		if (h->tunnels)
			c->tunnel = http_tunnel_attach(h->tunnels, c->fd);
		http_timeout_idle(h, conn);
	} else {
		http_timeout_served(conn);
		if (c->tunnel)
			http_tunnel_detach(c->tunnel);
		free(c);
	}
}

static unsigned connections(const struct http *h)
{
	return MHD_get_daemon_info(h->daemon,
				   MHD_DAEMON_INFO_CURRENT_CONNECTIONS)
		->num_connections;
}

static void on_timer(struct timer *t);

/* After each MHD_run(): its next timeout is known only now. */
static void run(struct http *h)
{
	MHD_UNSIGNED_LONG_LONG ms;
	unsigned before;

	h->running = true;
	/* At its limit MHD takes the listening socket out of its epoll set, and
	 * puts it back at the beginning of the first run after a connection has
	 * ended; nothing else would begin that one. */
	do {
		h->woken = false;
		before = connections(h);
		MHD_run(h->daemon);
	} while (connections(h) < before || h->woken);
	h->running = false;
	loop_timer_stop(&h->timer);
	if (MHD_get_timeout(h->daemon, &ms) == MHD_YES)
		loop_timer_start(h->loop, &h->timer, ms, on_timer);
}

static void on_timer(struct timer *t)
{
	run(container_of(t, struct http, timer));
}

void http_wake(struct http *h)
{
	h->woken = true;
	if (h->running)
		return;
	loop_timer_stop(&h->timer);
	loop_timer_start(h->loop, &h->timer, 0, on_timer);
}

static void on_ready(void *owner, int fd ATTR_UNUSED,
		     unsigned events ATTR_UNUSED)
{
	run(owner);
}

/* "HOST:PORT", "[HOST]:PORT": a listening socket, or a negative code. */
static int listen_on(const char *address, struct err *err)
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
	fd = socket(ai->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK,
		    0);
	if (fd < 0 ||
	    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) ||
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

static void note_address(struct http *h, int fd)
{
	struct sockaddr_storage sa = { 0 };
	socklen_t len = sizeof(sa);
	char host[INET6_ADDRSTRLEN] = "?", port[8] = "0";
	bool v6;

	getsockname(fd, (struct sockaddr *)&sa, &len);
	getnameinfo((struct sockaddr *)&sa, len, host, sizeof(host), port,
		    sizeof(port), NI_NUMERICHOST | NI_NUMERICSERV);
	v6 = strchr(host, ':') != NULL;
	snprintf(h->address, sizeof(h->address), "%s%s%s:%s", v6 ? "[" : "",
		 host, v6 ? "]" : "", port);
}

/* Debian maps the host's name to 127.0.1.1.  The listener stays there, because
 * on all interfaces it might expose a service that needs no authentication. */
static void warn_if_unreachable(const struct http *h, const char *configured)
{
	if (strncmp(h->address, "127.0.1.1:", 10) == 0 &&
	    strncmp(configured, "127.", 4) != 0)
		log_warn("other hosts cannot reach this HTTP listener",
			 "address=%s why=\"the name resolves to 127.0.1.1; "
			 "configure 0.0.0.0 or an IP address of this host\"",
			 configured);
}

static void copy_routes(struct http *h, const struct http_route *routes)
{
	size_t n = 0;

	while (routes[n].path)
		n++;
	h->routes = mem_copy(routes, (n + 1) * sizeof(*routes));
}

static bool on_tunnel(void *owner, int fd, const struct sockaddr *peer,
		      socklen_t len)
{
	struct http *h = owner;

	return MHD_add_connection(h->daemon, fd, peer, len) == MHD_YES;
}

/* With HTTPS, MHD does not listen: the tunnels bring it the connections. */
static bool start_daemon(struct http *h, const struct http_limits *limits,
			 int listener)
{
	const size_t memory = MEMORY + 2 * limits->head_bytes;
	const bool https = h->certificate != NULL;
	const struct MHD_OptionItem listening[] = {
		{ https ? MHD_OPTION_END : MHD_OPTION_LISTEN_SOCKET, listener,
		  NULL },
		{ MHD_OPTION_END, 0, NULL },
	};
	const struct http_tunnels_options tunnels = {
		.loop = h->loop,
		.certificate = h->certificate,
		.listener = listener,
		.limit = limits->connections,
		.accepted = on_tunnel,
		.owner = h,
	};

	h->daemon = MHD_start_daemon(
		MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME |
			(https ? MHD_USE_NO_LISTEN_SOCKET : 0),
		0, NULL, NULL, http_on_request, h, MHD_OPTION_ARRAY, listening,
		MHD_OPTION_SIGPIPE_HANDLED_BY_APP, 1,
		MHD_OPTION_STRICT_FOR_CLIENT, 1, MHD_OPTION_CONNECTION_LIMIT,
		limits->connections, MHD_OPTION_CONNECTION_MEMORY_LIMIT, memory,
		MHD_OPTION_URI_LOG_CALLBACK, http_on_line, h,
		MHD_OPTION_NOTIFY_COMPLETED, http_on_end, h,
		MHD_OPTION_NOTIFY_CONNECTION, on_connection, h, MHD_OPTION_END);
	if (h->daemon && https)
		h->tunnels = http_tunnels_new(&tunnels);
	return h->daemon != NULL;
}

static void http_free(struct http *h)
{
	http_certificate_put(h->certificate);
	free(h->routes);
	free(h);
}

int http_start_with(const struct http_limits *limits, struct http **out,
		    struct loop *loop, const char *address,
		    const struct http_route *routes, struct err *err)
{
	const union MHD_DaemonInfo *info;
	struct http *h;
	int fd = listen_on(address, err), rv;

	if (fd < 0)
		return fd;
	h = mem_alloc(sizeof(*h));
	h->loop = loop;
	h->idle_max = limits->connections / 2;
	list_init(&h->exchanges);
	list_init(&h->idle_new.all);
	list_init(&h->idle_keep_alive.all);
	list_init(&h->timer.link);
	list_init(&h->check_timer.link);
	note_address(h, fd);
	warn_if_unreachable(h, address);
	copy_routes(h, routes);
	rv = http_certificate_get(&h->certificate, &limits->tls, err);
	if (!rv && !start_daemon(h, limits, fd))
		rv = err_set(err, -EIO, "%s: libmicrohttpd did not start",
			     address);
	if (rv) {
		close(fd);
		http_free(h);
		return rv;
	}
	info = MHD_get_daemon_info(h->daemon, MHD_DAEMON_INFO_EPOLL_FD);
	h->watch = watch_new(loop, info->epoll_fd, on_ready, h);
	watch_set(h->watch, WATCH_READ);
	*out = h;
	return 0;
}

int http_start_for(unsigned connections, struct http **out, struct loop *loop,
		   const char *address, const struct http_route *routes,
		   struct err *err)
{
	const struct http_limits limits = { .connections = connections };

	return http_start_with(&limits, out, loop, address, routes, err);
}

int http_start(struct http **out, struct loop *loop, const char *address,
	       const struct http_route *routes, struct err *err)
{
	return http_start_for(HTTP_FEW_CONNECTIONS, out, loop, address, routes,
			      err);
}

const char *http_address(const struct http *h)
{
	return h->address;
}

struct http_certificate *http_certificate_of(const struct http *h)
{
	return h->certificate;
}

void http_stop(struct http *h)
{
	assert(!h->running);
	http_exchanges_stop(h);
	watch_free(h->watch);
	MHD_stop_daemon(h->daemon); /* closes the socket too */
	loop_timer_stop(&h->timer);
	loop_timer_stop(&h->check_timer);
	if (h->tunnels)
		http_tunnels_free(h->tunnels);
	http_free(h);
}
