/*
 * Detects storage outages, so that writers can keep creating files while the
 * storage is down.
 *
 * A writer's lookups and listings go through this module.  A storage is down
 * when it fails a request, or when it has answered no request for 3 s while a
 * writer waits.  If its last reply was slow, the timeout is twice that latency,
 * up to 10 s.  After half of the timeout a lookup is hedged: it is sent a
 * second time.
 *
 * During an outage writers do not wait, except that one request per second is
 * sent as a probe with a short timeout.  Any reply ends the outage.  Runs on
 * the master's loop.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/namespace.h"

struct loader;
struct loader_wait;

/* The result of a request that the storage has not answered. */
#define OUTAGE_UNCHECKED 1

struct outages {
	struct map mounts;         /* struct mount_health, by mount id */
	uint64_t failing_until_ms; /* the latest of any mount */
	unsigned hedges;           /* hedged requests in flight */
};

void outages_init(struct outages *o);
void outages_close(struct outages *o);

/* Call when a request to the mount's storage ends with `code`. */
void outage_note(struct loader *l, uint32_t mount, int code);
bool outage_is_active(struct loader *l, uint32_t mount);

/* For the cluster's health: whether the last two requests to the mount's
 * storage have failed, the last one within a minute.  A `mount` of 0 asks
 * whether that may be true of any mount. */
bool outage_keeps_failing(struct loader *l, uint32_t mount);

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
