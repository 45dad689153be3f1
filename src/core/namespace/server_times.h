/*
 * The server times of files (base/server_time.h).
 *
 * A file's mtime usually is its server time.  A table has the exceptions, such
 * as files that were written, renamed or touched.  It lies outside the image,
 * and never affects the result of a record.  So masters need not agree on it,
 * and it needs no format.  A lost entry costs a miss, or makes a time unknown.
 *
 * The leader acts on a changed time with an ordinary record, which all releases
 * apply alike: see server_times_mark_rewritten().
 */
#pragma once

#include "base/map.h"
#include "base/server_time.h"
#include "core/namespace/namespace.h"

/* Zeroed, it is empty. */
struct server_times {
	struct map by_id;  /* The values are times. */
	struct map unused; /* ids of the mounts that need no times */
};

void server_times_close(struct server_times *t);
/* Empties `t`, which the namespace then keeps up to date.  Without a table, all
 * times are SERVER_TIME_UNUSED. */
void server_times_attach(struct namespace *ns, struct server_times *t);

/* Returns the time that reads must match.  `id` must be valid. */
uint64_t server_times_get(const struct namespace *ns, uint64_t id);
/* Whether learning `f` would add to the table, although it may be no news. */
bool server_times_lack(const struct namespace *ns, uint64_t dir,
		       const struct found *f);
/* Precedes each file whose time alone has changed by an entry with no version,
 * so that it gets a new id.  Returns NULL, or the record's new entries, which
 * the caller frees. */
struct found *server_times_mark_rewritten(const struct namespace *ns,
					  struct learn_record *r);

/* The rest is private to core/namespace. */

/* Returns the time even if the mount seems to need none, which records of older
 * releases suggest. */
uint64_t server_times_at(const struct namespace *ns, uint32_t slot);
/* Call this after any change of the file's mtime or of OWN_TIME. */
void server_times_set(struct namespace *ns, uint32_t slot, uint64_t time);
/* The same, for a caller that is about to make such a change. */
void server_times_keep(struct namespace *ns, uint32_t slot);
void server_times_drop(struct namespace *ns, uint32_t slot);
/* The entry `f` of the record has been applied to the file. */
void server_times_found(struct namespace *ns, uint32_t slot,
			const struct learn_record *r, const struct found *f);
/* The file's object is now a copy of one that had the time `source`. */
void server_times_copied(struct namespace *ns, uint32_t slot, uint64_t source);
