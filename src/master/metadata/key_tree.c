/* Splits the keys of a recursive listing into directories (key_tree.h). */

#include "master/metadata/key_tree.h"

#include <limits.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"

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

bool key_tree_has_directory(const struct key_tree *t, const char *name)
{
	char *prefix = mem_printf("%s/", name);
	const schema_bytes file = { name, strlen(name) };
	const schema_bytes below = { prefix, file.len + 1 };
	const bool has_keys =
		find_prefix(t, below, false) < find_prefix(t, below, true);

	free(prefix);
	return has_keys && !is_key_at(t, find_prefix(t, file, false), file);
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
