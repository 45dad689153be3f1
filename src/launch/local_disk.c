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
#include "launch/disk_table.h"
#include "launch/process.h"
#include "runtime/config/textfile.h"
#include "runtime/network/this_host.h"
#include "runtime/system/id_map.h"

/* These outlast a job.  The first of the largest wins. */
static const char *const lasting[] = {
	"/var/tmp", "/tmp",           "/local", "/localscratch",
	"/scratch", "/scratch/local", "/raid",
};

#define FALLBACKS    getenv("SLURM_TMPDIR"), getenv("TMPDIR"), "/dev/shm"
#define DEFAULTS_MAX (ARRAY_SIZE(lasting) + 3)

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

static bool disk_dir_is_private(const char *path)
{
	struct stat st;

	return lstat(path, &st) == 0 && S_ISDIR(st.st_mode) &&
	       st.st_uid == geteuid() && !(st.st_mode & 022);
}

/* Locks may not work between hosts, so each has its own remote directory. */
static char *disk_dir_of(const char *parent, uint32_t uid)
{
	char host[THIS_HOST_SIZE] = "";

	if (disk_kind_of(parent, NULL) == DISK_NETWORK)
		this_host_name(NULL, host);
	return mem_printf("%s/acached-%u%s%s", parent, uid, *host ? "-" : "",
			  host);
}

char *local_disk_former(const char *dir)
{
	char *parent, *former;

	if (id_map_account() == geteuid())
		return NULL;
	parent = mem_strn(dir, (size_t)(strrchr(dir, '/') - dir) + 1);
	former = disk_dir_of(parent, 0);
	free(parent);
	if (disk_dir_is_private(former))
		return former;
	free(former);
	return NULL;
}

int local_disk_use(char **dir, const char *parent, struct err *err)
{
	char *path = disk_dir_of(parent, id_map_account());
	int rv = process_make_dir(path, 0700, err);

	if (!rv && !disk_dir_is_private(path))
		rv = err_set(err, -EPERM,
			     "%s is not a directory that only you can write",
			     path);
	*dir = rv ? NULL : realpath(path, NULL);
	if (!rv && !*dir)
		rv = err_set(err, -errno, "%s: %m", path);
	free(path);
	return rv;
}

/* Returns the new end of the list. */
static char **disk_list_existing(char **end, const char *const *dirs, size_t n,
				 uint32_t uid)
{
	for (size_t i = 0; i < n; i++) {
		char *parent = dirs[i] ? disk_table_resolve(dirs[i]) : NULL;
		char *dir = parent ? mem_printf("%s/acached-%u", parent, uid)
				   : NULL;

		if (dir && disk_dir_is_private(dir))
			*end++ = dir;
		else
			free(dir);
		free(parent);
	}
	return end;
}

static char **disk_list_defaults(char **end, uint32_t uid)
{
	const char *const others[] = { FALLBACKS };

	end = disk_list_existing(end, lasting, ARRAY_SIZE(lasting), uid);
	return disk_list_existing(end, others, ARRAY_SIZE(others), uid);
}

char **local_disk_list_defaults(void)
{
	char **all = mem_array(2 * DEFAULTS_MAX + 1, sizeof(*all));
	char **end = disk_list_defaults(all, id_map_account());

	if (id_map_account() != geteuid())
		disk_list_defaults(end, 0);
	return all;
}

/* Up to release 0.8.0, a remapped root passed over a disk on which another
 * account had acached-0.  It stays where it went, since leftovers cannot be
 * renamed to another disk. */
static bool disk_was_passed_over(const char *parent)
{
	char *former[DEFAULTS_MAX], **end = former, *dir;
	bool was;

	if (id_map_account() == geteuid())
		return false;
	dir = disk_dir_of(parent, 0);
	if (access(dir, F_OK) == 0 && !disk_dir_is_private(dir))
		end = disk_list_defaults(former, 0);
	was = end != former;
	while (end != former)
		free(*--end);
	free(dir);
	return was;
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
		    disk_was_passed_over(dirs[i]) ||
		    local_disk_use(&dir, dirs[i], &ignored))
			continue;
		free(best);
		best = dir;
		best_bytes = fs.f_blocks * (uint64_t)fs.f_bsize;
	}
	return best;
}

static int disk_choose_default(char **dir, struct err *err)
{
	const char *const others[] = { FALLBACKS };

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

/* A task of a job has not cleaned its environment, which its command gets. */
static char *disk_variable_value(void)
{
	const char *raw = getenv(LOCAL_DISK_VARIABLE);
	char *copy = mem_str(raw ? raw : "");
	char *value = mem_str(textfile_unquote(copy));

	free(copy);
	return value;
}

/* A relative path would hide leftovers from a job that starts elsewhere. */
int local_disk_from_variable(char **parent, struct err *err)
{
	char *value = disk_variable_value();
	const char *home = getenv("HOME");
	int rv = 0;

	*parent = NULL;
	if (*value == '/')
		*parent = mem_str(value);
	else if (*value == '~' && (!value[1] || value[1] == '/') && home &&
		 *home == '/')
		*parent = mem_printf("%s%s", home, value + 1);
	else if (*value)
		rv = err_set(err, -EINVAL,
			     LOCAL_DISK_VARIABLE
			     "=%s is relative, so your jobs "
			     "would not share it; set it to an absolute path",
			     value);
	free(value);
	return rv;
}

int local_disk_choose(char **dir, struct err *err)
{
	char *parent;
	int rv = local_disk_from_variable(&parent, err);

	*dir = NULL;
	if (!parent)
		return rv ? rv : disk_choose_default(dir, err);
	rv = local_disk_use(dir, parent, err);
	free(parent);
	return rv ? err_wrap(err, rv, LOCAL_DISK_VARIABLE) : 0;
}
