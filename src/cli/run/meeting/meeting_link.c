/* Implements meeting_link.h.  All frames have the same length. */

#include "cli/run/meeting/meeting_link.h"

#include <errno.h>
#include <limits.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "runtime/network/this_host.h"

#define SOCKET_TYPE (SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK)

/* Guards the input and the descriptors of links that have heartbeats. */
static pthread_mutex_t link_mutex = PTHREAD_MUTEX_INITIALIZER;

static void link_option(int fd, int level, int name, int value)
{
	setsockopt(fd, level, name, &value, sizeof(value));
}

static int link_bind_family(sa_family_t family, int port, struct address *bound)
{
	const int fd = socket(family, SOCKET_TYPE, 0);
	union ip_address at = { .v6.sin6_family = family,
				.v6.sin6_port = htons((uint16_t)port) };
	socklen_t len = sizeof(at);
	int rv;

	if (fd < 0)
		return -errno;
	if (family == AF_INET6)
		link_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0);
	link_option(fd, SOL_SOCKET, SO_REUSEADDR, port != 0);
	if (bind(fd, &at.any, len) < 0 || getsockname(fd, &at.any, &len) < 0) {
		rv = -errno;
		close(fd);
		return rv;
	}
	link_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
	*bound = (struct address){ .port = ntohs(at.v4.sin_port),
				   .numeric = true };
	snprintf(bound->host, sizeof(bound->host), "%s",
		 family == AF_INET6 ? "::" : "0.0.0.0");
	return fd;
}

static int link_bind_port(int port, struct address *bound)
{
	const int fd = link_bind_family(AF_INET6, port, bound);

	return fd >= 0 || fd == -EADDRINUSE
		       ? fd
		       : link_bind_family(AF_INET, port, bound);
}

int link_listen(int *port, int backlog)
{
	struct address bound = { 0 };
	const int fd = link_bind_port(*port, &bound);
	int rv;

	if (fd < 0)
		return fd;
	if (listen(fd, backlog) < 0) {
		rv = -errno;
		close(fd);
		return rv;
	}
	*port = bound.port;
	return fd;
}

int link_bind(int port, struct address *bound, struct err *err)
{
	const int fd = link_bind_port(port, bound);

	if (fd < 0 && port)
		err_set(err, fd,
			"cannot open TCP port %d: %s; " LINK_PORT_ADVICE, port,
			err_text(fd));
	else if (fd < 0)
		err_set(err, fd, "cannot open a TCP port: %s", err_text(fd));
	return fd;
}

void link_connect(struct meeting_link *l, const char *ip, int port)
{
	struct resolver_answer found;
	union ip_address *to = &found.at[0];

	resolver_query(ip, &found);
	to->v4.sin_port = htons((uint16_t)port);
	l->filled = 0;
	l->fd = socket(to->any.sa_family, SOCKET_TYPE, 0);
	if (l->fd >= 0 && connect(l->fd, &to->any, sizeof(*to)) < 0 &&
	    errno != EINPROGRESS)
		link_close(l);
}

void link_set_timeout(struct meeting_link *l, uint64_t ms)
{
	const int probe_s = (int)MIN(ms / 8000 + 1, 30);

	if (l->fd < 0)
		return;
	link_option(l->fd, SOL_SOCKET, SO_KEEPALIVE, 1);
	link_option(l->fd, IPPROTO_TCP, TCP_NODELAY, 1);
	link_option(l->fd, IPPROTO_TCP, TCP_KEEPIDLE, probe_s);
	link_option(l->fd, IPPROTO_TCP, TCP_KEEPINTVL, probe_s);
	link_option(l->fd, IPPROTO_TCP, TCP_USER_TIMEOUT,
		    (int)MIN(ms, INT_MAX));
}

/* The socket has space, because the peers take turns, and read all heartbeats.
 */
static void link_write(struct meeting_link *l, const void *data, size_t len)
{
	pthread_mutex_lock(&link_mutex);
	if (l->fd >= 0 && send(l->fd, data, len, MSG_NOSIGNAL) != (ssize_t)len)
		shutdown(l->fd, SHUT_RDWR);
	pthread_mutex_unlock(&link_mutex);
}

void link_send_nonce(struct meeting_link *l)
{
	secret_random(l->nonce, sizeof(l->nonce));
	link_write(l, l->nonce, sizeof(l->nonce));
}

int link_derive_key(struct meeting_link *l,
		    const uint8_t secret[SECRET_KEY_LEN], bool is_hub)
{
	uint8_t nonces[2][LINK_NONCE_LEN];
	const ssize_t n = recv(l->fd, l->frame + l->filled,
			       LINK_NONCE_LEN - l->filled, 0);

	if (n <= 0) {
		const int rv = n ? -errno : -ECONNRESET;

		if (rv != -EAGAIN)
			link_close(l);
		return rv;
	}
	l->filled += (size_t)n;
	if (l->filled < LINK_NONCE_LEN)
		return -EAGAIN;
	l->filled = 0;
	memcpy(nonces[is_hub], l->nonce, LINK_NONCE_LEN);
	memcpy(nonces[!is_hub], l->frame, LINK_NONCE_LEN);
	secret_mac(secret, nonces, sizeof(nonces), l->key);
	return 0;
}

void link_send(struct meeting_link *l, const char *context, const char *text)
{
	char padded[LINK_TEXT_MAX] = "";
	uint8_t frame[1 + sizeof(l->frame)] = { 0 };

	snprintf(padded, sizeof(padded), "%s", text);
	secret_seal(l->key, context, padded, sizeof(padded), frame + 1);
	link_write(l, frame + !l->has_beats, sizeof(frame) - !l->has_beats);
}

/* Reads all input but a second frame.  Returns 0 if the link has a whole one.
 */
static int link_fill(struct meeting_link *l)
{
	ssize_t n = 1;
	uint8_t byte;

	if (l->fd < 0)
		return -ENOTCONN;
	while (n > 0) {
		if (l->has_beats && !l->in_frame) {
			n = recv(l->fd, &byte, 1, 0);
			l->in_frame = n > 0 && !byte;
			if (n > 0 && byte)
				l->beat = byte;
		} else if (l->filled < sizeof(l->frame)) {
			n = recv(l->fd, l->frame + l->filled,
				 sizeof(l->frame) - l->filled, 0);
			l->filled += (size_t)MAX(n, 0);
			l->in_frame &= l->filled < sizeof(l->frame);
		} else {
			break;
		}
	}
	if (l->filled == sizeof(l->frame))
		return 0;
	return n ? -errno : -ECONNRESET;
}

int link_receive(struct meeting_link *l, const char *context,
		 char text[LINK_TEXT_MAX])
{
	int rv;

	pthread_mutex_lock(&link_mutex);
	rv = link_fill(l);
	if (rv != -EAGAIN)
		l->filled = 0;
	if (!rv)
		rv = secret_open(l->key, context, l->frame, sizeof(l->frame),
				 text);
	pthread_mutex_unlock(&link_mutex);
	if (rv && rv != -EAGAIN)
		link_close(l);
	text[LINK_TEXT_MAX - 1] = '\0';
	return rv;
}

void link_close(struct meeting_link *l)
{
	pthread_mutex_lock(&link_mutex);
	if (l->fd >= 0)
		close(l->fd);
	l->fd = -1;
	pthread_mutex_unlock(&link_mutex);
}

void link_send_beat(struct meeting_link *l, enum link_beat beat)
{
	link_write(l, &(uint8_t){ (uint8_t)beat }, 1);
}

enum link_beat link_take_beat(struct meeting_link *l)
{
	enum link_beat beat;

	pthread_mutex_lock(&link_mutex);
	link_fill(l);
	beat = l->beat;
	l->beat = LINK_SILENT;
	pthread_mutex_unlock(&link_mutex);
	return beat;
}

void link_break(struct meeting_link *l)
{
	pthread_mutex_lock(&link_mutex);
	if (l->fd >= 0)
		shutdown(l->fd, SHUT_RDWR);
	pthread_mutex_unlock(&link_mutex);
}

bool link_has_text(const struct meeting_link *l)
{
	bool has;

	pthread_mutex_lock(&link_mutex);
	has = l->fd >= 0 && l->filled == sizeof(l->frame);
	pthread_mutex_unlock(&link_mutex);
	return has;
}

void link_list_address(char *list, size_t size, const union ip_address *at)
{
	char ip[NI_MAXHOST];

	if (getnameinfo(&at->any, sizeof(*at), ip, sizeof(ip), NULL, 0,
			NI_NUMERICHOST) == 0)
		address_list_add(list, size, ip);
}

void link_own_addresses(char *list, size_t size)
{
	struct resolver_answer own, named = { 0 };
	char host[THIS_HOST_SIZE];

	list[0] = '\0';
	this_host_name(NULL, host);
	resolver_query(RESOLVER_INTERFACES, &own);
	if (own.n > 1)
		resolver_query(host, &named);
	for (unsigned i = 0; i < own.n; i++)
		for (unsigned k = 0; k < named.n; k++)
			if (ip_address_equal(&own.at[i], &named.at[k]))
				link_list_address(list, size, &own.at[i]);
	for (unsigned i = 0; i < own.n; i++)
		link_list_address(list, size, &own.at[i]);
	if (!own.n)
		address_list_add(list, size, "127.0.0.1");
}

/* The route to an address of this host has that address as its source. */
static bool link_is_own_address(const char *ip)
{
	struct resolver_answer found;
	union ip_address *to = &found.at[0], from = { 0 };
	socklen_t len = sizeof(from);
	bool is_own;
	int fd;

	resolver_query(ip, &found);
	fd = socket(to->any.sa_family, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (fd < 0)
		return false;
	is_own = connect(fd, &to->any, sizeof(*to)) == 0 &&
		 getsockname(fd, &from.any, &len) == 0;
	close(fd);
	from.v4.sin_port = 0;
	return is_own &&
	       (address_is_loopback(ip) || ip_address_equal(&from, to));
}

bool link_has_own_address(const char *list)
{
	bool has = false;
	char *ip;

	while (!has && (ip = address_list_next(&list))) {
		has = link_is_own_address(ip);
		free(ip);
	}
	return has;
}

void link_key_format(const uint8_t key[SECRET_KEY_LEN],
		     char text[LINK_KEY_TEXT])
{
	for (size_t i = 0; i < SECRET_KEY_LEN; i++)
		snprintf(text + 2 * i, 3, "%02x", key[i]);
}

bool link_key_parse(uint8_t key[SECRET_KEY_LEN], const char *text)
{
	bool ok = strlen(text) == LINK_KEY_TEXT - 1;

	for (size_t i = 0; ok && i < SECRET_KEY_LEN; i++)
		ok = sscanf(text + 2 * i, "%2hhx", &key[i]) == 1;
	return ok;
}
