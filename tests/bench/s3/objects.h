/*
 * The endpoint's objects, sorted by name.
 *
 * All contents are in one file in memory.  So sendfile() can serve them, and
 * they stay in memory when a benchmark drops the page cache.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <time.h>

/* The body of one PUT.  Copies and multipart uploads share extents. */
struct extent {
	uint64_t offset; /* in objects_fd() */
	uint64_t length;
	unsigned refs;
	bool generated; /* Its bytes follow from `seed` (bench.h). */
	uint64_t seed;
};

struct object {
	char *name;     /* BUCKET/KEY, or BUCKET for the bucket itself */
	char *metadata; /* x-amz-meta-* header lines, or NULL */
	char etag[48];  /* without quotes */
	bool wants_crc; /* of an upload: its parts must state a CRC32C */
	time_t modified;
	uint64_t size;
	struct extent **extents;
	size_t n_extents;
	unsigned refs;
};

/* Returns `p`, or ends the program if an allocation has failed. */
void *must(void *p);

int objects_fd(void);

/* An empty object with one reference.  It is not in the index yet. */
struct object *object_new(const char *name);
struct object *object_get(struct object *o);
void object_put(struct object *o); /* `o` may be NULL */

/* Appends `length` bytes for the caller to write; returns their offset. */
uint64_t object_extend(struct object *o, uint64_t length);
/* Appends `length` bytes that take no memory, and that reader.c can verify. */
void object_generate(struct object *o, uint64_t length, uint64_t seed);
/* Appends the contents of `from` without copying them. */
void object_append(struct object *o, const struct object *from);

/* The position of the first object whose name is not less than `name`. */
size_t objects_seek(const char *name);
/* The object at `position` if its name starts with `prefix`, or else NULL. */
struct object *objects_at(size_t position, const char *prefix);
struct object *objects_find(const char *name);

/* Takes a reference, and replaces any object of the same name. */
void objects_insert(struct object *o);
void objects_remove(const char *name);
void objects_remove_all(const char *prefix);
