/* Implements own_mounts.h. */
#include "cli/own_mounts.h"

#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/own_slots.h"

/* ---- one mount ---- */

/* Only a mount has no command. */
bool own_mount_read(struct own_mount *m, const char *dir)
{
	json_t *job = own_slot_describe(dir);
	const char *storage, *folder;

	*m = (struct own_mount){ 0 };
	if (job && !json_unpack(job, "{s:n, s:[s], s:s}", "command", "storages",
				&storage, "folder", &folder)) {
		m->dir = mem_str(dir);
		m->folder = mem_str(folder);
		m->storage = mem_str(storage);
		m->writable = json_array_size(json_object_get(job, "writable"));
		m->persist_ms = (uint64_t)json_integer_value(
			json_object_get(job, "persist_timeout_ms"));
	}
	json_decref(job);
	return m->dir != NULL;
}

bool own_mount_of_cluster(struct own_mount *m, const struct cli *cli)
{
	char *dir = cli->cluster ? own_slot_of_masters(cli->cluster) : NULL;
	const bool is = dir && own_mount_read(m, dir);

	free(dir);
	return is;
}

void own_mount_close(struct own_mount *m)
{
	free(m->dir);
	free(m->folder);
	free(m->storage);
}

/* ---- all mounts ---- */

static int own_mount_compare(const void *a, const void *b)
{
	const struct own_mount *x = a, *y = b;

	return strcmp(x->folder, y->folder);
}

void own_mounts_add(struct own_mounts *all, const char *dir)
{
	struct stat st, known;
	struct own_mount m;

	if (!own_slot_is_trusted(dir) || stat(dir, &st) < 0)
		return;
	for (size_t i = 0; i < all->n; i++)
		if (stat(all->at[i].dir, &known) == 0 &&
		    known.st_dev == st.st_dev && known.st_ino == st.st_ino)
			return;
	if (!own_mount_read(&m, dir))
		return;
	all->at = mem_resize(all->at, all->n + 1, sizeof(m));
	all->at[all->n++] = m;
	qsort(all->at, all->n, sizeof(m), own_mount_compare);
}

static void own_mounts_on_slot(void *all, const char *dir)
{
	own_mounts_add(all, dir);
}

void own_mounts_find(struct own_mounts *all)
{
	own_slots_each(own_mounts_on_slot, all);
}

void own_mounts_close(struct own_mounts *all)
{
	while (all->n)
		own_mount_close(&all->at[--all->n]);
	free(all->at);
}
