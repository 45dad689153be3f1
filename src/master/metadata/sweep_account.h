/*
 * Decides when refreshing a whole tree is cheaper than refreshing its stale
 * directories one by one, each while a program waits.
 *
 * Such a use costs at least one request, which could have listed LISTING_PAGE
 * names.  A tree is *paid for* when its uses add up to all its known names.  So
 * a sweep takes about as many requests as were already spent.  The namespace
 * has no size for a tree, so each use counts some more of its names.
 *
 * Without recursive listings, each listed directory takes a request of its own,
 * and so counts as a whole page.
 */
#pragma once

#include "core/namespace/namespace.h"
#include "core/namespace/tree/subtree.h"

/* Of one mount.  It starts zeroed. */
struct sweep_account {
	uint64_t top; /* the lowest directory at or above all uses */
	uint64_t uses;
	uint64_t names; /* counted so far */
	bool has_all_names;
	struct subtree walk;
};

/* Notes the use of a stale directory.  Returns whether `top` is paid for. */
bool sweep_account_add(struct sweep_account *a, const struct namespace *ns,
		       uint64_t dir, bool lists_recursively);
/* Frees its memory, and leaves it as new. */
void sweep_account_clear(struct sweep_account *a);
