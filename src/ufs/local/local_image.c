/*
 * Implements local_image.h.
 *
 * The kernel makes a directory in /sys for each attached loop device and each
 * FUSE mount, with an inode number that it does not use again.  A stamp is made
 * of that number and of the image's file, which may have been rewritten under
 * one loop device.  The upper half says which stamps are comparable: those of
 * the same boot, from processes that can see the same of these facts.
 *
 * The number is left out if a read-only loop device confirms that it has that
 * file open, and the file has not changed since it was attached.  Such an image
 * keeps its stamp when it is mounted again.  FUSE confirms nothing of the kind.
 */
#include "ufs/local/local_image.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <linux/loop.h>
#include <linux/major.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <time.h>
#include <unistd.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "runtime/system/mountinfo.h"
#include "runtime/system/proc.h"

enum { STAMP_SEPARATOR = '+', STAMP_DIGITS = 16 };

struct device_stamp {
	uint64_t stamp;
	/* A file's ctime changes without a new epoch, and all processes must
	 * come to the same stamp.  So one that depends on it lasts a second. */
	bool expires;
	time_t second;
};

static void stamps_clear(struct map *stamps)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(stamps, &at));)
		free(slot->value);
	map_close(stamps);
	map_init(stamps);
}

void local_images_init(struct local_images *all, struct mount_watch *watch,
		       bool may_write)
{
	*all = (struct local_images){ .watch = watch, .may_write = may_write };
	mutex_init(&all->mutex);
}

void local_images_close(struct local_images *all)
{
	stamps_clear(&all->by_device);
	stamps_clear(&all->partners);
	stamps_clear(&all->attached);
	mutex_close(&all->mutex);
}

static bool mount_is_image(const struct local_images *all,
			   const struct mountinfo_entry *m, dev_t dev)
{
	if (strstr(m->type, "squash") || strstr(m->type, "erofs"))
		return true;
	if (major(dev) == LOOP_MAJOR)
		return m->fs_read_only || !all->may_write;
	return m->fs_read_only && strstr(m->type, "fuse") &&
	       m->source[0] == '/';
}

/* Fails for an account that may not read the device. */
static bool image_query_loop(const struct mountinfo_entry *m, dev_t dev,
			     struct loop_info64 *info)
{
	struct stat sb;
	bool ok;
	int fd;

	if (major(dev) != LOOP_MAJOR || !m->fs_read_only ||
	    stat(m->source, &sb) < 0 || !S_ISBLK(sb.st_mode) ||
	    sb.st_rdev != dev)
		return false;
	fd = open(m->source, O_RDONLY | O_CLOEXEC);
	if (fd < 0)
		return false;
	ok = ioctl(fd, LOOP_GET_STATUS64, info) == 0;
	close(fd);
	return ok;
}

static uint64_t image_ns(struct timespec t)
{
	return (uint64_t)t.tv_sec * 1000000000 + (uint64_t)t.tv_nsec;
}

/* Linux has no better time of an attachment than that of its lookup in /sys,
 * which it forgets when it reclaims the inode.  So the first one counts. */
static uint64_t image_attached_ns(struct local_images *all,
				  const struct stat *sys)
{
	uint64_t ns = image_ns(sys->st_ctim);
	const uint64_t *first;

	mutex_lock(&all->mutex);
	first = map_get(&all->attached, sys->st_ino);
	if (first)
		ns = *first;
	else
		map_put(&all->attached, sys->st_ino, mem_copy(&ns, sizeof(ns)));
	mutex_unlock(&all->mutex);
	return ns;
}

static void image_make_stamp(struct local_images *all,
			     const struct mountinfo_entry *m, dev_t dev,
			     struct device_stamp *out)
{
	struct {
		uint64_t attachment, inode, size, mtime, ctime, offset, limit;
	} id = { 0 };
	char path[96], file[PATH_MAX], boot[PROC_BOOT_ID_SIZE];
	struct loop_info64 loop = { 0 };
	const bool is_queried = image_query_loop(m, dev, &loop);
	uint64_t attached_ns = 0;
	struct stat sb;
	bool has_file;
	uint8_t seen;
	int len;

	len = snprintf(path, sizeof(path), "/sys/%s/%u:%u%s",
		       major(dev) ? "dev/block" : "class/bdi", major(dev),
		       minor(dev), major(dev) == LOOP_MAJOR ? "/loop" : "");
	if (stat(path, &sb) == 0) {
		id.attachment = sb.st_ino;
		attached_ns = image_attached_ns(all, &sb);
	}
	snprintf(path + len, sizeof(path) - (size_t)len, "/backing_file");
	proc_read(file, sizeof(file), "%s", path);
	if (stat(m->source[0] == '/' && !file[0] ? m->source : file, &sb) ==
		    0 &&
	    S_ISREG(sb.st_mode)) {
		id.inode = sb.st_ino;
		/* Any write to the mount changes these, even of an atime. */
		if (m->fs_read_only || major(dev) != LOOP_MAJOR) {
			id.size = (uint64_t)sb.st_size;
			id.mtime = image_ns(sb.st_mtim);
		}
	}
	/* A replaced file must stay comparable with its successor. */
	has_file = id.inode || (is_queried && strstr(file, " (deleted)"));
	seen = (uint8_t)((id.attachment != 0) | has_file << 1 |
			 is_queried << 2);
	if (is_queried && id.inode && loop.lo_inode == id.inode &&
	    loop.lo_device == sb.st_dev &&
	    image_ns(sb.st_ctim) <= attached_ns) {
		id.attachment = 0;
		id.ctime = image_ns(sb.st_ctim);
		id.offset = loop.lo_offset;
		id.limit = loop.lo_sizelimit;
	}
	proc_boot_id(boot);
	out->stamp = (uint64_t)(crc32c(seen, boot, strlen(boot)) | 1) << 32 |
		     crc32c(0, &id, sizeof(id));
	out->expires = is_queried;
}

uint64_t local_image_stamp(struct local_images *all, dev_t dev)
{
	const uint64_t epoch = mount_watch_epoch(all->watch);
	struct device_stamp found = { .second = time(NULL) };
	const struct device_stamp *known;
	struct mountinfo t;
	bool is_known;
	int rv;

	mutex_lock(&all->mutex);
	if (all->epoch < epoch) {
		stamps_clear(&all->by_device);
		all->epoch = epoch;
	}
	known = map_get(&all->by_device, dev);
	is_known = known && (!known->expires || known->second == found.second);
	if (known)
		found.stamp = known->stamp;
	mutex_unlock(&all->mutex);
	if (is_known)
		return found.stamp;
	rv = mountinfo_read(&t, MOUNTINFO_OWN);
	mountinfo_each (m, &t) {
		if (m->device != dev)
			continue;
		if (mount_is_image(all, m, dev))
			image_make_stamp(all, m, dev, &found);
		rv = 0;
		break;
	}
	mountinfo_close(&t);
	if (rv && rv != -ENOENT)
		return found.stamp;
	mutex_lock(&all->mutex);
	if (all->epoch == epoch)
		free(map_put(&all->by_device, dev,
			     mem_copy(&found, sizeof(found))));
	mutex_unlock(&all->mutex);
	return found.stamp;
}

/* Only reading all of two hosts' images could compare them.  So a stamp stands
 * for the image that this process has first read for it. */
bool local_image_serves(struct local_images *all, uint64_t own, uint64_t wanted)
{
	const uint64_t *partner;
	bool serves;

	if (!wanted || (own != wanted && own >> 32 == wanted >> 32))
		return !wanted;
	mutex_lock(&all->mutex);
	partner = map_get(&all->partners, wanted);
	serves = own == wanted || !partner || *partner == own;
	if (!partner)
		map_put(&all->partners, wanted, mem_copy(&own, sizeof(own)));
	mutex_unlock(&all->mutex);
	return serves;
}

void local_version_add_stamp(struct ufs_version *v, uint64_t stamp)
{
	const size_t room = sizeof(v->bytes) - v->len;

	assert(room > 1 + STAMP_DIGITS);
	v->len += (uint8_t)snprintf(v->bytes + v->len, room, "%c%0*" PRIx64,
				    STAMP_SEPARATOR, STAMP_DIGITS, stamp);
}

uint64_t local_version_take_stamp(struct ufs_version *v)
{
	char digits[STAMP_DIGITS + 1] = "";

	if (v->len <= STAMP_DIGITS ||
	    v->bytes[v->len - STAMP_DIGITS - 1] != STAMP_SEPARATOR)
		return 0;
	memcpy(digits, v->bytes + v->len - STAMP_DIGITS, STAMP_DIGITS);
	v->len -= 1 + STAMP_DIGITS;
	return strtoull(digits, NULL, 16);
}
