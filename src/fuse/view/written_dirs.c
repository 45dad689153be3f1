/* Implements written_dirs.h. */
#include "fuse/view/written_dirs.h"

void written_dirs_add(struct written_dirs *w, uint64_t dir)
{
	map_put(&w->recent, dir, w);
	if (w->recent.used < WRITTEN_DIRS_KEPT)
		return;
	map_close(&w->older);
	w->older = w->recent;
	map_init(&w->recent);
}

bool written_dirs_has(const struct written_dirs *w, uint64_t dir)
{
	return map_get(&w->recent, dir) || map_get(&w->older, dir);
}
