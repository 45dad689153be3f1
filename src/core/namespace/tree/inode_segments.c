/* The segments in which inodes lie, and the limits of the namespace's size. */

#include "core/namespace/tree/tree.h"

/* Directories that one mount may make. */
#define SLOTS_SPARE 4096
/* What may be allocated in a zone without a check: see RESERVE in namespace.c.
 * It also covers the handle that release 0.2.0 keeps in its 32 GiB. */
#define ZONE_RESERVE (UINT64_C(64) << 20)

#define SEGMENT_BYTES     (SEGMENT_SLOTS * sizeof(struct inode))
#define ZONED_TABLE_BYTES ((SLOTS_MAX >> SEGMENT_BITS) * sizeof(uint32_t))

static bool may_use_zones(const struct image *im)
{
	return im->version >= FORMAT_0_3;
}

/* A namespace that was upgraded late has more than ZONE_SLOTS in zone 0. */
static void add_segment(struct namespace *ns, uint32_t slot)
{
	struct image *im = ns->image;
	uint32_t ref;

	if (!im->zoned_from && slot >= ZONE_SLOTS && may_use_zones(im)) {
		im->zoned_from = slot & ~(SEGMENT_SLOTS - 1);
		im->zoned_segments = arena_alloc(&ns->arena, ZONED_TABLE_BYTES);
	}
	ref = arena_alloc_in(&ns->arena, slot_zone(ns, slot), SEGMENT_BYTES);
	*slot_segment(ns, slot) = ref;
}

static bool has_segment(const struct namespace *ns, uint32_t slot)
{
	return (slot_zone(ns, slot) || slot < UNZONED_SLOTS_MAX) &&
	       *slot_segment(ns, slot);
}

uint32_t slot_unused(struct namespace *ns)
{
	const uint32_t slot = ns->image->n_slots++;

	if (!has_segment(ns, slot))
		add_segment(ns, slot);
	return slot;
}

bool slot_exists(const struct namespace *ns, uint32_t slot)
{
	return slot && slot < ns->image->n_slots && has_segment(ns, slot);
}

uint32_t slot_after(const struct namespace *ns, uint32_t slot)
{
	for (slot++; slot < ns->image->n_slots; slot += SEGMENT_SLOTS)
		if (slot % SEGMENT_SLOTS || has_segment(ns, slot))
			return slot;
	return 0;
}

uint64_t slots_bytes(const struct namespace *ns)
{
	const struct image *im = ns->image;
	uint64_t bytes = im->zoned_from ? arena_round(ZONED_TABLE_BYTES) : 0;

	for (uint32_t slot = 0; slot < im->n_slots; slot += SEGMENT_SLOTS)
		if (has_segment(ns, slot))
			bytes += arena_round(SEGMENT_BYTES);
	return bytes;
}

bool slots_are_valid(const struct namespace *ns)
{
	const struct image *im = ns->image;

	if (im->n_slots <= ROOT_SLOT || im->n_slots > SLOTS_MAX ||
	    !im->segment[0])
		return false;
	if (im->zoned_from &&
	    (!may_use_zones(im) || im->zoned_from < ZONE_SLOTS ||
	     im->zoned_from % SEGMENT_SLOTS ||
	     !arena_contains(&ns->arena, 0, im->zoned_segments,
			     ZONED_TABLE_BYTES)))
		return false;
	if (!im->zoned_from && im->n_slots > UNZONED_SLOTS_MAX)
		return false;
	for (uint32_t slot = 0; slot < im->n_slots; slot += SEGMENT_SLOTS)
		if (has_segment(ns, slot) &&
		    !arena_contains(&ns->arena, slot_zone(ns, slot),
				    *slot_segment(ns, slot), SEGMENT_BYTES))
			return false;
	return true;
}

bool tree_has_space(const struct namespace *ns, uint64_t bytes, uint64_t ids)
{
	const struct image *im = ns->image;
	const uint64_t slots = im->n_slots + ids + SLOTS_SPARE;
	const uint64_t stale =
		(im->n_inodes - im->n_directories + ids) * sizeof(*ns->stale);
	uint64_t length = arena_length(&ns->arena) + bytes + stale;

	if (!may_use_zones(im))
		return slots <= UNZONED_SLOTS_MAX && length <= ns->room &&
		       length + ZONE_RESERVE <= ARENA_ZONE_BYTES;
	/* An allocation that starts an extent wastes less than its size. */
	if (slots > ZONE_SLOTS)
		length += bytes + ARENA_ZONES_SLACK;
	return slots <= SLOTS_MAX && length <= ns->room &&
	       arena_fullest_zone(&ns->arena) + 2 * bytes + ZONE_RESERVE <=
		       ARENA_ZONE_BYTES;
}
