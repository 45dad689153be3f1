/* Splits the keys of a recursive listing into directories (key_tree.h). */

#include "master/metadata/key_tree.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/path.h"
#include "core/namespace/tree/dir_time.h"

void key_tree_add(struct key_tree *t, struct storage_page *page)
{
	t->keys = mem_resize(t->keys, t->n + page->n + 1, sizeof(*t->keys));
	memcpy(t->keys + t->n, page->at, page->n * sizeof(*t->keys));
	t->n += page->n;
	t->buffers = mem_resize(t->buffers, t->n_buffers + 1, sizeof(char *));
	t->buffers[t->n_buffers++] = page->bytes;
	page->bytes = NULL;
	storage_page_free(page);
}

static int compare_bytes(schema_bytes a, schema_bytes b)
{
	const int order = memcmp(a.ptr, b.ptr, a.len < b.len ? a.len : b.len);

	return order ? order : (a.len > b.len) - (a.len < b.len);
}

static int compare_keys(const void *a, const void *b)
{
	return compare_bytes(((const struct found *)a)->name,
			     ((const struct found *)b)->name);
}

void key_tree_sort(struct key_tree *t)
{
	for (size_t i = 1; i < t->n; i++) {
		if (compare_keys(&t->keys[i - 1], &t->keys[i]) > 0) {
			qsort(t->keys, t->n, sizeof(*t->keys), compare_keys);
			return;
		}
	}
}

void key_tree_close(struct key_tree *t)
{
	while (t->n_buffers)
		free(t->buffers[--t->n_buffers]);
	free(t->buffers);
	free(t->keys);
}

/* The index at which the keys with this prefix begin, or else end. */
static size_t find_prefix(const struct key_tree *t, schema_bytes prefix,
			  bool end)
{
	size_t low = 0, high = t->n, middle;
	schema_bytes key;

	while (low < high) {
		middle = (low + high) / 2;
		key = t->keys[middle].name;
		if (key.len > prefix.len)
			key.len = prefix.len;
		if (compare_bytes(key, prefix) < (end ? 1 : 0))
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static bool is_key_at(const struct key_tree *t, size_t i, schema_bytes key)
{
	return i < t->n && compare_bytes(t->keys[i].name, key) == 0;
}

/* Adds the entry whose keys begin at *at, and moves past them.  The directory's
 * prefix has `top` bytes.  Returns false if the entry is not a regular one. */
static bool add_entry(const struct key_tree *t, const struct storage *s,
		      size_t top, size_t *at, struct storage_page *page)
{
	struct found f = t->keys[(*at)++];
	schema_bytes path = f.name;
	const char *name = (const char *)path.ptr + top;
	const char *slash = memchr(name, '/', path.len - top);
	size_t rival = *at; /* where another key of this path would be */

	if (path.len == top) { /* the directory's own marker */
		page->marker_ns = f.mtime_ns;
		return f.mode != 0;
	}
	f.name = (schema_bytes){ name, path.len - top };
	if (slash) {
		f.name.len = (size_t)(slash - name);
		f = storage_prefix_entry(s, f.name);
		path.len = top + f.name.len;
		rival = find_prefix(t, path, false);
		*at = find_prefix(t, (schema_bytes){ path.ptr, path.len + 1 },
				  true);
	}
	if (!f.mode || f.name.len > NAME_MAX ||
	    !path_name_ok(name, f.name.len) || is_key_at(t, rival, path))
		return false;
	if (storage_hides(f.name))
		return true;
	if (!(page->n & (page->n - 1)))
		page->at = mem_resize(page->at, 2 * page->n + 1, sizeof(f));
	page->at[page->n++] = f;
	return true;
}

bool key_tree_list(const struct key_tree *t, const struct storage *s,
		   const char *prefix, struct storage_page *out)
{
	const schema_bytes top = { prefix, strlen(prefix) };
	const size_t end = find_prefix(t, top, true);
	size_t at = find_prefix(t, top, false);
	bool ok = at < end;

	*out = (struct storage_page){ .at = mem_alloc(sizeof(*out->at)) };
	while (ok && at < end)
		ok = add_entry(t, s, top.len, &at, out);
	if (!ok)
		storage_page_free(out);
	return ok;
}

/* ---- the time ---- */

/* The key without its last component.  A marker is its own directory. */
static schema_bytes key_directory(schema_bytes key)
{
	const char *slash = memrchr(key.ptr, '/', key.len);

	key.len = slash ? (size_t)(slash + 1 - (const char *)key.ptr) : 0;
	return key;
}

bool key_tree_has_subdirs(const struct key_tree *t)
{
	schema_bytes first = { "", 0 };

	for (size_t i = 0; i < t->n; i++) {
		const schema_bytes dir = key_directory(t->keys[i].name);

		if (!dir.len || dir.len == t->keys[i].name.len)
			continue;
		if (first.len && compare_bytes(first, dir))
			return true;
		first = dir;
	}
	return false;
}

/* Whether a direct listing shows each component of the key. */
static bool key_is_regular(const struct found *key)
{
	const char *at = key->name.ptr, *end = at + key->name.len;

	while (at < end) {
		const char *slash = memchr(at, '/', (size_t)(end - at));
		const schema_bytes name = { at, (size_t)((slash ? slash : end) -
							 at) };

		if (!path_name_ok(at, name.len) || storage_hides(name))
			return false;
		at += name.len + 1;
	}
	return key->mode != 0;
}

static bool has_prefix(schema_bytes key, schema_bytes prefix)
{
	return key.len >= prefix.len &&
	       memcmp(key.ptr, prefix.ptr, prefix.len) == 0;
}

enum keys_below { BELOW_NONE, BELOW_SOME, BELOW_UNKNOWN };

/* Whether other keys lie below the one at `i`, if that is taken for a
 * directory. */
static enum keys_below keys_below(const struct key_tree *t, size_t i, bool all)
{
	const schema_bytes key = t->keys[i].name;
	const bool is_marker = key_directory(key).len == key.len;
	char *text = mem_printf("%.*s%s", (int)key.len, (const char *)key.ptr,
				is_marker ? "" : "/");
	const schema_bytes prefix = { text, strlen(text) };
	const size_t first = find_prefix(t, prefix, false) + is_marker;
	const size_t end = find_prefix(t, prefix, true);

	free(text);
	if (first < end)
		return BELOW_SOME;
	return all || end < t->n ? BELOW_NONE : BELOW_UNKNOWN;
}

/*
 * Skips the markers of the directories that lead to the first object.  If that
 * is the marker of an empty directory, it has the time.  Otherwise the files
 * count that follow it directly in its own directory.  As in a listing, an
 * empty object with keys below it is a marker too.  Links are skipped, and a
 * directory that has nothing else is left to its listing.
 */
uint64_t key_tree_time(const struct key_tree *t, bool all)
{
	const struct found *first = NULL;
	schema_bytes of_link = { "", 0 }; /* the directory of the last link */
	unsigned counted = 0;
	int64_t newest = 0;

	for (size_t i = 0; i < t->n; i++) {
		const struct found *key = &t->keys[i];
		const schema_bytes dir = key_directory(key->name);
		const enum keys_below below = keys_below(t, i, all);

		if (!key_is_regular(key) ||
		    (key->length && below == BELOW_SOME))
			return 0;
		if (first && compare_bytes(dir, key_directory(first->name)))
			return (uint64_t)newest;
		if (!has_prefix(dir, of_link))
			return 0;
		if (S_ISLNK(key->mode)) {
			of_link = dir;
			continue;
		}
		if (!key->length && below == BELOW_UNKNOWN)
			return 0;
		if (below == BELOW_SOME)
			continue;
		if (dir.len == key->name.len)
			return key->mtime_ns;
		if (!first || (int64_t)key->mtime_ns > newest)
			newest = (int64_t)key->mtime_ns;
		if (!first)
			first = key;
		if (++counted == DIR_TIME_FILES)
			return (uint64_t)newest;
	}
	return all ? (uint64_t)newest : 0;
}
