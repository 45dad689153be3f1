/* Tests an address by opening and closing a TCP connection. */
#include "master/quorum/reachable.h"

#include <errno.h>
#include <poll.h>
#include <string.h>
#include <unistd.h>

#include "rpc/socket.h"
#include "runtime/loop/timeout.h"

#define WAIT_MS timeout_scaled(2000)

static bool is_connected(int fd)
{
	struct pollfd p = { .fd = fd, .events = POLLOUT };
	socklen_t len = sizeof(int);
	int error = 0;

	return poll(&p, 1, (int)WAIT_MS) == 1 &&
	       getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 &&
	       error == 0;
}

bool address_is_reachable(const char *address)
{
	struct addrinfo *to;
	bool connected = false;
	int fd, rv;

	if (!strchr(address, ':') ||
	    socket_resolve(address, false, false, &to, NULL))
		return false;
	rv = socket_connect_tcp(to, &fd);
	if (!rv || rv == -EINPROGRESS) {
		connected = !rv || is_connected(fd);
		close(fd);
	}
	freeaddrinfo(to);
	return connected;
}
