/*
 * The objects that a cluster knows its storages to have, as a tree in memory.
 * It is built from the version log (version_log.h).  The target of a symbolic
 * link serves as its version.
 */
#pragma once

#include "base/map.h"
#include "master/leftovers/witnesses.h"

/* Stored in the version log. */
enum known_event {
	KNOWN_SEEN,     /* The namespace has this version for the path. */
	KNOWN_WRITTEN,  /* An operation has produced this version. */
	KNOWN_REMOVED,  /* The objects at and below the path may be gone. */
	KNOWN_MOVED,    /* They are now at the path in the value. */
	KNOWN_UNSURE,   /* Some of their versions were never learned. */
	KNOWN_FOREIGN,  /* Another writer has changed the path in the value. */
	KNOWN_SETTLED,  /* The mount is persisted, or all are if it is 0. */
	KNOWN_REMOVING, /* A removal of the path has started. */
	KNOWN_WITNESS,  /* The value is a struct witness_tags. */
};

struct known_object {
	uint64_t key;
	struct known_mount *mount;
	/* A move or a removal empties `children`, so that the next one does not
	 * visit them again.  known_find() still finds them. */
	struct known_object *parent, *children, *sibling;
	struct known_object **link; /* in its parent's `children`, or NULL */
	size_t n_below;             /* objects of which it is the parent */
	struct known_version {
		char *bytes;
		size_t len;
	} seen, written, previous; /* The last is only for `keeps_previous`. */
	uint64_t write; /* the number of the write that has produced it, or 0 */
	bool is_present, is_unsure, is_removing;
	char *foreign; /* at the root of a mount, from KNOWN_FOREIGN */
	char name[];
};

struct known_mount {
	/* The first write after KNOWN_SETTLED begins a new batch. */
	uint64_t writes, writes_before_batch;
	bool is_settled;
	struct witnesses witnesses;
};

/* All zeros is empty. */
struct known {
	struct map objects;
	struct map mounts; /* struct known_mount, by ID */
	/* Answers in flight may still have the version before a write. */
	bool keeps_previous;
	size_t swept; /* the position of known_sweep() in `objects` */
};

void known_apply(struct known *k, enum known_event event, uint32_t mount,
		 schema_bytes path, schema_bytes value);
/* May return NULL.  *is_unsure: another version than these proves nothing. */
const struct known_object *known_find(const struct known *k, uint32_t mount,
				      const char *path, bool *is_unsure);
/* Whether the object is present, and among the newest of its mount's last
 * batch. */
bool known_is_recent(const struct known_object *o);
/* Whether an object may be at or below `o`, which may be NULL. */
bool known_has_objects(const struct known_object *o);
/* Whether a removal at or below `o`, which may be NULL, has begun or ended. */
bool known_has_removals(const struct known_object *o);

struct known_export {
	bool (*needs)(void *owner, uint32_t mount, schema_bytes path);
	void (*add)(void *owner, enum known_event event, uint32_t mount,
		    schema_bytes path, schema_bytes value);
	void *owner;
};

/* Produces the events that restore the needed objects, the recent ones, the
 * witnesses, and the findings of foreign ones. */
void known_export(const struct known *k, const struct known_export *to);
/* Visits the next `n` objects, and frees those that an export would omit. */
void known_sweep(struct known *k, size_t n, const struct known_export *to);
void known_clear(struct known *k);
