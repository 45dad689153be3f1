/* The ring buffer of recently renamed and removed entries (departed.h). */

#include "core/namespace/tree/departed.h"

#include <string.h>

enum { DEPARTURES_MAX = 1 << 16, BYTES_PER_DEPARTURE = 64 << 10 };

static const char acl_name[] = "system.posix_acl_access";

size_t departed_capacity(size_t arena_size)
{
	const size_t n = arena_size / BYTES_PER_DEPARTURE;

	return n < DEPARTURES_MAX ? n : DEPARTURES_MAX;
}

static struct departure_value *departed_value(const struct namespace *ns,
					      size_t at)
{
	struct departure_value *values =
		(void *)(ns->departures + ns->departures_max);

	return &values[at];
}

static void departed_add(struct namespace *ns, uint64_t id, uint64_t dir,
			 schema_bytes bytes)
{
	const size_t at = ns->n_departed % ns->departures_max;
	struct departure_value *v = departed_value(ns, at);

	if (bytes.len > sizeof(v->bytes))
		return;
	ns->n_departed++;
	ns->departures[at] = (struct departure){ id, dir };
	v->len = (uint16_t)bytes.len;
	memcpy(v->bytes, bytes.ptr, bytes.len);
}

/* The newest record wins.  Bits 32 to 47 of an id count a file's versions. */
static schema_bytes departed_find(const struct namespace *ns, uint64_t id,
				  uint64_t dir)
{
	const uint64_t same_file = ~(UINT64_C(0xffff) << 32);
	const size_t max = ns->departures_max;
	size_t left = ns->n_departed < max ? ns->n_departed : max;
	size_t at = ns->n_departed % max;
	const struct departure_value *v;

	while (left--) {
		at = (at ? at : max) - 1;
		if (ns->departures[at].dir == dir &&
		    !((ns->departures[at].id ^ id) & same_file)) {
			v = departed_value(ns, at);
			return (schema_bytes){ v->bytes, v->len };
		}
	}
	return (schema_bytes){ "", 0 };
}

void departed_note_move(struct namespace *ns, uint32_t slot)
{
	departed_add(ns, inode_id(ns, slot),
		     inode_id(ns, inode_at(ns, slot)->parent),
		     inode_name(ns, slot));
}

void departed_note_removal(struct namespace *ns, uint32_t slot)
{
	const uint64_t id = inode_id(ns, slot);
	uint32_t place = 0;
	struct xattr x;

	while (namespace_next_xattr(ns, id, &place, &x))
		if (x.name.len == strlen(acl_name) &&
		    !memcmp(x.name.ptr, acl_name, x.name.len))
			departed_add(ns, id, 0, x.value);
}

schema_bytes departed_name(const struct namespace *ns, uint64_t dir,
			   uint64_t id)
{
	return departed_find(ns, id, dir);
}

bool namespace_removed_acl(const struct namespace *ns, uint64_t id,
			   struct xattr *out)
{
	out->name.ptr = acl_name;
	out->name.len = strlen(acl_name);
	out->value = departed_find(ns, id, 0);
	return out->value.len != 0;
}
