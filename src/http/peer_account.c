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

static int peer_find_socket(const struct inet_diag_sockid *id,
			    struct inet_diag_msg *found)
{
	const struct {
		struct nlmsghdr head;
		struct inet_diag_req_v2 body;
	} request = {
		{ .nlmsg_len = sizeof(request),
		  .nlmsg_type = SOCK_DIAG_BY_FAMILY,
		  .nlmsg_flags = NLM_F_REQUEST },
		{ .sdiag_family = AF_INET,
		  .sdiag_protocol = IPPROTO_TCP,
		  .idiag_states = ~0u,
		  .id = *id },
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

static int peer_check_socket(int fd)
{
	struct sockaddr_in ours = { 0 }, theirs = { 0 };
	struct inet_diag_msg found = { 0 };
	socklen_t len = sizeof(ours);
	int rv;

	if (getsockname(fd, (struct sockaddr *)&ours, &len) ||
	    ours.sin_family != AF_INET ||
	    getpeername(fd, (struct sockaddr *)&theirs, &len))
		return -EACCES;
	rv = peer_find_socket(
		&(struct inet_diag_sockid){
			.idiag_sport = theirs.sin_port,
			.idiag_dport = ours.sin_port,
			.idiag_src = { theirs.sin_addr.s_addr },
			.idiag_dst = { ours.sin_addr.s_addr },
			.idiag_cookie = { INET_DIAG_NOCOOKIE,
					  INET_DIAG_NOCOOKIE },
		},
		&found);
	if (rv)
		return rv;
	/* A closed socket is reported with uid 0.  After a reset, its port may
	 * belong to a new connection, so ours must still be alive. */
	if (found.idiag_state != TCP_ESTABLISHED || !found.idiag_inode ||
	    found.idiag_uid != geteuid() ||
	    peer_uid_is_ambiguous(found.idiag_uid) ||
	    getpeername(fd, (struct sockaddr *)&theirs, &len))
		return -EACCES;
	return 0;
}

int http_check_peer_account(const struct http_exchange *ex)
{
	struct http_connection *c = http_connection(ex->conn);
	const int rv = c->has_our_account
			       ? 0
			       : peer_check_socket(http_tcp_socket(ex->conn));

	c->has_our_account = !rv;
	return rv;
}
