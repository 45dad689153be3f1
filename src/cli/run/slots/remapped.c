/* Implements remapped.h. */
#include "cli/run/slots/remapped.h"

#include <errno.h>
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

int remapped_mark(const struct slot *slot)
{
	return remapped_is_us() ? io_replace_file(slot->dir, MARKER, "\n", 1)
				: 0;
}

bool remapped_fits(const struct slot *slot)
{
	return slot_has(slot, MARKER) == remapped_is_us();
}

void remapped_start_run(const struct slot *slot, bool resumes)
{
	id_map_set_foreign(resumes && remapped_is_us() && !remapped_fits(slot));
}

static int remapped_move(const char *path, const char *root)
{
	char *to = mem_printf("%s%s", root, strrchr(path, '/'));
	const int rv = rename(path, to) ? -errno : 0;

	if (!rv) {
		io_sync_directory_of(to);
		io_sync_directory_of(path);
	}
	free(to);
	return rv;
}

/* No collector visits the former directory, so nothing may stay in it. */
static void remapped_adopt_pool(const char *former, const char *root)
{
	char *pool = mem_printf("%s/" POOL_NAME, former);
	char *spare = mem_printf("%s/former-pool", root);

	if (remapped_move(pool, root) < 0 && rename(pool, spare) == 0)
		trash_put(spare, "", 0);
	trash_empty(former, SIZE_MAX);
	free(spare);
	free(pool);
}

int remapped_adopt(const char *root)
{
	char *former = local_disk_former(root);
	struct slot_entry *all = former ? slot_list(former) : NULL;
	bool has_all = true;
	struct slot slot;
	int rv = 0;

	for (const struct slot_entry *e = all; e && e->dir; e++) {
		int code = -EBUSY;

		if (slot_lock(&slot, e->dir)) {
			remapped_mark(&slot);
			code = remapped_move(e->dir, root);
			if (code && slot_has(&slot, SLOT_MARKER))
				rv = code;
		}
		has_all &= !code;
		slot_unlock(&slot);
		free(e->dir);
	}
	if (former && has_all)
		remapped_adopt_pool(former, root);
	free(all);
	free(former);
	return rv;
}
