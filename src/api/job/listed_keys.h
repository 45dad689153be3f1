/*
 * A sorted set of strings with a length for each, for the objects that listings
 * have shown.  The order is that of strcmp().
 *
 * Memory is bounded: ranges of keys that were least recently added or found are
 * forgotten.  No I/O, and not thread-safe.
 */
#pragma once

#include <stdint.h>

#include "base/list.h"
#include "codec/text.h"

struct listed_key {
	const char *key;
	uint64_t length;
};

struct listed_keys {
	struct key_chunk **chunks; /* in the order of their keys */
	size_t n_chunks;
	struct list by_use; /* least recently used first */
	size_t bytes, bytes_max;
};

void listed_keys_init(struct listed_keys *s, size_t bytes_max);
void listed_keys_close(struct listed_keys *s);

/* Adds or updates keys, which it sorts and copies. */
void listed_keys_add(struct listed_keys *s, struct listed_key *keys, size_t n);
bool listed_keys_find(struct listed_keys *s, const char *key, uint64_t *length);
/* Replaces `key` with the first one that is not less.  Returns false if there
 * is none. */
bool listed_keys_seek(const struct listed_keys *s, struct text *key,
		      uint64_t *length);
