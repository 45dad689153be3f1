/*
 * The kernel's nodes of files that are or were written or followed on this
 * mountpoint.
 *
 * Any other node is one version for ever, and has its id.  A commit makes a new
 * version, but programs have to go on with one inode, one page cache and the
 * same mappings.  So from the first open for writing on, a node has an entry
 * here that says which version it stands for, and is *bound* to its file: each
 * lookup of the file leads to it.
 *
 * When another host has committed, the node takes that version if nobody has it
 * open, and its pages go.  If only readers have, it stays theirs, is bound no
 * more, and the new version is a node of its own.  For writers see
 * revalidate.h, and for readers of a file that has only grown, tail.h.
 *
 * The table lies in memory that outlives the process.  Entries that nobody uses
 * make room for others; the kernel gets ESTALE for such a node, and looks its
 * name up again.  On one loop.
 */
#pragma once

#include "base/list.h"
#include "fuse/nodes/open_files.h"

enum { NODES_MAX = 1 << 16, NODE_AUTHORS = 4 };

/* What nodes_save() keeps for the next process, all or nothing. */
struct node_state {
	uint64_t id, ino;
	uint64_t version, version_length;

	/* What stat(2) shows.  An own commit does not change `ctime_ns`, though
	 * the master has `told_ctime_ns` from then on. */
	uint64_t size, mtime_ns, ctime_ns, told_ctime_ns;
	uint32_t mode, uid, gid;

	uint32_t memory; /* 1 + the number of its writer's memory; 0: none */
	/* The last append: the unique of its request, and where it ends. */
	uint64_t appended, appended_end;

	bool bound;
	bool removed;   /* it has no name, and nothing is committed */
	bool edited;    /* size and time are ahead of the master's */
	bool anew;      /* no byte of `version` can be read through it */
	bool unopened;  /* the open that has emptied it has no handle yet */
	bool pages_old; /* the kernel may have pages of other content */
	uint16_t other_names; /* in 0.2.0 this is padding */
};

_Static_assert(sizeof(struct node_state) == 104,
	       "a new process must take over the nodes of release 0.2.0");

struct node {
	struct node_state s;
	struct pen *pen; /* its writer (write_handle.h); or NULL */
	bool dropping; /* It has stale pages, which page_cache.h invalidates. */
	uint64_t wanted_ms; /* until then a writer is about to come; or 0 */
	/* The threads that have made what is not committed (commit_on_close.h).
	 * With more than NODE_AUTHORS it may be any. */
	pid_t authors[NODE_AUTHORS];
	unsigned n_authors;

	/* private */
	uint32_t place;
	struct list link;
};

/* All zeros is a table that stays empty. */
struct nodes {
	const struct open_files *open;
	struct node_table *table;
	struct map by_id;
	struct map by_ino, by_version; /* those that are bound */
	struct list all;               /* the one used longest ago is first */
};

/* Takes over what a process before has left in `memory`.  0, or -errno. */
int nodes_init(struct nodes *t, const struct open_files *open,
	       int memory) MUST_CHECK;
void nodes_close(struct nodes *t);

/* Each may give NULL.  A node is valid until the next nodes_add(), unless it is
 * open, has a pen, or is dropping. */
struct node *nodes_get(const struct nodes *t, uint64_t id);
struct node *nodes_of_file(const struct nodes *t, uint64_t ino);
struct node *nodes_of_version(const struct nodes *t, uint64_t version);

/* Makes the node `id`, or with 0 one that is no version's, stand for `a`.  It
 * is not bound.  NULL: all entries are in use. */
struct node *nodes_add(struct nodes *t, uint64_t id, const struct attr *a);
/* After n->s was changed. */
void nodes_save(struct nodes *t, struct node *n);
/* No other node is bound to the file. */
void nodes_bind(struct nodes *t, struct node *n, bool bound);
/* It stands for another version of its file; nodes_save() follows. */
void nodes_move(struct nodes *t, struct node *n, uint64_t version,
		uint64_t length);
/* The same for one of another host, with all its attributes. */
void nodes_adopt(struct nodes *t, struct node *n, const struct attr *a);

/* The master has told this of the node's file, of whichever version. */
void nodes_learn(struct nodes *t, struct node *n, const struct attr *a);
/* The node to which a name leads that has these attributes; NULL: a->id. */
struct node *nodes_meet(struct nodes *t, const struct attr *a);
/* What programs see of it, with the id of its version. */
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
