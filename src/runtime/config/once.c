/* Copies files that can be read only once, such as pipes, into memfds, so that
 * they can be reopened by path. */

#include "runtime/config/once.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/secrets/secret.h"

#define LOG_MODULE "role"
#include "runtime/report/log.h"
#include "runtime/report/log_writer.h"

enum { MAX_FILES = 4, MAX_BYTES = 16 << 20, FIRST_FD = 200 };

static struct once {
	char *path; /* as the user gave it */
	char *text; /* the contents, until once_path() creates the memfd */
	size_t len;
	mode_t mode;
	int fd; /* the memfd; -1 until it is created */
	char copy[40];
} files[MAX_FILES];
static unsigned n_files;

static bool is_read_once(const char *path)
{
	struct stat st;

	return strcmp(path, "-") == 0 || strncmp(path, "/dev/", 5) == 0 ||
	       strncmp(path, "/proc/self/", 11) == 0 ||
	       (stat(path, &st) == 0 && S_ISFIFO(st.st_mode));
}

[[noreturn]] static void once_fail(const struct once *o, int error)
{
	log_error(
		"cannot copy a pipe or device into memory: use a regular file",
		"path=%s error=%s", o->path, err_text(-error));
	log_drain();
	_exit(EXIT_FAILURE);
}

void once_read(const char *path)
{
	struct once *o = &files[n_files];
	struct stat st = { 0 };
	char part[4096];
	ssize_t n;
	int fd;

	if (!path || n_files == MAX_FILES || !is_read_once(path))
		return;
	fd = strcmp(path, "-") == 0 ? dup(STDIN_FILENO)
				    : open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return; /* The next open of this path reports the error. */
	fstat(fd, &st);
	*o = (struct once){ .path = mem_str(path),
			    .mode = st.st_mode & 0777,
			    .fd = -1 };
	while ((n = read(fd, part, sizeof(part))) > 0) {
		if (o->len >= MAX_BYTES)
			once_fail(o, EFBIG);
		o->text = mem_resize(o->text, o->len + (size_t)n, 1);
		memcpy(o->text + o->len, part, (size_t)n);
		o->len += (size_t)n;
	}
	close(fd);
	secret_wipe(part, sizeof(part));
	n_files++;
}

/* Gives the memfd a number that depends only on its place in the table. */
static int duplicate(const struct once *o, int fd)
{
	return fcntl(fd, F_DUPFD_CLOEXEC, FIRST_FD + (int)(o - files));
}

static void make_copy(struct once *o)
{
	size_t done = 0;
	ssize_t n = 1;
	int moved;

	o->fd = memfd_create("once", MFD_CLOEXEC);
	for (; o->fd >= 0 && done < o->len && n > 0; done += (size_t)n)
		n = write(o->fd, o->text + done, o->len - done);
	if (o->fd < 0 || n < 0 || fchmod(o->fd, o->mode) < 0)
		once_fail(o, errno);
	secret_wipe(o->text, o->len);
	free(o->text);
	moved = duplicate(o, o->fd);
	if (moved >= 0) {
		close(o->fd);
		o->fd = moved;
	}
}

const char *once_path(const char *path)
{
	struct once *o;

	for (o = files; o < files + n_files; o++) {
		if (!path || strcmp(o->path, path) != 0)
			continue;
		if (o->fd < 0)
			make_copy(o);
		snprintf(o->copy, sizeof(o->copy), "/proc/%d/fd/%d",
			 (int)getpid(), o->fd);
		return o->copy;
	}
	return path;
}

const char *once_list(unsigned i, int *fd)
{
	if (i >= n_files)
		return NULL;
	if (files[i].fd < 0)
		make_copy(&files[i]);
	*fd = files[i].fd;
	return files[i].path;
}

void once_adopt(const char *path, int fd)
{
	struct once *o = &files[n_files];

	if (n_files == MAX_FILES)
		return;
	*o = (struct once){ .path = mem_str(path), .fd = duplicate(o, fd) };
	if (o->fd < 0)
		o->fd = fcntl(fd, F_DUPFD_CLOEXEC, 0);
	n_files++;
}
