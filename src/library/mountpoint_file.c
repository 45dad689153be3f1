/* Implements mountpoint_file.h. */
#include "library/mountpoint_file.h"

#include <fcntl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/clock.h"
#include "runtime/system/io.h"
#include "wire/local_reads.h"

/* Below this size, the FUSE requests for a checked read take longer than TCP.
 */
#define FASTER_FROM_BYTES (128u << 10)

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
	uint64_t ino, size; /* as the kernel has them */
	_Atomic enum mountpoint_file_state state;
};

/* The results of mountpoint_file_open().  A forked child inherits them. */
static atomic_uint n_open;

/* On a read-only mountpoint, the bytes of an open file never change.  If its
 * current version is its first, no older one has its inode number.  So the
 * kernel's attributes suffice for reading it whole. */
static bool mountpoint_file_needs_no_check(const struct engine *e,
					   const struct attr *a)
{
	return e->login->is_read_only && (!a->ino || a->ino == a->id);
}

bool mountpoint_file_is_faster(const struct engine *e, const struct attr *a)
{
	return engine_is_local(e) && (a->length >= FASTER_FROM_BYTES ||
				      mountpoint_file_needs_no_check(e, a));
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

/* Fails if another mount covers the file.  It makes no FUSE request. */
static bool mountpoint_file_stat(struct mountpoint_file *f, dev_t device)
{
	struct statx st;

	if (statx(f->fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC,
		  STATX_TYPE | STATX_INO | STATX_SIZE, &st) < 0)
		return false;
	f->ino = st.stx_ino;
	f->size = st.stx_size;
	return S_ISREG(st.stx_mode) &&
	       makedev(st.stx_dev_major, st.stx_dev_minor) == device;
}

/* On success the caller closes f->fd. */
static bool mountpoint_file_init(struct mountpoint_file *f,
				 const struct engine *e, const char *path,
				 const struct attr *a)
{
	f->version = a->id;
	f->opened_us = clock_now_us();
	atomic_init(&f->state, VERSION_UNCHECKED);
	f->fd = mountpoint_file_open_path(e, path);
	if (f->fd < 0)
		return false;
	if (mountpoint_file_stat(f, e->device))
		return true;
	close(f->fd);
	return false;
}

/* Asks whether the descriptor has read the right version since `since_us`. */
static enum mountpoint_file_state mountpoint_file_check(
	const struct mountpoint_file *f, uint64_t since_us)
{
	struct local_version v = { 0 };

	/* Both processes round their times down, hence the extra 1 us. */
	if (ioctl(f->fd, LOCAL_VERSION_IOCTL, &v) < 0 || v.id != f->version ||
	    v.unchanged_us <= clock_now_us() - since_us + 1)
		return VERSION_WRONG;
	return v.is_final ? VERSION_RIGHT : VERSION_RIGHT_SO_FAR;
}

bool mountpoint_file_read(struct mountpoint_file *f, void *buf, size_t len,
			  uint64_t offset)
{
	enum mountpoint_file_state before = atomic_load(&f->state), after;
	const uint64_t since_us =
		before == VERSION_UNCHECKED ? f->opened_us : clock_now_us();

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

struct mountpoint_file *mountpoint_file_open(const struct engine *e,
					     const char *path,
					     const struct attr *a)
{
	struct mountpoint_file *f = mem_alloc(sizeof(*f));

	if (atomic_fetch_add(&n_open, 1) >= engine_max_descriptors() ||
	    !mountpoint_file_init(f, e, path, a))
		f->fd = -1;
	else if (mountpoint_file_read(f, NULL, 0, 0))
		return f;
	mountpoint_file_close(f);
	return NULL;
}

void mountpoint_file_close(struct mountpoint_file *f)
{
	if (!f)
		return;
	if (f->fd >= 0)
		close(f->fd);
	atomic_fetch_sub(&n_open, 1);
	free(f);
}

bool mountpoint_file_read_whole(const struct engine *e, const char *path,
				const struct attr *a, void *buf)
{
	struct mountpoint_file f;
	bool ok;

	if (!mountpoint_file_init(&f, e, path, a))
		return false;
	if (mountpoint_file_needs_no_check(e, a) && f.ino == a->id &&
	    f.size == a->length)
		f.state = VERSION_RIGHT;
	ok = mountpoint_file_read(&f, buf, a->length, 0);
	close(f.fd);
	return ok;
}
