/* Implements scratch.h. */

#include "fuzz/scratch.h"

#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "lib/tempdir.h"

static char *dir;

static void scratch_remove(void)
{
	tempdir_remove(dir);
}

const char *scratch_dir(void)
{
	if (!dir) {
		dir = tempdir_make();
		atexit(scratch_remove);
	}
	return dir;
}

/* Does not truncate to zero, after which ext4 would write to the disk. */
const char *scratch_write(const char *name, const void *data, size_t size)
{
	static char path[PATH_MAX];
	int fd;

	snprintf(path, sizeof(path), "%s/%s", scratch_dir(), name);
	fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
	if (fd < 0 || write(fd, data, size) != (ssize_t)size ||
	    ftruncate(fd, (off_t)size) || close(fd))
		abort();
	return path;
}

void scratch_give_file(fuzz_seed_fn give, const char *name, const char *path)
{
	const int fd = open(path, O_RDONLY | O_CLOEXEC);
	uint8_t data[4096];
	const ssize_t n = fd < 0 ? -1 : read(fd, data, sizeof(data));

	if (n <= 0 || n == sizeof(data) || close(fd))
		abort();
	give(name, data, (size_t)n);
}
