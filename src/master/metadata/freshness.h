/*
 * Revalidates cached metadata that is older than the mount option
 * acached.sync.interval allows.
 *
 * A listing refreshes all names of a directory, and a lookup refreshes one
 * name.  If both are too old, the storage is queried before the client gets its
 * reply.  A storage that does not reply within two seconds, or ten in a job,
 * counts as unreachable.  Until it replies again, stale metadata is served and
 * the storage is probed periodically.
 *
 * A directory that was listed on little evidence is a *guess* until its first
 * use.  It must not decide what a program sees minutes later, so it is fresh
 * for only the negative TTL.  That ends once programs use tens of guesses in a
 * mount.
 *
 * After a restore, the backup's entries (core/namespace/tree/restored.h) are
 * stale whatever the interval.  A name is *unchecked* until a lookup of this
 * leader or a listing has covered it.  It is served only if the storage fails,
 * or is silent for ten seconds, and no client may cache it then.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/namespace.h"
#include "runtime/loop/timers.h"

struct loader;

struct freshness {
	struct map mounts; /* struct mount_freshness, by mount id */
	/* The times of recent single-name lookups, by hash.  When the first map
	 * is full, it replaces the second. */
	struct map asked[2];
	struct map tried[2]; /* the same for failed checks of unchecked names */
	struct map guesses[2]; /* by id, and bounded likewise */
	/* A bit for each of these hashes that was ever expired, or NULL.  It
	 * counts unless the hash is in `renewed`, which is emptied when it is
	 * full.  So neither a shared bit nor the bound hides an expiry. */
	uint8_t *expired;
	struct map renewed;
};

void freshness_init(struct freshness *f);
void freshness_close(struct freshness *f);
/* Call when a mount is removed or its options change. */
void freshness_forget(struct freshness *f, uint32_t mount);

/* Returns the mount's sync interval, or SYNC_NEVER for mount 0 (no storage) and
 * for `auto` (sync.h). */
uint64_t freshness_interval(struct loader *l, uint32_t mount);
/* False if the storage is unreachable, and no probe is due. */
bool freshness_may_query(struct loader *l, uint32_t mount);
/* Whether the mount's files get ATTR_REPLACEABLE.  The first form is faster;
 * the second is for followers. */
bool freshness_is_replaceable(const struct loader *l, uint32_t mount);
bool freshness_mount_is_replaceable(const struct namespace *ns, uint32_t mount);
/* Whether the mount is on file://. */
bool freshness_mount_is_directory(const struct namespace *ns, uint32_t mount);
/* Records that a lookup sent at `asked_ms` has refreshed the name with this
 * hash. */
void freshness_note(struct loader *l, uint64_t hash, uint64_t asked_ms);

void freshness_note_guess(struct loader *l, uint64_t dir);

/* Makes the directory stale until its next lookup, whatever the sync interval.
 * After many calls, a few other directories need another lookup too. */
void freshness_expire(struct loader *l, const struct inode_view *v);
bool freshness_is_expired(const struct loader *l, const struct inode_view *v);

bool freshness_is_unchecked(const struct loader *l, const struct inode_view *v);
/* Whether a name on the path of `v`, or `v` itself, is unchecked and must be
 * revalidated now.  `out` gets the one nearest to the root.  A name is skipped
 * if its check has failed since the caller has begun, at `began_ms`. */
bool freshness_find_unchecked(struct loader *l, const struct inode_view *v,
			      uint64_t began_ms, struct inode_view *out);
/* Whether the directory is restored, and must be listed now. */
bool freshness_listing_is_unchecked(struct loader *l,
				    const struct inode_view *dir);
/* Call when a walk's listing of such a directory has met an outage. */
void freshness_note_outage(struct loader *l, uint32_t mount, const char *why);

/* Returns the time since a lookup, or a complete listing of its directory, last
 * covered the name.  UINT64_MAX: that is not known. */
uint64_t freshness_age_ms(const struct loader *l, const struct inode_view *v);
/* Whether the attributes of `v`, or the listing of `dir`, must be revalidated
 * before they are served. */
bool freshness_is_stale(struct loader *l, const struct inode_view *v);
bool freshness_listing_is_stale(struct loader *l, const struct inode_view *dir);
/* The same for a complete listing that should be fresh, but is not.  Its
 * entries must not reach a client's cache ahead of their use. */
bool freshness_listing_is_overdue(struct loader *l, uint64_t dir);

/* Whether the directory's names need no revalidation on use: either the
 * background sync keeps them fresh (sync.h), or they may be of any age. */
bool freshness_is_maintained(struct loader *l, uint64_t dir);

/* A revalidation.  The caller keeps it valid until `done`, which is called
 * once: when the namespace has the result, or after a failure or timeout. */
struct revalidation {
	void (*done)(struct revalidation *w);
	struct revalidation_request *request; /* private */
};

void freshness_revalidate(struct loader *l, const struct inode_view *v,
			  struct revalidation *w,
			  void (*done)(struct revalidation *w));
void freshness_revalidate_listing(struct loader *l,
				  const struct inode_view *dir,
				  struct revalidation *w,
				  void (*done)(struct revalidation *w));
