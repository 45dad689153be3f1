/*
 * The calls by which workers serve the names of a read-only mount, so that the
 * leader sends each name once, however many mountpoints use it.
 *
 * A *share* is the set of directories of one mount whose pages the leader has
 * given to workers.  It has a random id, and lasts for one term at most.  A
 * session that has joined it is told of every change to those pages, as if it
 * had a lease on each directory (wire/leases.h).
 *
 * Workers are told of nothing.  A page has the position at which the leader
 * made it, and the client accepts it only if it knows of no later change.
 *
 * A client leaves all shares when a `renew` reply has `all`, or asks for a new
 * report.  That report includes the directories that it has used through
 * shares, which thus become ordinary leases.
 */

#pragma once

enum {
	SHARE_PAGE = 1000,  /* most entries in a page */
	SHARE_PARTS = 1024, /* most parts of a directory */
	/* With so many mountpoints, a directory that one of them uses is worth
	 * listing, and its names are worth sharing from the start. */
	SHARE_CROWD = 8,
};

/* Unless it is SHARE_READY, no other field of the reply is set. */
enum share_result {
	SHARE_NOT_NOW, /* use `lookup` or `list` */
	SHARE_NEVER,   /* likewise, because of the mount's options */
	SHARE_LOADING, /* the storage is being listed: ask again */
	SHARE_READY,
};

/* Joins the share of a mount.  Pages from before position `since` may be
 * outdated.  A `share` of 0 is a refusal. */
#define JOIN_SHARE_REQUEST(F) F(u64, session) F(u32, mount)
#define JOIN_SHARE_REPLY(F)   F(u64, share) F(u64, since)

/*
 * Gives a worker the entries of a complete directory that follow the name
 * `after`, in the order of their bytes and without versions.  The page ends
 * early at the name `until`, unless that is empty.  `whole` means that a client
 * lists the directory, so that no storage listing is too long.
 *
 * `attr`, `parent` and `names`, the number of entries, describe the directory.
 * An entry with ATTR_TIME_PENDING has only a valid name and id: its attributes
 * come with its own pages.
 *
 * The first page of a large directory has `splits`: the last name of each of
 * its *parts* but the last.  They only spread the load over the workers.
 *
 * For `missing_ms` from the call, a name that the page lacks does not exist.
 * After that, the leader has to look for it in the storage.
 */
#define SHARE_PAGE_REQUEST(F) \
	F(u64, dir)           \
	F(bytes, after)       \
	F(bytes, until)       \
	F(bool, whole)
#define SHARE_PAGE_REPLY(F)      \
	F(u32, result)           \
	F(u32, mount)            \
	F(u64, share)            \
	F(u64, position)         \
	F(attr, attr)            \
	F(u64, parent)           \
	F(u32, names)            \
	F(dirent_array, entries) \
	F(bool, more)            \
	F(bytes_array, splits)   \
	F(u64, missing_ms)

/* Which entries a `names` call returns. */
enum names_wanted {
	NAMES_NONE,
	NAMES_ONE,    /* that of `name`, if it exists */
	NAMES_AROUND, /* the page that would have `name` */
	NAMES_AFTER,  /* those after `name`, up to the end of a page */
};

/*
 * Asks a worker about the part of a directory between the splits `after` and
 * `until`.  Part N has the home of block N of the directory's id.  If both are
 * empty and the directory has splits, the reply has those and no entries.
 *
 * The worker fetches a page again if it is from before `position`, or if
 * `share` is not 0 and differs.
 */
#define NAMES_REQUEST(F) \
	F(u64, dir)      \
	F(bytes, after)  \
	F(bytes, until)  \
	F(u32, wanted)   \
	F(bytes, name)   \
	F(u64, share)    \
	F(u64, position)
#define NAMES_REPLY(F) SHARE_PAGE_REPLY(F)

#define SHARE_LEADER_CALLS(C)                                    \
	C(197, join_share, JOIN_SHARE_REQUEST, JOIN_SHARE_REPLY) \
	C(198, share_page, SHARE_PAGE_REQUEST, SHARE_PAGE_REPLY)
#define SHARE_WORKER_CALLS(C) C(197, names, NAMES_REQUEST, NAMES_REPLY)
