/* Implements pool_list.h. */

#include "store/pool/pool_list.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "base/map.h"
#include "base/mem.h"
#include "store/pool/pool.h"

/* Attributes of the pool's directory. */
#define FIRST_USER  "user.first"
#define SECOND_USER "user.second"

static void pool_list_add(struct pool_list *list, uint32_t tag, uint32_t pages)
{
	if (!pages || list->n == POOL_LIST_MAX)
		return;
	if (list->n == list->room) {
		list->room = 2 * list->room + 64;
		list->blocks = mem_resize(list->blocks, list->room,
					  sizeof(*list->blocks));
	}
	list->blocks[list->n++] = (uint64_t)tag << 32 | pages;
}

/* Adds the blocks for which the file `name` has checksums. */
static void pool_list_large(struct pool_list *list, int dir, const char *name,
			    struct pool_key key)
{
	const int fd = openat(dir, name,
			      O_RDONLY | O_CLOEXEC | O_NOATIME | O_NOFOLLOW |
				      O_NONBLOCK);
	uint64_t block = 0, in_block = 0;
	uint32_t words[4096], pages = 0;
	ssize_t got;

	if (fd < 0)
		return;
	do {
		got = read(fd, words, sizeof(words));
		for (ssize_t i = 0; i < got / (ssize_t)sizeof(*words); i++) {
			pages += words[i] != 0;
			in_block += POOL_PAGE;
			if (in_block < list->block_size)
				continue;
			pool_list_add(list, pool_tag(key, block++), pages);
			in_block = pages = 0;
		}
	} while (got == sizeof(words));
	pool_list_add(list, pool_tag(key, block), pages);
	close(fd);
}

static void pool_list_alias(struct pool_list *list, int pool,
			    struct pool_key key)
{
	struct pool_key target;
	char sums[POOL_PATH];
	struct stat st;

	if (!pool_resolve(pool, key, &target))
		return;
	pool_key_path(target, POOL_SUMS, sums);
	if (fstatat(pool, sums, &st, 0) == 0)
		pool_list_large(list, pool, sums, key);
	else
		pool_list_add(list, pool_tag(key, 0), 1);
}

static void pool_list_names(int pool, DIR *dir, unsigned subdir,
			    struct pool_list *list)
{
	struct pool_list files = { 0 };
	const struct dirent *entry;
	struct pool_key key;
	const char *suffix;
	struct map large; /* the tags of their first blocks */

	map_init(&large);
	while ((entry = readdir(dir))) {
		list->names++;
		suffix = pool_key_parse(subdir, entry->d_name, &key);
		if (!suffix || pool_key_prefix(key) < list->first ||
		    pool_key_prefix(key) > list->last)
			continue;
		if (!*suffix) {
			pool_list_add(&files, pool_tag(key, 0), 1);
		} else if (strcmp(suffix, POOL_SUMS) == 0) {
			map_put(&large, pool_tag(key, 0), list);
			pool_list_large(list, dirfd(dir), entry->d_name, key);
		} else if (strcmp(suffix, POOL_ALIAS) == 0) {
			pool_list_alias(list, pool, key);
		}
	}
	for (size_t i = 0; i < files.n; i++)
		if (!map_get(&large, files.blocks[i] >> 32))
			pool_list_add(list, (uint32_t)(files.blocks[i] >> 32),
				      1);
	map_close(&large);
	free(files.blocks);
}

void pool_list_subdir(int pool, unsigned subdir, struct pool_list *list)
{
	char name[16];
	DIR *dir;
	int fd;

	snprintf(name, sizeof(name), "%02x", subdir);
	fd = openat(pool, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOATIME);
	if (fd < 0)
		return;
	dir = fdopendir(fd);
	if (!dir) {
		close(fd);
		return;
	}
	pool_list_names(pool, dir, subdir, list);
	closedir(dir);
}

bool pool_note_user(int pool)
{
	if (fsetxattr(pool, FIRST_USER, "", 1, XATTR_CREATE) == 0)
		return true;
	(void)fsetxattr(pool, SECOND_USER, "", 1, XATTR_CREATE);
	return false;
}

bool pool_had_second_user(int pool)
{
	return fgetxattr(pool, SECOND_USER, NULL, 0) >= 0;
}
