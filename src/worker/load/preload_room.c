/* Implements preload_room.h. */

#include <assert.h>

#include "worker/load/loads.h"

#define VALID_MS 20

/* With a file's overhead on disk, and a margin for the misses of readers, which
 * take space while the fetch is in flight. */
static uint64_t size_of(uint64_t len)
{
	return len + len / 4 + 8192;
}

bool preload_room_has(struct loads *loads, const struct store_rules *rules,
		      uint64_t len)
{
	struct preload_room *room = &loads->room;
	const uint64_t now_ms = loop_now_ms(loads->loop);

	if (rules->never)
		return false;
	if (now_ms >= room->until_ms || room->group != rules->group) {
		room->bytes = store_preload_room(loads->store, rules);
		room->group = rules->group;
		room->until_ms = now_ms + VALID_MS;
	}
	return room->reserved + size_of(len) <= room->bytes;
}

uint64_t preload_room_reserve(struct loads *loads,
			      const struct store_rules *rules, uint64_t len)
{
	if (!preload_room_has(loads, rules, len))
		return 0;
	loads->room.reserved += size_of(len);
	return size_of(len);
}

void preload_room_release(struct loads *loads, uint64_t size)
{
	struct preload_room *room = &loads->room;

	assert(room->reserved >= size);
	room->reserved -= size;
	room->bytes -= size < room->bytes ? size : room->bytes;
}
