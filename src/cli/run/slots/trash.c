/* Implements trash.h. */
#include "cli/run/slots/trash.h"

#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/slots/slot_dirs.h"

#define PREFIX "trash-" /* The time of use and the inode number follow. */

struct removal {
	dev_t device;
	uint64_t used_ms;
	size_t left;
};

/* NOLINTNEXTLINE(misc-no-recursion): a slot has few levels. */
static void trash_remove(struct removal *r, int parent, const char *name)
{
	const struct timespec times[2] = {
		{ .tv_nsec = UTIME_OMIT },
		{ (time_t)(r->used_ms / 1000),
		  (long)(r->used_ms % 1000) * 1000000 },
	};
	const char *child;
	struct stat st;
	DIR *dir;

	if (fstatat(parent, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return;
	if (!S_ISDIR(st.st_mode)) {
		if (st.st_nlink > 1 && slot_mtime_ms(&st) < r->used_ms)
			utimensat(parent, name, times, AT_SYMLINK_NOFOLLOW);
		r->left -= unlinkat(parent, name, 0) == 0;
		return;
	}
	dir = st.st_dev == r->device ? slot_open_dir(parent, name) : NULL;
	if (!dir)
		return;
	while (r->left && (child = slot_next_name(dir)))
		trash_remove(r, dirfd(dir), child);
	closedir(dir);
	if (r->left)
		r->left -= unlinkat(parent, name, AT_REMOVEDIR) == 0;
}

void trash_put(const char *slot, const char *below, uint64_t used_ms)
{
	char *from = mem_printf("%s%s", slot, below), *to;
	struct stat st;

	if (lstat(from, &st) == 0) {
		struct removal r = { st.st_dev, used_ms, SIZE_MAX };

		to = mem_printf("%.*s/" PREFIX "%" PRIu64 ".%ju",
				(int)(strrchr(slot, '/') - slot), slot, used_ms,
				(uintmax_t)st.st_ino);
		/* A full disk may have no room for the new name. */
		if (rename(from, to) < 0)
			trash_remove(&r, AT_FDCWD, from);
		free(to);
	}
	free(from);
}

size_t trash_empty(const char *root, size_t most)
{
	DIR *dir = slot_open_dir(AT_FDCWD, root);
	struct removal r = { .left = most };
	const char *name;
	struct stat st;

	if (!dir)
		return 0;
	if (fstat(dirfd(dir), &st) == 0)
		r.device = st.st_dev;
	while (r.left && (name = slot_next_name(dir))) {
		if (strncmp(name, PREFIX, strlen(PREFIX)) != 0)
			continue;
		r.used_ms = strtoull(name + strlen(PREFIX), NULL, 10);
		trash_remove(&r, dirfd(dir), name);
	}
	closedir(dir);
	return most - r.left;
}
