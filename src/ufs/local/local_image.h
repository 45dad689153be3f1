/*
 * Tells file system images apart.  They are often built with fixed times, so
 * two images can give the same inode number, size and times to different bytes.
 *
 * A *stamp* identifies an image's file, or else one mounting of it, on one
 * host. It is appended to the versions of the image's files.  The image that
 * the storage had at first is the exception: its versions stay plain, as older
 * releases expect them.
 *
 * Any thread; the calls may block.
 */
#pragma once

#include "base/map.h"
#include "ufs/local/mount_watch.h"
#include "ufs/ufs.h"

struct local_images {
	struct mount_watch *watch;
	bool may_write; /* Writes compare versions without stamps. */
	struct mutex mutex;
	/* Protected by the mutex.  The values are allocated. */
	uint64_t epoch;
	struct map by_device; /* struct device_stamp, in that epoch */
	struct map partners;  /* our uint64_t for each wanted stamp */
	struct map attached;  /* a uint64_t time for each attachment */
};

void local_images_init(struct local_images *all, struct mount_watch *watch,
		       bool may_write);
void local_images_close(struct local_images *all);

/* Returns 0 unless the device is an image.  The caller has a descriptor on it,
 * so that it cannot be swapped meanwhile. */
uint64_t local_image_stamp(struct local_images *all, dev_t dev);

/* Whether the image `own` may serve a version that has the stamp `wanted`. */
bool local_image_serves(struct local_images *all, uint64_t own,
			uint64_t wanted);

void local_version_add_stamp(struct ufs_version *v, uint64_t stamp);
/* Removes the stamp and returns it, or returns 0. */
uint64_t local_version_take_stamp(struct ufs_version *v);
