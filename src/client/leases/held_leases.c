/* Keeps the table of a client's leases (held_leases.h). */
#include "client/leases/held_leases.h"

#include <stdlib.h>

#include "base/mem.h"

void held_leases_init(struct held_leases *h)
{
	*h = (struct held_leases){ .n = 1, .size = 16 };
	h->at = mem_array(h->size, sizeof(*h->at));
	h->at[LEASE_ANY].changed = UINT64_MAX;
	map_init(&h->by_dir);
}

void held_leases_close(struct held_leases *h)
{
	map_close(&h->by_dir);
	free(h->at);
}

static uint32_t index_of(const struct held_leases *h, uint64_t dir)
{
	return (uint32_t)(uintptr_t)map_get(&h->by_dir, dir);
}

struct held_lease *held_leases_find(const struct held_leases *h, uint64_t dir)
{
	const uint32_t i = index_of(h, dir);

	return i ? &h->at[i] : NULL;
}

/* Returns LEASE_ANY if none is left. */
static uint32_t take_index(struct held_leases *h)
{
	const uint32_t i = h->first_free;

	if (i) {
		h->first_free = h->at[i].next_free;
		return i;
	}
	if (h->n == HELD_LEASES_MAX)
		return LEASE_ANY;
	if (h->n == h->size) {
		h->size *= 2;
		h->at = mem_resize(h->at, h->size, sizeof(*h->at));
	}
	return h->n++;
}

/* A reply may have been overtaken by a change in its directory, or by the end
 * of its lease.  So a new lease starts from the last of those anywhere, which
 * also invalidates the stamps of an earlier lease with the same index. */
uint32_t held_leases_add(struct held_leases *h, uint64_t dir,
			 enum lease_cover cover, uint64_t position,
			 uint64_t now_ms)
{
	uint32_t i = index_of(h, dir);
	struct held_lease *l;

	if (!i) {
		i = dir ? take_index(h) : LEASE_ANY;
		if (!i)
			return LEASE_ANY;
		h->at[i] = (struct held_lease){
			.dir = dir,
			.since = h->at[LEASE_ANY].since,
			.changed = h->changed,
		};
		/* NOLINTNEXTLINE(performance-no-int-to-ptr) */
		map_put(&h->by_dir, dir, (void *)(uintptr_t)i);
	}
	l = &h->at[i];
	if (l->cover < cover)
		l->cover = cover;
	if (l->latest < position)
		l->latest = position;
	l->used_ms = now_ms;
	return i;
}

void held_leases_note_change(struct held_leases *h, uint64_t dir,
			     uint64_t position)
{
	struct held_lease *l = held_leases_find(h, dir);

	if (h->changed < position)
		h->changed = position;
	if (l && l->changed < position)
		l->changed = position;
}

void held_leases_end(struct held_leases *h, uint64_t dir, uint64_t position)
{
	struct held_lease *l = held_leases_find(h, dir);

	if (h->at[LEASE_ANY].since < position)
		h->at[LEASE_ANY].since = position;
	if (!l || l->since >= position)
		return;
	l->since = position;
	if (l->latest >= position)
		return;
	map_remove(&h->by_dir, dir);
	*l = (struct held_lease){ .since = UINT64_MAX,
				  .next_free = h->first_free };
	h->first_free = (uint32_t)(l - h->at);
}

size_t held_leases_list(const struct held_leases *h, uint32_t *from,
			uint64_t *dirs, uint8_t *covers)
{
	const struct held_lease *l;
	size_t n = 0;

	for (; *from < h->n && n < LEASE_BATCH; ++*from) {
		l = &h->at[*from];
		if (!l->dir)
			continue;
		dirs[n] = l->dir;
		covers[n++] = (uint8_t)l->cover;
	}
	return n;
}

void held_leases_to_set(const struct held_leases *h, struct lease_set *out)
{
	*out = (struct lease_set){ 0 };
	for (const struct held_lease *l = h->at; l < h->at + h->n; l++) {
		if (l->dir)
			lease_set_add(out, l->dir);
		if (l->dir && l->cover >= COVER_NAMES)
			lease_set_add(out, lease_listing(l->dir));
	}
}
