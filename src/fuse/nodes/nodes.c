/*
 * Implements the node table.  Each stored entry has two copies and a counter
 * that selects the valid one, so a kill during a save loses only that save.
 */
#include "fuse/nodes/nodes.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/mman.h>

#include "base/mem.h"
#include "fuse/session/memory_file.h"
#include "wire/acl_flags.h"

/* The lower half of an id that no inode of the master has. */
#define NO_SLOT UINT64_C(0xffffffff)
#define LAYOUT  (0x6e6f0000U + sizeof(struct node_state))

/* In the memory file. */
struct node_table {
	uint32_t layout;
	_Atomic uint32_t end; /* Entries from this index on were never used. */
	uint64_t last_alias;  /* counter for ids that belong to no version */
	struct node_entry {
		_Atomic uint64_t saves; /* copies[saves % 2] is valid. */
		struct node_state copies[2];
	} at[NODES_MAX];
};

static_assert(sizeof(struct node_table) <= MEMORY_WRITERS - MEMORY_NODES,
	      "the node table overlaps the next region");

static void index_node(struct nodes *t, struct node *n)
{
	map_put(&t->by_id, n->s.id, n);
	if (!node_is_bound(n))
		return;
	map_put(&t->by_ino, n->s.ino, n);
	map_put(&t->by_version, n->s.version, n);
}

static void unindex_node(struct nodes *t, const struct node *n)
{
	map_remove(&t->by_id, n->s.id);
	if (!node_is_bound(n))
		return;
	map_remove(&t->by_ino, n->s.ino);
	map_remove(&t->by_version, n->s.version);
}

int nodes_init(struct nodes *t, const struct open_files *open, int memory)
{
	const struct node_entry *e;
	struct node *n;
	uint32_t i;

	*t = (struct nodes){ .open = open };
	list_init(&t->all);
	t->table = memory_file_map(memory, MEMORY_NODES, sizeof(*t->table));
	if (!t->table)
		return -errno;
	if (t->table->end && t->table->layout != LAYOUT)
		return -EPROTO;
	t->table->layout = LAYOUT;
	for (i = 0; i < t->table->end; i++) {
		e = &t->table->at[i];
		n = mem_alloc(sizeof(*n));
		n->s = e->copies[e->saves % 2];
		node_decode_flags(n);
		n->place = i;
		list_push_back(&t->all, &n->link);
		index_node(t, n);
	}
	return 0;
}

void nodes_close(struct nodes *t)
{
	struct list *l;

	while ((l = list_pop_front(&t->all)))
		free(list_entry(l, struct node, link));
	map_close(&t->by_id);
	map_close(&t->by_ino);
	map_close(&t->by_version);
	munmap(t->table, sizeof(*t->table));
}

struct node *nodes_get(const struct nodes *t, uint64_t id)
{
	return map_get(&t->by_id, id);
}

struct node *nodes_of_file(const struct nodes *t, uint64_t ino)
{
	return map_get(&t->by_ino, ino);
}

struct node *nodes_of_version(const struct nodes *t, uint64_t version)
{
	return map_get(&t->by_version, version);
}

uint64_t *nodes_ids(const struct nodes *t, size_t *n)
{
	uint64_t *ids = mem_array(t->by_id.used + 1, sizeof(*ids));
	const struct map_slot *slot;
	size_t at = 0;

	for (*n = 0; (slot = map_next(&t->by_id, &at)); ++*n)
		ids[*n] = slot->key;
	return ids;
}

static void put_last(struct nodes *t, struct node *n)
{
	list_remove(&n->link);
	list_push_back(&t->all, &n->link);
}

void nodes_save(struct nodes *t, struct node *n)
{
	struct node_entry *e = &t->table->at[n->place];
	const uint64_t saves = e->saves + 1;

	node_encode_flags(n);
	e->copies[saves % 2] = n->s;
	atomic_store_explicit(&e->saves, saves, memory_order_release);
	put_last(t, n);
}

static bool is_open(const struct nodes *t, const struct node *n)
{
	return open_files_count(t->open, n->s.id).all != 0;
}

static struct node *take_entry(struct nodes *t)
{
	struct node *n;
	size_t i;

	if (t->table->end < NODES_MAX) {
		n = mem_alloc(sizeof(*n));
		n->place = t->table->end;
		list_init(&n->link);
		return n;
	}
	for (i = 0; i < NODES_MAX; i++) {
		n = list_entry(t->all.next, struct node, link);
		if (!n->s.memory && !node_is_invalidating(n) &&
		    !is_open(t, n)) {
			unindex_node(t, n);
			n->writer_expected_until_ms = 0;
			return n;
		}
		put_last(t, n);
	}
	return NULL;
}

void node_set_attrs(struct node *n, unsigned given, uint32_t mode, uint32_t uid,
		    uint32_t gid)
{
	if (given & GIVEN_MODE)
		n->s.mode = (n->s.mode & ~07777U) | (mode & 07777);
	if (given & GIVEN_UID)
		n->s.uid = uid;
	if (given & GIVEN_GID)
		n->s.gid = gid;
}

/* A deferred change has set the node's ctime already. */
static void take_attrs(const struct nodes *t, struct node *n,
		       const struct attr *a)
{
	struct node_state *s = &n->s;
	const uint64_t ctime_ns = a->ctime_ns ? a->ctime_ns : a->mtime_ns;

	s->mode = (a->mode & ~07777U) | (s->mode & 07777);
	node_set_attrs(n, ~n->deferred_attrs,
		       t->has_acls ? a->mode
				   : mode_without_acl(a->mode, a->flags),
		       a->uid, a->gid);
	s->other_names = (uint16_t)a->other_names;
	if (a->id != s->version)
		return;
	if (!node_is_dirty(n)) {
		s->size = a->length;
		s->mtime_ns = a->mtime_ns;
	}
	if (ctime_ns != s->master_ctime_ns && !n->deferred_attrs)
		s->ctime_ns = ctime_ns;
	s->master_ctime_ns = ctime_ns;
}

struct node *nodes_add(struct nodes *t, uint64_t id, const struct attr *a)
{
	struct node *n = take_entry(t);

	if (!n)
		return NULL;
	n->s = (struct node_state){
		.id = id ? id : ++t->table->last_alias << 32 | NO_SLOT,
		.ino = attr_ino(a),
		.version = a->id,
		.version_length = a->length,
	};
	node_decode_flags(n); /* resets the states of a reused entry */
	take_attrs(t, n, a);
	index_node(t, n);
	nodes_save(t, n);
	if (n->place == t->table->end)
		t->table->end++;
	return n;
}

void nodes_bind(struct nodes *t, struct node *n, bool bound)
{
	unindex_node(t, n);
	n->binding = bound ? NODE_BOUND : NODE_UNBOUND;
	index_node(t, n);
	nodes_save(t, n);
}

void nodes_move(struct nodes *t, struct node *n, uint64_t version,
		uint64_t length)
{
	unindex_node(t, n);
	n->s.version = version;
	n->s.version_length = length;
	node_note_change(n);
	index_node(t, n);
}

void nodes_adopt(struct nodes *t, struct node *n, const struct attr *a)
{
	nodes_move(t, n, a->id, a->length);
	node_pages_event(n, PAGES_CONTENT_REPLACED);
	node_set_content(n, NODE_CLEAN);
	take_attrs(t, n, a);
}

/* Later versions of a file have higher ids, so a late reply is ignored. */
void nodes_update(struct nodes *t, struct node *n, const struct attr *a)
{
	if (a->id < n->s.version || node_is_removed(n))
		return;
	take_attrs(t, n, a);
	nodes_save(t, n);
}

struct node *nodes_resolve(struct nodes *t, const struct attr *a)
{
	struct node *n = nodes_of_file(t, attr_ino(a));

	if (n && a->id > n->s.version && !n->s.memory) {
		if (is_open(t, n))
			nodes_bind(t, n, false);
		else
			nodes_adopt(t, n, a);
	}
	if (!n || !node_is_bound(n))
		n = nodes_get(t, a->id);
	if (n)
		nodes_update(t, n, a);
	return n;
}

struct attr node_attr(const struct node *n)
{
	return (struct attr){
		.id = n->s.version,
		.ino = n->s.ino,
		.length = n->s.size,
		.mode = n->s.mode,
		.uid = n->s.uid,
		.gid = n->s.gid,
		.mtime_ns = n->s.mtime_ns,
		.ctime_ns = n->s.ctime_ns,
		.flags = ATTR_WRITABLE,
		.other_names = n->s.other_names,
	};
}
