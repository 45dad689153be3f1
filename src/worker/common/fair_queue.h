/*
 * A fair queue that limits the bytes in flight, so that no party takes them
 * all.  A party is anything that can hang as a whole, such as a mount.
 *
 * A party may hold as many bytes as remain free.  So a single party gets at
 * most half, two get a third each, and some bytes are always left for a party
 * with nothing in flight: a fast one does not wait for those that hang.
 * Parties are served round-robin.  Each has a FIFO queue, except that
 * background work is overtaken.
 *
 * It only decides, and runs no callbacks.  Runs on the worker's loop.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/list.h"
#include "base/map.h"

struct shares {
	struct map by_party;    /* struct share */
	struct list backlogged; /* those for which something waits */
	uint64_t bytes, max;    /* under way, and at most */
	/* Optional: a further limit on the bytes of a party. */
	uint64_t (*party_max)(struct shares *s, uint64_t party);
};

/* Embedded in what waits. */
struct share_wait {
	struct list link;
	uint64_t party;
	size_t len;
	size_t leaves;      /* It begins only if so many bytes stay free. */
	bool background;    /* See runtime/threads/background.h. */
	unsigned overtaken; /* private */
	bool promoted;      /* private */
};

void shares_open(struct shares *s, uint64_t max);
/* Nothing is under way or waits. */
void shares_close(struct shares *s);

void shares_wait(struct shares *s, struct share_wait *w, uint64_t party,
		 size_t len);
/* Returns true if `w` is under way at once; else it waits. */
bool shares_begin(struct shares *s, struct share_wait *w, uint64_t party,
		  size_t len);
/* Moves one that waits before those that were not promoted, within the bound
 * of runtime/threads/background.h. */
void shares_promote(struct shares *s, struct share_wait *w);
/* Ends the wait of one that has not begun. */
void shares_cancel(struct shares *s, struct share_wait *w);
/* The next that may begin, and from then on is under way; NULL: none.  What is
 * larger than there is room for begins when nothing else is under way. */
struct share_wait *shares_next(struct shares *s);
/* Returns whether `len` more bytes would be within `party_max`. */
bool shares_party_has_room(struct shares *s, uint64_t party, size_t len);
/* Ends what was under way. */
void shares_done(struct shares *s, const struct share_wait *w);
/* Waits no longer: any of those that wait, NULL: none does. */
struct share_wait *shares_drop(struct shares *s);
