/*
 * Directory leases: lets a client check, without a call to the master, whether
 * metadata that it has cached is still valid.  The protocol is in
 * wire/leases.h.
 *
 * The client may pass metadata on to a cache that it cannot invalidate on
 * demand, such as the kernel's dentry cache.  It then gets a TTL for the entry
 * from this module.  The TTL is at most `kernel_ttl_ms`, and expires before the
 * lease does.  A change is acknowledged to the master only after the TTLs of
 * the affected entries have expired.  Stale metadata is therefore never used,
 * even if this process is killed or stalls.
 *
 * A lease that has not been used for hours is given back.  So is one that has
 * not been used for a short time, if its directory changes or the leader
 * recalls it.  The replies under it become invalid.
 *
 * Call all functions on the client's loop.
 */
#pragma once

#include "client/client.h"

struct leases;

struct leases_options {
	struct client *client;
	uint64_t session; /* not 0, and unique among running clients */
	/* The longest kernel TTL.  If it exceeds LEASE_MS, every TTL has this
	 * length regardless of the lease, and changes do not wait for TTLs. */
	uint64_t kernel_ttl_ms;
	/* An earlier process used this session, and the TTLs that it issued may
	 * still be running. */
	bool successor;
	/* Called when the entry `id` has changed or was removed.  Returns true
	 * if it has invalidated the entry's attributes in the kernel. */
	bool (*changed)(void *owner, uint64_t id);
	/* Optional.  Called after that if it was removed, renamed or replaced.
	 */
	void (*gone)(void *owner, uint64_t id);
	/* Called when the names in directory `dir` have changed.  If `dir` is
	 * 0, any directory may have changed. */
	void (*relisted)(void *owner, uint64_t dir);
	/* Optional.  Copies the inos of up to `max` open files and directories,
	 * whose leases must stay.  Returns how many are open. */
	size_t (*list_open)(void *owner, uint64_t *inos, size_t max);
	/* Only for the session of a program (wire/leases.h).  Called after each
	 * renewal, with 0 or the leader's refusal.  It may close the leases. */
	void (*program_renewed)(void *owner, int code);
	void *owner;
	/* Optional.  Any thread that holds it may check, stamp and invalidate
	 * replies.  It is also held during `changed`, `relisted` and
	 * `list_open`. */
	struct mutex *lock;
};

struct leases *leases_new(struct loop *loop, const struct leases_options *o);
/* Ends the session when the kernel TTLs have expired, or immediately if the
 * kernel's cache no longer exists.  Calls `closed` within 200 ms, and then
 * frees `l`. */
void leases_close(struct leases *l, bool kernel_cache_gone,
		  void (*closed)(void *owner));

/* Changes when a leader asks which leases are held.  A reply that another
 * client receives may be overtaken by that question, and the leader would not
 * know its lease.  So cache it only if this has not changed since its call was
 * sent. */
uint64_t leases_epoch(const struct leases *l);

/* The state of the session for shares (wire/shared_names.h). */
struct lease_sharing {
	uint32_t mountpoints; /* renew_reply.sharers */
	uint64_t epoch;       /* changes when the session leaves its shares */
	/* All changes up to here are known; 0 without a valid lease. */
	uint64_t position;
};

struct lease_sharing leases_sharing(const struct leases *l);
/* Shared pages of the directory from before this position may be outdated. */
uint64_t leases_pages_changed(const struct leases *l, uint64_t dir);

/* The number of directories that have a lease. */
size_t leases_count(const struct leases *l);

/* Stored with each cached reply.  A zeroed stamp is invalid. */
struct lease_stamp {
	uint64_t position;
	uint64_t at_ms   : 42; /* when the reply arrived */
	uint64_t lease   : 21; /* which one it depends on (held_leases.h) */
	uint64_t lasting : 1;  /* if 0, valid for `kernel_ttl_ms` at most */
};

/* Returns the stamp for a page of directory `dir` that has just arrived.
 * `leased` is the reply's field of that name. */
struct lease_stamp leases_stamp(struct leases *l, uint64_t dir, uint64_t leased,
				bool lasting);

/* The same for a reply about one entry of `dir`, or a missing one if a->id is
 * 0. It holds for the entries in a lookup's `next` too, except for directories.
 */
struct lease_stamp leases_stamp_entry(struct leases *l, uint64_t dir,
				      const struct attr *a, uint64_t leased,
				      bool lasting);

/* Whether the reply with this stamp is still valid for `key`.  A key is the id
 * of an entry, or lease_listing() of a directory.  This counts as a use of the
 * lease. */
bool leases_is_valid(const struct leases *l, uint64_t key,
		     struct lease_stamp stamp);
/* The same while a sync is late, for a caller that limits the age itself. */
bool leases_is_valid_at_any_age(const struct leases *l, uint64_t key,
				struct lease_stamp stamp);
/* Whether `key`, or a key in the same hash slot, is known to have changed after
 * the reply. */
bool leases_changed_since(const struct leases *l, uint64_t key,
			  struct lease_stamp stamp);
/* Returns the TTL in milliseconds, possibly 0, for which the kernel may cache
 * the reply, and records it. */
uint64_t leases_issue_ttl(struct leases *l, uint64_t key,
			  struct lease_stamp stamp);

/* Invalidates the cached replies about version `id`.  For a caller that learns
 * that the version is gone before the master reports it. */
void leases_invalidate(struct leases *l, uint64_t id);
/* Whether that was so recent that the report may still be on its way. */
bool leases_was_invalidated(const struct leases *l, uint64_t id);
/* Invalidates all replies received so far. */
void leases_invalidate_all(struct leases *l);

/* Like leases_issue_ttl(), for attributes only.  The `changed` callback can
 * invalidate those, so the removal of the entry does not wait for this TTL. */
uint64_t leases_issue_attr_ttl(struct leases *l, uint64_t key,
			       struct lease_stamp stamp);
/* Whether a TTL from leases_issue_ttl() may still be running. */
bool leases_ttl_is_running(const struct leases *l, uint64_t key);
/* Whether such a TTL expired less than LEASE_MS ago, or is running.  The kernel
 * starts a TTL only when the calling program gets the CPU, so on a busy machine
 * it may still use the entry. */
bool leases_ttl_may_linger(const struct leases *l, uint64_t key);
/* Whether other clients have recently removed entries or replaced versions in
 * the directory.  Their next change would have to wait for any TTL that is
 * issued there. */
bool leases_dir_is_contended(const struct leases *l, uint64_t dir);
/* For an entry that has just been created or changed.  Like a lock file, it may
 * soon be removed by another client, which would have to wait for its TTL.
 * Returns true for a short time from the first call. */
bool leases_on_probation(struct leases *l, uint64_t id);
/* For an entry that this session has created or changed itself. */
void leases_waive_probation(struct leases *l, uint64_t id);

/*
 * Changes made by this session.  The kernel already knows about them, so the
 * `changed` callback is not called and nothing waits for a TTL.
 */

/* Invalidates the replies that the change has made stale.  Returns the stamp
 * for the attributes in the change's own reply. */
struct lease_stamp leases_apply_own(struct leases *l, const struct applied *a);
/* Like leases_is_valid(), for a caller that updates its cached reply after each
 * of this session's changes. */
bool leases_is_valid_ignoring_own(const struct leases *l, uint64_t key,
				  struct lease_stamp stamp);
/* Transfers the running TTL of version `from` to version `to`, because the
 * kernel's entry now refers to that version. */
void leases_transfer_ttl(struct leases *l, uint64_t from, uint64_t to);
