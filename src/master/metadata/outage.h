/*
 * Detects storage outages, so that writers can keep creating files while the
 * storage is down.
 *
 * A writer's lookups and listings go through this module.  A storage is down
 * when it fails a request, or when it has answered no request for 3 s while a
 * writer waits.  If its last reply was slow, the timeout is twice that latency,
 * up to 10 s.  After half of the timeout a lookup is hedged: it is sent a
 * second time.  A wait for new credentials restarts the timeout.
 *
 * During an outage writers do not wait, except that one request per second is
 * sent as a probe with a short timeout.  Any reply ends the outage.
 *
 * Writers also proceed when credentials that have worked have expired
 * (ufs/ufs_expiry.h).
 *
 * A name that the storage was not asked for counts as missing if all names of
 * its directory are known (core/namespace/tree/known_dirs.h).  Otherwise the
 * client decides.  Runs on the master's loop.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/namespace.h"

struct loader;
struct loader_wait;
struct storage_req;

/* The result of a request that the storage has not answered. */
#define OUTAGE_UNCHECKED 1

struct outages {
	struct map mounts; /* struct mount_health, by mount id */
	unsigned hedges;   /* hedges and checks in flight */
	uint32_t opened;   /* the mount that outages_check() has opened last */
};

void outages_init(struct outages *o);
void outages_close(struct outages *o);

/* Whether the error concerns the whole storage rather than one name. */
bool outage_is_error(int code);
/* Call when a request to the mount's storage has ended. */
void outage_note(struct loader *l, uint32_t mount,
		 const struct storage_req *req);
/* The check of a new mount has succeeded, so its credentials have worked. */
void outage_note_checked(struct loader *l, uint32_t mount);
bool outage_is_active(struct loader *l, uint32_t mount);
/* Whether the mount's credentials have worked, and have expired since. */
bool outage_is_expiry(struct loader *l, uint32_t mount);

/* Lists the root of each storage whose last request has failed or was refused,
 * to tell a fault of one name from one of the storage.  A standing cluster also
 * lists that of each file:// mount once in a term.  Call it regularly. */
void outages_check(struct loader *l);
/* For the cluster's health.  Returns the error if that listing fails, or if the
 * last two requests have failed, the last one within a minute; else NULL. */
const char *outage_cause(struct loader *l, uint32_t mount);

/* Whether entries may be created in `dir` without checking the storage.  `type`
 * is the writer's own write type, or WRITE_INHERITED. */
bool outage_allows_writing(struct loader *l, const struct inode_view *dir,
			   enum write_type type);

/* Like loader_find() and loader_list(), but the result may also be
 * OUTAGE_UNCHECKED.  `done` may be called before they return. */
void outage_stat(struct loader *l, const struct inode_view *dir,
		 schema_bytes name, struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err));
void outage_list(struct loader *l, const struct inode_view *dir,
		 struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err));

/* The same for any other wait for a listing of `dir`, but with the longest
 * timeout.  The caller has set w->done, and waits with the result instead of
 * `w`. Returns NULL if w->done has been called. */
struct loader_wait *outage_watch(struct loader *l, const struct inode_view *dir,
				 struct loader_wait *w);
