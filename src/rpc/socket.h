/*
 * Sockets by address: what transport_real.c needs of the kernel, and no more.
 *
 * Addresses as in rpc/transport.h.  Every descriptor is non-blocking and closed
 * on exec.  Functions return a descriptor or a negative code.
 */
#pragma once

#include <netdb.h>

#include "base/err.h"
#include "rpc/transport.h"
#include "runtime/network/resolver.h"

#define SOCKET_BOUND_LEN 300
#define SOCKET_IP_LEN    80 /* for "[IPV6%ZONE]:PORT" */

/* The path of "unix:PATH"; NULL for any other address. */
const char *socket_unix_path(const char *address);

/* Resolves "HOST:PORT"; blocks, unless only `numeric` hosts are taken.  *out is
 * for freeaddrinfo(). */
int socket_resolve(const char *address, bool numeric, bool passive,
		   struct addrinfo **out, struct err *err) MUST_CHECK;

/* A socket file that nobody listens on any more is replaced.  `bound` (of
 * SOCKET_BOUND_LEN, or NULL) gets the bound address. */
int socket_listen(const char *address, char *bound, struct err *err) MUST_CHECK;

/* -EINPROGRESS is no failure: then *fd becomes writable. */
int socket_connect_unix(const char *path, int *fd) MUST_CHECK;
int socket_connect_tcp(const struct addrinfo *to, int *fd) MUST_CHECK;
int socket_connect_ip(const union ip_address *to, int *fd) MUST_CHECK;

/* A socket on [::] accepts IPv4 too, whatever the system's default is. */
int socket_listen_ip(const union ip_address *ip) MUST_CHECK;
/* The address that a TCP socket is bound to. */
union ip_address socket_local_ip(int fd);
/* False if no interface of this host has the address. */
bool socket_is_own_ip(const union ip_address *ip);
int socket_port(const union ip_address *ip);
void socket_set_port(union ip_address *ip, int port);
/* Writes IP:PORT.  An IPv4-mapped address is written as IPv4. */
void socket_format_ip(const union ip_address *ip, char *out, size_t size);

/* Small frames go at once, and a host that vanished is noticed. */
void socket_tune(int fd);
/* Lets a unix socket take the answer to a large read in one turn of the loop,
 * as far as net.core.wmem_max allows. */
void socket_tune_local(int fd);

/* Who is at the other end of a connected socket. */
void socket_peer(int fd, struct peer_credentials *out);

/* Like recv(); a descriptor that came over a local one is the caller's, *fd is
 * -1 if there was none. */
ssize_t socket_receive(int sock, bool local, void *to, size_t len, int *fd);

/* Whether TCP has retransmitted twice or more without an acknowledgment. */
bool socket_is_retransmitting(int fd);
/* Whether that is so, or two of TCP's probes are unanswered.  It sends only
 * those if there is no route. */
bool socket_is_unacknowledged(int fd);
