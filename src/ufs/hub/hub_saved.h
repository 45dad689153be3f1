/* The listings that the driver saves below hf.listing-dir. */
#pragma once

/* Records that the Hub has resolved the revision of `uri` to `commit`, and
 * looks that up.  A record may be lost, and goes with the listings.  Both
 * block. */
void hub_saved_note_resolved(const char *listing_dir, const char *commit,
			     const char *uri);
bool hub_saved_was_resolved(const char *listing_dir, const char *commit,
			    const char *uri);

/* Removes the listings of each commit for which `stays` is false.  It blocks.
 */
void hub_saved_prune(const char *listing_dir,
		     bool (*stays)(void *arg, const char *commit), void *arg);
