/*
 * A set of paths with what lies there, for tests of writing: as the tree that
 * is expected, and as a storage that carries steps out.
 *
 * Paths have no "/" at their ends, and "" is the root, which is not in the set.
 * Each change may move the objects of a set.
 */

#pragma once

#include "core/namespace/persist_ops.h"

#define MODEL_PATH    160
#define MODEL_OBJECTS 600

struct object {
	char path[MODEL_PATH];
	uint32_t mode, uid;
	uint64_t content; /* the draft that it was written from; 0: empty */
	uint64_t mtime_ns;
	char version[24];
	/* In the tree that is expected: its ids, once they are known, and the
	 * value of its extended attribute, 0 for none. */
	uint64_t id, ino;
	char xattr;
};

struct objects {
	struct object at[MODEL_OBJECTS];
	size_t n;
	bool flat; /* a storage that has only files, and no owners or times */
	unsigned versions;
};

static inline uint64_t length_of(uint64_t content)
{
	return content ? 1 + content % 3 : 0;
}

bool path_lies_in(const char *path, const char *top);
/* `out` may be `dir`. */
void path_join(char *out, const char *dir, const char *name);

struct object *objects_find(struct objects *s, const char *path);
struct object *objects_add(struct objects *s, const char *path);
bool objects_below(const struct objects *s, const char *path);
/* With all below it. */
void objects_remove(struct objects *s, const char *path);
void objects_move(struct objects *s, const char *from, const char *to);

/* A file, a link or a directory with a new version, and those above it. */
struct object *storage_put(struct objects *s, const char *path, uint32_t mode,
			   uint64_t content);
/* What the storage says of a name; false: it has none.  The version lies in
 * `copy`, which is also the name's. */
bool storage_stat(struct objects *s, const char *dir, const char *name,
		  struct found *out, struct object *copy);

/* What a step has done, until the journal has it. */
struct outcome {
	enum persist_op_result result;
	char version[24], was[24];
	bool has_attrs;
};

/* Carries a step out, which must be possible.  A flat storage moves only one
 * file of a directory a time: `moved` is told before the source goes, and false
 * says that there is more to do. */
bool storage_step(struct objects *s, const struct persist_op_view *step,
		  struct outcome *out,
		  void (*moved)(uint64_t step, const char *below,
				const char *was, const char *version));
