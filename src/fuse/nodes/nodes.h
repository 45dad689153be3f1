/*
 * The table of nodes (the kernel's inodes) whose files are or were written on
 * this mountpoint, or kept up to date with another host's appends.
 *
 * Any other node represents one immutable version of a file, and has the id of
 * that version.  A commit creates a new version, but programs must keep the
 * same inode, page cache and mappings.  So at the first open for writing a node
 * gets an entry here, which records the version that it currently represents.
 * The node is then *bound* to its file: every lookup of the file returns it.
 *
 * When another host commits, a node that is not open adopts the new version,
 * and its cached pages are dropped.  A node that only readers have open keeps
 * its version and is unbound; the new version becomes a separate node.  For
 * writers see revalidate.h, and for readers of a file that only grew, tail.h.
 *
 * The table is in shared memory that the supervisor keeps open
 * (fuse/session/memory_file.h), so it survives a restart of the fuse process.
 * When it is full, unused entries are evicted; the kernel gets ESTALE for such
 * a node and repeats the lookup.  Use it from one event loop only.
 */
#pragma once

#include "base/list.h"
#include "fuse/nodes/node.h"
#include "fuse/nodes/open_files.h"

enum { NODES_MAX = 1 << 16 };

/* A zeroed struct is a valid table that stays empty. */
struct nodes {
	const struct open_files *open;
	struct node_table *table;
	struct map by_id;
	struct map by_ino, by_version; /* bound nodes only */
	struct list all;               /* least recently used first */
	/* The kernel checks ACLs, so a mode may hold a mask.  The owner sets it
	 * after nodes_init(). */
	bool has_acls;
};

/* Loads the nodes that the previous process left in the memory file `memory`.
 * Returns 0 or -errno. */
int nodes_init(struct nodes *t, const struct open_files *open,
	       int memory) MUST_CHECK;
void nodes_close(struct nodes *t);

/* Each returns NULL if there is no such node.  The pointer is valid until the
 * next nodes_add(), and beyond that while the node is open, has a write handle,
 * or is being invalidated. */
struct node *nodes_get(const struct nodes *t, uint64_t id);
struct node *nodes_of_file(const struct nodes *t, uint64_t ino);
struct node *nodes_of_version(const struct nodes *t, uint64_t version);
/* Returns a copy of all node ids, which the caller frees.  Iterating over the
 * table while nodes are updated could skip a node or visit it twice. */
uint64_t *nodes_ids(const struct nodes *t, size_t *n);

/* Adds the unbound node `id`, which represents the version `a`.  If `id` is 0,
 * the node gets an id that no version has.  NULL: all entries are in use. */
struct node *nodes_add(struct nodes *t, uint64_t id, const struct attr *a);
/* Stores the node in the memory file; call it after changing the node. */
void nodes_save(struct nodes *t, struct node *n);
/* Binds or unbinds the node, and saves it.  The caller ensures that no other
 * node is bound to the file. */
void nodes_bind(struct nodes *t, struct node *n, bool bound);
/* Makes the node represent another version of its file.  Does not save it. */
void nodes_move(struct nodes *t, struct node *n, uint64_t version,
		uint64_t length);
/* Like nodes_move() for a version from another host: also takes its attributes,
 * and marks the cached pages as outdated. */
void nodes_adopt(struct nodes *t, struct node *n, const struct attr *a);

/* Sets the permission bits, owner and group that `given` selects (enum
 * attr_given).  Does not save the node. */
void node_set_attrs(struct node *n, unsigned given, uint32_t mode, uint32_t uid,
		    uint32_t gid);
/* Updates the node from attributes that the master returned for any version of
 * its file. */
void nodes_update(struct nodes *t, struct node *n, const struct attr *a);
/* Returns the node for a lookup that found `a`, after adopting or unbinding as
 * described above.  NULL: the node id is a->id, and needs no entry. */
struct node *nodes_resolve(struct nodes *t, const struct attr *a);
/* The attributes that programs see, with the id of the node's version. */
struct attr node_attr(const struct node *n);

/* Whether `a` is a later version of the file that begins with all the bytes of
 * `version`.  Each commit adds 1 to the upper half of the id. */
static inline bool attr_extends(const struct attr *a, uint64_t version)
{
	return a->id > version && (uint32_t)a->id == (uint32_t)version &&
	       (a->id - version) >> 32 <= a->flags >> ATTR_APPENDS_SHIFT;
}

static inline uint64_t attr_ino(const struct attr *a)
{
	return a->ino ? a->ino : a->id;
}
