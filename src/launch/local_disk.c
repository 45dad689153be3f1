/* Implements local_disk.h. */

#include "launch/local_disk.h"

#include <errno.h>
#include <libgen.h>
#include <linux/magic.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/process.h"
#include "runtime/network/this_host.h"

/* These outlast a job.  The first of the largest wins. */
static const char *const lasting[] = {
	"/var/tmp", "/tmp",           "/local", "/localscratch",
	"/scratch", "/scratch/local", "/raid",
};

static const struct {
	uint32_t magic;
	enum disk_kind kind;
	const char *name;
} types[] = {
	{ EXT4_SUPER_MAGIC, DISK_LOCAL, "ext4" },
	{ BTRFS_SUPER_MAGIC, DISK_LOCAL, "Btrfs" },
	{ F2FS_SUPER_MAGIC, DISK_LOCAL, "F2FS" },
	{ OVERLAYFS_SUPER_MAGIC, DISK_LOCAL, "overlay" },
	{ 0x58465342, DISK_LOCAL, "XFS" },
	{ 0x2fc12fc1, DISK_LOCAL, "ZFS" },
	{ 0xca451a4e, DISK_LOCAL, "bcachefs" },
	{ ECRYPTFS_SUPER_MAGIC, DISK_LOCAL, "eCryptfs" },
	{ NILFS_SUPER_MAGIC, DISK_LOCAL, "NILFS" },
	{ REISERFS_SUPER_MAGIC, DISK_LOCAL, "ReiserFS" },
	{ 0x3153464a, DISK_LOCAL, "JFS" },
	{ TMPFS_MAGIC, DISK_MEMORY, "tmpfs" },
	{ RAMFS_MAGIC, DISK_MEMORY, "ramfs" },
	{ NFS_SUPER_MAGIC, DISK_NETWORK, "NFS" },
	{ 0x0bd00bd0, DISK_NETWORK, "Lustre" },
	{ 0x47504653, DISK_NETWORK, "GPFS" },
	{ 0x65735546, DISK_NETWORK, "FUSE" },
};

/* Clusters have too many kinds of network file systems to list them all. */
enum disk_kind disk_kind_of(const char *path, const char **type)
{
	char *copy = mem_str(path), *at = copy;
	struct statfs fs = { 0 };
	size_t i = 0;

	while (statfs(at, &fs) < 0 && at[strspn(at, "./")])
		at = dirname(at);
	free(copy);
	while (i < ARRAY_SIZE(types) && types[i].magic != (uint32_t)fs.f_type)
		i++;
	if (type)
		*type = i < ARRAY_SIZE(types) ? types[i].name : "unknown type";
	return i < ARRAY_SIZE(types) ? types[i].kind : DISK_NETWORK;
}

/* Locks may not work between hosts, so each has its own remote directory. */
int local_disk_use(char **dir, const char *parent, struct err *err)
{
	char host[THIS_HOST_SIZE] = "", *path;
	struct stat st;
	int rv;

	if (disk_kind_of(parent, NULL) == DISK_NETWORK)
		this_host_name(NULL, host);
	path = mem_printf("%s/acached-%u%s%s", parent, geteuid(),
			  *host ? "-" : "", host);
	rv = process_make_dir(path, 0700, err);
	if (!rv && (lstat(path, &st) < 0 || !S_ISDIR(st.st_mode) ||
		    st.st_uid != geteuid() || (st.st_mode & 022)))
		rv = err_set(err, -EPERM,
			     "%s is not a directory that only you can write",
			     path);
	*dir = rv ? NULL : realpath(path, NULL);
	if (!rv && !*dir)
		rv = err_set(err, -errno, "%s: %m", path);
	free(path);
	return rv;
}

static char *disk_choose_largest(const char *const *dirs, size_t n,
				 enum disk_kind kind)
{
	uint64_t best_bytes = 0;
	char *best = NULL, *dir;
	struct err ignored;
	struct statfs fs;

	for (size_t i = 0; i < n; i++) {
		if (!dirs[i] || access(dirs[i], W_OK) < 0 ||
		    statfs(dirs[i], &fs) < 0 ||
		    fs.f_blocks * (uint64_t)fs.f_bsize <= best_bytes ||
		    disk_kind_of(dirs[i], NULL) != kind ||
		    local_disk_use(&dir, dirs[i], &ignored))
			continue;
		free(best);
		best = dir;
		best_bytes = fs.f_blocks * (uint64_t)fs.f_bsize;
	}
	return best;
}

int local_disk_choose(char **dir, struct err *err)
{
	const char *const others[] = { getenv("SLURM_TMPDIR"), getenv("TMPDIR"),
				       "/dev/shm" };

	for (enum disk_kind kind = DISK_LOCAL; kind != DISK_NETWORK; kind++) {
		*dir = disk_choose_largest(lasting, ARRAY_SIZE(lasting), kind);
		if (!*dir)
			*dir = disk_choose_largest(others, ARRAY_SIZE(others),
						   kind);
		if (*dir)
			return 0;
	}
	return err_set(err, -ENOENT,
		       "neither /var/tmp, /tmp nor $TMPDIR is a writable local "
		       "disk");
}
