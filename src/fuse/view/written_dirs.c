/* Implements written_dirs.h. */
#include "fuse/view/written_dirs.h"

#include <assert.h>

void written_dirs_set(struct written_dirs *w, uint64_t dir, enum written how)
{
	assert(how != WRITTEN_NOT);
	map_put(&w->recent, dir, (void *)(uintptr_t)how);
	if (w->recent.used < WRITTEN_DIRS_KEPT)
		return;
	map_close(&w->older);
	w->older = w->recent;
	map_init(&w->recent);
}

enum written written_dirs_get(const struct written_dirs *w, uint64_t dir)
{
	const void *how = map_get(&w->recent, dir);

	return (enum written)(uintptr_t)(how ? how : map_get(&w->older, dir));
}
