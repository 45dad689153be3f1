/* Implements record.h. */
#include "csi/mountpoints/record.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/mem.h"
#include "csi/mountpoints/mountpoints.h"
#include "launch/fuse_abort.h"
#include "launch/managed.h"
#include "launch/process.h"
#include "runtime/system/io.h"
#include "runtime/system/mountpoint.h"

bool record_is_key(const char *name)
{
	return strspn(name, "0123456789abcdef") == CSI_KEY_LEN &&
	       name[CSI_KEY_LEN] == '\0';
}

void record_init(struct record *r, const char *top, const char *key)
{
	*r = (struct record){ .dir = mem_printf("%s/%s", top, key),
			      .point = mem_printf("%s/%s/mnt", top, key) };
}

void record_close(struct record *r)
{
	free(r->dir);
	free(r->point);
	free(r->path);
	free(r->options);
	free(r->tenant);
	*r = (struct record){ 0 };
}

/* Returns a descriptor or -errno. */
static int record_open_file(const char *dir, const char *name, int flags)
{
	char *file = mem_printf("%s/%s", dir, name);
	const int fd = open(file, flags | O_NOFOLLOW | O_CLOEXEC, 0600);
	const int rv = fd < 0 ? -errno : fd;

	free(file);
	return rv;
}

static char *record_read_file(const struct record *r, const char *name)
{
	const int fd = record_open_file(r->dir, name, O_RDONLY);
	char text[PATH_MAX];
	ssize_t n;

	if (fd < 0)
		return NULL;
	n = io_read_at(fd, text, sizeof(text), 0);
	close(fd);
	return n < 0 ? NULL : mem_strn(text, (size_t)n);
}

bool record_read(struct record *r)
{
	r->path = record_read_file(r, "path");
	r->options = record_read_file(r, "options");
	r->tenant = record_read_file(r, "tenant");
	return r->path && r->options;
}

/* A command that collides with our brief lock tries again. */
bool record_is_served(const struct record *r)
{
	char *dir = process_role_dir(r->dir, "fuse", r->point);
	const int fd = record_open_file(dir, "lock", O_RDONLY);
	const bool served = fd >= 0 && flock(fd, LOCK_SH | LOCK_NB) < 0;

	if (fd >= 0)
		close(fd);
	free(dir);
	return served;
}

dev_t record_device(const struct record *r)
{
	struct mountpoint m;
	dev_t device;

	if (mountpoint_of(r->point, NULL, &m))
		return 0;
	device = strcmp(m.point, r->point) == 0 ? m.device : 0;
	mountpoint_close(&m);
	return device;
}

static int record_write_file(const struct record *r, const char *name,
			     const char *text)
{
	const int fd =
		record_open_file(r->dir, name, O_WRONLY | O_CREAT | O_EXCL);
	int rv = fd < 0 ? fd : io_write(fd, text, strlen(text));

	if (fd >= 0 && close(fd) < 0 && !rv)
		rv = -errno;
	return rv;
}

int record_write(const struct record *r, const char *token, struct err *err)
{
	int rv = record_remove(r, err);

	if (rv)
		return rv;
	if (mkdir(r->dir, 0700) < 0 || mkdir(r->point, 0700) < 0)
		rv = -errno;
	if (!rv)
		rv = record_write_file(r, "token", token);
	if (!rv)
		rv = record_write_file(r, "path", r->path);
	if (!rv)
		rv = record_write_file(r, "options", r->options);
	if (!rv && r->tenant)
		rv = record_write_file(r, "tenant", r->tenant);
	if (!rv)
		rv = managed_write_version(r->dir);
	return rv ? err_set(err, rv, "cannot create %s: %s", r->dir,
			    err_text(rv))
		  : 0;
}

static int record_remove_entry(const char *path, const struct stat *, int,
			       struct FTW *)
{
	return remove(path) < 0 && errno != ENOENT ? -1 : 0;
}

int record_remove(const struct record *r, struct err *err)
{
	dev_t device;

	if (access(r->dir, F_OK) < 0 && errno == ENOENT)
		return 0;
	/* Without the abort, the unmount could wait for a server. */
	while ((device = record_device(r))) {
		fuse_abort(fuse_abort_open(minor(device)));
		if (umount2(r->point, MNT_DETACH | UMOUNT_NOFOLLOW) < 0)
			return err_set(err, -errno, "cannot unmount %s: %m",
				       r->point);
	}
	/* A mountpoint gives EBUSY, so the walk never enters one. */
	if (rmdir(r->point) < 0 && errno != ENOENT && errno != ENOTEMPTY)
		return err_set(err, -errno, "cannot remove %s: %m", r->point);
	if (nftw(r->dir, record_remove_entry, 8,
		 FTW_DEPTH | FTW_PHYS | FTW_MOUNT) < 0)
		return err_set(err, -errno, "cannot remove %s: %m", r->dir);
	return 0;
}
