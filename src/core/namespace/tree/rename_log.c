/* Keeps recent renames in a ring, and selects those that concern a walk
 * (rename_log.h). */
#include "core/namespace/tree/rename_log.h"

#include <errno.h>

#include "core/namespace/changes/target.h"

enum { RENAMES_MAX = 1 << 17, ARENA_BYTES_PER_RENAME = 32 << 10 };

struct rename_log rename_log_reserve(void *arena, size_t *size)
{
	const size_t n = *size / ARENA_BYTES_PER_RENAME;
	struct rename_log log = { .capacity =
					  n < RENAMES_MAX ? n : RENAMES_MAX };

	*size -= log.capacity * (sizeof(*log.ring) + sizeof(*log.creations));
	*size &= ~(size_t)63;
	log.ring = (void *)((unsigned char *)arena + *size);
	log.creations = (void *)(log.ring + log.capacity);
	return log;
}

static uint64_t slot_ino(const struct namespace *ns, uint32_t slot)
{
	struct inode_view v;

	return namespace_get_slot(ns, slot, &v) ? 0 : v.ino;
}

void rename_log_note_creation(struct namespace *ns, uint32_t slot)
{
	ns->renames.creations[slot % ns->renames.capacity] =
		(struct logged_creation){ inode_id(ns, slot),
					  ns->image->applied };
}

/* Each side continues at the other's start after the root, so both have taken
 * equally many steps when they reach the common ancestor. */
static uint32_t common_ancestor(const struct namespace *ns, uint32_t first,
				uint32_t second)
{
	uint32_t a = first, b = second;

	while (a != b) {
		a = a == ROOT_SLOT ? second : inode_at(ns, a)->parent;
		b = b == ROOT_SLOT ? first : inode_at(ns, b)->parent;
	}
	return a;
}

void rename_log_add(struct namespace *ns, uint32_t slot, uint32_t dir)
{
	struct rename_log *log = &ns->renames;
	const struct logged_creation *c = &log->creations[slot % log->capacity];
	struct logged_rename *r = &log->ring[log->n % log->capacity];

	if (log->n++ >= log->capacity)
		log->from = r->position;
	r->position = ns->image->applied;
	r->ino = slot_ino(ns, slot);
	r->created = c->ino == r->ino ? c->position : 0;
	r->within = inode_id(
		ns, common_ancestor(ns, inode_at(ns, slot)->parent, dir));
}

struct rename_cursor rename_log_now(const struct namespace *ns)
{
	return (struct rename_cursor){ ns->image->applied, ns->image->applied };
}

bool namespace_is_within(const struct namespace *ns, uint64_t ino,
			 uint64_t root)
{
	uint32_t slot, top;

	return !inode_lookup_ino(ns, ino, &slot) &&
	       !inode_lookup_ino(ns, root, &top) &&
	       is_in_subtree(ns, slot, top);
}

/* Returns the number of the first rename after a position. */
static uint64_t rename_log_seek(const struct rename_log *log, uint64_t position)
{
	uint64_t low = log->n > log->capacity ? log->n - log->capacity : 0;
	uint64_t high = log->n;

	while (low < high) {
		const uint64_t middle = low + (high - low) / 2;

		if (log->ring[middle % log->capacity].position > position)
			high = middle;
		else
			low = middle + 1;
	}
	return low;
}

int rename_log_read(const struct namespace *ns, struct rename_cursor *c,
		    uint64_t root, size_t most,
		    void (*each)(void *arg, uint64_t ino), void *arg)
{
	const struct rename_log *log = &ns->renames;
	uint64_t first;

	if (c->read == ns->image->applied)
		return 0;
	if (c->read < log->from)
		return -ESTALE;
	first = rename_log_seek(log, c->read);
	for (uint64_t i = first; i < log->n; i++) {
		const struct logged_rename *r = &log->ring[i % log->capacity];

		/* One command can rename several entries. */
		if (i - first >= most && r->position != c->read)
			return 1;
		c->read = r->position;
		if (r->created <= c->began &&
		    namespace_is_within(ns, r->within, root) &&
		    namespace_is_within(ns, r->ino, root))
			each(arg, r->ino);
	}
	c->read = ns->image->applied;
	return 0;
}
