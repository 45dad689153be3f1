/* Encodes, sends and receives handover messages. */
#include "launch/handover/message.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/mem.h"

#define SOCKET_NAME "handover"

enum { PACKET_MAX = 64 << 10, BACKLOG = 16 };

union descriptors {
	struct cmsghdr header;
	char bytes[CMSG_SPACE(MESSAGE_FIELDS * sizeof(int))];
};

/* ---- fields ---- */

void message_add_fd(struct message *m, const char *key, const char *value,
		    int fd)
{
	assert(m->n < MESSAGE_FIELDS);
	m->fields[m->n++] = (struct message_field){
		.key = mem_str(key),
		.value = mem_str(value),
		.fd = fd < 0 ? -1 : fcntl(fd, F_DUPFD_CLOEXEC, 0),
	};
}

void message_add(struct message *m, const char *key, const char *value)
{
	message_add_fd(m, key, value, -1);
}

void message_add_number(struct message *m, const char *key, unsigned value)
{
	char text[16];

	snprintf(text, sizeof(text), "%u", value);
	message_add(m, key, text);
}

void message_close(struct message *m)
{
	struct message_field *f;

	for (f = m->fields; f < m->fields + m->n; f++) {
		free(f->key);
		free(f->value);
		if (f->fd >= 0)
			close(f->fd);
	}
	m->n = 0;
}

/* Returns m->n if there is no such field. */
static unsigned message_find(const struct message *m, const char *key)
{
	unsigned i = 0;

	while (i < m->n && strcmp(m->fields[i].key, key) != 0)
		i++;
	return i;
}

const char *message_get(const struct message *m, const char *key)
{
	const unsigned i = message_find(m, key);

	return i < m->n ? m->fields[i].value : "";
}

unsigned message_number(const struct message *m, const char *key)
{
	return (unsigned)strtoul(message_get(m, key), NULL, 10);
}

int message_take_fd(struct message *m, const char *key)
{
	const unsigned i = message_find(m, key);
	const int fd = i < m->n ? m->fields[i].fd : -1;

	if (i < m->n)
		m->fields[i].fd = -1;
	return fd;
}

bool message_is(const struct message *m, const char *type)
{
	return strcmp(message_get(m, "type"), type) == 0;
}

/* ---- packets ---- */

/* Returns the length of the packet, which may exceed PACKET_MAX. */
static size_t message_encode(const struct message *m, char *packet, int *fds,
			     size_t *n_fds)
{
	const struct message_field *f;
	size_t len = 0;

	for (f = m->fields; f < m->fields + m->n && len <= PACKET_MAX; f++) {
		len += 1 + (size_t)snprintf(packet + len, PACKET_MAX - len,
					    "%s%s=%s", f->fd >= 0 ? "&" : "",
					    f->key, f->value);
		if (f->fd >= 0)
			fds[(*n_fds)++] = f->fd;
	}
	return len;
}

int message_send(int socket, const struct message *m)
{
	struct iovec iov = { .iov_base = mem_alloc(PACKET_MAX) };
	struct msghdr msg = { .msg_iov = &iov, .msg_iovlen = 1 };
	union descriptors control = { 0 };
	int fds[MESSAGE_FIELDS], rv = 0;
	size_t n_fds = 0;

	iov.iov_len = message_encode(m, iov.iov_base, fds, &n_fds);
	if (n_fds) {
		msg.msg_control = &control;
		msg.msg_controllen = CMSG_SPACE(n_fds * sizeof(int));
		control.header.cmsg_level = SOL_SOCKET;
		control.header.cmsg_type = SCM_RIGHTS;
		control.header.cmsg_len = CMSG_LEN(n_fds * sizeof(int));
		memcpy(CMSG_DATA(&control.header), fds, n_fds * sizeof(int));
	}
	if (iov.iov_len > PACKET_MAX)
		rv = -EMSGSIZE;
	else if (sendmsg(socket, &msg, MSG_NOSIGNAL | MSG_DONTWAIT) < 0)
		rv = -errno;
	free(iov.iov_base);
	return rv;
}

int message_send_text(int socket, const char *type, const char *text)
{
	struct message m = { 0 };
	int rv;

	message_add(&m, "type", type);
	message_add(&m, "text", text);
	rv = message_send(socket, &m);
	message_close(&m);
	return rv;
}

/* Moves the descriptors into *m, and closes those that no field names. */
static int message_decode(struct message *m, char *packet, size_t len,
			  const int *fds, size_t n_fds)
{
	int rv = packet[len - 1] ? -EBADMSG : 0;
	char *at, *equals = NULL;
	size_t used = 0;

	for (at = packet; !rv && at < packet + len;
	     at = equals + 1 + strlen(equals + 1) + 1) {
		equals = strchr(at, '=');
		if (!equals || m->n == MESSAGE_FIELDS ||
		    (*at == '&' && used == n_fds)) {
			rv = -EBADMSG;
			break;
		}
		*equals = '\0';
		message_add(m, at + (*at == '&'), equals + 1);
		if (*at == '&')
			m->fields[m->n - 1].fd = fds[used++];
	}
	while (used < n_fds)
		close(fds[used++]);
	return rv;
}

static int message_read(int socket, struct message *m, char *packet)
{
	struct iovec iov = { packet, PACKET_MAX };
	union descriptors control = { 0 };
	struct msghdr msg = { .msg_iov = &iov,
			      .msg_iovlen = 1,
			      .msg_control = &control,
			      .msg_controllen = sizeof(control) };
	int fds[MESSAGE_FIELDS], rv;
	size_t n_fds = 0;
	ssize_t len;

	/* A peer that closes with unread messages causes one ECONNRESET, and
	 * its last messages come after that. */
	do
		len = recvmsg(socket, &msg, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
	while (len < 0 && errno == ECONNRESET);
	if (len < 0)
		return -errno;
	if (msg.msg_controllen && control.header.cmsg_type == SCM_RIGHTS) {
		n_fds = (control.header.cmsg_len - CMSG_LEN(0)) / sizeof(int);
		memcpy(fds, CMSG_DATA(&control.header), n_fds * sizeof(int));
	}
	if (len == 0) {
		while (n_fds)
			close(fds[--n_fds]);
		return -EPIPE;
	}
	rv = message_decode(m, packet, (size_t)len, fds, n_fds);
	return msg.msg_flags & (MSG_TRUNC | MSG_CTRUNC) ? -EBADMSG : rv;
}

int message_receive(int socket, struct message *m, int ms)
{
	struct pollfd p = { .fd = socket, .events = POLLIN };
	char *packet;
	int rv;

	m->n = 0;
	do
		rv = poll(&p, 1, ms);
	while (rv < 0 && errno == EINTR);
	if (rv <= 0)
		return rv ? -errno : -ETIMEDOUT;
	packet = mem_alloc(PACKET_MAX);
	rv = message_read(socket, m, packet);
	free(packet);
	if (rv)
		message_close(m);
	return rv;
}

/* ---- the socket ---- */

/* The address goes through a descriptor of `dir`, whose own path may be too
 * long for a socket address.  The mode is set before the file exists, because
 * chmod(2) would follow a link that the directory's owner puts in its place. */
static int message_open_socket(const char *dir, bool listens)
{
	const int at = open(dir, O_PATH | O_DIRECTORY | O_CLOEXEC);
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	const struct sockaddr *address = (const struct sockaddr *)&a;
	int fd, rv = 0;

	if (at < 0)
		return -errno;
	snprintf(a.sun_path, sizeof(a.sun_path),
		 "/proc/self/fd/%d/" SOCKET_NAME, at);
	fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
	if (fd < 0 || (listens ? fchmod(fd, 0600) < 0 ||
					 bind(fd, address, sizeof(a)) < 0 ||
					 listen(fd, BACKLOG) < 0
			       : connect(fd, address, sizeof(a)) < 0))
		rv = -errno;
	if (rv && fd >= 0)
		close(fd);
	close(at);
	return rv ? rv : fd;
}

void message_unlink_socket(const char *dir)
{
	char *path = mem_printf("%s/" SOCKET_NAME, dir);

	unlink(path);
	free(path);
}

int message_listen(const char *dir)
{
	message_unlink_socket(dir);
	return message_open_socket(dir, true);
}

int message_connect(const char *dir)
{
	const int fd = message_open_socket(dir, false);

	return fd == -ECONNREFUSED ? -ENOENT : fd;
}

uid_t message_peer_uid(int socket)
{
	struct ucred peer;
	socklen_t len = sizeof(peer);

	if (getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &len) < 0)
		return (uid_t)-1;
	return peer.uid;
}
