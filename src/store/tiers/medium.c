#include "store/tiers/medium.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#define XFS_TYPE 0x58465342 /* Older kernel headers lack it. */

bool medium_is_memory(int dir_fd)
{
	struct statfs fs;

	return fstatfs(dir_fd, &fs) == 0 &&
	       (fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC);
}

bool medium_suits_direct_reads(int dir_fd)
{
	struct statfs fs;

	return fstatfs(dir_fd, &fs) == 0 &&
	       (fs.f_type == EXT4_SUPER_MAGIC || fs.f_type == XFS_TYPE ||
		fs.f_type == BTRFS_SUPER_MAGIC);
}

/* Returns a number from the queue of the directory's device, or 0. */
static uint64_t medium_queue_value(int dir_fd, const char *name)
{
	char path[80], text[24] = "";
	struct stat st;
	int fd = -1;

	if (fstat(dir_fd, &st) < 0)
		return 0;
	/* A partition has the queue of its disk. */
	for (int up = 0; up < 2 && fd < 0; up++) {
		snprintf(path, sizeof(path), "/sys/dev/block/%u:%u/%squeue/%s",
			 major(st.st_dev), minor(st.st_dev), up ? "../" : "",
			 name);
		fd = open(path, O_RDONLY | O_CLOEXEC);
	}
	if (fd < 0)
		return 0;
	if (read(fd, text, sizeof(text) - 1) < 0)
		text[0] = '\0';
	close(fd);
	return strtoull(text, NULL, 10);
}

uint64_t medium_read_ahead(int dir_fd)
{
	return medium_queue_value(dir_fd, "read_ahead_kb") << 10;
}

enum tier medium_tier(int dir_fd)
{
	if (medium_is_memory(dir_fd))
		return TIER_MEMORY;
	return medium_queue_value(dir_fd, "rotational") ? TIER_HDD : TIER_SSD;
}
