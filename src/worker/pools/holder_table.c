/* Implements holder_table.h by linear probing.  Tags are hashes already. */

#include "worker/pools/holder_table.h"

#include <assert.h>
#include <stdlib.h>

#include "base/amount.h"
#include "base/mem.h"

#define FIRST_SLOTS 1024

static struct holder_entry *holder_table_first(const struct holder_table *t,
					       uint32_t tag)
{
	return &t->slots[(uint64_t)tag * t->size >> 32];
}

static struct holder_entry *holder_table_next(const struct holder_table *t,
					      struct holder_entry *slot)
{
	return slot + 1 == t->slots + t->size ? t->slots : slot + 1;
}

static bool holder_table_is_full(const struct holder_table *t)
{
	return t->used >= t->size / 5 * 4;
}

static void holder_table_put(struct holder_table *t, struct holder_entry entry)
{
	struct holder_entry *slot = holder_table_first(t, entry.tag);
	struct holder_entry *worst = NULL;
	unsigned n = 0;

	for (; slot->pages; slot = holder_table_next(t, slot)) {
		if (slot->tag != entry.tag)
			continue;
		if (slot->holder == entry.holder)
			return;
		if (!worst || slot->pages < worst->pages)
			worst = slot;
		n++;
	}
	if (n < POOL_HOLDERS && !holder_table_is_full(t)) {
		*slot = entry;
		t->used++;
	} else if (worst && worst->pages < entry.pages) {
		*worst = entry;
	}
}

static void holder_table_grow(struct holder_table *t)
{
	const struct holder_table old = *t;

	t->size = most(least(2 * old.size, t->max_bytes / sizeof(*t->slots)),
		       FIRST_SLOTS);
	if (t->size == old.size)
		return;
	t->slots = mem_array(t->size, sizeof(*t->slots));
	t->used = 0;
	for (size_t i = 0; i < old.size; i++)
		if (old.slots[i].pages)
			holder_table_put(t, old.slots[i]);
	free(old.slots);
}

void holder_table_add(struct holder_table *t, struct holder_entry entry)
{
	if (holder_table_is_full(t))
		holder_table_grow(t);
	if (entry.pages)
		holder_table_put(t, entry);
}

unsigned holder_table_find(const struct holder_table *t, uint32_t tag,
			   struct holder_entry out[POOL_HOLDERS])
{
	unsigned n = 0, at;

	if (!t->used)
		return 0;
	for (struct holder_entry *slot = holder_table_first(t, tag);
	     slot->pages; slot = holder_table_next(t, slot)) {
		if (slot->tag != tag)
			continue;
		assert(n < POOL_HOLDERS);
		for (at = n++; at && out[at - 1].pages < slot->pages; at--)
			out[at] = out[at - 1];
		out[at] = *slot;
	}
	return n;
}

void holder_table_clear(struct holder_table *t)
{
	free(t->slots);
	*t = (struct holder_table){ .max_bytes = t->max_bytes };
}
