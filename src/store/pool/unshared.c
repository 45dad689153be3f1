/* Implements unshared.h. */
#include "store/pool/unshared.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <signal.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#define XFS_TYPE 0x58465342 /* Older kernel headers lack it. */

int unshared_try_lease(int fd)
{
	/* An open during the lease raises a signal.  SIGURG is ignored, whereas
	 * the default, SIGIO, would end the process. */
	if (fcntl(fd, F_SETSIG, SIGURG) < 0 ||
	    fcntl(fd, F_SETLEASE, F_WRLCK) < 0)
		return -errno;
	(void)fcntl(fd, F_SETLEASE, F_UNLCK);
	return 0;
}

/* Others may grant a lease on a mapped file, as overlayfs does. */
static bool unshared_has_exact_leases(int fd)
{
	struct statfs fs;

	if (fstatfs(fd, &fs) < 0)
		return false;
	return fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == XFS_TYPE ||
	       fs.f_type == BTRFS_SUPER_MAGIC || fs.f_type == TMPFS_MAGIC;
}

bool unshared_is_only_descriptor(int fd)
{
	return unshared_has_exact_leases(fd) && !unshared_try_lease(fd);
}

/* The size of the page cache's largest folios.  A hole that begins inside one
 * zeroes bytes in place, which sendfile may still have in a socket. */
uint64_t unshared_cut_unit(void)
{
	const uint64_t page = (uint64_t)getpagesize();

	return page / sizeof(uint64_t) * page;
}

/* Returns the offset before which the file has `keep` bytes of data, or 0. */
static uint64_t unshared_find_tail(int fd, uint64_t keep)
{
	off_t data, hole = 0;

	while ((data = lseek(fd, hole, SEEK_DATA)) >= 0 &&
	       (hole = lseek(fd, data, SEEK_HOLE)) > data) {
		if ((uint64_t)(hole - data) >= keep)
			return (uint64_t)data + keep;
		keep -= (uint64_t)(hole - data);
	}
	return 0;
}

/* A job that links the file after this check must wait for the lock, and then
 * compares the bytes.  The checksums of the hole may stay, since readers verify
 * every page. */
static int unshared_lock(int pool, const char *path, int fd, struct stat *st)
{
	const struct flock lock = { .l_type = F_WRLCK };
	struct stat named;

	if (fcntl(fd, F_OFD_SETLK, &lock) < 0 || fstat(fd, st) < 0 ||
	    fstatat(pool, path, &named, AT_SYMLINK_NOFOLLOW) < 0)
		return -errno;
	if (named.st_ino != st->st_ino || named.st_nlink != 1)
		return -EAGAIN;
	return unshared_try_lease(fd);
}

static int64_t unshared_punch(int fd, const struct stat *st, uint64_t keep)
{
	const struct timespec times[2] = { st->st_atim, st->st_mtim };
	const uint64_t unit = unshared_cut_unit();
	const uint64_t from = unshared_find_tail(fd, keep) / unit * unit;
	const uint64_t end = roundup((uint64_t)st->st_size, unit);
	struct stat after;

	if (!from || fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
			       (off_t)from, (off_t)(end - from)) < 0)
		return 0;
	(void)futimens(fd, times);
	return fstat(fd, &after)
		       ? 0
		       : MAX(st->st_blocks - after.st_blocks, 0) * 512;
}

static int64_t unshared_cut_file(int pool, const char *path, int fd,
				 uint64_t bytes)
{
	uint64_t used;
	struct stat st;
	int rv;

	if (fstat(fd, &st) < 0 || !unshared_has_exact_leases(fd))
		return 0;
	used = (uint64_t)st.st_blocks * 512;
	if (used >= (uint64_t)st.st_size || used <= bytes + unshared_cut_unit())
		return 0;
	rv = unshared_lock(pool, path, fd, &st);
	if (rv)
		return rv == -EAGAIN ? -EBUSY : 0;
	return unshared_punch(fd, &st, used - bytes);
}

int64_t unshared_cut(int pool, const char *path, uint64_t bytes)
{
	const int fd = openat(pool, path,
			      O_RDWR | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
	int64_t freed;

	if (fd < 0)
		return errno == EWOULDBLOCK ? -EBUSY : 0;
	freed = unshared_cut_file(pool, path, fd,
				  MAX(bytes, unshared_cut_unit()));
	close(fd);
	return freed;
}
