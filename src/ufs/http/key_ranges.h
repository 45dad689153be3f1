/*
 * Fetches the pages of a long listing ahead, in parallel ranges of keys.
 *
 * The caller gets the same entries in the same order as from a serial listing.
 * Each token contains one of the storage's own, so the listing can continue
 * without the state that is kept here, for example on another leader.
 *
 * The driver must implement ufs_req.after, and use keys_page_take(). Everything
 * runs on the storage's loop.
 */
#pragma once

#include "ufs/http/keys.h"

struct key_ranges {
	/* Set these, and then call key_ranges_init(). */
	struct ufs *ufs;
	const struct ufs_ops *driver; /* lists and cancels single pages */
	const char *module, *bucket;  /* as in struct keys_page */
	const char *prefix;           /* of the mount's keys */
	unsigned page_keys; /* the most that a page has, if not 1,000 */

	/* private */
	struct list listings;
	void (*closed)(struct ufs *u);
};

void key_ranges_init(struct key_ranges *k);
/* Cancels the requests for later pages, and then calls `closed`.  That happens
 * before it returns if there are none. */
void key_ranges_close(struct key_ranges *k, void (*closed)(struct ufs *u));

/* Call it first in the driver's list().  Returns true if it serves the request.
 */
bool key_ranges_list(struct key_ranges *k, struct ufs_req *req,
		     ufs_done_fn done);
