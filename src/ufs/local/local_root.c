/*
 * Implements local_root.h.
 *
 * Device numbers and mount IDs change with each mount, so a root is described
 * without them.  It is described again only if the table of mounts has changed,
 * or if its path leads to another inode.
 */
#include "ufs/local/local_root.h"

#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "base/path.h"
#include "runtime/system/mountinfo.h"
#include "ufs/local/local_image.h"
#include "ufs/local/local_nested.h"
#include "ufs/local/mount_volume.h"

/* The depth of a root that nothing can unmount, such as one on "/". */
#define UNMOUNTABLE UINT64_C(0xffff)

enum { OWN_RECORD_BYTES = 128 }; /* without the nested mounts */

struct root_view {
	uint64_t depth; /* below its mount point, which has 0 */
	uint64_t stack; /* the number of mounts at that point */
	uint64_t inode; /* All hosts must agree on it. */
	uint64_t place; /* hashes: the host name above the resolved path */
	uint64_t
		volume; /* a hash of the file system; comparable at one place */
};

/* Identifies a directory during one epoch of the table of mounts. */
struct root_key {
	uint64_t epoch, device, inode;
};

struct local_root {
	char *path;
	bool is_fixed;
	struct mount_watch watch;
	struct local_images images;
	struct local_nested nested;

	struct mutex mutex;
	/* protected by mutex */
	bool is_known;    /* by a record or an open; the next three are valid */
	bool is_recorded; /* A record was given, and with it first_image. */
	struct root_view record, last;
	uint64_t first_image; /* its stamp, or 0 */
	struct root_key accepted;
};

/* ---- records ---- */

/* A record that starts with a colon has only the last field. */
static bool root_parse_record(struct local_root *r, const char *text)
{
	uint64_t *const fields[] = { &r->record.depth,  &r->record.stack,
				     &r->record.inode,  &r->record.place,
				     &r->record.volume, &r->first_image };
	char *end;

	for (size_t i = *text == ':' ? ARRAY_SIZE(fields) - 1 : 0;
	     i < ARRAY_SIZE(fields); i++, text = end) {
		text += i && *text == ':';
		*fields[i] = strtoull(text, &end, 16);
		if (end == text)
			return false;
	}
	return true;
}

void local_root_record(struct local_root *r, bool always,
		       char out[UFS_ROOT_RECORD_BYTES])
{
	const struct root_view *v = &r->record;
	char nested[UFS_ROOT_RECORD_BYTES - OWN_RECORD_BYTES];

	out[0] = '\0';
	local_nested_record(&r->nested, nested, sizeof(nested));
	mutex_lock(&r->mutex);
	if (r->is_known &&
	    (always || r->is_recorded || v->depth != UNMOUNTABLE ||
	     r->first_image || *nested))
		snprintf(out, UFS_ROOT_RECORD_BYTES,
			 "%" PRIx64 ":%" PRIx64 ":%" PRIx64 ":%" PRIx64
			 ":%" PRIx64 ":%" PRIx64 "%s",
			 v->depth, v->stack, v->inode, v->place, v->volume,
			 r->first_image, nested);
	mutex_unlock(&r->mutex);
}

struct local_root *local_root_new(const char *path, const struct ufs_env *env)
{
	struct local_root *r = mem_alloc(sizeof(*r));

	r->path = mem_str(path);
	r->is_fixed = env->root_is_fixed;
	r->is_recorded =
		env->root_record && root_parse_record(r, env->root_record);
	r->is_known = r->is_recorded && env->root_record[0] != ':';
	r->last = r->record;
	mount_watch_init(&r->watch);
	local_images_init(&r->images, &r->watch, r->is_fixed);
	local_nested_init(&r->nested,
			  r->is_known && r->is_fixed ? env->root_record : NULL);
	mutex_init(&r->mutex);
	return r;
}

void local_root_free(struct local_root *r)
{
	mutex_close(&r->mutex);
	local_nested_close(&r->nested);
	local_images_close(&r->images);
	mount_watch_close(&r->watch);
	free(r->path);
	free(r);
}

/* ---- describing a root ---- */

static uint64_t root_depth(const struct mountinfo_entry *m, const char *below)
{
	uint64_t depth;

	/* An autofs mount only waits for the real one. */
	if (!below || strcmp(m->point, "/") == 0 ||
	    strcmp(m->type, "autofs") == 0)
		return UNMOUNTABLE;
	for (depth = *below != '\0'; *below; below++)
		depth += *below == '/';
	return depth;
}

static int root_describe(const struct local_root *r, int fd,
			 struct root_view *v, struct err *err)
{
	char real[PATH_MAX], host[HOST_NAME_MAX + 1] = "";
	struct stat own, named;
	const struct mountinfo_entry *m;
	struct mountinfo t;
	int rv = 0;

	*v = (struct root_view){ .depth = UNMOUNTABLE };
	if (fstat(fd, &own) < 0 || !realpath(r->path, real))
		return err_set(err, -errno, "open the root: %m");
	gethostname(host, sizeof(host) - 1);
	v->inode = own.st_ino;
	v->place = (uint64_t)crc32c(0, host, strlen(host)) << 32 |
		   crc32c(0, real, strlen(real));
	mountinfo_read(&t, MOUNTINFO_OWN);
	m = mountinfo_find(&t, (uint64_t)mountinfo_id_of_fd(fd));
	if (m) {
		const char *below =
			path_inside(m->point, strlen(m->point), real);

		v->depth = root_depth(m, below);
		mountinfo_each (other, &t)
			v->stack += strcmp(other->point, m->point) == 0;
		v->volume = mount_volume(fd, m, below);
	} else if (stat(real, &named) < 0 || named.st_dev != own.st_dev ||
		   named.st_ino != own.st_ino) {
		/* Otherwise it is only outside this process's chroot. */
		rv = err_set(err, -ENODEV,
			     "the storage's file system is being unmounted");
	}
	mountinfo_close(&t);
	return rv;
}

/* ---- comparing ---- */

static bool root_is_same(const struct root_view *was,
			 const struct root_view *now)
{
	return now->inode == was->inode &&
	       (now->place != was->place || now->volume == was->volume);
}

/* Whether a symbolic link leads elsewhere now, and may be followed there. */
static bool root_is_relinked(const struct local_root *r,
			     const struct root_view *was,
			     const struct root_view *now)
{
	return !r->is_fixed && now->place != was->place &&
	       now->place >> 32 == was->place >> 32;
}

/* Hosts have different tables of mounts: a file server has a plain directory
 * where its clients have a mount point.  So the same directory always passes.
 */
static int root_compare(const struct local_root *r, const struct root_view *was,
			const struct root_view *now, struct err *err)
{
	const bool is_here = now->place == was->place;
	bool is_unmounted;

	if (root_is_same(was, now) || root_is_relinked(r, was, now))
		return 0;
	if (was->depth)
		is_unmounted = r->is_fixed && now->depth > was->depth;
	else
		is_unmounted =
			now->depth || (is_here && now->stack < was->stack);
	if (is_unmounted)
		return err_set(err, -ENODEV,
			       "the storage's file system is not "
			       "mounted: mount it again, or, if this is meant "
			       "to be a plain directory now, give " ROOT_FIX);
	if (!was->depth && r->is_fixed)
		return err_set(err, -ENODEV,
			       "another file system has replaced that of the "
			       "storage: mount that again, or accept the "
			       "change with " ROOT_FIX);
	return 0;
}

/* Call it with the mutex held. */
static int root_accept(struct local_root *r, const struct root_view *now,
		       uint64_t image, struct err *err)
{
	if (!r->is_known) {
		r->is_known = true;
		r->record = r->last = *now;
		if (!r->is_recorded)
			r->first_image = image;
	}
	if (root_compare(r, &r->record, now, err) ||
	    root_compare(r, &r->last, now, err))
		return -ENODEV;
	r->last = *now;
	if (root_is_relinked(r, &r->record, now) ||
	    (r->record.depth ? now->depth != r->record.depth
			     : !now->depth && !root_is_same(&r->record, now)))
		r->record = *now;
	return 0;
}

/* Asks no file server. */
static int root_get_key(struct local_root *r, int fd, struct root_key *key)
{
	struct statx x;
	struct stat sb;

	key->epoch = mount_watch_epoch(&r->watch);
	if (statx(fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_INO, &x) ==
	    0) {
		key->device = makedev(x.stx_dev_major, x.stx_dev_minor);
		key->inode = x.stx_ino;
		return 0;
	}
	if (fstat(fd, &sb) < 0)
		return -errno;
	key->device = sb.st_dev;
	key->inode = sb.st_ino;
	return 0;
}

/* Only for an accepted root: another one has other mounts below it. */
static void root_learn_nested(struct local_root *r, int fd)
{
	char real[PATH_MAX];
	struct mountinfo t;

	if (!realpath(r->path, real))
		return;
	mountinfo_read(&t, MOUNTINFO_OWN);
	local_nested_learn(&r->nested, &t, (uint64_t)mountinfo_id_of_fd(fd),
			   real);
	mountinfo_close(&t);
}

static int root_check(struct local_root *r, int fd, struct err *err)
{
	struct root_key key = { 0 };
	struct root_view now;
	bool is_accepted;
	uint64_t image;
	int rv = root_get_key(r, fd, &key);

	if (rv)
		return err_set(err, rv, "open the root: %s", err_text(rv));
	mutex_lock(&r->mutex);
	is_accepted = memcmp(&key, &r->accepted, sizeof(key)) == 0;
	mutex_unlock(&r->mutex);
	if (is_accepted)
		return 0;
	rv = root_describe(r, fd, &now, err);
	if (rv)
		return rv;
	image = local_image_stamp(&r->images, key.device);
	mutex_lock(&r->mutex);
	rv = root_accept(r, &now, image, err);
	if (!rv)
		r->accepted = key;
	mutex_unlock(&r->mutex);
	if (!rv)
		root_learn_nested(r, fd);
	return rv;
}

/* A root that has gone must not be mistaken for deleted files. */
static int root_failed(struct local_root *r, int code, struct err *err)
{
	bool is_known;

	mutex_lock(&r->mutex);
	is_known = r->is_known;
	mutex_unlock(&r->mutex);
	if (!is_known || (code != -ENOENT && code != -ENOTDIR))
		return code;
	return err_set(err, -ENODEV,
		       "the storage's directory is missing: mount its file "
		       "system, or restore it");
}

int local_root_open(struct local_root *r, struct own_dirs *own, struct err *err)
{
	int fd, rv = own_dirs_check(own, err);

	if (rv)
		return root_failed(r, rv, err);
	/* O_DIRECTORY makes autofs mount it. */
	fd = open(r->path, O_PATH | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return root_failed(r, err_set(err, -errno, "open the root: %m"),
				   err);
	rv = root_check(r, fd, err);
	if (!rv)
		return fd;
	close(fd);
	return root_failed(r, rv, err);
}

int local_root_check_below(struct local_root *r, const char *path, size_t len,
			   int parent, int fd, struct err *err)
{
	return local_nested_check(&r->nested, path, len, parent, fd, err);
}

/* ---- versions ---- */

/* Fixed times are in whole seconds. */
static uint64_t root_image_of(struct local_root *r, const struct stat *sb)
{
	return S_ISREG(sb->st_mode) && !sb->st_ctim.tv_nsec
		       ? local_image_stamp(&r->images, sb->st_dev)
		       : 0;
}

/* first_image no longer changes once the root has been opened. */
void local_root_stamp_version(struct local_root *r, const struct stat *sb,
			      struct ufs_version *v)
{
	const uint64_t stamp = root_image_of(r, sb);

	if (stamp && stamp != r->first_image)
		local_version_add_stamp(v, stamp);
}

bool local_root_has_version(struct local_root *r, const struct stat *sb,
			    const struct ufs_version *plain,
			    const struct ufs_version *wanted)
{
	struct ufs_version rest = *wanted;
	const uint64_t stamp = local_version_take_stamp(&rest);
	uint64_t own;

	if (!ufs_version_equal(plain, &rest))
		return false;
	own = root_image_of(r, sb);
	return (!own && !stamp) ||
	       local_image_serves(&r->images, own,
				  stamp ? stamp : r->first_image);
}
