#include "core/policy/evictor.h"

#include <string.h>

#include "base/crc32c.h"

const struct evictor_ops *evictor_find(const char *name)
{
	static const struct evictor_ops *const all[] = { &evictor_retain,
							 &evictor_lru };
	size_t i;

	for (i = 0; i < ARRAY_SIZE(all); i++)
		if (strcmp(all[i]->name, name) == 0)
			return all[i];
	return NULL;
}

/* In a deeper path, the last hash stands for all remaining directories. */
struct evict_place evict_place_of(const char *path)
{
	struct evict_place place = { 0 };
	const char *slash;
	uint32_t hash = 0;
	unsigned depth = 0;

	for (; (slash = strchr(path, '/')); path = slash + 1) {
		if (slash == path)
			continue;
		hash = crc32c(hash, path, (size_t)(slash - path) + 1);
		place.dirs[depth] = hash ? hash : 1;
		depth += depth < EVICT_DEPTH - 1;
	}
	return place;
}
