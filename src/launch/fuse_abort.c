/* Aborts a FUSE connection through its abort file in the fusectl file system.
 */

#include "launch/fuse_abort.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/wait.h>
#include <unistd.h>

#include "runtime/system/syscalls.h"

#define LOG_MODULE "start"
#include "runtime/report/log.h"

#define CONNECTIONS "/sys/fs/fuse/connections"

/* From linux/mount.h, which conflicts with the headers of some C libraries. */
enum { MOUNT_API_CLOEXEC = 1, MOUNT_API_CREATE = 6 };

/* In a child with our memory and descriptors.  Its mount namespace ends with
 * it, so any directory will do. */
static int fusectl_mount_in_child(void *root)
{
	if (!mount(NULL, "/proc", NULL, MS_PRIVATE, NULL) &&
	    !mount("fusectl", "/proc", "fusectl", 0, NULL))
		*(int *)root = open("/proc", O_PATH | O_CLOEXEC);
	return 0;
}

/* Before Linux 5.2, a mount is detached only when its namespace has ended. */
static int fusectl_mount_in_namespace(void)
{
	alignas(16) char stack[32 << 10];
	int root = -1;
	const pid_t pid = clone(
		fusectl_mount_in_child, stack + sizeof(stack),
		CLONE_VM | CLONE_VFORK | CLONE_FILES | CLONE_NEWNS, &root);

	while (pid > 0 && waitpid(pid, NULL, __WCLONE) < 0 && errno == EINTR)
		;
	return root;
}

/* Containers rarely have fusectl mounted, so create a detached mount of it. */
static int fusectl_mount(void)
{
	const int context =
		(int)syscall(SYSCALL_FSOPEN, "fusectl", MOUNT_API_CLOEXEC);
	int root = -1;

	if (context < 0)
		return sys_is_missing(-errno) ? fusectl_mount_in_namespace()
					      : -1;
	if (!syscall(SYSCALL_FSCONFIG, context, MOUNT_API_CREATE, NULL, NULL,
		     0))
		root = (int)syscall(SYSCALL_FSMOUNT, context, MOUNT_API_CLOEXEC,
				    0);
	close(context);
	return root;
}

int fuse_abort_open(unsigned minor)
{
	char path[64];
	int fd, root;

	snprintf(path, sizeof(path), CONNECTIONS "/%u/abort", minor);
	fd = open(path, O_WRONLY | O_CLOEXEC);
	root = fd < 0 ? fusectl_mount() : -1;
	if (root >= 0) {
		fd = openat(root, path + sizeof(CONNECTIONS),
			    O_WRONLY | O_CLOEXEC);
		close(root);
	}
	if (fd < 0)
		log_info("fusectl is unavailable, so stopping cannot abort the "
			 "FUSE connection",
			 "fix=\"mount -t fusectl fusectl %s\"", CONNECTIONS);
	return fd;
}

void fuse_abort(int fd)
{
	if (fd < 0)
		return;
	if (write(fd, "1", 1) < 0)
		log_warn("cannot abort the FUSE connection", "errno=%d", errno);
	close(fd);
}
