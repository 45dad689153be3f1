/*
 * Starts the listings that no program has asked for yet, as
 * core/policy/listing_policy.h decides.  Their failures reach no client.  Runs
 * on the master's loop.
 */
#pragma once

#include "core/namespace/namespace.h"
#include "core/policy/listing_policy.h"

struct loader;
struct loader_wait;

struct speculation {
	struct map direct; /* directories with a direct listing in flight */
	unsigned groups;   /* in flight */
	enum listing_use last_use;
	unsigned manifest_lookups;
};

void speculation_init(struct speculation *s);
void speculation_close(struct speculation *s);

/* Call once for each lookup in `dir` that needs the storage.  Returns whether
 * it counts as a reason to list ahead. */
bool speculation_counts_lookup(struct loader *l, uint64_t dir);
/* Whether a program has listed the directory's parent. */
bool speculation_is_walked(const struct loader *l, uint64_t dir);
/* A program lists the directory, or looks up an unknown name in it.  This may
 * start a listing of `dir` itself, which the program's request then joins. */
void speculation_note_use(struct loader *l, uint64_t dir, enum listing_use by);
/* A path has ended in a directory that was unlisted.  `keys` is the size of its
 * subtree if that is known by now, or else 0. */
void speculation_note_entry(struct loader *l, uint64_t dir, unsigned keys);
/* The directory has been listed.  Lists its tree if misses suggest that. */
void speculation_list_tree(struct loader *l, uint64_t dir);
/* Read-ahead wants more names of an incomplete directory.  If a listing is
 * under way, or if one `is_expected` and can start, this returns true and calls
 * w->done at its end.  That listing at most doubles the known names, plus two
 * pages. */
bool speculation_await_names(struct loader *l, const struct inode_view *dir,
			     bool is_expected, struct loader_wait *w);
/* A program has looked up a known name in the directory. */
void speculation_note_hit(struct loader *l, uint64_t dir);
/* Call when any direct listing ends, whether or not it was started here. */
void speculation_note_listed(struct loader *l, uint64_t dir, int code,
			     uint64_t pages);
