/* Implements peer_account.h with sock_diag(7). */
#include "http/peer_account.h"

#include <errno.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "http/internal.h"
#include "runtime/system/proc.h"

union peer_address {
	struct sockaddr any;
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
};

/* Describes the client's end of the connection. */
static struct inet_diag_sockid peer_socket_id(const union peer_address *ours,
					      const union peer_address *theirs)
{
	struct inet_diag_sockid id = {
		.idiag_cookie = { INET_DIAG_NOCOOKIE, INET_DIAG_NOCOOKIE },
	};

	if (ours->any.sa_family == AF_INET) {
		id.idiag_sport = theirs->v4.sin_port;
		id.idiag_dport = ours->v4.sin_port;
		id.idiag_src[0] = theirs->v4.sin_addr.s_addr;
		id.idiag_dst[0] = ours->v4.sin_addr.s_addr;
	} else {
		id.idiag_sport = theirs->v6.sin6_port;
		id.idiag_dport = ours->v6.sin6_port;
		id.idiag_if = theirs->v6.sin6_scope_id;
		memcpy(id.idiag_src, &theirs->v6.sin6_addr,
		       sizeof(id.idiag_src));
		memcpy(id.idiag_dst, &ours->v6.sin6_addr, sizeof(id.idiag_dst));
	}
	return id;
}

static int peer_find_socket(uint8_t family, struct inet_diag_sockid id,
			    struct inet_diag_msg *found)
{
	const struct {
		struct nlmsghdr head;
		struct inet_diag_req_v2 body;
	} request = {
		{ .nlmsg_len = sizeof(request),
		  .nlmsg_type = SOCK_DIAG_BY_FAMILY,
		  .nlmsg_flags = NLM_F_REQUEST },
		{ .sdiag_family = family,
		  .sdiag_protocol = IPPROTO_TCP,
		  .idiag_states = ~0u,
		  .id = id },
	};
	struct {
		struct nlmsghdr head;
		struct inet_diag_msg body;
	} reply = { 0 };
	const int fd = socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC,
			      NETLINK_SOCK_DIAG);
	int rv = 0;

	if (fd < 0)
		return -errno;
	/* The kernel has queued its reply when send() returns. */
	if (send(fd, &request, sizeof(request), 0) < 0 ||
	    recv(fd, &reply, sizeof(reply), MSG_DONTWAIT) != sizeof(reply) ||
	    reply.head.nlmsg_type != SOCK_DIAG_BY_FAMILY)
		rv = -EOPNOTSUPP;
	close(fd);
	*found = reply.body;
	return rv;
}

/* In a user namespace, one uid stands for all accounts that are not mapped. */
static bool peer_uid_is_ambiguous(uid_t uid)
{
	char overflow[16], map[64];

	proc_read(overflow, sizeof(overflow), "/proc/sys/kernel/overflowuid");
	if (uid != strtoul(*overflow ? overflow : "65534", NULL, 10))
		return false;
	proc_read(map, sizeof(map), "/proc/self/uid_map");
	return !strstr(map, " 4294967295");
}

static int peer_account_of(int fd, uid_t *uid)
{
	union peer_address ours = { 0 }, theirs = { 0 };
	struct inet_diag_msg found = { 0 };
	socklen_t len = sizeof(ours);
	int rv;

	if (getsockname(fd, &ours.any, &len) ||
	    (ours.any.sa_family != AF_INET && ours.any.sa_family != AF_INET6) ||
	    getpeername(fd, &theirs.any, &len))
		return -EACCES;
	rv = peer_find_socket((uint8_t)ours.any.sa_family,
			      peer_socket_id(&ours, &theirs), &found);
	if (rv)
		return rv;
	/* A closed socket is reported with uid 0.  After a reset, its port may
	 * belong to a new connection, so ours must still be alive. */
	if (found.idiag_state != TCP_ESTABLISHED || !found.idiag_inode ||
	    peer_uid_is_ambiguous(found.idiag_uid) ||
	    getpeername(fd, &theirs.any, &len))
		return -EACCES;
	*uid = found.idiag_uid;
	return 0;
}

int http_peer_account(const struct http_exchange *ex, uid_t *uid)
{
	struct http_connection *c = http_connection(ex->conn);
	const int rv = c->has_account
			       ? 0
			       : peer_account_of(http_tcp_socket(ex->conn),
						 &c->account);

	c->has_account = !rv;
	*uid = c->account;
	return rv;
}
