/* Implements mount_volume.h. */
#include "ufs/local/mount_volume.h"

#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "base/crc64nvme.h"

/* Continues `sum` with a slash and each name of `path`. */
static uint64_t volume_hash_path(uint64_t sum, const char *path)
{
	while (*(path += strspn(path, "/"))) {
		const size_t len = strcspn(path, "/");

		sum = crc64nvme(crc64nvme(sum, "/", 1), path, len);
		path += len;
	}
	return sum;
}

/* Hashes only what stays when the same file system is mounted again.  A server
 * may then have another address, and a disk another name.  The f_fsid of other
 * types is 0, or is made from the device number.  An export counts with the
 * root's whole path in it, whichever of its directories is mounted. */
uint64_t mount_volume(int fd, const struct mountinfo_entry *m,
		      const char *below)
{
	/* Recorded hashes have the options in place of an empty source. */
	const char *source = *m->source ? m->source : m->fs_options;
	const char *colon = strrchr(source, ':');
	const char *export = colon ? colon + 1 : source;
	const bool is_nfs = strncmp(m->type, "nfs", 3) == 0;
	const uint64_t sum =
		crc64nvme(0, m->type, is_nfs ? 3 : strlen(m->type));
	struct statfs fs;
	struct statx x;

	if ((strncmp(m->type, "ext", 3) == 0 || strcmp(m->type, "btrfs") == 0 ||
	     strcmp(m->type, "tmpfs") == 0) &&
	    fstatfs(fd, &fs) == 0)
		return crc64nvme(0, &fs.f_fsid, sizeof(fs.f_fsid));
	if (strcmp(m->type, "xfs") == 0 &&
	    statx(fd, "", AT_EMPTY_PATH, STATX_BTIME, &x) == 0 &&
	    (x.stx_mask & STATX_BTIME))
		return crc64nvme(sum, &x.stx_btime, sizeof(x.stx_btime));
	if (strncmp(export, "/dev/", strlen("/dev/")) == 0)
		return sum;
	return volume_hash_path(
		volume_hash_path(volume_hash_path(sum, export), m->root),
		below ? below : "");
}
