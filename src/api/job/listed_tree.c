/*
 * Implements listed_tree.h.
 *
 * A path is the bucket and the key, with SEPARATOR in place of each slash.  So
 * the sorted paths are the tree in depth-first order, and directories take no
 * memory.  An id is the hash of a path.
 */
#include "api/job/listed_tree.h"

#include <stdlib.h>
#include <string.h>

#include "base/crc64nvme.h"
#include "base/mem.h"
#include "base/path.h"

#define SEPARATOR "\1"
/* After a name, it sorts behind all that is below that name. */
#define BEYOND "\2"

enum {
	IDS_PART = 16,       /* of the memory, for each of the two maps */
	ENTRY_OVERHEAD = 64, /* bytes, in a map and in the allocator */
};

void listed_tree_init(struct listed_tree *t, size_t bytes_max)
{
	*t = (struct listed_tree){ .recent_max = bytes_max / IDS_PART };
	listed_keys_init(&t->keys, bytes_max - 2 * t->recent_max);
	map_init(&t->recent);
	map_init(&t->older);
}

static void listed_close_map(struct map *entries)
{
	const struct map_slot *slot;

	for (size_t at = 0; (slot = map_next(entries, &at));)
		free(slot->value);
	map_close(entries);
}

void listed_tree_close(struct listed_tree *t)
{
	listed_keys_close(&t->keys);
	listed_close_map(&t->recent);
	listed_close_map(&t->older);
	text_close(&t->path);
	text_close(&t->located);
}

/* ---- ids ---- */

static void listed_keep(struct listed_tree *t, struct listed_entry *e)
{
	if (t->recent_bytes >= t->recent_max) {
		listed_close_map(&t->older);
		t->older = t->recent;
		t->recent_bytes = 0;
		map_init(&t->recent);
	}
	map_put(&t->recent, e->id, e);
	t->recent_bytes += sizeof(*e) + strlen(e->path) + ENTRY_OVERHEAD;
}

static struct listed_entry *listed_get(struct listed_tree *t, uint64_t id)
{
	struct listed_entry *e = map_get(&t->recent, id);

	if (!e && (e = map_remove(&t->older, id)))
		listed_keep(t, e);
	return e;
}

/* An object and a directory may have the same path, but not the same id. */
static struct listed_entry *listed_enter(struct listed_tree *t,
					 const char *path, size_t len,
					 bool is_dir)
{
	const uint64_t id = crc64nvme(0, path, len) << 2 | (is_dir ? 2 : 1);
	struct listed_entry *e = listed_get(t, id);

	if (e)
		return e;
	e = mem_alloc(sizeof(*e) + len + 1);
	e->id = id;
	e->is_dir = is_dir;
	memcpy(e->path, path, len);
	listed_keep(t, e);
	return e;
}

/* ---- objects ---- */

/* Appends the path.  Fails for a key that the cache cannot serve. */
static bool listed_append_path(struct text *out, const char *bucket,
			       const char *key)
{
	const size_t start = out->len;

	text_add(out, bucket);
	for (size_t len;; key += len + 1) {
		len = strcspn(key, "/" SEPARATOR);
		if (!path_name_ok(key, len) || key[len] == *SEPARATOR) {
			text_cut(out, start);
			return false;
		}
		text_add(out, SEPARATOR);
		text_addn(out, key, len);
		if (!key[len])
			return true;
	}
}

void listed_tree_add(struct listed_tree *t, const char *bucket,
		     const struct keys_listing *page)
{
	struct listed_key *keys = mem_array(page->n_objects + 1, sizeof(*keys));
	struct text paths = { 0 };
	const char *path;
	size_t n = 0;

	for (size_t i = 0; i < page->n_objects; i++) {
		const struct keys_object *o = &page->objects[i];

		if (o->noncurrent || !o->sized ||
		    !listed_append_path(&paths, bucket, o->key))
			continue;
		text_addn(&paths, "", 1);
		keys[n++].length = o->size;
	}
	path = paths.at;
	for (size_t i = 0; i < n; i++, path += strlen(path) + 1)
		keys[i].key = path;
	listed_keys_add(&t->keys, keys, n);
	text_close(&paths);
	free(keys);
}

struct listed_entry *listed_tree_find(struct listed_tree *t, const char *bucket,
				      const char *key)
{
	struct listed_entry *e;
	uint64_t length;

	text_clear(&t->path);
	if (!listed_append_path(&t->path, bucket, key) ||
	    !listed_keys_find(&t->keys, t->path.at, &length))
		return NULL;
	e = listed_enter(t, t->path.at, t->path.len, false);
	e->length = length;
	return e;
}

char *listed_tree_name(struct listed_tree *t, uint64_t id, uint64_t *length)
{
	const struct listed_entry *e = listed_get(t, id);
	char *name = e ? mem_str(e->path) : NULL;

	for (char *c = name; c && (c = strchr(c, *SEPARATOR));)
		*c = '/';
	*length = e ? e->length : 0;
	return name;
}

/* ---- the tree ---- */

static struct tree_entry listed_describe(const struct listed_entry *e,
					 const char *name)
{
	return (struct tree_entry){ .id = e->id,
				    .length = e->length,
				    .name = name,
				    .is_dir = e->is_dir };
}

bool listed_tree_locate(struct listed_tree *t, uint64_t id,
			struct tree_entry *out, uint64_t *dir)
{
	const struct listed_entry *e = listed_get(t, id);
	const char *last = e ? strrchr(e->path, *SEPARATOR) : NULL;
	size_t len;

	if (!last)
		return false;
	len = (size_t)(last - e->path);
	text_clear(&t->located);
	text_add(&t->located, e->path);
	*out = listed_describe(e, t->located.at + len + 1);
	*dir = listed_enter(t, t->located.at, len, true)->id;
	return true;
}

size_t listed_tree_list(struct listed_tree *t, const struct tree_listing *l,
			struct tree_entry *out)
{
	const struct listed_entry *dir = listed_get(t, l->dir);
	struct text *path = &t->path;
	size_t n = 0, start;
	uint64_t length;
	char *prefix;

	if (!dir)
		return 0;
	prefix = mem_printf("%s" SEPARATOR, dir->path);
	start = strlen(prefix);
	text_clear(path);
	text_addf(path, "%s%s%s", prefix, l->after, l->after[0] ? BEYOND : "");
	while (n < l->limit && listed_keys_seek(&t->keys, path, &length) &&
	       strncmp(path->at, prefix, start) == 0) {
		const size_t len = start + strcspn(path->at + start, SEPARATOR);
		struct listed_entry *e =
			listed_enter(t, path->at, len, len < path->len);

		e->length = e->is_dir ? 0 : length;
		text_cut(path, len);
		out[n++] = listed_describe(e, mem_str(path->at + start));
		text_add(path, BEYOND);
	}
	free(prefix);
	return n;
}
