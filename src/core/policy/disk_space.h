/*
 * The disk space that a cache directory charges for its files.
 *
 * A store counts with these figures, and the master estimates a pin with them.
 */
#pragma once

#include <stdint.h>

#define DISK_UNIT UINT64_C(4096) /* bytes: files take whole ones */
#define INODE_SHARE \
	UINT64_C(512) /* bytes of inode and name that st_blocks leaves out */
#define N_SUBDIRS 256

/* The most bytes that the extents of a file of `pages` pages take.  In ext4, a
 * few lie in the inode and the others in blocks.  A file has the most extents
 * when every second page is present. */
static inline uint64_t disk_space_of_extents(uint64_t pages)
{
	constexpr uint64_t IN_INODE = 4;
	constexpr uint64_t PER_BLOCK = 340;
	const uint64_t extents = (pages + 1) / 2;

	return extents <= IN_INODE ? 0 : (1 + extents / PER_BLOCK) * DISK_UNIT;
}
