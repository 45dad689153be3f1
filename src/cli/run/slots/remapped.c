/* Implements remapped.h. */
#include "cli/run/slots/remapped.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/run/slots/trash.h"
#include "launch/local_disk.h"
#include "runtime/system/id_map.h"
#include "runtime/system/io.h"
#include "store/pool/pool.h"

#define MARKER "remapped"

static bool remapped_is_us(void)
{
	return id_map_account() != geteuid();
}

void remapped_mark(const struct slot *slot)
{
	if (remapped_is_us())
		slot_write_text(slot, MARKER, "\n");
}

bool remapped_fits(const struct slot *slot)
{
	return slot_has(slot, MARKER) == remapped_is_us();
}

static bool remapped_move(const char *path, const char *root)
{
	char *to = mem_printf("%s%s", root, strrchr(path, '/'));
	const bool has_moved = rename(path, to) == 0;

	if (has_moved) {
		io_sync_directory_of(to);
		io_sync_directory_of(path);
	}
	free(to);
	return has_moved;
}

/* No collector visits the former directory, so nothing may stay in it. */
static void remapped_adopt_pool(const char *former, const char *root)
{
	char *pool = mem_printf("%s/" POOL_NAME, former);
	char *spare = mem_printf("%s/former-pool", root);

	if (!remapped_move(pool, root) && rename(pool, spare) == 0)
		trash_put(spare, "", 0);
	trash_empty(former, SIZE_MAX);
	free(spare);
	free(pool);
}

void remapped_adopt(const char *root)
{
	char *former = local_disk_former(root);
	struct slot_entry *all = former ? slot_list(former) : NULL;
	bool has_all = true;
	struct slot slot;

	for (const struct slot_entry *e = all; e && e->dir; e++) {
		const bool is_idle = slot_lock(&slot, e->dir);

		if (is_idle)
			remapped_mark(&slot);
		has_all &= is_idle && remapped_move(e->dir, root);
		slot_unlock(&slot);
		free(e->dir);
	}
	if (former && has_all)
		remapped_adopt_pool(former, root);
	free(all);
	free(former);
}
