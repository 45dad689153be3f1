/* Implements mountpoint_file.h. */
#include "library/mountpoint_file.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <time.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/io.h"
#include "wire/local_reads.h"

/* What is known of the version that the descriptor reads. */
enum mountpoint_file_state {
	VERSION_UNCHECKED,
	VERSION_RIGHT_SO_FAR, /* A writer on this host may change it. */
	VERSION_RIGHT,
	VERSION_WRONG,
};

struct mountpoint_file {
	int fd;
	uint64_t version;
	uint64_t opened_us; /* just before open(2) */
	_Atomic enum mountpoint_file_state state;
};

static uint64_t mountpoint_file_now_us(void)
{
	struct timespec t;

	clock_gettime(CLOCK_MONOTONIC, &t);
	return (uint64_t)t.tv_sec * 1000000 + (uint64_t)t.tv_nsec / 1000;
}

static int mountpoint_file_open_path(const struct engine *e, const char *path)
{
	const size_t len = e->shown[1] ? strlen(e->shown) : 0;
	char *local;
	int fd;

	if (strncmp(path, e->shown, len) != 0 || path[len] != '/')
		return -1;
	local = mem_printf("%s%s", e->login->point, path + len);
	fd = open(local,
		  O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_NOCTTY | O_CLOEXEC);
	free(local);
	return fd;
}

/* Another mount may cover the file.  This makes no FUSE request. */
static bool mountpoint_file_is_on(int fd, dev_t device)
{
	struct statx st;

	return statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_TYPE,
		     &st) == 0 &&
	       S_ISREG(st.stx_mode) &&
	       makedev(st.stx_dev_major, st.stx_dev_minor) == device;
}

struct mountpoint_file *mountpoint_file_open(const struct engine *e,
					     const char *path,
					     const struct attr *a)
{
	struct mountpoint_file *f = mem_alloc(sizeof(*f));

	f->version = a->id;
	f->opened_us = mountpoint_file_now_us();
	f->fd = mountpoint_file_open_path(e, path);
	if (f->fd >= 0 && mountpoint_file_is_on(f->fd, e->device))
		return f;
	mountpoint_file_close(f);
	return NULL;
}

/* Asks whether the descriptor has read the right version since `since_us`. */
static enum mountpoint_file_state mountpoint_file_check(
	const struct mountpoint_file *f, uint64_t since_us)
{
	struct local_version v = { 0 };

	/* Both processes round their times down, hence the extra 1 us. */
	if (ioctl(f->fd, LOCAL_VERSION_IOCTL, &v) < 0 || v.id != f->version ||
	    v.unchanged_us <= mountpoint_file_now_us() - since_us + 1)
		return VERSION_WRONG;
	return v.is_final ? VERSION_RIGHT : VERSION_RIGHT_SO_FAR;
}

bool mountpoint_file_read(struct mountpoint_file *f, void *buf, size_t len,
			  uint64_t offset)
{
	enum mountpoint_file_state before = atomic_load(&f->state), after;
	const uint64_t since_us = before == VERSION_UNCHECKED
					  ? f->opened_us
					  : mountpoint_file_now_us();

	if (before == VERSION_WRONG)
		return false;
	if (len && io_read_at(f->fd, buf, len, (off_t)offset) != (ssize_t)len)
		after = VERSION_WRONG;
	else if (before == VERSION_RIGHT)
		return true;
	else
		after = mountpoint_file_check(f, since_us);
	if (after == VERSION_WRONG)
		atomic_store(&f->state, after);
	else
		atomic_compare_exchange_strong(&f->state, &before, after);
	return after != VERSION_WRONG;
}

void mountpoint_file_close(struct mountpoint_file *f)
{
	if (f && f->fd >= 0)
		close(f->fd);
	free(f);
}
