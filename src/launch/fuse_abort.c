/* Aborts a FUSE connection through its abort file in the fusectl file system.
 */

#include "launch/fuse_abort.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "runtime/syscalls.h"

#define LOG_MODULE "start"
#include "runtime/log.h"

#define CONNECTIONS "/sys/fs/fuse/connections"

/* From linux/mount.h, which conflicts with the headers of some C libraries. */
enum { MOUNT_API_CLOEXEC = 1, MOUNT_API_CREATE = 6 };

/* Containers rarely have fusectl mounted, so create a detached mount of it. */
static int fusectl_mount(void)
{
	const int context =
		(int)syscall(SYSCALL_FSOPEN, "fusectl", MOUNT_API_CLOEXEC);
	int root = -1;

	if (context < 0)
		return -1;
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
