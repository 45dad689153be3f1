/*
 * The mountpoint's cache of names and attributes, which saves calls to the
 * master.  Entries are stored in client/names/names.h, and are valid while
 * their lease is (client/leases/leases.h).
 *
 * A change by another client invalidates the affected entries.  A change
 * through this mountpoint updates them instead, so the next operation needs no
 * lookup.
 */
#pragma once

#include "fuse/view/view.h"

enum { NAME_CACHE_NEXT = 16 }; /* further names that a lookup requests */

/* Returns the valid cached entry for the name; an id of 0 means that the name
 * does not exist.  NULL is a cache miss.  `out` is room for the result. */
const struct known_name *name_cache_lookup(const struct fs_view *view,
					   uint64_t dir, const char *name,
					   struct known_name *out);
/* The same for the attributes of a version. */
const struct known_name *name_cache_attrs(const struct fs_view *view,
					  uint64_t id, struct known_name *out);
bool name_cache_has_attrs(const struct fs_view *view, uint64_t id);

/* Stores the master's reply to a lookup, and returns the name's entry. */
struct known_name name_cache_put_lookup(struct fs_view *view, uint64_t dir,
					const char *name,
					const struct lookup_reply *p);
/* The same for its reply to a getattr. */
struct known_name name_cache_put_attrs(struct fs_view *view,
				       const struct getattr_reply *p);
/* Call when a listing has put all names of the directory into the cache. */
void name_cache_note_listing(struct fs_view *view, uint64_t dir,
			     struct lease_stamp stamp);

/* Applies the result of a local change to the entries that existed before it.
 * Returns the lease stamp for the attributes in its reply. */
struct lease_stamp name_cache_apply(struct fs_view *view,
				    const struct applied *a);
/* The same for a commit, which has replaced the version `from`. */
void name_cache_apply_commit(struct fs_view *view, uint64_t from,
			     const struct commit_reply *p);
/* Records that a local change created the name, or removed it if `a`
 * is NULL. */
void name_cache_set(struct fs_view *view, uint64_t dir, const char *name,
		    const struct attr *a, struct lease_stamp stamp);
/* Records that the name now refers to an entry with unknown attributes. */
void name_cache_invalidate(struct fs_view *view, uint64_t dir,
			   const char *name);
/* Keeps the attributes of a removed entry that is not a regular file: pipes and
 * directories may be open without the kernel reporting it.  Call it before
 * name_cache_set(). */
void name_cache_note_removed(struct fs_view *view, uint64_t id);
/* Records that a local change created this directory, which is thus empty. */
void name_cache_note_empty_dir(struct fs_view *view, uint64_t dir,
			       const struct applied *a);
