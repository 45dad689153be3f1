/* A hash table of the links to expectations (seen_table.h). */

#include "core/namespace/conditions/seen_table.h"

#include <string.h>

#include "base/map.h"
#include "core/namespace/conditions/seen_changes.h"
#include "core/namespace/conditions/seen_symlinks.h"
#include "core/namespace/conditions/seen_trees.h"
#include "core/namespace/format.h"

#define SEEN_BUCKETS 65536
#define TABLE_BYTES  (SEEN_BUCKETS * sizeof(uint32_t))

/* Stored in checkpoints, so its layout must not change. */
struct seen_entry {
	uint64_t key;
	uint64_t op;   /* if the key is a path node */
	uint32_t next; /* in its bucket */
	uint32_t expectation;
	uint32_t others; /* for SEEN_VACATED: operations that share it too */
	uint8_t by;      /* enum seen_key */
};

uint32_t expectation_new(struct namespace *ns, uint8_t kind)
{
	const uint32_t ref =
		arena_alloc(&ns->arena, sizeof(struct expectation));

	expectation_at(ns, ref)->kind = kind;
	return ref;
}

schema_bytes expectation_version(const struct namespace *ns,
				 const struct expectation *e)
{
	return (schema_bytes){ e->version ? at_ref(ns, e->version) : "",
			       e->version_len };
}

bool expectation_is(const struct namespace *ns, const struct expectation *e,
		    schema_bytes version)
{
	return version.len && e->version_len == version.len &&
	       memcmp(at_ref(ns, e->version), version.ptr, version.len) == 0;
}

/* Returns the length of the version up to and including its last dash. */
static size_t length_before_ctime(schema_bytes version)
{
	const char *dash =
		version.len ? memrchr(version.ptr, '-', version.len) : NULL;

	return dash ? (size_t)(dash - (const char *)version.ptr) + 1 : 0;
}

bool seen_same_but_ctime(const struct namespace *ns, uint32_t mount,
			 schema_bytes a, schema_bytes b)
{
	const size_t len = length_before_ctime(a);
	struct mount_view m;

	return len && len == length_before_ctime(b) &&
	       !memcmp(a.ptr, b.ptr, len) && !namespace_mount(ns, mount, &m) &&
	       m.uri.len > 5 && !memcmp(m.uri.ptr, "file:", 5);
}

schema_bytes seen_without_ctime(schema_bytes version, char buf[VERSION_MAX])
{
	const size_t len = length_before_ctime(version);

	if (!len || len == version.len)
		return (schema_bytes){ "", 0 };
	memcpy(buf, version.ptr, len);
	buf[len] = '0';
	return (schema_bytes){ buf, len + 1 };
}

bool expectation_admits(const struct namespace *ns, const struct expectation *e,
			uint32_t mount, schema_bytes version)
{
	return expectation_is(ns, e, version) ||
	       seen_same_but_ctime(ns, mount, expectation_version(ns, e),
				   version);
}

void expectation_set(struct namespace *ns, struct expectation *e, uint8_t kind,
		     schema_bytes version)
{
	const uint32_t ref =
		version.len ? arena_alloc(&ns->arena, version.len) : 0;

	assert(version.len <= VERSION_MAX);
	if (ref)
		memcpy(at_ref(ns, ref), version.ptr, version.len);
	if (e->version)
		arena_free(&ns->arena, e->version, e->version_len);
	e->version = ref;
	e->version_len = (uint8_t)version.len;
	e->is_link = seen_is_symlink_version(expectation_version(ns, e));
	e->kind = e->is_link ? REQUIRES_NOTHING : ref ? REQUIRES_VERSION : kind;
	e->unsure = false;
	e->doubted = 0;
}

void expectation_hold(struct namespace *ns, uint32_t ref)
{
	if (ref)
		expectation_at(ns, ref)->links++;
}

void expectation_release(struct namespace *ns, uint32_t ref)
{
	struct expectation *e = expectation_at(ns, ref);

	assert(!e || e->links);
	if (!e || --e->links)
		return;
	assert(!e->holder && !e->writers);
	if (e->version)
		arena_free(&ns->arena, e->version, e->version_len);
	arena_free(&ns->arena, ref, sizeof(*e));
}

static struct seen_entry *seen_entry_at(const struct namespace *ns,
					uint32_t ref)
{
	return ref ? at_ref(ns, ref) : NULL;
}

static uint32_t *seen_table(const struct namespace *ns)
{
	if (!namespace_has_format(ns, FORMAT_0_10) || !writing_of(ns)->seen)
		return NULL;
	return at_ref(ns, writing_of(ns)->seen);
}

static uint32_t *seen_bucket(const struct namespace *ns, enum seen_key by,
			     uint64_t key)
{
	uint32_t *table = seen_table(ns);

	return table ? &table[(key * UINT64_C(0x9e3779b97f4a7c15) >> 48) ^ by]
		     : NULL;
}

/* Returns the first place from `at` on that has such an entry, or NULL. */
static uint32_t *seen_seek(const struct namespace *ns, uint32_t *at,
			   enum seen_key by, uint64_t key)
{
	struct seen_entry *e;

	for (; at && (e = seen_entry_at(ns, *at)); at = &e->next)
		if (e->key == key && e->by == by)
			return at;
	return NULL;
}

/* Iterates over the places of a key's entries, latest first. */
#define FOR_EACH_PLACE(at, ns, by, key)                                       \
	for (uint32_t *at = seen_seek(ns, seen_bucket(ns, by, key), by, key); \
	     at; at = seen_seek(ns, &seen_entry_at(ns, *at)->next, by, key))

static void seen_insert(struct namespace *ns, enum seen_key by, uint64_t key,
			uint32_t held, uint64_t op)
{
	struct seen_entry *e;
	uint32_t ref;

	assert(namespace_has_format(ns, FORMAT_0_10));
	if (!seen_table(ns))
		writing_of(ns)->seen = arena_alloc(&ns->arena, TABLE_BYTES);
	ref = arena_alloc(&ns->arena, sizeof(*e));
	e = seen_entry_at(ns, ref);
	e->key = key;
	e->op = op;
	e->next = *seen_bucket(ns, by, key);
	e->expectation = held;
	e->by = (uint8_t)by;
	*seen_bucket(ns, by, key) = ref;
}

static void seen_remove(struct namespace *ns, uint32_t *at)
{
	const uint32_t ref = *at;
	const struct seen_entry *e = seen_entry_at(ns, ref);

	if (e->by == SEEN_FILE)
		expectation_at(ns, e->expectation)->holder = 0;
	*at = e->next;
	expectation_release(ns, e->expectation);
	arena_free(&ns->arena, ref, sizeof(*e));
}

uint32_t seen_find(const struct namespace *ns, enum seen_key by, uint64_t key)
{
	const uint32_t *at = seen_seek(ns, seen_bucket(ns, by, key), by, key);

	return at ? seen_entry_at(ns, *at)->expectation : 0;
}

static void seen_unlink(struct namespace *ns, enum seen_key by, uint64_t key)
{
	uint32_t *at = seen_seek(ns, seen_bucket(ns, by, key), by, key);

	if (at)
		seen_remove(ns, at);
}

void seen_link(struct namespace *ns, enum seen_key by, uint64_t key,
	       uint32_t ref)
{
	struct expectation *to = expectation_at(ns, ref);

	assert(by < SEEN_VACATED);
	expectation_hold(ns, ref);
	seen_unlink(ns, by, key);
	if (!to)
		return;
	if (by == SEEN_FILE) {
		/* One file has the name. */
		if (to->holder)
			seen_unlink(ns, SEEN_FILE, to->holder);
		to->holder = key;
	}
	seen_insert(ns, by, key, ref, 0);
}

/* Returns the place of the link from the operation's path to `ref`, or NULL. */
static uint32_t *vacated_place(const struct namespace *ns,
			       const struct persist_op *s, uint32_t ref)
{
	FOR_EACH_PLACE (at, ns, SEEN_VACATED, s->node)
		if (seen_entry_at(ns, *at)->expectation == ref)
			return at;
	return NULL;
}

void seen_vacate(struct namespace *ns, const struct persist_op *s, uint32_t ref)
{
	uint32_t *at = vacated_place(ns, s, ref);
	const uint32_t others = at ? seen_entry_at(ns, *at)->others + 1 : 0;

	expectation_hold(ns, ref);
	if (at)
		seen_remove(ns, at);
	seen_insert(ns, SEEN_VACATED, s->node, ref, s->number);
	seen_entry_at(ns, *vacated_place(ns, s, ref))->others = others;
}

void seen_unvacate(struct namespace *ns, const struct persist_op *s)
{
	const enum seen_key by =
		s->kind == PERSIST_OP_DELETE ? SEEN_TARGET : SEEN_SOURCE;
	uint32_t *at = vacated_place(ns, s, seen_find(ns, by, s->number));

	if (at && seen_entry_at(ns, *at)->others)
		seen_entry_at(ns, *at)->others--;
	else if (at)
		seen_remove(ns, at);
}

uint64_t seen_op_at(const struct namespace *ns, enum seen_key by, uint32_t node)
{
	const uint32_t *at = seen_seek(ns, seen_bucket(ns, by, node), by, node);

	return at ? seen_entry_at(ns, *at)->op : 0;
}

void seen_add_dir_move(struct namespace *ns, const struct persist_op *s)
{
	seen_unlink(ns, SEEN_MOVED_DIR, s->node);
	seen_insert(ns, SEEN_MOVED_DIR, s->node, 0, s->number);
}

/* Earlier moves from that path overlap this one, so they have ended. */
void seen_remove_dir_move(struct namespace *ns, const struct persist_op *s)
{
	if (seen_op_at(ns, SEEN_MOVED_DIR, s->node) == s->number)
		seen_unlink(ns, SEEN_MOVED_DIR, s->node);
}

/* A repeated attempt may have replaced a copy that is expected already. */
bool seen_follow(struct namespace *ns, enum seen_key by, uint64_t key,
		 const struct copied_file *file)
{
	struct expectation *e;
	bool found = false;

	FOR_EACH_PLACE (at, ns, by, key) {
		e = expectation_at(ns, seen_entry_at(ns, *at)->expectation);
		if (!expectation_admits(ns, e, file->move->mount, file->was) &&
		    !seen_tree_has_copy(ns, file, expectation_version(ns, e)))
			continue;
		expectation_set(ns, e, REQUIRES_NOTHING, file->version);
		found = true;
	}
	return found;
}

/* Counts each expectation at its first link. */
size_t seen_size(const struct namespace *ns)
{
	const uint32_t *table = seen_table(ns);
	size_t size = table ? arena_round(TABLE_BYTES) : 0;
	struct map counted = { 0 };
	struct expectation *to;

	for (size_t i = 0; table && i < SEEN_BUCKETS; i++)
		for (const struct seen_entry *e = seen_entry_at(ns, table[i]);
		     e; e = seen_entry_at(ns, e->next)) {
			to = expectation_at(ns, e->expectation);
			size += arena_round(sizeof(*e));
			if (!to || map_get(&counted, e->expectation))
				continue;
			map_put(&counted, e->expectation, to);
			size += arena_round(sizeof(*to)) +
				(to->version ? arena_round(to->version_len)
					     : 0);
		}
	map_close(&counted);
	return size;
}
