/*
 * Implements listed_keys.h.
 *
 * Neighbouring keys share a chunk, which stores their common prefix once.  A
 * chunk is rebuilt if it gets new keys, and split if it gets too many.
 */
#include "api/job/listed_keys.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

enum { CHUNK_KEYS = 128 };

struct key_chunk {
	struct list link;
	size_t bytes, n, prefix_len;
	uint32_t *offsets; /* of the suffixes in `text` */
	char *text;        /* the prefix, and then the suffixes with NULs */
	uint64_t lengths[];
};

void listed_keys_init(struct listed_keys *s, size_t bytes_max)
{
	*s = (struct listed_keys){ .bytes_max = bytes_max };
	list_init(&s->by_use);
}

void listed_keys_close(struct listed_keys *s)
{
	for (size_t i = 0; i < s->n_chunks; i++)
		free(s->chunks[i]);
	free(s->chunks);
}

/* ---- one chunk ---- */

static struct key_chunk *chunk_new(const struct listed_key *keys, size_t n)
{
	const char *first = keys[0].key, *last = keys[n - 1].key;
	size_t prefix = 0, bytes;
	struct key_chunk *c;
	char *to;

	while (first[prefix] && first[prefix] == last[prefix])
		prefix++;
	bytes = sizeof(*c) + n * (sizeof(uint64_t) + sizeof(uint32_t)) + prefix;
	for (size_t i = 0; i < n; i++)
		bytes += strlen(keys[i].key + prefix) + 1;
	c = mem_alloc(bytes);
	c->bytes = bytes;
	c->n = n;
	c->prefix_len = prefix;
	c->offsets = (uint32_t *)(c->lengths + n);
	c->text = (char *)(c->offsets + n);
	to = mempcpy(c->text, first, prefix);
	for (size_t i = 0; i < n; i++) {
		c->lengths[i] = keys[i].length;
		c->offsets[i] = (uint32_t)(to - c->text);
		to = stpcpy(to, keys[i].key + prefix) + 1;
	}
	return c;
}

static int chunk_compare(const struct key_chunk *c, size_t i, const char *key)
{
	const int order = strncmp(c->text, key, c->prefix_len);

	return order ? order
		     : strcmp(c->text + c->offsets[i], key + c->prefix_len);
}

/* Returns the number of its keys that are less than `key`. */
static size_t chunk_rank(const struct key_chunk *c, const char *key)
{
	size_t low = 0, high = c->n;

	while (low < high) {
		const size_t middle = (low + high) / 2;

		if (chunk_compare(c, middle, key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static uint64_t *chunk_find(struct key_chunk *c, const char *key)
{
	const size_t i = chunk_rank(c, key);

	return i < c->n && !chunk_compare(c, i, key) ? &c->lengths[i] : NULL;
}

static void chunk_append_key(const struct key_chunk *c, size_t i,
			     struct text *out)
{
	text_addn(out, c->text, c->prefix_len);
	text_add(out, c->text + c->offsets[i]);
}

/* ---- the set ---- */

/* Returns the first chunk whose last key is not less, or else the last one. */
static size_t keys_chunk_of(const struct listed_keys *s, const char *key)
{
	size_t low = 0, high = s->n_chunks ? s->n_chunks - 1 : 0;

	while (low < high) {
		const size_t middle = (low + high) / 2;
		const struct key_chunk *c = s->chunks[middle];

		if (chunk_compare(c, c->n - 1, key) < 0)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

static void keys_touch(struct listed_keys *s, struct key_chunk *c)
{
	list_remove(&c->link);
	list_push_back(&s->by_use, &c->link);
}

static void keys_remove_chunk(struct listed_keys *s, size_t at)
{
	struct key_chunk *c = s->chunks[at];

	memmove(s->chunks + at, s->chunks + at + 1,
		(--s->n_chunks - at) * sizeof(struct key_chunk *));
	list_remove(&c->link);
	s->bytes -= c->bytes;
	free(c);
}

/* Spreads sorted keys evenly over new chunks. */
static void keys_insert_chunks(struct listed_keys *s, size_t at,
			       const struct listed_key *keys, size_t n)
{
	const size_t more = (n + CHUNK_KEYS - 1) / CHUNK_KEYS;
	const size_t size = sizeof(struct key_chunk *);

	s->chunks = mem_resize(s->chunks, s->n_chunks + more, size);
	memmove(s->chunks + at + more, s->chunks + at,
		(s->n_chunks - at) * size);
	s->n_chunks += more;
	for (size_t i = 0; i < more; i++) {
		const size_t from = n * i / more, to = n * (i + 1) / more;
		struct key_chunk *c = chunk_new(keys + from, to - from);

		s->chunks[at + i] = c;
		s->bytes += c->bytes;
		list_push_back(&s->by_use, &c->link);
	}
}

static int keys_compare(const void *a, const void *b)
{
	return strcmp(((const struct listed_key *)a)->key,
		      ((const struct listed_key *)b)->key);
}

/* Returns the number of keys that remain. */
static size_t keys_sort_unique(struct listed_key *keys, size_t n)
{
	size_t kept = 0;

	qsort(keys, n, sizeof(*keys), keys_compare);
	for (size_t i = 0; i < n; i++)
		if (!kept || keys_compare(&keys[kept - 1], &keys[i]))
			keys[kept++] = keys[i];
	return kept;
}

/* Rebuilds a chunk with keys that it lacks. */
static void keys_merge(struct listed_keys *s, size_t at,
		       const struct listed_key *keys, size_t n)
{
	const struct key_chunk *c = s->chunks[at];
	struct listed_key *all = mem_array(c->n + n, sizeof(*all));
	struct text old = { 0 };
	const char *key;

	for (size_t i = 0; i < c->n; i++) {
		chunk_append_key(c, i, &old);
		text_addn(&old, "", 1);
	}
	memcpy(all, keys, n * sizeof(*all));
	key = old.at;
	for (size_t i = 0; i < c->n; i++, key += strlen(key) + 1)
		all[n++] = (struct listed_key){ key, c->lengths[i] };
	keys_remove_chunk(s, at);
	keys_insert_chunks(s, at, all, keys_sort_unique(all, n));
	text_close(&old);
	free(all);
}

/* Adds the first keys, which belong to one chunk.  Returns their number. */
static size_t keys_add_some(struct listed_keys *s, struct listed_key *keys,
			    size_t n)
{
	const size_t at = keys_chunk_of(s, keys[0].key);
	struct key_chunk *c = s->chunks[at];
	size_t i, n_new = 0;

	for (i = 0; i < n && (at + 1 == s->n_chunks ||
			      chunk_compare(c, c->n - 1, keys[i].key) >= 0);
	     i++) {
		uint64_t *length = chunk_find(c, keys[i].key);

		if (length)
			*length = keys[i].length;
		else
			keys[n_new++] = keys[i];
	}
	if (n_new)
		keys_merge(s, at, keys, n_new);
	else
		keys_touch(s, c);
	assert(i > 0);
	return i;
}

static void keys_forget_oldest(struct listed_keys *s)
{
	struct text key = { 0 };

	chunk_append_key(list_entry(s->by_use.next, struct key_chunk, link), 0,
			 &key);
	keys_remove_chunk(s, keys_chunk_of(s, key.at));
	text_close(&key);
}

void listed_keys_add(struct listed_keys *s, struct listed_key *keys, size_t n)
{
	if (!n)
		return;
	n = keys_sort_unique(keys, n);
	if (!s->n_chunks)
		keys_insert_chunks(s, 0, keys, n);
	else
		for (size_t i = 0; i < n;)
			i += keys_add_some(s, keys + i, n - i);
	while (s->bytes > s->bytes_max)
		keys_forget_oldest(s);
}

bool listed_keys_find(struct listed_keys *s, const char *key, uint64_t *length)
{
	struct key_chunk *c =
		s->n_chunks ? s->chunks[keys_chunk_of(s, key)] : NULL;
	const uint64_t *found = c ? chunk_find(c, key) : NULL;

	if (!found)
		return false;
	keys_touch(s, c);
	*length = *found;
	return true;
}

bool listed_keys_seek(const struct listed_keys *s, struct text *key,
		      uint64_t *length)
{
	const struct key_chunk *c =
		s->n_chunks ? s->chunks[keys_chunk_of(s, key->at)] : NULL;
	const size_t i = c ? chunk_rank(c, key->at) : 0;

	if (!c || i == c->n)
		return false;
	text_clear(key);
	chunk_append_key(c, i, key);
	*length = c->lengths[i];
	return true;
}
