#include "rpc/socket.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/mem.h"

#define FLAGS   (SOCK_NONBLOCK | SOCK_CLOEXEC)
#define BACKLOG 4096
#define MAX_FDS 4 /* taken from one message; we send 1 */

const char *socket_unix_path(const char *address)
{
	return strncmp(address, "unix:", 5) == 0 ? address + 5 : NULL;
}

/* A socket's address; a long path goes through its open directory, *dir, which
 * the caller closes after use (-1: there is none). */
static int unix_address(const char *path, struct sockaddr_un *out, int *dir)
{
	const char *slash = strrchr(path, '/');
	char *parent;
	int n;

	*out = (struct sockaddr_un){ .sun_family = AF_UNIX };
	*dir = -1;
	if (strlen(path) < sizeof(out->sun_path)) {
		strcpy(out->sun_path, path);
		return *path ? 0 : -EINVAL;
	}
	if (!slash)
		return -ENAMETOOLONG;
	parent = mem_strn(path, (size_t)(slash - path));
	*dir = open(*parent ? parent : "/", O_PATH | O_DIRECTORY | O_CLOEXEC);
	free(parent);
	if (*dir < 0)
		return -errno;
	n = snprintf(out->sun_path, sizeof(out->sun_path),
		     "/proc/self/fd/%d/%s", *dir, slash + 1);
	if (n < (int)sizeof(out->sun_path))
		return 0;
	close(*dir);
	*dir = -1;
	return -ENAMETOOLONG;
}

static int connect_to(const struct sockaddr *to, socklen_t len, int family,
		      int *fd)
{
	int rv;

	*fd = socket(family, SOCK_STREAM | FLAGS, 0);
	if (*fd < 0)
		return -errno;
	do
		rv = connect(*fd, to, len);
	while (rv && errno == EINTR);
	rv = rv ? -errno : 0;
	if (rv && rv != -EINPROGRESS) {
		close(*fd);
		*fd = -1;
	}
	return rv;
}

int socket_connect_unix(const char *path, int *fd)
{
	struct sockaddr_un to;
	int dir, rv;

	*fd = -1;
	rv = unix_address(path, &to, &dir);
	if (!rv)
		rv = connect_to((struct sockaddr *)&to, sizeof(to), AF_UNIX,
				fd);
	if (dir >= 0)
		close(dir);
	return rv;
}

int socket_connect_tcp(const struct addrinfo *to, int *fd)
{
	return connect_to(to->ai_addr, to->ai_addrlen, to->ai_family, fd);
}

static socklen_t socket_ip_len(const union ip_address *ip)
{
	return ip->any.sa_family == AF_INET ? sizeof(ip->v4) : sizeof(ip->v6);
}

int socket_connect_ip(const union ip_address *to, int *fd)
{
	return connect_to(&to->any, socket_ip_len(to), to->any.sa_family, fd);
}

/* Whether a socket file is left of a process that is no more. */
static bool is_stale(const char *path)
{
	struct stat st;
	int fd;
	int rv;

	if (lstat(path, &st) || !S_ISSOCK(st.st_mode))
		return false;
	rv = socket_connect_unix(path, &fd);
	if (fd >= 0)
		close(fd);
	return rv == -ECONNREFUSED;
}

static int bind_unix(int fd, const char *path)
{
	struct sockaddr_un to;
	int dir, rv;

	rv = unix_address(path, &to, &dir);
	if (!rv && bind(fd, (struct sockaddr *)&to, sizeof(to)))
		rv = -errno;
	if (dir >= 0)
		close(dir);
	return rv;
}

/* The absolute form of a path in a directory that exists. */
static char *absolute(const char *path)
{
	char *cwd, *full;

	if (*path == '/')
		return mem_str(path);
	cwd = getcwd(NULL, 0);
	full = mem_printf("%s/%s", cwd ? cwd : ".", path);
	free(cwd);
	return full;
}

static int bound_unix(const char *path, char *bound, struct err *err)
{
	char *full = absolute(path);
	int n = bound ? snprintf(bound, SOCKET_BOUND_LEN, "unix:%s", full) : 0;

	free(full);
	if (n < SOCKET_BOUND_LEN)
		return 0;
	return err_set(err, -ENAMETOOLONG,
		       "the socket path is too long (%d bytes)", n);
}

static int listen_unix(const char *path, char *bound, struct err *err)
{
	int fd, rv = bound_unix(path, bound, err);

	if (rv)
		return rv;
	fd = socket(AF_UNIX, SOCK_STREAM | FLAGS, 0);
	if (fd < 0)
		return err_set(err, -errno, "socket: %m");
	rv = bind_unix(fd, path);
	if (rv == -EADDRINUSE && is_stale(path)) {
		unlink(path);
		rv = bind_unix(fd, path);
	}
	/* Who may come is decided by the handshake and the directory. */
	if (!rv && chmod(path, 0666))
		rv = -errno;
	if (!rv && listen(fd, BACKLOG))
		rv = -errno;
	if (rv) {
		close(fd);
		return err_set(err, rv, "bind: %s", err_text(rv));
	}
	return fd;
}

static int split(const char *address, char **host, char **port)
{
	const char *colon = strrchr(address, ':');
	size_t len = colon ? (size_t)(colon - address) : 0;

	if (!len || !colon[1])
		return -EINVAL;
	if (address[0] == '[' && address[len - 1] == ']') {
		address++;
		len -= 2;
	}
	*host = mem_strn(address, len);
	*port = mem_str(colon + 1);
	return 0;
}

static int resolve_code(int gai)
{
	return gai == EAI_SYSTEM && errno ? -errno : -EADDRNOTAVAIL;
}

int socket_resolve(const char *address, bool numeric, bool passive,
		   struct addrinfo **out, struct err *err)
{
	struct addrinfo hints = {
		.ai_socktype = SOCK_STREAM,
		.ai_flags = AI_NUMERICSERV | (numeric ? AI_NUMERICHOST : 0) |
			    (passive ? AI_PASSIVE : 0),
	};
	char *host, *port;
	int gai;

	*out = NULL;
	if (split(address, &host, &port))
		return err_set(err, -EINVAL,
			       "\"%s\" is neither HOST:PORT nor unix:PATH",
			       address);
	gai = getaddrinfo(host, port, &hints, out);
	if (gai && !numeric)
		err_set(err, resolve_code(gai), "%s: %s", host,
			gai_strerror(gai));
	free(host);
	free(port);
	return gai ? resolve_code(gai) : 0;
}

int socket_port(const union ip_address *ip)
{
	return ntohs(ip->any.sa_family == AF_INET ? ip->v4.sin_port
						  : ip->v6.sin6_port);
}

void socket_set_port(union ip_address *ip, int port)
{
	if (ip->any.sa_family == AF_INET)
		ip->v4.sin_port = htons((uint16_t)port);
	else
		ip->v6.sin6_port = htons((uint16_t)port);
}

void socket_format_ip(const union ip_address *ip, char *out, size_t size)
{
	const struct in6_addr *v6 = &ip->v6.sin6_addr;
	char host[SOCKET_IP_LEN - 10] = "?";

	if (ip->any.sa_family == AF_INET6 && IN6_IS_ADDR_V4MAPPED(v6))
		inet_ntop(AF_INET, &v6->s6_addr[12], host, sizeof(host));
	else
		getnameinfo(&ip->any, socket_ip_len(ip), host, sizeof(host),
			    NULL, 0, NI_NUMERICHOST);
	snprintf(out, size, strchr(host, ':') ? "[%s]:%d" : "%s:%d", host,
		 socket_port(ip));
}

union ip_address socket_local_ip(int fd)
{
	union ip_address ip = { 0 };
	socklen_t len = sizeof(ip);

	getsockname(fd, &ip.any, &len);
	return ip;
}

bool socket_is_own_ip(const union ip_address *ip)
{
	const int fd = socket(ip->any.sa_family, SOCK_DGRAM | FLAGS, 0);
	union ip_address any_port = *ip;
	bool own;

	if (fd < 0)
		return true;
	socket_set_port(&any_port, 0);
	own = bind(fd, &any_port.any, socket_ip_len(ip)) == 0 ||
	      errno != EADDRNOTAVAIL;
	close(fd);
	return own;
}

int socket_listen_ip(const union ip_address *ip)
{
	const int fd = socket(ip->any.sa_family, SOCK_STREAM | FLAGS, 0);
	const int on = 1, off = 0;
	int rv;

	if (fd < 0)
		return -errno;
	setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on));
	if (ip->any.sa_family == AF_INET6)
		setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off));
	if (bind(fd, &ip->any, socket_ip_len(ip)) == 0 &&
	    listen(fd, BACKLOG) == 0)
		return fd;
	rv = -errno;
	close(fd);
	return rv;
}

/* Listens on the first of the name's addresses that this host has. */
static int listen_tcp(const char *address, char *bound, struct err *err)
{
	struct addrinfo *all, *at;
	union ip_address ip = { 0 };
	int fd = socket_resolve(address, false, true, &all, err);

	if (fd)
		return fd;
	fd = -EADDRNOTAVAIL;
	for (at = all; at && fd == -EADDRNOTAVAIL; at = at->ai_next) {
		memcpy(&ip, at->ai_addr, at->ai_addrlen);
		fd = socket_listen_ip(&ip);
	}
	freeaddrinfo(all);
	if (fd < 0)
		return err_set(err, fd, "bind: %s", err_text(fd));
	ip = socket_local_ip(fd);
	if (bound)
		socket_format_ip(&ip, bound, SOCKET_BOUND_LEN);
	return fd;
}

int socket_listen(const char *address, char *bound, struct err *err)
{
	const char *path = socket_unix_path(address);
	int rv;

	rv = path ? listen_unix(path, bound, err)
		  : listen_tcp(address, bound, err);
	return rv < 0 ? err_wrap(err, rv, "listen on %s", address) : rv;
}

void socket_tune_local(int fd)
{
	const int bytes = 1 << 20;

	setsockopt(fd, SOL_SOCKET, SO_SNDBUF, &bytes, sizeof(bytes));
}

void socket_tune(int fd)
{
	const int one = 1, idle_s = 30, interval_s = 10, probes = 3;

	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
	setsockopt(fd, SOL_SOCKET, SO_KEEPALIVE, &one, sizeof(one));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPIDLE, &idle_s, sizeof(idle_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &interval_s,
		   sizeof(interval_s));
	setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &probes, sizeof(probes));
}

void socket_peer(int fd, struct peer_credentials *out)
{
	union ip_address ip = { 0 };
	struct ucred cred = { 0 };
	socklen_t len = sizeof(ip);

	*out = (struct peer_credentials){ 0 };
	getpeername(fd, &ip.any, &len);
	if (ip.any.sa_family != AF_UNIX) {
		socket_format_ip(&ip, out->address, sizeof(out->address));
		return;
	}
	len = sizeof(cred);
	getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &cred, &len);
	out->local = true;
	out->uid = cred.uid;
	out->gid = cred.gid;
	out->pid = cred.pid;
	snprintf(out->address, sizeof(out->address), "local pid %d",
		 (int)cred.pid);
}

/* The first descriptor that came; the others are closed. */
static int take_fds(struct msghdr *m)
{
	struct cmsghdr *h;
	int fds[MAX_FDS], got = -1;
	size_t i, n;

	for (h = CMSG_FIRSTHDR(m); h; h = CMSG_NXTHDR(m, h)) {
		if (h->cmsg_level != SOL_SOCKET || h->cmsg_type != SCM_RIGHTS)
			continue;
		n = (h->cmsg_len - CMSG_LEN(0)) / sizeof(int);
		n = n > MAX_FDS ? MAX_FDS : n;
		memcpy(fds, CMSG_DATA(h), n * sizeof(int));
		for (i = 0; i < n; i++) {
			if (got < 0)
				got = fds[i];
			else
				close(fds[i]);
		}
	}
	return got;
}

ssize_t socket_receive(int sock, bool local, void *to, size_t len, int *fd)
{
	char control[CMSG_SPACE(MAX_FDS * sizeof(int))];
	struct iovec iov = { to, len };
	struct msghdr m = {
		.msg_iov = &iov,
		.msg_iovlen = 1,
		.msg_control = control,
		.msg_controllen = sizeof(control),
	};
	ssize_t n;

	*fd = -1;
	if (!local)
		return recv(sock, to, len, 0);
	n = recvmsg(sock, &m, MSG_CMSG_CLOEXEC);
	if (n >= 0 && m.msg_controllen)
		*fd = take_fds(&m);
	return n;
}

bool socket_is_retransmitting(int fd)
{
	struct tcp_info info;
	socklen_t len = sizeof(info);

	return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
	       info.tcpi_unacked && info.tcpi_retransmits >= 2;
}

bool socket_is_unacknowledged(int fd)
{
	struct tcp_info info;
	socklen_t len = sizeof(info);

	return getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &len) == 0 &&
	       (info.tcpi_retransmits >= 2 || info.tcpi_probes >= 2);
}
