/*
 * What a mountpoint knows of names without asking: names.h, under the leases of
 * client/leases.h.
 *
 * A change of others ends what was known of it.  One of our own is worked into
 * what is known instead, so that the next one needs no question first.
 */
#pragma once

#include "fuse/fs.h"

/* What is true of that name, with an id of 0 if it is not there; NULL: the
 * master has to be asked. */
const struct known_name *known_name(const struct fs *fs, uint64_t dir,
				    const char *name);
/* The same for the attributes of a version. */
const struct known_name *known_attrs(const struct fs *fs, uint64_t id);

/* A listing has just put all names of the directory into names.h. */
void known_listed(struct fs *fs, uint64_t dir, struct lease_stamp stamp);

/* Takes what one of our changes has done to entries that were there before it.
 * Returns the stamp of attributes that have come with it. */
struct lease_stamp known_take(struct fs *fs, const struct applied *a);
/* The same for a commit, which has ended the version `from`. */
void known_take_commit(struct fs *fs, uint64_t from,
		       const struct commit_reply *p);
/* That change has made the name, or taken it away if `a` is NULL. */
void known_name_changed(struct fs *fs, uint64_t dir, const char *name,
			const struct attr *a, struct lease_stamp stamp);
/* It has given the name to an entry that is not known. */
void known_name_unknown(struct fs *fs, uint64_t dir, const char *name);
/* It has removed an entry that is no file, before known_name_changed(): pipes
 * and directories may be open, and the kernel tells of neither. */
void known_removed(struct fs *fs, uint64_t id);
/* It has made this directory. */
void known_empty(struct fs *fs, uint64_t dir, const struct applied *a);
