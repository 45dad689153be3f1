/* The table of last uses (last_use.h).  An element has the flags in its low
 * bits.  Above them is the second of the term by whose end the use had
 * happened, counted from 1. */

#include "master/metadata/last_use.h"

#include <stdlib.h>

#include "base/mem.h"

enum { FLAG_BITS = 8, FLAGS = (1 << FLAG_BITS) - 1, PART_SLOTS = 1 << 14 };

struct use_part {
	uint32_t seconds[PART_SLOTS];
	uint8_t flags[PART_SLOTS];
};

void last_use_init(struct last_use *u, struct loop *loop)
{
	*u = (struct last_use){ .loop = loop, .began_ms = loop_now_ms(loop) };
}

void last_use_close(struct last_use *u)
{
	for (size_t i = 0; i < u->n_parts; i++)
		free(u->parts[i]);
	free(u->parts);
}

static uint64_t element_get(const struct last_use *u, uint64_t id)
{
	const size_t part = (uint32_t)id / PART_SLOTS;
	const struct use_part *p = part < u->n_parts ? u->parts[part] : NULL;
	const size_t i = id % PART_SLOTS;

	return p ? (uint64_t)p->seconds[i] << FLAG_BITS | p->flags[i] : 0;
}

static void element_put(struct last_use *u, uint64_t id, uint64_t value)
{
	const size_t part = (uint32_t)id / PART_SLOTS;

	if (element_get(u, id) == value)
		return;
	if (part >= u->n_parts)
		u->parts = mem_resize(u->parts, part + 1, sizeof(void *));
	while (u->n_parts <= part)
		u->parts[u->n_parts++] = NULL;
	if (!u->parts[part])
		u->parts[part] = mem_alloc(sizeof(struct use_part));
	u->parts[part]->seconds[id % PART_SLOTS] =
		(uint32_t)(value >> FLAG_BITS);
	u->parts[part]->flags[id % PART_SLOTS] = (uint8_t)value;
}

uint32_t last_use_now(const struct last_use *u)
{
	return (uint32_t)((loop_now_ms(u->loop) - u->began_ms) / 1000 + 1);
}

bool last_use_note(struct last_use *u, uint64_t id)
{
	const uint64_t second = last_use_now(u);
	const uint64_t flags = element_get(u, id) & (FLAGS & ~USE_RELEASED);

	element_put(u, id, second << FLAG_BITS | flags);
	return !(flags & USE_FORGETTING);
}

uint32_t last_use_second(const struct last_use *u, uint64_t id)
{
	return (uint32_t)(element_get(u, id) >> FLAG_BITS);
}

uint64_t last_use_age_ms(const struct last_use *u, uint64_t id)
{
	const uint64_t second = last_use_second(u, id);
	const uint64_t used_ms = u->began_ms + second * 1000;
	const uint64_t now_ms = loop_now_ms(u->loop);

	if (!second)
		return UINT64_MAX;
	return now_ms > used_ms ? now_ms - used_ms : 0;
}

void last_use_set(struct last_use *u, uint64_t id, enum use_flag flag)
{
	element_put(u, id, element_get(u, id) | flag);
}

void last_use_unset(struct last_use *u, uint64_t id, enum use_flag flag)
{
	element_put(u, id, element_get(u, id) & ~(uint64_t)flag);
}

bool last_use_has(const struct last_use *u, uint64_t id, enum use_flag flag)
{
	return element_get(u, id) & flag;
}

void last_use_clear(struct last_use *u, uint64_t id)
{
	element_put(u, id, 0);
}
