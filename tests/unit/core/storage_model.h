/*
 * An in-memory set of paths and objects, for tests of write-back.
 *
 * Tests use one set as the expected namespace, and another as a fake storage
 * that executes persist operations.  Paths have no leading or trailing "/".
 * The root is "", and is not in the set.  Any change may invalidate pointers to
 * objects.
 */

#pragma once

#include "core/namespace/persist/persist_ops.h"

/* Record initializers list only the fields that matter. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

#define MODEL_PATH    160
#define MODEL_OBJECTS 600

struct object {
	char path[MODEL_PATH];
	uint32_t mode, uid;
	uint64_t content; /* the draft that it was written from; 0: empty */
	uint64_t mtime_ns;
	char version[24];
	/* Only in the expected namespace: the ids, once known, and the value of
	 * the extended attribute, or 0. */
	uint64_t id, ino;
	char xattr;
};

struct objects {
	struct object at[MODEL_OBJECTS];
	size_t n;
	bool flat; /* an object store: only files, no owners or times */
	unsigned versions;
};

static inline uint64_t length_of(uint64_t content)
{
	return content ? 1 + content % 3 : 0;
}

bool path_lies_in(const char *path, const char *top);
/* `out` may be the same buffer as `dir`. */
void path_join(char *out, const char *dir, const char *name);

struct object *objects_find(struct objects *s, const char *path);
struct object *objects_add(struct objects *s, const char *path);
bool objects_below(const struct objects *s, const char *path);
/* These two include all descendants. */
void objects_remove(struct objects *s, const char *path);
void objects_move(struct objects *s, const char *from, const char *to);

/* Writes a file, link or directory with a new version, and creates its
 * parents. */
struct object *storage_put(struct objects *s, const char *path, uint32_t mode,
			   uint64_t content);
/* Looks up a name, and returns false if it is absent.  The name and version in
 * `out` point into `copy`. */
bool storage_stat(struct objects *s, const char *dir, const char *name,
		  struct found *out, struct object *copy);

/* The result of a persist operation, held until it is journaled. */
struct outcome {
	enum persist_op_result result;
	char version[24], was[24];
	bool has_attrs;
};

/* Executes a persist operation, which must be possible.  A flat storage moves
 * one file of a directory per call, and calls `moved` before it deletes the
 * source.  Returns false if there is more to do. */
bool storage_execute(struct objects *s, const struct persist_op_view *step,
		     struct outcome *out,
		     void (*moved)(uint64_t step, const char *below,
				   const char *was, const char *version));

/* Counts the inodes that only hold the permissions of a replaced object.  With
 * `unused`, only those whose name no entry has. */
uint64_t count_held(const struct namespace *ns, bool unused);
