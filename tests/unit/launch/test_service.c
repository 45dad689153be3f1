/* Tests systemd notifications and the descriptor store against a fake socket.
 */

#include "lib/test.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "launch/service.h"
#include "lib/tempdir.h"

/* The socket on which the fake service manager receives notifications. */
static struct fixture {
	char *dir;
	int manager;
} f;

static int setup(void **)
{
	struct sockaddr_un at = { .sun_family = AF_UNIX };

	f.dir = tempdir_make();
	f.manager = socket(AF_UNIX, SOCK_DGRAM, 0);
	snprintf(at.sun_path, sizeof(at.sun_path), "%s/notify", f.dir);
	if (bind(f.manager, (struct sockaddr *)&at, sizeof(at)) < 0)
		return -1;
	return setenv("NOTIFY_SOCKET", at.sun_path, 1);
}

static int teardown(void **)
{
	unsetenv("NOTIFY_SOCKET");
	close(f.manager);
	tempdir_remove(f.dir);
	return 0;
}

/* Receives the next datagram.  Returns its attached descriptor, or -1. */
static int hear(char *text, size_t size)
{
	alignas(struct cmsghdr) char control[CMSG_SPACE(sizeof(int))];
	struct iovec iov = { text, size - 1 };
	struct msghdr msg = { .msg_iov = &iov,
			      .msg_iovlen = 1,
			      .msg_control = control,
			      .msg_controllen = sizeof(control) };
	const ssize_t n = recvmsg(f.manager, &msg, MSG_DONTWAIT);
	int fd = -1;

	text[n > 0 ? n : 0] = '\0';
	if (n > 0 && CMSG_FIRSTHDR(&msg))
		memcpy(&fd, CMSG_DATA(CMSG_FIRSTHDR(&msg)), sizeof(fd));
	return fd;
}

static void notifications_reach_the_manager(void **)
{
	char text[64];

	service_notify("STOPPING=1");
	assert_int_equal(hear(text, sizeof(text)), -1);
	assert_string_equal(text, "STOPPING=1");
	unsetenv("NOTIFY_SOCKET");
	service_notify("READY=1"); /* there is none */
	hear(text, sizeof(text));
	assert_string_equal(text, "");
}

static void a_descriptor_is_kept_until_it_is_dropped(void **)
{
	char text[128], c = 0;
	int ends[2], fd;

	assert_int_equal(pipe(ends), 0);
	service_keep_fd("mine-1", ends[1]);
	fd = hear(text, sizeof(text));
	assert_string_equal(text, "FDSTORE=1\nFDNAME=mine-1\nFDPOLL=0");
	assert_int_equal(write(fd, "x", 1), 1);
	assert_int_equal(read(ends[0], &c, 1), 1);
	assert_int_equal(c, 'x');
	service_drop_fds("others");
	service_drop_fds("mine-");
	hear(text, sizeof(text));
	assert_string_equal(text, "FDSTOREREMOVE=1\nFDNAME=mine-1");
	close(fd);
	close(ends[0]);
	close(ends[1]);
}

static bool is_open(int fd)
{
	return fcntl(fd, F_GETFD) >= 0;
}

/* Runs in a child that inherits descriptors 3 to 6, of which systemd passed 3
 * and
 * 4.  Returns the number of the first check that fails, or 0. */
static int inherit(bool ours)
{
	char pid[16];
	int fd;

	for (fd = 3; fd < 7; fd++)
		dup2(STDERR_FILENO, fd);
	snprintf(pid, sizeof(pid), "%d", ours ? getpid() : getppid());
	setenv("LISTEN_PID", pid, 1);
	setenv("LISTEN_FDS", "2", 1);
	setenv("LISTEN_FDNAMES", "first:second", 1);
	service_inherit();
	if (is_open(5) || is_open(6) || getenv("LISTEN_FDS"))
		return 1;
	if (is_open(3) != ours || is_open(4) != ours)
		return 2;
	if (service_take_fd("third") != -1)
		return 3;
	if (service_take_fd("second") != (ours ? 4 : -1) ||
	    service_take_fd("second") != -1)
		return 4;
	service_drop_fds("first");
	return is_open(3) ? 5 : is_open(4) != ours ? 6 : 0;
}

static void only_passed_descriptors_stay_open(void **)
{
	int ours, status;
	pid_t pid;

	for (ours = 0; ours < 2; ours++) {
		pid = fork();
		if (pid == 0)
			_exit(inherit(ours));
		assert_int_equal(waitpid(pid, &status, 0), pid);
		assert_int_equal(status, 0);
	}
}

TEST_MAIN(TEST_WITH(notifications_reach_the_manager),
	  TEST_WITH(a_descriptor_is_kept_until_it_is_dropped),
	  TEST_WITH(only_passed_descriptors_stay_open))
