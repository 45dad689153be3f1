/*
 * Implements target.h.
 *
 * mount(2) makes a read-only bind mount in two steps, and the second does not
 * propagate to other namespaces.  So the mount is cloned, gets its flags while
 * it is detached, and is attached last.  That needs Linux 5.12.  On older
 * kernels it gets its flags in a staging directory beside the target, which no
 * pod sees, and is then bound again.
 */
#include "csi/node/target.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/mem.h"
#include "csi/node/mounts.h"
#include "runtime/system/mountpoint.h"
#include "runtime/system/syscalls.h"

#define LOG_MODULE "csi"
#include "runtime/report/log.h"

#define STAGING_SUFFIX ".acached-staging"

/* From linux/mount.h, which conflicts with the headers of some C libraries. */
enum {
	MOUNT_API_CLONE = 1,
	MOUNT_API_FROM_EMPTY_PATH = 4,
	MOUNT_API_READ_ONLY = 1,
	MOUNT_API_NOSUID = 2,
	MOUNT_API_NODEV = 4,
};

struct mount_api_attributes {
	uint64_t set, clear, propagation, user_namespace;
};

/* The kernel answers from its cache, also if nobody serves the file system. */
static int target_stat(int dir, const char *path, struct statx *st)
{
	const int flags = AT_STATX_DONT_SYNC | AT_SYMLINK_NOFOLLOW |
			  AT_NO_AUTOMOUNT | AT_EMPTY_PATH;

	return statx(dir, path, flags, 0, st) ? -errno : 0;
}

static enum target_state target_classify(const struct mountinfo *t,
					 const struct mountinfo_entry *top)
{
	const struct mountinfo_entry *e = top;

	for (size_t i = 0; i < t->n && e && !strcmp(e->point, top->point);
	     i++) {
		if (strcmp(e->type, MOUNTPOINT_TYPE) == 0)
			return e == top ? TARGET_VOLUME : TARGET_COVERED;
		e = mountinfo_find(t, e->parent);
	}
	return TARGET_FOREIGN;
}

static int target_parent_mount(const char *path)
{
	char *copy = mem_str(path);
	const int id = mounts_id_of(dirname(copy), 0);

	free(copy);
	return id;
}

int target_inspect(const char *path, struct target *out, struct err *err)
{
	const int id = mounts_id_of(path, O_NOFOLLOW);
	const struct mountinfo_entry *top;
	struct mountinfo table;
	int rv = id < 0 ? id : target_parent_mount(path);

	*out = (struct target){ .state = TARGET_UNMOUNTED };
	if (rv == -ENOENT || rv == -ENOTDIR || rv == -ENAMETOOLONG)
		return 0;
	if (rv < 0)
		return err_set(err, rv, "%s: %s", path, err_text(rv));
	if (rv == id)
		return 0;
	rv = mountinfo_read(&table, MOUNTINFO_OWN);
	top = mountinfo_find(&table, (uint64_t)id);
	if (rv)
		err_set(err, rv, MOUNTINFO_OWN ": %s", err_text(rv));
	else if (!top)
		rv = err_set(err, -EAGAIN,
			     "%s: another process is unmounting it; try again",
			     path);
	else
		*out = (struct target){
			target_classify(&table, top), top->device,
			top->read_only,
			mountinfo_has_option(top->options, "noexec"),
			mountinfo_has_option(top->options, "nosymfollow")
		};
	mountinfo_close(&table);
	return rv;
}

/* The mount leaves its source's peer group.  Otherwise a mount on top of one
 * volume would appear on all that share the source. */
static int target_set_flags(int tree, bool read_only, struct err *err)
{
	const struct mount_api_attributes a = {
		.set = MOUNT_API_NOSUID | MOUNT_API_NODEV |
		       (read_only ? MOUNT_API_READ_ONLY : 0),
		.propagation = MS_PRIVATE,
	};

	if (!syscall(SYSCALL_MOUNT_SETATTR, tree, "", AT_EMPTY_PATH, &a,
		     sizeof(a)))
		return 0;
	return err_set(err, -errno, "mount_setattr: %m");
}

/* A bound source is checked.  Otherwise a pod could write into the directory
 * below a mountpoint that somebody has unmounted. */
static int target_source_is_gone(const struct target_source *source,
				 struct err *err)
{
	return err_set(err, -ESTALE,
		       "the mountpoint %s is no longer mounted; try again",
		       source->point);
}

/* Binds the directory `from`, or else attaches the detached `tree`. */
static int target_attach(int tree, const char *from, const char *path,
			 struct err *err)
{
	const bool created = mkdir(path, 0750) == 0;
	struct statx st;
	int rv;

	if (!created && errno != EEXIST)
		return err_set(err, -errno,
			       "cannot create the target %s: %m; check that "
			       "the driver's pod mounts the kubelet's "
			       "directory at the same path",
			       path);
	if (target_stat(AT_FDCWD, path, &st) == 0 && !S_ISDIR(st.stx_mode))
		return err_set(err, -ENOTDIR,
			       "the target %s is not a directory: remove it",
			       path);
	if (from ? !mount(from, path, NULL, MS_BIND, NULL)
		 : !syscall(SYSCALL_MOVE_MOUNT, tree, "", AT_FDCWD, path,
			    MOUNT_API_FROM_EMPTY_PATH))
		return 0;
	rv = err_set(err, -errno, "cannot mount at %s: %m%s", path,
		     errno == ENOSPC ? "; raise the sysctl fs.mount-max" : "");
	if (created)
		rmdir(path);
	return rv;
}

static int target_bind_detached(const char *path,
				const struct target_source *source,
				struct err *err)
{
	const int tree =
		(int)syscall(SYSCALL_OPEN_TREE, AT_FDCWD, source->point,
			     MOUNT_API_CLONE | O_CLOEXEC);
	struct statx st;
	int rv;

	if (tree < 0)
		return err_set(err, errno == ENOENT ? -ESTALE : -errno,
			       "cannot bind the mountpoint %s: %m",
			       source->point);
	if (target_stat(tree, "", &st) ||
	    makedev(st.stx_dev_major, st.stx_dev_minor) != source->device)
		rv = target_source_is_gone(source, err);
	else
		rv = target_set_flags(tree, source->read_only, err);
	if (!rv)
		rv = target_attach(tree, NULL, path, err);
	close(tree);
	return rv;
}

/* Like target_set_flags().  A remount keeps only the flags about access times.
 */
static int target_set_staged_flags(const char *staging,
				   const struct target_source *source,
				   struct err *err)
{
	unsigned long flags = MS_REMOUNT | MS_BIND | MS_NOSUID | MS_NODEV;
	struct target t;
	const int rv = target_inspect(staging, &t, err);

	if (rv)
		return rv;
	if (t.state != TARGET_VOLUME || t.device != source->device)
		return target_source_is_gone(source, err);
	flags |= t.read_only || source->read_only ? MS_RDONLY : 0;
	flags |= t.noexec ? MS_NOEXEC : 0;
	flags |= t.nosymfollow ? SYS_MS_NOSYMFOLLOW : 0;
	if (mount(NULL, staging, NULL, MS_PRIVATE, NULL) ||
	    mount(NULL, staging, NULL, flags, NULL))
		return err_set(err, -errno, "cannot remount %s: %m", staging);
	return 0;
}

/* Its mount may be of the directory below a source that was unmounted. */
static void target_remove_staging(const char *staging)
{
	while (umount2(staging, MNT_DETACH | UMOUNT_NOFOLLOW) == 0)
		;
	rmdir(staging);
}

static int target_bind_staged(const char *path,
			      const struct target_source *source,
			      struct err *err)
{
	char *staging = mem_printf("%s" STAGING_SUFFIX, path);
	int rv;

	target_remove_staging(staging);
	rv = target_attach(-1, source->point, staging, err);
	if (rv && mounts_id_of(source->point, 0) == -ENOENT)
		rv = target_source_is_gone(source, err);
	if (!rv)
		rv = target_set_staged_flags(staging, source, err);
	if (!rv)
		rv = target_attach(-1, staging, path, err);
	target_remove_staging(staging);
	free(staging);
	return rv;
}

int target_publish(const char *path, const struct target_source *source,
		   struct err *err)
{
	const int rv = target_bind_detached(path, source, err);

	return sys_is_missing(rv) ? target_bind_staged(path, source, err) : rv;
}

int target_unpublish(const char *path, struct err *err)
{
	char *staging = mem_printf("%s" STAGING_SUFFIX, path);
	struct target t;
	int rv;

	target_remove_staging(staging);
	free(staging);
	/* A lazy unmount does not fail because of an open file or a submount.
	 */
	while (!(rv = target_inspect(path, &t, err)) &&
	       (t.state == TARGET_VOLUME || t.state == TARGET_COVERED))
		if (umount2(path, MNT_DETACH | UMOUNT_NOFOLLOW))
			return err_set(err, -errno, "cannot unmount %s: %m",
				       path);
	if (rv)
		return rv;
	/* This also removes the mount's copies in private namespaces. */
	if (rmdir(path) && errno != ENOENT && errno != ENOTDIR)
		log_warn("cannot remove the target of a volume",
			 "target=%s why=\"%s\"", path, err_text(-errno));
	return 0;
}
