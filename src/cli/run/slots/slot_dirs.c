/* Lists the slots and their directories. */
#include "cli/run/slots/slot_dirs.h"

#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"

enum { NAME_LEN = SLOT_HASH_LEN + 7 };

static int slot_compare(const void *a, const void *b)
{
	const struct slot_entry *x = a, *y = b;

	return (x->used_ms < y->used_ms) - (x->used_ms > y->used_ms);
}

struct slot_entry *slot_list(const char *root)
{
	struct slot_entry *all = mem_alloc(sizeof(*all));
	DIR *d = opendir(root);
	const struct dirent *e;
	struct stat st;
	size_t n = 0;

	while (d && (e = readdir(d))) {
		if (strlen(e->d_name) != NAME_LEN ||
		    strspn(e->d_name, "0123456789abcdef") != SLOT_HASH_LEN ||
		    fstatat(dirfd(d), e->d_name, &st, 0) < 0)
			continue;
		all = mem_resize(all, n + 2, sizeof(*all));
		all[n++] = (struct slot_entry){
			.dir = mem_printf("%s/%s", root, e->d_name),
			.used_ms = slot_mtime_ms(&st),
		};
	}
	if (d)
		closedir(d);
	all[n].dir = NULL;
	qsort(all, n, sizeof(*all), slot_compare);
	return all;
}

DIR *slot_open_dir(int parent, const char *path)
{
	const int fd = openat(parent, path,
			      O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
	DIR *dir = fd < 0 ? NULL : fdopendir(fd);

	if (!dir && fd >= 0)
		close(fd);
	return dir;
}

const char *slot_next_name(DIR *dir)
{
	const struct dirent *e;

	while (dir && (e = readdir(dir)))
		if (strcmp(e->d_name, ".") != 0 && strcmp(e->d_name, "..") != 0)
			return e->d_name;
	return NULL;
}

unsigned slot_list_subdirs(int parent, const char *path,
			   uint8_t out[SLOT_SUBDIRS])
{
	DIR *dir = slot_open_dir(parent, path);
	const char *name;
	unsigned n = 0;

	while (n < SLOT_SUBDIRS && (name = slot_next_name(dir)))
		if (strspn(name, "0123456789abcdef") == 2 && !name[2])
			out[n++] = (uint8_t)strtoul(name, NULL, 16);
	if (dir)
		closedir(dir);
	return n;
}
