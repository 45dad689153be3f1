/* Starts and stops an HTTP server, and runs libmicrohttpd (MHD) on its loop. */
#include "http/internal.h"

#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/mem.h"
#include "http/listener.h"
#include "runtime/loop/watch.h"

enum { MEMORY = 32 << 10 }; /* for each connection; more is slower */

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
		else
			atomic_fetch_add(&h->connections, 1);
		http_timeout_idle(h, conn);
	} else {
		http_timeout_served(conn);
		if (c->tunnel)
			http_tunnel_detach(c->tunnel);
		else
			atomic_fetch_sub(&h->connections, 1);
		free(c);
	}
}

static void on_timer(struct timer *t);

/* After each MHD_run(): its next timeout is known only now. */
static void run(struct http *h)
{
	MHD_UNSIGNED_LONG_LONG ms;

	h->running = true;
	do {
		h->woken = false;
		MHD_run(h->daemon);
	} while (h->woken);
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

static void on_ready(void *owner, int, unsigned)
{
	run(owner);
}

static void copy_routes(struct http *h, const struct http_route *routes)
{
	size_t n = 0;

	while (routes[n].path)
		n++;
	h->routes = mem_copy(routes, (n + 1) * sizeof(*routes));
}

/* MHD closes `fd` if it fails. */
static bool add_connection(void *owner, int fd, const struct sockaddr *peer,
			   socklen_t len)
{
	struct http *h = owner;

	return MHD_add_connection(h->daemon, fd, peer, len) == MHD_YES;
}

void http_adopt(struct http *h, int fd, const struct sockaddr *peer,
		socklen_t len)
{
	if (h->tunnels)
		http_tunnel_open(h->tunnels, fd, peer, len);
	else
		add_connection(h, fd, peer, len);
}

static bool start_daemon(struct http *h)
{
	const size_t memory = MEMORY + 2 * h->limits.head_bytes;
	const struct http_tunnels_options tunnels = {
		.loop = h->loop,
		.certificate = h->certificate,
		.count = &h->connections,
		.opened = add_connection,
		.owner = h,
	};

	h->daemon = MHD_start_daemon(
		MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME |
			MHD_USE_NO_LISTEN_SOCKET,
		0, NULL, NULL, http_on_request, h,
		MHD_OPTION_SIGPIPE_HANDLED_BY_APP, 1,
		MHD_OPTION_STRICT_FOR_CLIENT, 1, MHD_OPTION_CONNECTION_LIMIT,
		h->limits.connections, MHD_OPTION_CONNECTION_MEMORY_LIMIT,
		memory, MHD_OPTION_URI_LOG_CALLBACK, http_on_line, h,
		MHD_OPTION_NOTIFY_COMPLETED, http_on_end, h,
		MHD_OPTION_NOTIFY_CONNECTION, on_connection, h, MHD_OPTION_END);
	if (h->daemon && h->certificate)
		h->tunnels = http_tunnels_new(&tunnels);
	return h->daemon != NULL;
}

static void http_free(struct http *h)
{
	http_certificate_put(h->certificate);
	free(h->routes);
	free(h);
}

/* `limits` are those of this one server. */
static int server_new(struct http **out, struct http_listener *listener,
		      struct loop *loop, const struct http_limits *limits,
		      const struct http_route *routes, struct err *err)
{
	const union MHD_DaemonInfo *info;
	struct http *h = mem_alloc(sizeof(*h));
	int rv;

	h->loop = loop;
	h->limits = *limits;
	h->idle_max = limits->connections / 2;
	list_init(&h->exchanges);
	list_init(&h->idle_new.all);
	list_init(&h->idle_keep_alive.all);
	list_init(&h->timer.link);
	list_init(&h->check_timer.link);
	snprintf(h->address, sizeof(h->address), "%s",
		 http_listener_address(listener));
	copy_routes(h, routes);
	rv = http_certificate_get(&h->certificate, &limits->tls, err);
	if (!rv && !start_daemon(h))
		rv = err_set(err, -EIO, "%s: libmicrohttpd did not start",
			     h->address);
	if (rv) {
		http_free(h);
		return rv;
	}
	info = MHD_get_daemon_info(h->daemon, MHD_DAEMON_INFO_EPOLL_FD);
	h->watch = watch_new(loop, info->epoll_fd, on_ready, h);
	watch_set(h->watch, WATCH_READ);
	*out = h;
	return 0;
}

int http_start_with(const struct http_limits *limits, struct http **out,
		    struct loop *loop, const char *address,
		    const struct http_route *routes, struct err *err)
{
	struct http_limits each = *limits;
	struct http_listener *listener = NULL;
	int rv;

	each.loops = limits->loops ? limits->loops : 1;
	each.connections = (limits->connections + each.loops - 1) / each.loops;
	rv = http_listener_new(&listener, loop, address, &each, err);
	if (rv)
		return rv;
	rv = server_new(out, listener, loop, &each, routes, err);
	if (rv) {
		http_listener_free(listener);
		return rv;
	}
	(*out)->listener = listener;
	http_listener_add(listener, *out);
	return 0;
}

int http_start_beside(const struct http *first, struct http **out,
		      struct loop *loop, const struct http_route *routes,
		      struct err *err)
{
	return server_new(out, first->listener, loop, &first->limits, routes,
			  err);
}

void http_share(struct http *first, struct http *other)
{
	http_listener_add(first->listener, other);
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
	if (h->listener)
		http_listener_free(h->listener);
	http_exchanges_stop(h);
	watch_free(h->watch);
	MHD_stop_daemon(h->daemon);
	loop_timer_stop(&h->timer);
	loop_timer_stop(&h->check_timer);
	if (h->tunnels)
		http_tunnels_free(h->tunnels);
	http_free(h);
}
