/* Inodes: slots, packed bytes, shared attributes. */

#include <errno.h>
#include <string.h>

#include "core/namespace/changes/access_bound.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/persist/written.h"
#include "core/namespace/server_times.h"
#include "core/namespace/tree/known_dirs.h"
#include "core/namespace/tree/uncompared.h"

/* Lengths are one byte up to 127, else two. */
static unsigned char *put_bytes(unsigned char *to, schema_bytes b)
{
	if (b.len > 127)
		*to++ = (unsigned char)(0x80 | b.len >> 8);
	*to++ = (unsigned char)b.len;
	if (b.len)
		memcpy(to, b.ptr, b.len);
	return to + b.len;
}

static const unsigned char *get_bytes(const unsigned char *from,
				      schema_bytes *b)
{
	b->len = *from++;
	if (b->len > 127)
		b->len = (b->len & 0x7f) << 8 | *from++;
	b->ptr = from;
	return from + b->len;
}

static size_t packed_size(schema_bytes b)
{
	return (b.len > 127 ? 2 : 1) + b.len;
}

static struct packed *packed_of(const struct namespace *ns, uint32_t slot)
{
	return arena_at_in(&ns->arena, slot_zone(ns, slot),
			   inode_at(ns, slot)->data);
}

static uint32_t pack(struct namespace *ns, uint32_t slot, schema_bytes name,
		     const struct content *c)
{
	const schema_bytes none = { NULL, 0 };
	const schema_bytes target = mode_is_link(c->mode) ? c->target : none;
	size_t size = sizeof(struct packed) + packed_size(name) +
		      version_size(c->version) + packed_size(target);
	uint32_t ref = arena_alloc_in(&ns->arena, slot_zone(ns, slot), size);
	struct packed *p = arena_at_in(&ns->arena, slot_zone(ns, slot), ref);

	put_bytes(version_put(put_bytes(p->bytes, name), c->version), target);
	return ref;
}

schema_bytes inode_name(const struct namespace *ns, uint32_t slot)
{
	const struct packed *p = packed_of(ns, slot);
	schema_bytes name;

	get_bytes(p->bytes, &name);
	return name;
}

size_t inode_data_size(const struct namespace *ns, uint32_t slot)
{
	const struct packed *p = packed_of(ns, slot);
	struct stored_version version;
	schema_bytes target;

	inode_strings(ns, slot, &version, &target);
	return (size_t)((const unsigned char *)target.ptr + target.len -
			(const unsigned char *)p);
}

void inode_strings(const struct namespace *ns, uint32_t slot,
		   struct stored_version *version, schema_bytes *target)
{
	const struct packed *p = packed_of(ns, slot);
	schema_bytes name;

	version->bytes = get_bytes(p->bytes, &name);
	get_bytes(version_end(*version), target);
}

/* Returns the ref of the packed bytes of `from` in the zone of `to`.  If that
 * is another zone, they are moved there. */
static uint32_t take_data(struct namespace *ns, uint32_t from, uint32_t to)
{
	const unsigned was = slot_zone(ns, from), zone = slot_zone(ns, to);
	const uint32_t old = inode_at(ns, from)->data;
	const size_t size = inode_data_size(ns, from);
	uint32_t ref;

	if (was == zone)
		return old;
	ref = arena_alloc_in(&ns->arena, zone, size);
	memcpy(arena_at_in(&ns->arena, zone, ref), packed_of(ns, from), size);
	arena_free_in(&ns->arena, was, old, size);
	return ref;
}

void inode_swap_data(struct namespace *ns, uint32_t a, uint32_t b)
{
	const uint32_t for_b = take_data(ns, a, b);

	inode_at(ns, a)->data = take_data(ns, b, a);
	inode_at(ns, b)->data = for_b;
}

uint8_t inode_seen(const struct namespace *ns, uint32_t slot)
{
	const struct packed *p = packed_of(ns, slot);

	return p->seen;
}

void inode_set_seen(struct namespace *ns, uint32_t slot, uint8_t sweep)
{
	struct packed *p = packed_of(ns, slot);

	p->seen = sweep;
}

static uint32_t *attrs_bucket(struct namespace *ns, const struct attrs *a)
{
	uint64_t h = a->mode;

	h = h * 0x9e3779b97f4a7c15 + a->uid;
	h = h * 0x9e3779b97f4a7c15 + a->gid;
	h = h * 0x9e3779b97f4a7c15 + a->mount;
	h *= 0x9e3779b97f4a7c15;
	return &ns->image->attrs_bucket[h >> 32 & (BUCKETS - 1)];
}

/* One more reference to the attributes of `c`. */
static uint32_t attrs_get(struct namespace *ns, const struct content *c)
{
	const struct attrs key = {
		.mode = c->mode, .uid = c->uid, .gid = c->gid, .mount = c->mount
	};
	uint32_t *bucket = attrs_bucket(ns, &key), ref;
	struct attrs *a;

	for (ref = *bucket; ref; ref = a->next) {
		a = at_ref(ns, ref);
		if (memcmp(a, &key, offsetof(struct attrs, refs)) == 0)
			break;
	}
	if (!ref) {
		ref = arena_alloc(&ns->arena, sizeof(*a));
		a = at_ref(ns, ref);
		*a = key;
		a->next = *bucket;
		*bucket = ref;
	}
	a->refs++;
	return ref;
}

static void attrs_put(struct namespace *ns, uint32_t ref)
{
	struct attrs *a = at_ref(ns, ref), *other;
	uint32_t *at;

	if (--a->refs)
		return;
	for (at = attrs_bucket(ns, a); *at != ref; at = &other->next)
		other = at_ref(ns, *at);
	*at = a->next;
	arena_free(&ns->arena, ref, sizeof(*a));
}

size_t own_size(uint32_t mode)
{
	return mode_is_dir(mode) ? sizeof(struct own_dir) : sizeof(struct own);
}

struct own *inode_own(struct namespace *ns, uint32_t slot)
{
	const struct attrs *shared;
	struct inode *i;
	struct own *o;
	uint32_t ref;

	for (uint32_t at = slot; !own_of(ns, at); at = i->parent) {
		i = inode_at(ns, at);
		shared = attrs_of(ns, i);
		ref = arena_alloc(&ns->arena, own_size(shared->mode));
		o = at_ref(ns, ref);
		memcpy(&o->attrs, shared, offsetof(struct attrs, refs));
		o->ino = inode_id(ns, at);
		if (ns->image->version >= FORMAT_0_9)
			o->flags = OWN_ACCESS_FOUND;
		if (ns->image->version >= FORMAT_0_10 &&
		    mode_is_dir(shared->mode))
			o->flags |= (uint32_t)BOUND_ALL << BOUND_SHIFT;
		attrs_put(ns, i->attrs);
		i->attrs = ref;
	}
	return own_of(ns, slot);
}

/* It has no attributes afterwards. */
static void attrs_drop(struct namespace *ns, uint32_t slot)
{
	struct inode *i = inode_at(ns, slot);
	struct own *o = own_of(ns, slot);

	if (o) {
		backlog_drop(ns, o);
		seen_forget(ns, o->ino);
		arena_free(&ns->arena, o->attrs.xattrs, xattrs_size(ns, o));
		arena_free(&ns->arena, i->attrs, own_size(o->attrs.mode));
	} else {
		attrs_put(ns, i->attrs);
	}
	i->attrs = 0;
}

void inode_disown(struct namespace *ns, uint32_t slot)
{
	char version[VERSION_MAX];
	const struct content c = inode_content(ns, slot, version);
	const uint64_t server_time = server_times_at(ns, slot);

	if (!own_of(ns, slot))
		return;
	attrs_drop(ns, slot);
	inode_at(ns, slot)->attrs = attrs_get(ns, &c);
	server_times_set(ns, slot, server_time);
}

/* Gives it the attributes of `c`; whether they are others. */
static bool attrs_set(struct namespace *ns, uint32_t slot,
		      const struct content *c)
{
	struct inode *i = inode_at(ns, slot);
	struct attrs *a = attrs_of(ns, i);
	const uint32_t was = i->attrs;
	const bool differ = a->mode != c->mode || a->uid != c->uid ||
			    a->gid != c->gid || a->mount != c->mount;

	if (a->refs) {
		i->attrs = attrs_get(ns, c);
		attrs_put(ns, was);
		return differ;
	}
	a->mode = c->mode;
	a->uid = c->uid;
	a->gid = c->gid;
	a->mount = c->mount;
	return differ;
}

struct content inode_content(const struct namespace *ns, uint32_t slot,
			     char buf[VERSION_MAX])
{
	const struct inode *i = inode_at(ns, slot);
	const struct attrs *a = attrs_of(ns, i);
	struct content c = {
		.mode = a->mode,
		.uid = a->uid,
		.gid = a->gid,
		.mount = a->mount,
		.length = mode_is_dir(a->mode) ? 0 : i->length,
		.mtime_ns = i->mtime_ns,
	};
	struct stored_version version;

	inode_strings(ns, slot, &version, &c.target);
	c.version = version_text(version, buf);
	/* The packed bytes may move to another zone while `c` is in use. */
	c.version.ptr = memmove(buf, c.version.ptr, c.version.len);
	return c;
}

static uint32_t slot_new(struct namespace *ns)
{
	struct image *im = ns->image;
	uint32_t slot = im->first_free;
	struct inode *i;

	if (im->n_free > TOMBS) { /* the first has lost its name */
		i = inode_at(ns, slot);
		im->first_free = i->next_free;
		im->n_free--;
		i->generation = ((i->generation >> 16) + 1) << 16;
		return slot;
	}
	return slot_unused(ns);
}

static void drop_name(struct namespace *ns, uint32_t slot)
{
	struct inode *i = inode_at(ns, slot);

	arena_free_in(&ns->arena, slot_zone(ns, slot), i->data,
		      inode_data_size(ns, slot));
	i->data = 0;
}

static void slot_free(struct namespace *ns, uint32_t slot)
{
	struct image *im = ns->image;
	struct inode *i = inode_at(ns, slot);

	if (i->generation >> 16 == 0xffff) {
		im->n_retired++;
		return;
	}
	if (im->n_free++)
		inode_at(ns, im->last_free)->next_free = slot;
	else
		im->first_free = slot;
	im->last_free = slot;
	if (!im->n_tombs++)
		im->first_tomb = slot;
	if (im->n_tombs <= TOMBS)
		return;
	i = inode_at(ns, im->first_tomb);
	drop_name(ns, im->first_tomb);
	im->first_tomb = i->next_free;
	im->n_tombs--;
}

static void is_stale(struct namespace *ns, uint32_t slot)
{
	if (is_dir(ns, slot))
		return;
	server_times_drop(ns, slot);
	*--ns->stale = inode_id(ns, slot);
	ns->n_stale++;
}

uint32_t inode_new(struct namespace *ns, uint32_t parent, schema_bytes name,
		   const struct content *c)
{
	uint32_t slot = slot_new(ns);
	struct inode *i = inode_at(ns, slot);

	i->parent = parent;
	i->data = pack(ns, slot, name, c);
	i->attrs = attrs_get(ns, c);
	i->mtime_ns = c->mtime_ns;
	i->length = 0;
	if (mode_is_dir(c->mode)) {
		i->dir = arena_alloc(&ns->arena, sizeof(struct dir));
		ns->image->n_directories++;
	} else {
		i->length = c->length;
	}
	ns->image->n_inodes++;
	return slot;
}

void inode_free(struct namespace *ns, uint32_t slot)
{
	struct inode *i = inode_at(ns, slot);

	is_stale(ns, slot);
	if (is_dir(ns, slot)) {
		known_dirs_drop(ns, slot);
		tree_drop_rival(ns, dir_of(ns, slot));
		assert(!dir_of(ns, slot)->index && !uncompared_count(ns, slot));
		arena_free(&ns->arena, i->dir, dir_size(dir_of(ns, slot)));
		ns->image->n_directories--;
	}
	attrs_drop(ns, slot);
	i->length = 0;
	ns->image->n_inodes--;
	slot_free(ns, slot);
}

/* It keeps its name, and gets the version and the target of `c`. */
static void repack(struct namespace *ns, uint32_t slot, const struct content *c)
{
	struct inode *i = inode_at(ns, slot);
	const uint32_t old = i->data;
	const size_t size = inode_data_size(ns, slot);
	const uint8_t seen = inode_seen(ns, slot);

	i->data = pack(ns, slot, inode_name(ns, slot), c);
	arena_free_in(&ns->arena, slot_zone(ns, slot), old, size);
	inode_set_seen(ns, slot, seen);
}

void inode_set_version(struct namespace *ns, uint32_t slot,
		       schema_bytes version)
{
	char was[VERSION_MAX];
	struct content c = inode_content(ns, slot, was);

	c.version = version;
	repack(ns, slot, &c);
	note_attrs(ns, slot);
}

/* The first generation of a slot that its entry has had under its ino. */
static uint32_t first_generation(const struct namespace *ns, uint32_t slot)
{
	const struct own *o = own_of(ns, slot);

	if (!o)
		return inode_at(ns, slot)->generation;
	return (uint32_t)o->ino == slot ? (uint32_t)(o->ino >> 32) : 0;
}

/* The slot that it leaves is never used again, and has as its time the first
 * generation that leads on. */
uint32_t inode_succeed(struct namespace *ns, uint32_t slot)
{
	const uint32_t next = slot_unused(ns);
	struct inode *old = inode_at(ns, slot);
	struct dirty_state *l = dirty_of(ns, slot);
	const struct inode left = { .generation = UINT32_MAX,
				    .parent = old->parent,
				    .length = 0,
				    .mtime_ns = first_generation(ns, slot) };

	is_stale(ns, slot);
	*inode_at(ns, next) = *old;
	inode_at(ns, next)->data = take_data(ns, slot, next);
	inode_at(ns, next)->generation = 0;
	inode_set_seen(ns, next, 0);
	*old = left;
	old->successor = next;
	ns->image->n_retired++;
	if (l)
		l->slot = next;
	return next;
}

bool inode_renew(struct namespace *ns, uint32_t slot, const struct content *c)
{
	struct inode *i = inode_at(ns, slot);

	assert(!is_dir(ns, slot) && !mode_is_dir(c->mode));
	if (i->generation == UINT32_MAX)
		return false;
	is_stale(ns, slot);
	note_gone(ns, slot);
	i->generation++;
	if (own_of(ns, slot))
		own_of(ns, slot)->flags &= ~ATTR_GROWTH;
	repack(ns, slot, c);
	attrs_set(ns, slot, c);
	i->length = c->length;
	i->mtime_ns = c->mtime_ns;
	return true;
}

void inode_set_attrs(struct namespace *ns, uint32_t slot,
		     const struct content *c)
{
	struct inode *i = inode_at(ns, slot);

	assert(((attrs_of(ns, i)->mode ^ c->mode) & MODE_TYPE) == 0);
	if (attrs_set(ns, slot, c) || i->mtime_ns != c->mtime_ns)
		note_attrs(ns, slot);
	i->mtime_ns = c->mtime_ns;
}

void inode_rename(struct namespace *ns, uint32_t slot, uint32_t parent,
		  schema_bytes name)
{
	struct inode *i = inode_at(ns, slot);
	struct content c = { .mode = attrs_of(ns, i)->mode };
	const size_t size = inode_data_size(ns, slot);
	const uint32_t old = i->data;
	struct stored_version version;
	char text[VERSION_MAX];

	inode_strings(ns, slot, &version, &c.target);
	c.version = version_text(version, text);
	i->data = pack(ns, slot, name, &c);
	i->parent = parent;
	arena_free_in(&ns->arena, slot_zone(ns, slot), old, size);
}

int inode_lookup(const struct namespace *ns, uint64_t id, uint32_t *slot)
{
	const uint32_t generation = (uint32_t)(id >> 32);
	const struct inode *i;

	*slot = (uint32_t)id;
	if (!slot_exists(ns, *slot))
		return -ENOENT;
	i = inode_at(ns, *slot);
	if (generation > i->generation)
		return -ENOENT;
	return generation < i->generation || !i->attrs || is_cut_off(ns, *slot)
		       ? -ESTALE
		       : 0;
}

int inode_find_ino(const struct namespace *ns, uint64_t ino, uint32_t *slot)
{
	uint32_t generation = (uint32_t)(ino >> 32);
	const struct inode *i;

	*slot = (uint32_t)ino;
	if (!slot_exists(ns, *slot))
		return -ENOENT;
	i = inode_at(ns, *slot);
	if (generation > i->generation)
		return -ENOENT;
	while (!i->attrs && i->generation == UINT32_MAX && i->successor &&
	       generation >= i->mtime_ns) {
		*slot = i->successor;
		i = inode_at(ns, *slot);
		generation = 0;
	}
	return i->attrs && generation >= first_generation(ns, *slot) ? 0
								     : -ESTALE;
}

int inode_lookup_ino(const struct namespace *ns, uint64_t ino, uint32_t *slot)
{
	const int rv = inode_find_ino(ns, ino, slot);

	return !rv && (is_cut_off(ns, *slot) || uncompared_covers(ns, *slot))
		       ? -ESTALE
		       : rv;
}

size_t rival_size(const struct rival *r)
{
	return sizeof(*r) + r->version_len + r->target_len;
}
