/*
 * Shows the objects of the job's own listings as trees, one for each bucket, in
 * the terms of core/policy/tree_ahead.h.  It never asks the storage.
 *
 * It may be outdated or incomplete, so it must decide only what to prefetch.
 * An id stays known while it is in use, and for thousands of other ids after
 * that.  Results are valid until the next call, unless it says otherwise.
 *
 * No I/O, and not thread-safe.
 */
#pragma once

#include "api/job/listed_keys.h"
#include "base/map.h"
#include "core/policy/tree_ahead.h"
#include "ufs/http/keys.h"

struct listed_tree {
	struct listed_keys keys;
	/* The entries by id.  Using one moves it from `older` to `recent`. */
	struct map recent, older;
	size_t recent_bytes, recent_max;
	struct text path, located;
};

struct listed_entry {
	uint64_t id, length;
	bool is_dir;
	bool was_opened; /* the caller's */
	char path[];     /* private */
};

void listed_tree_init(struct listed_tree *t, size_t bytes_max);
void listed_tree_close(struct listed_tree *t);

void listed_tree_add(struct listed_tree *t, const char *bucket,
		     const struct keys_listing *page);
/* Returns NULL unless a listing has shown the object. */
struct listed_entry *listed_tree_find(struct listed_tree *t, const char *bucket,
				      const char *key);
/* Returns "BUCKET/KEY", which the caller frees, or NULL for an unknown id. */
char *listed_tree_name(struct listed_tree *t, uint64_t id, uint64_t *length);

/* As in struct tree_ahead_ops. */
bool listed_tree_locate(struct listed_tree *t, uint64_t id,
			struct tree_entry *out, uint64_t *dir);
/* Writes up to l->limit entries, and returns their number.  The caller frees
 * their names. */
size_t listed_tree_list(struct listed_tree *t, const struct tree_listing *l,
			struct tree_entry *out);
