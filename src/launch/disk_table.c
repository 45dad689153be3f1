/* Implements disk_table.h. */

#include "launch/disk_table.h"

#include <fnmatch.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/size.h"
#include "launch/local_disk.h"
#include "runtime/system/mountinfo.h"

#define DISK_TYPES "@(ext[234]|xfs|btrfs|f2fs|zfs|bcachefs|jfs|nilfs2|reiserfs)"
#define HARMLESS_TYPES  "@(overlay|?(dev)tmpfs|ramfs|rootfs|squashfs|erofs)"
#define NETWORK_DEVICES "/dev/@(nbd|rbd|drbd)*"

enum { LINKS_MAX = 40 };

struct disk_mount {
	char *point, *source;
	enum { MOUNT_DISK, MOUNT_HARMLESS, MOUNT_MAY_HANG } kind;
};

struct disk_table {
	struct disk_mount *at;
	size_t n;
};

static bool matches(const char *pattern, const char *text)
{
	return fnmatch(pattern, text, FNM_EXTMATCH) == 0;
}

static struct disk_table disk_table_read(void)
{
	struct disk_table t = { 0 };
	struct mountinfo all;

	mountinfo_read(&all, MOUNTINFO_OWN);
	mountinfo_each (e, &all) {
		struct disk_mount m = { mem_str(e->point), mem_str(e->source),
					MOUNT_MAY_HANG };

		if (matches(DISK_TYPES, e->type) &&
		    !matches(NETWORK_DEVICES, e->source))
			m.kind = MOUNT_DISK;
		else if (matches(HARMLESS_TYPES, e->type))
			m.kind = MOUNT_HARMLESS;
		t.at = mem_resize(t.at, t.n + 1, sizeof(m));
		t.at[t.n++] = m;
	}
	mountinfo_close(&all);
	return t;
}

static void disk_table_close(struct disk_table *t)
{
	for (size_t i = 0; i < t->n; i++) {
		free(t->at[i].point);
		free(t->at[i].source);
	}
	free(t->at);
}

/* ---- paths ---- */

/* The last mount at a point covers the others. */
static bool disk_table_may_hang(const struct disk_table *t, const char *point)
{
	for (size_t i = t->n; i-- > 0;)
		if (strcmp(t->at[i].point, point) == 0)
			return t->at[i].kind == MOUNT_MAY_HANG;
	return false;
}

/* Extends `done`, which is empty for the root, by one name of `path` at a time.
 * The root's file system needs no check, since nothing runs without it. */
static bool disk_table_walk(const struct disk_table *t, char done[PATH_MAX],
			    const char *path)
{
	char *all = mem_str(path), *rest = all, target[PATH_MAX];
	unsigned links = 0;
	bool ok = *path == '/' && t->n;

	*done = '\0';
	while (ok && rest) {
		const char *name = strsep(&rest, "/");
		const size_t len = strlen(done);
		ssize_t n;

		if (strcmp(name, "..") == 0 && len)
			*strrchr(done, '/') = '\0';
		if (matches("?(.|..)", name))
			continue;
		ok = (size_t)snprintf(done + len, PATH_MAX - len, "/%s", name) <
			     PATH_MAX - len &&
		     !disk_table_may_hang(t, done);
		n = ok ? readlink(done, target, sizeof(target)) : -1;
		if (n <= 0)
			continue;
		ok = ++links <= LINKS_MAX;
		done[*target == '/' ? 0 : len] = '\0';
		rest = mem_printf("%.*s/%s", (int)n, target, rest ? rest : "");
		free(all);
		all = rest;
	}
	free(all);
	if (!*done)
		snprintf(done, PATH_MAX, "/");
	return ok && access(done, F_OK) == 0;
}

char *disk_table_resolve(const char *path)
{
	struct disk_table t = disk_table_read();
	char done[PATH_MAX];
	const bool ok = disk_table_walk(&t, done, path);

	disk_table_close(&t);
	return ok ? mem_str(done) : NULL;
}

/* ---- disks ---- */

struct disk_facts {
	uint64_t size, free;
	dev_t device;
	bool is_dir;
};

/* All are 0 after an error. */
static struct disk_facts disk_measure(const char *path)
{
	struct statfs fs;
	struct stat st;

	if (statfs(path, &fs) < 0 || stat(path, &st) < 0)
		return (struct disk_facts){ 0 };
	return (struct disk_facts){ fs.f_blocks * (uint64_t)fs.f_bsize,
				    fs.f_bavail * (uint64_t)fs.f_bsize,
				    st.st_dev, S_ISDIR(st.st_mode) };
}

/* A later mount may have covered the disk. */
static struct disk_facts disk_table_measure(const struct disk_table *t,
					    const struct disk_mount *m)
{
	char path[PATH_MAX];

	if (m->kind != MOUNT_DISK || !disk_table_walk(t, path, m->point) ||
	    disk_kind_of(path, NULL) != DISK_LOCAL)
		return (struct disk_facts){ 0 };
	return disk_measure(path);
}

/* The top of a disk often belongs to root, and has directories for users. */
static char *disk_table_find_writable(const struct disk_table *t,
				      const char *point, dev_t device)
{
	const char *const names[] = { "", getenv("USER"), "scratch", "tmp" };
	char dir[PATH_MAX];

	for (size_t i = 0; i < ARRAY_SIZE(names); i++) {
		char *path =
			mem_printf("%s/%s", point, names[i] ? names[i] : "");
		struct disk_facts found = { 0 };

		if (disk_table_walk(t, dir, path))
			found = disk_measure(dir);
		free(path);
		if (found.is_dir && found.device == device &&
		    strcmp(dir, "/") != 0 && access(dir, W_OK | X_OK) == 0)
			return mem_str(dir);
	}
	return NULL;
}

char *disk_table_advise_larger(const char *dir, unsigned factor)
{
	const struct disk_facts own = disk_measure(dir);
	struct disk_table t = disk_table_read();
	uint64_t to_beat = own.size * factor;
	char *advice = NULL, *place, size[32], own_size[32];

	text_size(own_size, sizeof(own_size), own.size);
	for (size_t i = 0; own.size && i < t.n; i++) {
		const struct disk_facts d = disk_table_measure(&t, &t.at[i]);

		if (d.size <= to_beat || d.free <= own.free ||
		    d.device == own.device)
			continue;
		place = disk_table_find_writable(&t, t.at[i].point, d.device);
		if (!place)
			continue;
		to_beat = d.size;
		text_size(size, sizeof(size), d.size);
		free(advice);
		advice = mem_printf(
			"%s is on a larger local disk (%s instead of %s). To "
			"use "
			"it, give it as --cache-dir, or in " LOCAL_DISK_VARIABLE
			" for all your jobs. Stopping a cloud instance erases "
			"its local disks, with any leftover writes that are "
			"not yet persisted",
			place, size, own_size);
		free(place);
	}
	disk_table_close(&t);
	return advice;
}

/* Btrfs and overlayfs have no device of their own.  An overlay has the size of
 * its disk, from which a container also gets files such as /etc/hosts. */
dev_t disk_table_device(const char *dir)
{
	const struct disk_facts own = disk_measure(dir);
	char source[PATH_MAX];
	struct disk_table t;
	dev_t device = 0;
	struct stat st;

	if (major(own.device) || !own.size)
		return own.device;
	t = disk_table_read();
	for (size_t i = 0; i < t.n && !device; i++) {
		const struct disk_facts d = disk_table_measure(&t, &t.at[i]);

		if (d.size != own.size)
			continue;
		if (major(d.device))
			device = d.device;
		else if (disk_table_walk(&t, source, t.at[i].source) &&
			 stat(source, &st) == 0)
			device = st.st_rdev;
	}
	disk_table_close(&t);
	return device;
}
