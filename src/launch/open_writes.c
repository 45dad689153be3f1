/* Implements open_writes.h. */
#include "launch/open_writes.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "runtime/loop/timeout.h"

#define ANSWER_MS timeout_scaled(10000)

/* The path of `folder` may be too long for an address. */
static int open_writes_socket(const char *folder, bool listens)
{
	const int dir = open(folder, O_PATH | O_DIRECTORY | O_CLOEXEC);
	int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK,
			0);
	struct sockaddr_un a = { .sun_family = AF_UNIX };
	const struct sockaddr *at = (const struct sockaddr *)&a;

	snprintf(a.sun_path, sizeof(a.sun_path), "/proc/self/fd/%d/writes",
		 dir);
	if (listens)
		unlink(a.sun_path);
	if (fd >= 0 &&
	    (listens ? bind(fd, at, sizeof(a)) || listen(fd, SOMAXCONN)
		     : connect(fd, at, sizeof(a)))) {
		close(fd);
		fd = -1;
	}
	if (dir >= 0)
		close(dir);
	return fd;
}

int open_writes_listen(const char *folder)
{
	return open_writes_socket(folder, true);
}

void open_writes_answer(int listener, const struct open_writes *w)
{
	const int fd = accept4(listener, NULL, NULL, SOCK_CLOEXEC);

	if (fd < 0)
		return;
	send(fd, w, sizeof(*w), MSG_DONTWAIT | MSG_NOSIGNAL);
	close(fd);
}

int open_writes_ask(const char *folder, struct open_writes *w)
{
	struct pollfd p = { open_writes_socket(folder, false), POLLIN, 0 };
	bool answered;

	if (p.fd < 0)
		return -ECONNREFUSED;
	answered = poll(&p, 1, (int)ANSWER_MS) > 0 &&
		   recv(p.fd, w, sizeof(*w), 0) == sizeof(*w);
	close(p.fd);
	return answered ? 0 : -ETIMEDOUT;
}
