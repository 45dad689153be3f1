#include "ufs/local/beneath.h"

#include <errno.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/kernel.h"
#include "runtime/system/syscalls.h"

/* openat2() answers EAGAIN when a rename passes by; it does not stay so. */
enum { MAX_TRIES = 100 };

/* From linux/openat2.h, which older systems lack. */
enum { HOW_NO_MAGICLINKS = 2, HOW_NO_SYMLINKS = 4, HOW_BENEATH = 8 };

static int open_kernel(int root_fd, const char *path, int flags, uint64_t links)
{
	const struct {
		uint64_t flags, mode, resolve;
	} how = {
		.flags = (uint64_t)(flags | O_CLOEXEC | O_NOFOLLOW),
		.resolve = HOW_BENEATH | links,
	};
	long fd;
	int i;

	for (i = 0; i < MAX_TRIES; i++) {
		fd = syscall(SYSCALL_OPENAT2, root_fd, path[0] ? path : ".",
			     &how, sizeof(how));
		if (fd >= 0)
			return (int)fd;
		if (errno != EAGAIN && errno != EINTR)
			break;
	}
	return errno == EXDEV ? -EACCES : -errno;
}

static int open_one(int dir_fd, const char *name, int flags)
{
	int fd = openat(dir_fd, name, flags | O_CLOEXEC | O_NOFOLLOW);

	return fd < 0 ? -errno : fd;
}

int beneath_open_walk(int root_fd, const char *path, int flags)
{
	char *copy = mem_str(path), *rest = copy, *name = copy;
	int fd, dir = root_fd;

	for (;;) {
		name = strsep(&rest, "/");
		if (strcmp(name, "..") == 0)
			fd = -EACCES;
		else
			fd = open_one(dir, name[0] ? name : ".",
				      rest ? O_PATH | O_DIRECTORY : flags);
		if (dir != root_fd)
			close(dir);
		if (fd < 0 || !rest)
			break;
		dir = fd;
	}
	free(copy);
	return fd;
}

/* Tells a link that leads out (EACCES) from another one on the way (ENOTDIR),
 * and from one at the end (ELOOP). */
static int explain_link(int root_fd, const char *path, int flags)
{
	const int fd = open_kernel(root_fd, path, O_PATH, HOW_NO_MAGICLINKS);

	if (fd >= 0)
		close(fd);
	return fd == -EACCES ? fd : beneath_open_walk(root_fd, path, flags);
}

int beneath_open(int root_fd, const char *path, int flags)
{
	int fd = kernel_is_disabled(KERNEL_OPENAT2)
			 ? -ENOSYS
			 : open_kernel(root_fd, path, flags, HOW_NO_SYMLINKS);

	if (sys_is_missing(fd))
		return beneath_open_walk(root_fd, path, flags);
	return fd == -ELOOP ? explain_link(root_fd, path, flags) : fd;
}
