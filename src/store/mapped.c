/* Implements mapped.h.  The kernel refuses a write lease on a file that has
 * another open file description, and each mapping holds one. */
#include "store/mapped.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <signal.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "store/disk.h"

/* Older kernel headers lack these. */
#define CIFS_TYPE 0xff534d42
#define SMB2_TYPE 0xfe534d42

/* Network file systems also refuse leases for other reasons. */
static bool mapped_has_local_leases(int fd)
{
	struct statfs fs;

	if (fstatfs(fd, &fs) < 0)
		return false;
	return fs.f_type != NFS_SUPER_MAGIC && fs.f_type != CIFS_TYPE &&
	       fs.f_type != SMB2_TYPE;
}

static bool mapped_is_open_elsewhere(int fd)
{
	/* An open during the lease raises a signal.  SIGURG is ignored, whereas
	 * the default, SIGIO, would end the process. */
	if (fcntl(fd, F_SETSIG, SIGURG) < 0)
		return false;
	if (fcntl(fd, F_SETLEASE, F_WRLCK) < 0)
		return errno == EAGAIN && mapped_has_local_leases(fd);
	(void)fcntl(fd, F_SETLEASE, F_UNLCK);
	return false;
}

bool store_is_mapped(struct store *s, uint64_t file, unsigned closed_grants)
{
	struct list gone;
	struct entry *e;
	struct dir *d;
	bool mapped;
	int fd;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	if (!e || e->size < STORE_MAPPED_MIN || e->grants != closed_grants) {
		mutex_unlock(&s->mutex);
		return false;
	}
	e->users++;
	d = e->dir;
	mutex_unlock(&s->mutex);

	fd = entry_open_file(e, O_RDONLY);
	mapped = fd >= 0 && mapped_is_open_elsewhere(fd);
	if (fd >= 0)
		close(fd);

	list_init(&gone);
	mutex_lock(&s->mutex);
	dir_put_locked(e, &gone);
	mutex_unlock(&s->mutex);
	dir_reap(d, &gone);
	return mapped;
}
