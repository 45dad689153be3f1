/* Implements systemd's notification and descriptor-passing protocols, without
 * libsystemd. */

#include "launch/service.h"

#include <fcntl.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/syscalls.h"

enum { FIRST_FD = 3, MAX_FDS = 64 };

/* A descriptor that systemd stores for us, or has passed to this process. */
struct stored_fd {
	char *name;
	int fd; /* -1 unless it was passed to us and not taken yet */
};

static struct stored_fd kept[MAX_FDS];
static unsigned n_kept;

static void add(const char *name, size_t len, int fd)
{
	if (n_kept < MAX_FDS)
		kept[n_kept++] = (struct stored_fd){ mem_strn(name, len), fd };
}

void service_inherit(void)
{
	const char *pid = getenv("LISTEN_PID"), *n = getenv("LISTEN_FDS");
	const char *name = getenv("LISTEN_FDNAMES");
	const int given = pid && n && atoi(pid) == getpid() ? atoi(n) : 0;
	size_t len;
	int fd;

	for (fd = FIRST_FD; fd < FIRST_FD + given; fd++) {
		fcntl(fd, F_SETFD, FD_CLOEXEC);
		len = name ? strcspn(name, ":") : 0;
		add(name ? name : "", len, fd);
		if (name)
			name += len + (name[len] == ':');
	}
	sys_close_range((unsigned)fd, ~0u);
	unsetenv("LISTEN_PID");
	unsetenv("LISTEN_FDS");
	unsetenv("LISTEN_FDNAMES");
}

bool service_has_manager(void)
{
	return getenv("NOTIFY_SOCKET") != NULL;
}

/* Sends a datagram to systemd, with `fd` attached unless it is -1. */
static void send_notification(const char *state, int fd)
{
	const char *path = getenv("NOTIFY_SOCKET");
	struct sockaddr_un to = { .sun_family = AF_UNIX };
	const size_t len = path ? strlen(path) : 0;
	struct iovec iov = { (void *)(uintptr_t)state, strlen(state) };
	alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))] = { 0 };
	struct msghdr msg = { .msg_name = &to,
			      .msg_iov = &iov,
			      .msg_iovlen = 1 };
	struct cmsghdr *c;
	int sock;

	if (len < 2 || len > sizeof(to.sun_path) ||
	    (path[0] != '/' && path[0] != '@'))
		return;
	memcpy(to.sun_path, path, len);
	if (path[0] == '@') /* the abstract namespace */
		to.sun_path[0] = '\0';
	msg.msg_namelen =
		(socklen_t)(offsetof(struct sockaddr_un, sun_path) + len);
	if (fd >= 0) {
		msg.msg_control = control;
		msg.msg_controllen = sizeof(control);
		c = CMSG_FIRSTHDR(&msg);
		c->cmsg_level = SOL_SOCKET;
		c->cmsg_type = SCM_RIGHTS;
		c->cmsg_len = CMSG_LEN(sizeof(int));
		memcpy(CMSG_DATA(c), &fd, sizeof(fd));
	}
	sock = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
	if (sock < 0)
		return;
	sendmsg(sock, &msg, MSG_NOSIGNAL);
	close(sock);
}

void service_notify(const char *state)
{
	send_notification(state, -1);
}

void service_extend_timeout(void)
{
	send_notification("EXTEND_TIMEOUT_USEC=60000000", -1);
}

void service_keep_fd(const char *name, int fd)
{
	/* Without FDPOLL=0, systemd would poll /dev/fuse and wake up for every
	 * FUSE request. */
	char *state = mem_printf("FDSTORE=1\nFDNAME=%s\nFDPOLL=0", name);

	send_notification(state, fd);
	free(state);
	add(name, strlen(name), -1);
}

int service_take_fd(const char *name)
{
	unsigned i;
	int fd;

	for (i = 0; i < n_kept; i++) {
		if (kept[i].fd < 0 || strcmp(kept[i].name, name) != 0)
			continue;
		fd = kept[i].fd;
		kept[i].fd = -1;
		return fd;
	}
	return -1;
}

void service_drop_fds(const char *prefix)
{
	unsigned i, left = 0;
	char *state;

	for (i = 0; i < n_kept; i++) {
		if (strncmp(kept[i].name, prefix, strlen(prefix)) != 0) {
			kept[left++] = kept[i];
			continue;
		}
		state = mem_printf("FDSTOREREMOVE=1\nFDNAME=%s", kept[i].name);
		send_notification(state, -1);
		free(state);
		if (kept[i].fd >= 0)
			close(kept[i].fd);
		free(kept[i].name);
	}
	n_kept = left;
}

const char *service_stored_name(unsigned i)
{
	for (unsigned at = 0; at < n_kept; at++)
		if (kept[at].fd < 0 && i-- == 0)
			return kept[at].name;
	return NULL;
}

void service_note_stored(const char *name)
{
	add(name, strlen(name), -1);
}
