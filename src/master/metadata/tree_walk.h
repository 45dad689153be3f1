/*
 * A walk over a tree of the namespace, listing in under-storage what is not
 * known in full.
 *
 * Depth first, in the namespace's order, a bounded part at a time.  The
 * directories that come next are listed ahead, in groups if the storage allows
 * that (list_groups.h).  Runs on the master's loop.
 */
#pragma once

#include "master/metadata/loader.h"

struct tree_walk_level;

struct tree_walk {
	struct loader *loader;
	bool refresh; /* lists every directory again */
	/* With `refresh`: not those of snapshots, which never change. */
	bool spares_snapshots;
	/* After a listing has failed, it returns the known entries. */
	bool uses_known;
	bool recursive; /* goes into directories below the first */
	/* Only what lies in this mount, and lists again only what was known in
	 * full; 0: all. */
	uint32_t known_of;
	unsigned ahead; /* the most listings in flight; 0: the default */
	/* About the most names that are listed ahead at each depth, if that is
	 * below the default, or 0.  It may change during the walk. */
	uint64_t window;
	uint64_t job; /* as in struct loader_wait */
	/* May be called: there is more to take, or an error, or a listing has
	 * ended. */
	void (*go_on)(struct tree_walk *w);

	/* Whether to go into a directory below the first.  NULL: always. */
	bool (*may_enter)(struct tree_walk *w, const struct inode_view *dir);

	struct loader_found found; /* by all listings that have ended */
	size_t depth;              /* directories that the walk is in */

	/* private */
	struct tree_walk_level **levels;
	size_t n_levels;
	bool just_entered;
	struct map expected;  /* directories ahead of the walk, by id */
	unsigned listing;     /* listings in flight */
	unsigned waiting;     /* directories that wait for a group */
	struct map refreshed; /* by its groups, and not yet reached */
	struct err err;
};

/* The public fields are set; `root` is a directory. */
void tree_walk_start(struct tree_walk *w, uint64_t root);
/*
 * 1: *out is the next inode below the root; 0: the end; -EAGAIN: go_on() comes;
 * else why a directory could not be listed (tree_walk_error() has the sentence;
 * calling again goes on without that directory, unless `uses_known` is set).
 */
int tree_walk_next(struct tree_walk *w, struct inode_view *out);
const char *tree_walk_error(const struct tree_walk *w);
/* After an error with `uses_known`: whether an earlier listing was complete. */
bool tree_walk_knows_all(const struct tree_walk *w);

/* A directory that a walk is in, and the child that it has returned last, if
 * any.  With `revisits`, it returns that child again. */
#define TREE_WALK_PLACE(F) F(u64, dir) F(bytes, last) F(bool, revisits)
SCHEMA_STRUCT(tree_walk_place, TREE_WALK_PLACE)
SCHEMA_ARRAY(tree_walk_place)

/* Gets one of the `depth` places, from the root on.  It is valid until the next
 * call of tree_walk_next(). */
struct tree_walk_place tree_walk_place(const struct tree_walk *w, size_t depth);
/* Gets up to `most` of the directories that a refresh has listed, but of which
 * it has not returned a child yet.  Returns their number. */
size_t tree_walk_refreshed(const struct tree_walk *w, uint64_t *dirs,
			   size_t most);
/* Like tree_walk_start(), but continues a walk from what those two have given.
 */
void tree_walk_resume(struct tree_walk *w, const struct tree_walk_place *places,
		      size_t depth, schema_u64_array refreshed);

/* Whether listings are under way: go_on() comes. */
bool tree_walk_busy(const struct tree_walk *w);
/* Not while it is busy. */
void tree_walk_close(struct tree_walk *w);
