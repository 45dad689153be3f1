/* Implements mapped.h, with leases (store/pool/unshared.h). */
#include "store/eviction/mapped.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "store/disk.h"
#include "store/pool/unshared.h"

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

/* If another job links the file, a lease would show that job's opens too, and
 * would block them if this process were frozen with it. */
static bool mapped_is_open_elsewhere(int fd)
{
	struct stat st;

	return fstat(fd, &st) == 0 && st.st_nlink <= 2 &&
	       unshared_try_lease(fd) == -EAGAIN && mapped_has_local_leases(fd);
}

bool mapped_is_surely_closed(struct entry *e)
{
	const int fd = entry_open_file(e, O_RDONLY);
	struct stat st;
	bool closed;

	if (fd < 0)
		return false;
	closed = fstat(fd, &st) == 0 && st.st_nlink <= 2 &&
		 unshared_is_only_descriptor(fd);
	close(fd);
	return closed;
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

static ssize_t mapped_work(struct task *t)
{
	const struct store_req *req = container_of(t, struct store_req, task);

	return store_is_mapped(req->store, req->file, 0);
}

void store_check_mapped(struct store *s, struct store_req *req,
			store_done_fn done)
{
	store_submit(s, req, mapped_work, done);
}
