/*
 * The hash table that maps an entry's ino to its link group, the set of all
 * hard links to one file.
 *
 * The first link creates the table.  It doubles when it is full, and is freed
 * with its last group.
 */

#include "core/namespace/links/link_table.h"

#define FIRST_BITS 6
#define MEMBERS    offsetof(struct link_member, links)

struct link_group {
	struct chain members; /* the primary is the first */
	uint32_t n;
};

struct link_member {
	struct list_links links; /* in its group */
	uint64_t ino;
	uint32_t group;
	uint32_t next; /* in its bucket */
};

struct link_table {
	uint32_t bits; /* log2 of the number of buckets */
	uint32_t n;    /* members */
	uint32_t bucket[];
};

static size_t table_size(uint32_t bits)
{
	return sizeof(struct link_table) + (sizeof(uint32_t) << bits);
}

/* Returns NULL if no file has several names. */
static struct link_table *table_of(const struct namespace *ns)
{
	const uint32_t ref =
		ns->image->writing ? writing_of(ns)->upgraded.link_table : 0;

	return ref ? at_ref(ns, ref) : NULL;
}

static struct link_member *member_at(const struct namespace *ns, uint32_t ref)
{
	return at_ref(ns, ref);
}

static uint32_t *bucket_of(struct link_table *t, uint64_t ino)
{
	return &t->bucket[ino * UINT64_C(0x9e3779b97f4a7c15) >> (64 - t->bits)];
}

/* Returns the link to the member, or the 0 that ends its bucket. */
static uint32_t *member_find(const struct namespace *ns, uint64_t ino)
{
	uint32_t *at = bucket_of(table_of(ns), ino);

	while (*at && member_at(ns, *at)->ino != ino)
		at = &member_at(ns, *at)->next;
	return at;
}

static struct link_member *member_of(const struct namespace *ns, uint32_t slot)
{
	return member_at(ns, *member_find(ns, own_of(ns, slot)->ino));
}

static struct link_group *group_of(const struct namespace *ns, uint32_t slot)
{
	return at_ref(ns, member_of(ns, slot)->group);
}

static uint32_t slot_of_member(const struct namespace *ns, uint32_t ref)
{
	uint32_t slot;
	const int rv = inode_find_ino(ns, member_at(ns, ref)->ino, &slot);

	assert(rv == 0);
	return slot;
}

uint32_t link_primary(const struct namespace *ns, uint32_t slot)
{
	return is_linked(ns, slot)
		       ? slot_of_member(ns, group_of(ns, slot)->members.first)
		       : slot;
}

uint32_t link_next(const struct namespace *ns, uint32_t slot)
{
	const uint32_t ref =
		is_linked(ns, slot) ? member_of(ns, slot)->links.behind : 0;

	return ref ? slot_of_member(ns, ref) : 0;
}

uint32_t link_count(const struct namespace *ns, uint32_t slot)
{
	return is_linked(ns, slot) ? group_of(ns, slot)->n : 1;
}

/* ---- changes ---- */

/* Returns the log2 of the table size that fits two more members. */
static uint32_t bits_needed(const struct link_table *t)
{
	if (!t)
		return FIRST_BITS;
	return t->n + 2 > UINT32_C(1) << t->bits ? t->bits + 1 : t->bits;
}

uint64_t link_table_space(const struct namespace *ns)
{
	const struct link_table *t = table_of(ns);
	const uint32_t bits = bits_needed(t);

	return (t && t->bits == bits ? 0 : arena_round(table_size(bits))) + 256;
}

static void bucket_insert(struct namespace *ns, uint32_t ref)
{
	struct link_table *t = table_of(ns);
	uint32_t *bucket = bucket_of(t, member_at(ns, ref)->ino);

	member_at(ns, ref)->next = *bucket;
	*bucket = ref;
	t->n++;
}

static void table_grow(struct namespace *ns)
{
	uint32_t *root = &writing_of(ns)->upgraded.link_table, next;
	const struct link_table *old = table_of(ns);
	const uint32_t bits = bits_needed(old), old_ref = *root;

	if (old && old->bits == bits)
		return;
	*root = arena_alloc(&ns->arena, table_size(bits));
	table_of(ns)->bits = bits;
	if (!old)
		return;
	for (size_t i = 0; i < (size_t)1 << old->bits; i++)
		for (uint32_t ref = old->bucket[i]; ref; ref = next) {
			next = member_at(ns, ref)->next;
			bucket_insert(ns, ref);
		}
	arena_free(&ns->arena, old_ref, table_size(old->bits));
}

static void member_add(struct namespace *ns, uint32_t group, uint32_t slot)
{
	const uint32_t ref =
		arena_alloc(&ns->arena, sizeof(struct link_member));
	struct link_group *g = at_ref(ns, group);

	assert(!is_linked(ns, slot));
	member_at(ns, ref)->ino = own_of(ns, slot)->ino;
	member_at(ns, ref)->group = group;
	bucket_insert(ns, ref);
	chain_append(ns, &g->members, ref, MEMBERS);
	g->n++;
	own_of(ns, slot)->flags |= OWN_LINKED;
	link_mark_above(ns, slot);
}

static void member_remove(struct namespace *ns, uint32_t slot)
{
	uint32_t *at = member_find(ns, own_of(ns, slot)->ino);
	struct link_group *g = group_of(ns, slot);
	const uint32_t ref = *at;

	*at = member_at(ns, ref)->next;
	table_of(ns)->n--;
	chain_remove(ns, &g->members, ref, MEMBERS);
	g->n--;
	own_of(ns, slot)->flags &= ~(uint32_t)OWN_LINKED;
	arena_free(&ns->arena, ref, sizeof(struct link_member));
}

void link_table_join(struct namespace *ns, uint32_t primary, uint32_t slot)
{
	table_grow(ns);
	if (!is_linked(ns, primary))
		member_add(ns,
			   arena_alloc(&ns->arena, sizeof(struct link_group)),
			   primary);
	member_add(ns, member_of(ns, primary)->group, slot);
}

void link_table_leave(struct namespace *ns, uint32_t slot)
{
	const uint32_t primary = link_primary(ns, slot);
	const uint32_t group = member_of(ns, slot)->group;
	uint32_t *root = &writing_of(ns)->upgraded.link_table;

	assert(slot != primary);
	member_remove(ns, slot);
	if (link_count(ns, primary) > 1)
		return;
	member_remove(ns, primary);
	arena_free(&ns->arena, group, sizeof(struct link_group));
	if (table_of(ns)->n)
		return;
	arena_free(&ns->arena, *root, table_size(table_of(ns)->bits));
	*root = 0;
}

void link_mark_above(struct namespace *ns, uint32_t slot)
{
	if (!own_has(ns, slot, OWN_LINKED | OWN_LINKS_BELOW))
		return;
	while (slot != ROOT_SLOT) {
		slot = inode_at(ns, slot)->parent;
		inode_own(ns, slot)->flags |= OWN_LINKS_BELOW;
	}
}

/* ---- fsck ---- */

struct table_check {
	const struct namespace *ns;
	uint64_t members, grouped, groups;
	void (*found)(void *owner, const char *what, uint64_t id);
	void *owner;
};

static bool check_that(struct table_check *c, bool good, uint64_t id,
		       const char *what)
{
	if (!good)
		c->found(c->owner, what, id);
	return good;
}

static void check_secondary(struct table_check *c, uint32_t primary,
			    uint32_t slot)
{
	const struct inode *p = inode_at(c->ns, primary);
	const struct inode *i = inode_at(c->ns, slot);
	const struct attrs *a = attrs_of(c->ns, p), *b = attrs_of(c->ns, i);
	const struct dirty_state *l = dirty_of(c->ns, slot);
	const uint64_t id = inode_id(c->ns, slot);

	check_that(c,
		   a->mode == b->mode && a->uid == b->uid && a->gid == b->gid &&
			   a->mount == b->mount && p->length == i->length &&
			   p->mtime_ns == i->mtime_ns,
		   id, "hard links of one file have different attributes");
	check_that(c, !b->xattrs && !(l && l->staged.draft), id,
		   "a secondary hard link has its own draft or xattrs");
}

/* `ref` is the first member of its group. */
static void check_group(struct table_check *c, uint32_t ref)
{
	const uint32_t group = member_at(c->ns, ref)->group;
	const uint64_t ino = member_at(c->ns, ref)->ino;
	const struct link_group *g = at_ref(c->ns, group);
	const struct link_member *m;
	uint32_t primary = 0, slot, n = 0;

	for (; ref && n <= HARD_LINKS_MAX; ref = m->links.behind, n++) {
		m = member_at(c->ns, ref);
		if (!check_that(
			    c,
			    m->group == group &&
				    !inode_lookup_ino(c->ns, m->ino, &slot) &&
				    is_linked(c->ns, slot) &&
				    !is_dir(c->ns, slot),
			    m->ino, "a link group has a removed name"))
			continue;
		if (primary)
			check_secondary(c, primary, slot);
		else
			primary = slot;
	}
	check_that(c, n == g->n && n >= 2, ino,
		   "a link group has a wrong count of names");
	c->grouped += n;
	c->groups++;
}

/* Returns the number of entries that are marked as linked. */
static uint64_t check_entries(struct table_check *c)
{
	const struct namespace *ns = c->ns;
	uint64_t n = 0;

	for (uint32_t slot = ROOT_SLOT; slot; slot = slot_after(ns, slot)) {
		if (!inode_at(ns, slot)->attrs ||
		    !own_has(ns, slot, OWN_LINKED | OWN_LINKS_BELOW))
			continue;
		check_that(
			c,
			is_cut_off(ns, slot) ||
				own_has(ns, inode_at(ns, slot)->parent,
					OWN_LINKS_BELOW),
			inode_id(ns, slot),
			"a directory is not marked as containing a hard link");
		if (!is_linked(ns, slot))
			continue;
		n++;
		check_that(
			c,
			table_of(ns) && *member_find(ns, own_of(ns, slot)->ino),
			inode_id(ns, slot), "a hard link is in no link group");
	}
	return n;
}

uint64_t link_table_check(const struct namespace *ns,
			  void (*found)(void *owner, const char *what,
					uint64_t id),
			  void *owner)
{
	struct table_check c = { .ns = ns, .found = found, .owner = owner };
	const struct link_table *t = table_of(ns);
	const uint64_t linked = ns->image->writing ? check_entries(&c) : 0;
	const struct link_member *m;
	const struct link_group *g;

	if (!t)
		return 0;
	for (size_t i = 0; i < (size_t)1 << t->bits; i++)
		for (uint32_t ref = t->bucket[i]; ref; ref = m->next) {
			m = member_at(ns, ref);
			g = at_ref(ns, m->group);
			c.members++;
			if (g->members.first == ref)
				check_group(&c, ref);
		}
	check_that(&c, c.members == t->n && c.grouped == t->n && linked == t->n,
		   0, "the count of hard links is wrong");
	return arena_round(table_size(t->bits)) +
	       c.members * arena_round(sizeof(struct link_member)) +
	       c.groups * arena_round(sizeof(struct link_group));
}
