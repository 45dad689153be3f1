/*
 * The leader's table of leases: for each directory, the sets of sessions that
 * hold one.  Does no I/O.
 *
 * A session appears under a small number, its *holder*.  A set of up to four
 * holders takes no memory of its own, and a larger one takes a bit per holder.
 *
 * After a failover a holder may also have a *filter*, a struct lease_set that
 * stands for the leases which it has not reported one by one.
 */
#pragma once

#include <stddef.h>

#include "base/list.h"
#include "base/map.h"
#include "wire/leases.h"

enum { HOLDERS_MAX = (1 << 15) - 64, HOLDER_WORDS = HOLDERS_MAX / 64 };

/* The sets of a directory.  The first three are those of enum lease_cover. */
enum lease_kind {
	LEASE_ENTRIES = COVER_ENTRIES,
	LEASE_NAMES = COVER_NAMES,
	LEASE_PAGES = COVER_PAGES,
	/* Holders that know the directory's attributes to have changed, and
	 * have not got them again. */
	LEASE_MUTED,
	LEASE_BELOW, /* holders that have had a lease further down */
	LEASE_KINDS
};

/* A set of holders to compute with.  Only the first `words` are defined, so
 * setting that to 0 empties it. */
struct holder_set {
	unsigned words;
	uint64_t bits[HOLDER_WORDS];
};

void holder_set_add(struct holder_set *set, unsigned holder);
void holder_set_remove(struct holder_set *set, unsigned holder);
void holder_set_merge(struct holder_set *set, const struct holder_set *more);
/* The least holder that is not below `from`, or -1. */
int holder_set_next(const struct holder_set *set, unsigned from);

struct lease_table {
	struct map by_dir;
	struct list dirs;
	/* A holder that has left stays in the sets, without effect, until a
	 * sweep has removed it.  Its number is `taken` until then. */
	struct holder_set live, taken, swept;
	size_t to_sweep; /* directories that the sweep has yet to visit */
	struct holder_set filtered;
	/* For each 64 holders: a word of them for each slot; or NULL. */
	uint64_t *filters[HOLDER_WORDS];
};

void lease_table_init(struct lease_table *t);
void lease_table_close(struct lease_table *t);

/* Returns a new holder, or -1 if all numbers are taken. */
int lease_table_join(struct lease_table *t);
/* Ends all leases of the holder, in constant time. */
void lease_table_leave(struct lease_table *t, unsigned holder);
/* Frees the memory and the numbers of holders that have left, and removes the
 * directories for which `exists` is false.  Visits up to `max` directories.
 * Returns true if the sweep is finished, so that the next call starts anew. */
bool lease_table_sweep(struct lease_table *t, size_t max,
		       bool (*exists)(void *owner, uint64_t dir), void *owner);

/* Returns false if the set had the holder already. */
bool lease_table_add(struct lease_table *t, uint64_t dir, enum lease_kind kind,
		     unsigned holder);
void lease_table_remove(struct lease_table *t, uint64_t dir,
			enum lease_kind kind, unsigned holder);
bool lease_table_has(const struct lease_table *t, uint64_t dir,
		     enum lease_kind kind, unsigned holder);
/* Empties a set. */
void lease_table_clear(struct lease_table *t, uint64_t dir,
		       enum lease_kind kind);

/* Add the holders of a set to `out`, or take them out of it. */
void lease_table_collect(const struct lease_table *t, uint64_t dir,
			 enum lease_kind kind, struct holder_set *out);
void lease_table_exclude(const struct lease_table *t, uint64_t dir,
			 enum lease_kind kind, struct holder_set *out);

/* Adds to the holder's filter.  `bits` are those of a struct lease_set. */
void lease_table_add_filter(struct lease_table *t, unsigned holder,
			    const uint8_t *bits);
void lease_table_remove_filter(struct lease_table *t, unsigned holder);
bool lease_table_filter_has(const struct lease_table *t, uint64_t key,
			    unsigned holder);
/* Adds the holders whose filter has the key to `out`. */
void lease_table_collect_filters(const struct lease_table *t, uint64_t key,
				 struct holder_set *out);
