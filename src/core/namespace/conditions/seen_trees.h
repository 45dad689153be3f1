/*
 * The implied conditions (seen.h) of operations on whole directories.
 *
 * A recursive removal has an *inventory*: the paths and versions that acached
 * knew below the directory at the call.  It deletes nothing else.  The versions
 * come from three places:
 * - the removed inodes, while they are reclaimed;
 * - earlier operations of our own, when they end;
 * - a listing by the leader, for the directories that were not known in full.
 *
 * The move of a directory requires free names at its target.  Its inventory has
 * the files that it has copied, so that the leader can find known files whose
 * sources have vanished.  It also gets the names from a listing at the call,
 * and from earlier operations.  If that listing is complete, the move leaves
 * all other names to the program that has created them since.
 *
 * An inventory holds only hashes.  If the arena is full it stays incomplete,
 * and a removal then leaves objects behind.  Paths are relative to the
 * directory.
 */

#pragma once

#include "core/namespace/persist/persist_ops.h"

enum inventory_state {
	INVENTORY_NONE,       /* The operation has no implied condition. */
	INVENTORY_RECLAIMING, /* Removed inodes are still being added. */
	INVENTORY_UNLISTED,   /* It awaits the last `listed` record. */
	INVENTORY_READY,
};

struct inventory_view {
	enum inventory_state state;
	uint64_t time_ms; /* of the call, in journal time */
	bool has_moved;   /* a file */
};

struct inventory_view seen_tree_get(const struct namespace *ns, uint64_t op);
/* Whether the operation may delete or move this object. */
bool seen_tree_knows(const struct namespace *ns, uint64_t op, schema_bytes path,
		     schema_bytes version, uint64_t length);
/* Whether the move has reported this file. */
bool seen_tree_has_moved(const struct namespace *ns, uint64_t op,
			 schema_bytes path);

/* For core/namespace only. */

struct copied_file;
struct persist_op;

/* A directory of a removed tree, for its children's paths. */
struct inventory_dir {
	uint64_t op; /* 0: no inventory needs them */
	uint64_t hash;
};

struct dir;

/* reclaim.c: like cut_off(), and has the children added to an inventory. */
void cut_off_for(struct namespace *ns, struct dir *d,
		 struct inventory_dir inventory);

/* Called for the newest operation, the move of a directory. */
void seen_tree_move(struct namespace *ns, const struct persist_op *s);
/* The same for the removal of `slot`.  Cuts off its children. */
void seen_tree_remove(struct namespace *ns, uint32_t slot);
/* Called before a child of `up` is freed.  Returns the value for its own
 * children, for which seen_tree_reclaimed() must then be called too. */
struct inventory_dir seen_tree_add(struct namespace *ns,
				   struct inventory_dir up, uint32_t slot);
/* All children of that directory have been freed. */
void seen_tree_reclaimed(struct namespace *ns, struct inventory_dir dir);
/* Called before any operation releases its expectations. */
void seen_tree_op_ended(struct namespace *ns, const struct persist_op *s);
/* The file has arrived at the relative path `to`. */
void seen_tree_moved(struct namespace *ns, const struct copied_file *file,
		     schema_bytes to);
/* Whether an earlier attempt has reported this copy of the same source. */
bool seen_tree_has_copy(const struct namespace *ns,
			const struct copied_file *file, schema_bytes copy);
/* The object at the path of this put was spared for it, in this version. */
void seen_inherit(struct namespace *ns, uint64_t put, schema_bytes version);
int listed_apply(struct namespace *ns, const struct listed_record *r);

/* The inventories of ended operations are freed in slices. */
bool seen_trees_have_garbage(const struct namespace *ns);
void seen_trees_collect(struct namespace *ns, uint32_t n);
/* Returns the arena bytes of all inventories. */
uint64_t seen_trees_size(const struct namespace *ns);
