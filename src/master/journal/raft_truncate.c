/*
 * Records a truncation of the Raft log in a marker file, and completes an
 * interrupted one at startup.
 */

#include "master/journal/raft_truncate.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "runtime/system/io.h"

#define LOG_MODULE "raft"
#include "runtime/report/log.h"

#define MARKER_NAME "cut"

static int open_dir(const char *dir)
{
	int fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	return fd < 0 ? -errno : fd;
}

int raft_truncate_begin(const char *dir, uint64_t index)
{
	int at = open_dir(dir), n, rv;
	char text[32];

	if (at < 0)
		return at;
	n = snprintf(text, sizeof(text), "%" PRIu64 "\n", index);
	rv = io_make_file(at, MARKER_NAME ".part", text, (size_t)n);
	if (!rv && (renameat(at, MARKER_NAME ".part", at, MARKER_NAME) < 0 ||
		    fsync(at) < 0))
		rv = -errno;
	close(at);
	return rv;
}

int raft_truncate_end(const char *dir)
{
	int at = open_dir(dir), rv = 0;

	if (at < 0)
		return at;
	if ((unlinkat(at, MARKER_NAME, 0) < 0 && errno != ENOENT) ||
	    fsync(at) < 0)
		rv = -errno;
	close(at);
	return rv;
}

/* Returns 1 if the marker file exists, 0 if not, or a negative code. */
static int read_index(int at, uint64_t *index)
{
	int fd = openat(at, MARKER_NAME, O_RDONLY | O_CLOEXEC);
	char text[32] = { 0 };
	ssize_t n;

	if (fd < 0)
		return errno == ENOENT ? 0 : -errno;
	n = read(fd, text, sizeof(text) - 1);
	close(fd);
	return n > 0 && sscanf(text, "%" SCNu64, index) == 1 ? 1 : -EBADMSG;
}

/* Whether a closed segment must be removed: it starts at or after `index`, or
 * its truncated replacement already exists. */
static bool must_remove(int at, const char *name, uint64_t index)
{
	uint64_t first, last;
	char shorter[64];
	int end = 0;

	if (sscanf(name, "%16" SCNu64 "-%16" SCNu64 "%n", &first, &last,
		   &end) != 2 ||
	    name[end] || last < index)
		return false;
	if (first >= index)
		return true;
	snprintf(shorter, sizeof(shorter), "%016" PRIu64 "-%016" PRIu64, first,
		 index - 1);
	return fstatat(at, shorter, &(struct stat){ 0 }, 0) == 0;
}

/* Whether an open segment has data.  libraft closes that segment before it
 * removes any, so in that case the truncation has not begun. */
static bool segment_has_data(int at, const char *name)
{
	static const char zeros[4096];
	char begin[sizeof(zeros)] = { 0 };
	int fd = openat(at, name, O_RDONLY | O_CLOEXEC);
	bool written;

	if (fd < 0)
		return false;
	written = read(fd, begin, sizeof(begin)) > 0 &&
		  memcmp(begin, zeros, sizeof(zeros)) != 0;
	close(fd);
	return written;
}

static bool truncation_has_begun(int at)
{
	int fd = openat(at, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	DIR *d = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *e;
	bool begun = true;

	while (d && begun && (e = readdir(d)))
		begun = strncmp(e->d_name, "open-", 5) != 0 ||
			!segment_has_data(at, e->d_name);
	if (d)
		closedir(d);
	return begun;
}

static int remove_segments(int at, uint64_t index)
{
	int fd = openat(at, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), rv = 0;
	DIR *d = fd < 0 ? NULL : fdopendir(fd);
	const struct dirent *e;

	if (!d)
		return -errno;
	while (!rv && (e = readdir(d))) {
		if (!must_remove(at, e->d_name, index))
			continue;
		log_warn("completing an interrupted log truncation",
			 "file=%s index=%" PRIu64, e->d_name, index);
		if (unlinkat(at, e->d_name, 0) < 0)
			rv = -errno;
	}
	closedir(d);
	return rv;
}

int raft_truncate_recover(const char *dir, struct err *err)
{
	int at = open_dir(dir), rv;
	uint64_t index = 0;

	if (at < 0)
		return err_set(err, at, "%s: %s", dir, err_text(at));
	rv = read_index(at, &index);
	if (rv > 0)
		rv = truncation_has_begun(at) ? remove_segments(at, index) : 0;
	if (!rv && index)
		rv = fsync(at) < 0 ? -errno : raft_truncate_end(dir);
	close(at);
	return rv < 0 ? err_set(err, rv, "%s/%s: %s", dir, MARKER_NAME,
				err_text(rv))
		      : 0;
}
