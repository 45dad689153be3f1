#include "runtime/system/io.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

ssize_t io_read_at(int fd, void *buf, size_t len, off_t offset)
{
	size_t done = 0;
	ssize_t n;

	while (done < len) {
		n = pread(fd, (char *)buf + done, len - done,
			  offset + (off_t)done);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return -errno;
		if (n == 0)
			break;
		done += (size_t)n;
	}
	return (ssize_t)done;
}

int io_write(int fd, const void *data, size_t len)
{
	const char *at = data;
	ssize_t n;

	for (; len > 0; at += n, len -= (size_t)n) {
		n = write(fd, at, len);
		if (n < 0 && errno == EINTR)
			n = 0;
		else if (n <= 0)
			return n ? -errno : -EIO;
	}
	return 0;
}

int io_make_file(int dir, const char *name, const void *data, size_t len)
{
	int fd = openat(dir, name, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC,
			0600);
	int rv;

	if (fd < 0)
		return -errno;
	rv = io_write(fd, data, len);
	if (!rv && fsync(fd) < 0)
		rv = -errno;
	if (close(fd) < 0 && !rv)
		rv = -errno;
	return rv;
}

void io_remove_folder(const char *dir)
{
	DIR *d = opendir(dir);
	struct dirent *e;

	while (d && (e = readdir(d)))
		if (e->d_name[0] != '.')
			unlinkat(dirfd(d), e->d_name, 0);
	if (d)
		closedir(d);
	rmdir(dir);
}

int io_sync_directory_of(const char *file)
{
	char *dir = mem_str(file), *slash = strrchr(dir, '/');
	int fd, rv = 0;

	if (slash)
		slash[slash == dir] = '\0';
	fd = open(slash ? dir : ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0 || fsync(fd) < 0)
		rv = -errno;
	if (fd >= 0)
		close(fd);
	free(dir);
	return rv;
}

int io_rename(const char *from, const char *to, bool replace)
{
	int rv = renameat2(AT_FDCWD, from, AT_FDCWD, to,
			   replace ? 0 : RENAME_NOREPLACE);

	/* Not every file system can tell. */
	if (rv < 0 && errno == EINVAL && access(to, F_OK) < 0)
		rv = rename(from, to);
	return rv < 0 ? -errno : io_sync_directory_of(to);
}

int io_replace_file(const char *dir, const char *name, const void *data,
		    size_t len)
{
	char *path = mem_printf("%s/%s", dir, name);
	char *fresh = mem_printf("%s.new", path);
	int rv = io_make_file(AT_FDCWD, fresh, data, len);

	if (!rv)
		rv = io_rename(fresh, path, true);
	free(fresh);
	free(path);
	return rv;
}
