#include "csi/grpc/listener.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/mem.h"
#include "csi/grpc/private.h"
#include "csi/grpc/session.h"
#include "runtime/loop/watch.h"
#include "runtime/secrets/secret.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

enum { CHECK_MS = 500, READ_BYTES = 16 << 10 };

/* ---- connections ---- */

struct grpc_connection {
	int fd;
	struct watch *watch;
	struct grpc_session *session;
	const uint8_t *unsent; /* in the session's memory */
	size_t unsent_len;
};

static void grpc_connection_has_output(void *owner)
{
	struct grpc_connection *c = owner;

	watch_set(c->watch, WATCH_WRITE);
}

static int grpc_connection_read(struct grpc_connection *c)
{
	uint8_t data[READ_BYTES];
	const ssize_t n = recv(c->fd, data, sizeof(data), 0);
	int rv;

	if (n < 0 && (errno == EAGAIN || errno == EINTR))
		return 0;
	if (n <= 0)
		return -ECONNRESET;
	rv = grpc_session_receive(c->session, data, (size_t)n);
	secret_wipe(data, (size_t)n);
	return rv;
}

/* Returns 0 if everything is sent, and -EAGAIN if the socket is full. */
static int grpc_connection_write(struct grpc_connection *c)
{
	ssize_t n;

	for (;;) {
		if (c->unsent_len == 0) {
			n = grpc_session_output(c->session, &c->unsent);
			if (n <= 0)
				return (int)n;
			c->unsent_len = (size_t)n;
		}
		n = send(c->fd, c->unsent, c->unsent_len, MSG_NOSIGNAL);
		if (n < 0)
			return errno == EINTR ? -EAGAIN : -errno;
		c->unsent += n;
		c->unsent_len -= (size_t)n;
	}
}

/* Nothing is read while output is waiting, which bounds the queue of a client
 * that does not read. */
static void grpc_connection_on_ready(void *owner, int fd, unsigned events)
{
	struct grpc_connection *c = owner;
	int rv = events & WATCH_ERROR ? -ECONNRESET : 0;

	if (rv == 0 && (events & WATCH_READ))
		rv = grpc_connection_read(c);
	if (rv == 0)
		rv = grpc_connection_write(c);
	if (rv == 0 || rv == -EAGAIN) {
		watch_set(c->watch, rv ? WATCH_WRITE : WATCH_READ);
		return;
	}
	grpc_session_free(c->session);
	watch_free(c->watch);
	close(fd);
	free(c);
}

static void grpc_connection_open(struct grpc_server *server, int fd)
{
	struct grpc_connection *c = mem_alloc(sizeof(*c));

	c->fd = fd;
	c->watch = watch_new(server->loop, fd, grpc_connection_on_ready, c);
	c->session = grpc_session_new(server, grpc_connection_has_output, c);
	watch_set(c->watch, WATCH_WRITE);
}

/* ---- the listening socket ---- */

struct grpc_listener {
	struct grpc_server *server;
	struct sockaddr_un address;
	int fd; /* or -1 */
	struct watch *watch;
	/* Of our socket file.  `fd` keeps the inode from being reused. */
	dev_t device;
	ino_t inode;
	struct timer check;
	bool failure_logged;
	void (*rebound)(void *owner);
	void *owner;
};

/* Without room for a connection, clients wait in the backlog until the next
 * check. */
static void grpc_listener_accept(void *owner, int fd, unsigned)
{
	struct grpc_listener *l = owner;
	int accepted;

	while (l->server->connections < GRPC_MAX_CONNECTIONS) {
		accepted =
			accept4(fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC);
		if (accepted < 0 && errno == EAGAIN)
			return;
		if (accepted < 0)
			break;
		grpc_connection_open(l->server, accepted);
	}
	watch_set(l->watch, 0);
}

static void grpc_listener_unbind(struct grpc_listener *l)
{
	if (l->fd < 0)
		return;
	watch_free(l->watch);
	close(l->fd);
	l->fd = -1;
}

/* On Linux the socket file gets the mode that the descriptor has at bind(). */
static int grpc_listener_bind(struct grpc_listener *l, struct err *err)
{
	const char *path = l->address.sun_path;
	struct stat st;
	int fd, rv;

	if (lstat(path, &st) == 0 && !S_ISSOCK(st.st_mode))
		return err_set(err, -EEXIST,
			       "%s exists and is not a socket; remove it, or "
			       "choose another path",
			       path);
	fd = socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (fd < 0 || fchmod(fd, 0600) < 0 ||
	    (unlink(path) < 0 && errno != ENOENT) ||
	    bind(fd, (struct sockaddr *)&l->address, sizeof(l->address)) < 0 ||
	    listen(fd, SOMAXCONN) < 0 || lstat(path, &st) < 0) {
		rv = -errno;
		if (fd >= 0)
			close(fd);
		return err_set(err, rv, "cannot listen on %s: %s", path,
			       err_text(rv));
	}
	grpc_listener_unbind(l);
	l->fd = fd;
	l->device = st.st_dev;
	l->inode = st.st_ino;
	l->watch = watch_new(l->server->loop, fd, grpc_listener_accept, l);
	watch_set(l->watch, WATCH_READ);
	return 0;
}

enum socket_file { SOCKET_OURS, SOCKET_MISSING, SOCKET_REPLACED };

static enum socket_file grpc_listener_file(const struct grpc_listener *l)
{
	struct stat st;

	if (lstat(l->address.sun_path, &st) < 0)
		return SOCKET_MISSING;
	return st.st_dev == l->device && st.st_ino == l->inode
		       ? SOCKET_OURS
		       : SOCKET_REPLACED;
}

void grpc_listener_rebind(struct grpc_listener *l)
{
	struct err err = { 0 };

	if (grpc_listener_file(l) == SOCKET_REPLACED)
		return;
	if (grpc_listener_bind(l, &err)) {
		if (!l->failure_logged)
			log_error("cannot create the socket again", "why=%s",
				  err.msg);
		l->failure_logged = true;
		return;
	}
	l->failure_logged = false;
	log_info("socket created again", "path=%s", l->address.sun_path);
	if (l->rebound)
		l->rebound(l->owner);
}

static void grpc_listener_check(struct timer *t)
{
	struct grpc_listener *l = container_of(t, struct grpc_listener, check);

	loop_timer_start(l->server->loop, t, CHECK_MS, grpc_listener_check);
	watch_set(l->watch, WATCH_READ);
	if (grpc_listener_file(l) == SOCKET_MISSING)
		grpc_listener_rebind(l);
}

int grpc_listener_open(struct grpc_listener **out, struct grpc_server *server,
		       const char *path, void (*rebound)(void *owner),
		       void *owner, struct err *err)
{
	struct grpc_listener *l;
	int rv;

	if (strlen(path) >= sizeof(l->address.sun_path))
		return err_set(err, -ENAMETOOLONG,
			       "%s: the path of a socket has at most %zu "
			       "bytes; choose a shorter one",
			       path, sizeof(l->address.sun_path) - 1);
	l = mem_alloc(sizeof(*l));
	l->server = server;
	l->address.sun_family = AF_UNIX;
	memcpy(l->address.sun_path, path, strlen(path) + 1);
	l->fd = -1;
	l->rebound = rebound;
	l->owner = owner;
	rv = grpc_listener_bind(l, err);
	if (rv) {
		free(l);
		return rv;
	}
	loop_timer_start(server->loop, &l->check, CHECK_MS,
			 grpc_listener_check);
	*out = l;
	return 0;
}

void grpc_listener_close(struct grpc_listener *l)
{
	if (grpc_listener_file(l) == SOCKET_OURS)
		unlink(l->address.sun_path);
	loop_timer_stop(&l->check);
	grpc_listener_unbind(l);
	free(l);
}
