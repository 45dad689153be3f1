/*
 * Directories that are not complete, although all their names are known.
 *
 * A complete directory is not listed again, and write-back relies on it.  These
 * directories are *known* only for one purpose: while the storage cannot be
 * reached, the leader reports their other names as missing (outage.h in
 * master/metadata).  A directory becomes known in two ways:
 *
 * - A listing in the background has had all its names.
 * - It was created or renamed without a check (changes/unchecked.c), but in a
 *   complete or known directory that lacked its name.
 *
 * Whatever makes a complete directory incomplete also ends this state.  The
 * table belongs to the leader, lies outside the image, and never affects the
 * result of a record.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/namespace.h"

enum known_state {
	KNOWN_UNTRIED,
	KNOWN_LISTING,  /* Its pages are on the way. */
	KNOWN_GIVEN_UP, /* It is too large, or may not be listed. */
	KNOWN_LISTED,
	/* Known, even after the unchecked changes in it are settled. */
	KNOWN_ASSUMED,
};

/* The namespace keeps `table` up to date from now on.  With NULL, only complete
 * directories are known. */
void known_dirs_attach(struct namespace *ns, struct map *table);

/* Whether the directory is complete or known. */
bool known_dirs_has(const struct namespace *ns, uint64_t dir);

/* Call before a listing.  Returns false if the directory needs none, or has
 * had one. */
bool known_dirs_begin(struct namespace *ns, uint64_t dir) MUST_CHECK;
/* Call when the entries of that listing are applied, or it has failed. */
void known_dirs_end(struct namespace *ns, uint64_t dir,
		    enum known_state result);

/* The rest is private to core/namespace. */

bool known_dirs_has_slot(const struct namespace *ns, uint32_t slot);
/* Keeps a complete or known directory known through an unchecked change. */
void known_dirs_keep(struct namespace *ns, uint32_t slot);
void known_dirs_drop(struct namespace *ns, uint32_t slot);
/* A persist operation in the directory is settled, and may have left a name. */
void known_dirs_note_settled(struct namespace *ns, uint32_t slot);
