#include "client/names.h"

#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"

enum { CHAIN_BITS = 17, CHAINS = 1 << CHAIN_BITS };

/* No entry has this name: its stamp is that of names_complete(). */
#define COMPLETE "/"

struct name {
	uint64_t parent;
	struct known_name known;
	char *text; /* NULL: free */
	size_t len;
	/* A name that is not there is in no chain of ids. */
	uint32_t next_by_name, next_by_id;
};

void names_init(struct names *n)
{
	/* Pages that are not touched cost nothing. */
	*n = (struct names){
		.slots = mem_array(1 + NAMES_SLOTS, sizeof(*n->slots)),
		.by_name = mem_array(CHAINS, sizeof(*n->by_name)),
		.by_id = mem_array(CHAINS, sizeof(*n->by_id)),
	};
}

void names_close(struct names *n)
{
	size_t i;

	for (i = 1; i <= NAMES_SLOTS; i++)
		free(n->slots[i].text);
	free(n->slots);
	free(n->by_name);
	free(n->by_id);
}

/* The link to that name's slot, or the 0 at the end of its chain. */
static uint32_t *name_link(const struct names *n, uint64_t parent,
			   const void *name, size_t len)
{
	uint32_t *link =
		&n->by_name[XXH3_64bits_withSeed(name, len, parent) % CHAINS];
	struct name *s;

	for (; *link; link = &s->next_by_name) {
		s = &n->slots[*link];
		if (s->parent == parent && s->len == len &&
		    memcmp(s->text, name, len) == 0)
			break;
	}
	return link;
}

static uint32_t *id_chain(const struct names *n, uint64_t id)
{
	return &n->by_id[id * UINT64_C(0x9e3779b97f4a7c15) >>
			 (64 - CHAIN_BITS)];
}

static void unlink_id(struct names *n, uint32_t slot)
{
	const struct name *s = &n->slots[slot];
	uint32_t *link = id_chain(n, s->known.attr.id);

	if (!s->known.attr.id)
		return;
	while (*link != slot)
		link = &n->slots[*link].next_by_id;
	*link = s->next_by_id;
}

static void link_id(struct names *n, uint32_t slot)
{
	struct name *s = &n->slots[slot];

	s->known.attr.version.ptr = NULL;
	s->known.attr.target.ptr = NULL;
	if (!s->known.attr.id)
		return;
	s->next_by_id = *id_chain(n, s->known.attr.id);
	*id_chain(n, s->known.attr.id) = slot;
}

/* Gives the next slot to a new name, and leaves what it says of an id. */
static uint32_t take_slot(struct names *n, uint64_t parent, const void *name,
			  size_t len)
{
	struct name *s;

	n->newest = n->newest % NAMES_SLOTS + 1;
	s = &n->slots[n->newest];
	if (s->text && s->len && s->known.attr.id) /* slot 0 is nobody's */
		n->slots[*name_link(n, s->parent, COMPLETE, 1)].known.stamp =
			(struct lease_stamp){ 0 };
	if (s->text)
		*name_link(n, s->parent, s->text, s->len) = s->next_by_name;
	free(s->text);
	s->text = mem_strn(name, len);
	s->parent = parent;
	s->len = len;
	s->next_by_name = 0;
	*name_link(n, parent, name, len) = n->newest;
	return n->newest;
}

/* They lie behind the name. */
static void keep_bytes(struct name *s, const struct attr *a)
{
	char *at;

	s->text = mem_resize(s->text,
			     s->len + a->version.len + a->target.len + 1, 1);
	at = s->text + s->len;
	s->known.attr.version.ptr = at;
	s->known.attr.target.ptr = at + a->version.len;
	if (a->version.len)
		memcpy(at, a->version.ptr, a->version.len);
	if (a->target.len)
		memcpy(at + a->version.len, a->target.ptr, a->target.len);
}

static void put_name(struct names *n, uint64_t parent, const void *name,
		     size_t len, const struct attr *a, struct lease_stamp stamp)
{
	uint32_t slot = *name_link(n, parent, name, len);
	struct name *s;

	if (!slot)
		slot = take_slot(n, parent, name, len);
	unlink_id(n, slot);
	s = &n->slots[slot];
	s->known = (struct known_name){
		.attr = *a,
		.stamp = stamp,
		.warm = s->known.warm && s->known.attr.id == a->id,
	};
	link_id(n, slot);
	if (n->with_bytes)
		keep_bytes(s, a);
}

void names_put(struct names *n, uint64_t parent, const void *name, size_t len,
	       const struct attr *a, struct lease_stamp stamp)
{
	const struct known_name *k =
		n->keeps_replaced ? names_get(n, parent, name, len) : NULL;
	const struct attr old = k ? k->attr : (struct attr){ 0 };

	put_name(n, parent, name, len, a, stamp);
	if (old.id && !names_get_id(n, old.id))
		put_name(n, old.id, "", 0, &old, (struct lease_stamp){ 0 });
}

const struct known_name *names_get(const struct names *n, uint64_t parent,
				   const void *name, size_t len)
{
	const uint32_t slot = *name_link(n, parent, name, len);

	return slot ? &n->slots[slot].known : NULL;
}

static uint32_t slot_of_id(const struct names *n, uint64_t id)
{
	uint32_t slot = *id_chain(n, id);

	while (slot && n->slots[slot].known.attr.id != id)
		slot = n->slots[slot].next_by_id;
	return slot;
}

static struct known_name *find_id(const struct names *n, uint64_t id)
{
	const uint32_t slot = slot_of_id(n, id);

	return slot ? &n->slots[slot].known : NULL;
}

const struct known_name *names_get_id(const struct names *n, uint64_t id)
{
	return find_id(n, id);
}

void names_set_warm(struct names *n, uint64_t id, bool warm)
{
	struct known_name *k = find_id(n, id);

	if (k)
		k->warm = warm;
}

void names_each_of(struct names *n, uint64_t id,
		   void (*mend)(void *arg, uint64_t dir, struct known_name *k),
		   void *arg)
{
	struct name *s;
	uint32_t slot;

	for (slot = *id_chain(n, id); slot; slot = s->next_by_id) {
		s = &n->slots[slot];
		if (s->known.attr.id == id)
			mend(arg, s->len ? s->parent : 0, &s->known);
	}
}

void names_renew(struct names *n, uint64_t from, const struct attr *to)
{
	uint32_t slot;

	while (from != to->id && (slot = slot_of_id(n, from))) {
		unlink_id(n, slot);
		n->slots[slot].known.attr = *to;
		n->slots[slot].known.warm = false;
		link_id(n, slot);
	}
}

void names_set_complete(struct names *n, uint64_t dir, struct lease_stamp stamp)
{
	names_put(n, dir, COMPLETE, 1, &(struct attr){ 0 }, stamp);
}

struct lease_stamp names_complete(const struct names *n, uint64_t dir)
{
	return n->slots[*name_link(n, dir, COMPLETE, 1)].known.stamp;
}
