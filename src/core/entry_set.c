/* Keeps one byte of each entry's incarnation, by inode slot (entry_set.h). */
#include "core/entry_set.h"

#include <stdlib.h>

#include "base/mem.h"

enum { PAGE_SLOTS = 256 };

static uint8_t entry_tag(uint64_t id)
{
	return (uint8_t)(1 + (id >> 48) % UINT8_MAX);
}

bool entry_set_add(struct entry_set *s, uint64_t id)
{
	uint8_t *page = map_get(&s->pages, (uint32_t)id / PAGE_SLOTS);

	if (!page) {
		page = mem_alloc(PAGE_SLOTS);
		map_put(&s->pages, (uint32_t)id / PAGE_SLOTS, page);
	}
	if (page[id % PAGE_SLOTS] == entry_tag(id))
		return false;
	page[id % PAGE_SLOTS] = entry_tag(id);
	return true;
}

bool entry_set_has(const struct entry_set *s, uint64_t id)
{
	const uint8_t *page = map_get(&s->pages, (uint32_t)id / PAGE_SLOTS);

	return page && page[id % PAGE_SLOTS] == entry_tag(id);
}

void entry_set_clear(struct entry_set *s)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&s->pages, &at)))
		free(slot->value);
	map_close(&s->pages);
	map_init(&s->pages);
}
