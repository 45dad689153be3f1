/*
 * Questions to a storage on behalf of writers, who go on without an answer
 * while the storage is down.
 *
 * A storage is down when it fails a request, or when it has answered none for
 * 3 s while a writer waits.  If its last answer was slow, the limit is twice
 * that latency, up to 10 s.  A lookup is sent again after half of the limit.
 *
 * During an outage writers do not wait, except that one question a second is
 * sent as a probe and waits briefly.  Any answer ends the outage.  Master's
 * loop.
 */
#pragma once

#include "base/map.h"
#include "core/namespace/namespace.h"

struct loader;
struct loader_wait;

/* The code with which a question ends that the storage has not answered. */
#define OUTAGE_UNCHECKED 1

struct outages {
	struct map mounts; /* struct mount_health, by the id of the mount */
	unsigned hedges;   /* second requests that are under way */
};

void outages_init(struct outages *o);
void outages_close(struct outages *o);

/* The storage of a mount has ended a request with `code`. */
void outage_note(struct loader *l, uint32_t mount, int code);
bool outage_is_on(struct loader *l, uint32_t mount);

/* Whether entries may be made in the directory without an answer.  `type` is
 * the writer's own write type, or WRITE_INHERITED. */
bool outage_allows_writing(struct loader *l, const struct inode_view *dir,
			   enum write_type type);

/* As loader_stat() and loader_list(), or OUTAGE_UNCHECKED.  `done` may be
 * called before they return. */
void outage_stat(struct loader *l, const struct inode_view *dir,
		 schema_bytes name, struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err));
void outage_list(struct loader *l, const struct inode_view *dir,
		 struct loader_wait *w,
		 void (*done)(struct loader_wait *w, int code,
			      const struct err *err));
