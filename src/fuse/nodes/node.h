/*
 * The state of one node (the kernel's inode) whose file is written on this
 * mountpoint, or is kept up to date with another host's appends, as for `tail
 * -f`.  nodes.h has the table of these nodes.
 *
 * The state consists of five independent enums.  Change them only through the
 * functions here and nodes_bind(), and call nodes_save() afterwards so that the
 * change survives a restart of the fuse process.
 *
 * The assertions check only the order of this process's own steps.  The kernel
 * and other hosts may remove, replace or reopen a file in any state, and may
 * repeat a request, so every such event is legal in every state.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/list.h"

enum { NODE_AUTHORS = 4 };

/* Whether lookups of the file return this node.  It may change either way. */
enum node_binding { NODE_UNBOUND, NODE_BOUND };

/* NODE_REMOVED is final: the file has no name, and nothing is committed. */
enum node_presence { NODE_LINKED, NODE_REMOVED };

/* NODE_DIRTY: size and mtime include edits that the master does not have.  Only
 * a node with a write handle becomes dirty. */
enum node_content { NODE_CLEAN, NODE_DIRTY };

/*
 * The content to which the node's edits are applied.
 *
 *   VERSION -> TRUNCATING   an open with O_TRUNC has started a write handle
 *   TRUNCATING -> EMPTY     that open has got its file handle
 *   VERSION -> EMPTY        O_TRUNC with CREATE, or on a removed file
 *   any -> VERSION          a commit, or the end of the write handle
 */
enum node_base {
	NODE_BASE_VERSION,
	/* Like EMPTY, but the truncation is discarded if the open fails. */
	NODE_BASE_TRUNCATING,
	NODE_BASE_EMPTY, /* No byte of `version` is readable. */
};

/* The kernel's page cache of the node; see coherence/page_cache.h. */
enum node_pages {
	NODE_PAGES_VALID,
	/* They may be of other content, so the next open drops them. */
	NODE_PAGES_OUTDATED,
	/* The invalidation of a stale range is queued or running. */
	NODE_PAGES_INVALIDATING,
	NODE_PAGES_OUTDATED_INVALIDATING,
};

enum node_pages_event {
	PAGES_CONTENT_REPLACED,
	PAGES_INVALIDATION_QUEUED,
	PAGES_INVALIDATIONS_DONE,
	/* The outdated pages are gone.  Illegal during an invalidation. */
	PAGES_DROPPED,
};

/* The stored form of the enums, which release 0.2.0 reads and writes too. */
struct node_flags {
	bool bound, removed, dirty, empty, truncating, outdated;
};

/* The part of a node that nodes_save() stores atomically in the memory file. */
struct node_state {
	uint64_t id, ino;
	uint64_t version, version_length;

	/* The attributes that stat(2) shows.  A commit from this mountpoint
	 * does not change a `ctime_ns` that a program has seen. */
	uint64_t size, mtime_ns, ctime_ns, master_ctime_ns;
	uint32_t mode, uid, gid;

	uint32_t memory; /* 1 + its slot in writer_slots.h; 0: no writer */
	/* The last append: its FUSE request number, and its end offset. */
	uint64_t appended, appended_end;

	struct node_flags flags; /* private to node.c */
	uint16_t other_names;    /* padding in release 0.2.0 */
};

static_assert(sizeof(struct node_state) == 104 &&
		      offsetof(struct node_state, flags) == 96 &&
		      sizeof(struct node_flags) == 6,
	      "a new process must take over the nodes of release 0.2.0");

struct node {
	struct node_state s;
	enum node_binding binding;
	enum node_presence presence;
	enum node_content content;
	enum node_base base;
	enum node_pages pages;

	struct write_handle
		*write_handle;  /* NULL unless the node is being written */
	uint64_t gone_version;  /* that another host has replaced or removed */
	uint64_t seen_ctime_ns; /* the last one that a program may have seen */
	/* An open for writing is expected until this time; 0: none is. */
	uint64_t writer_expected_until_ms;
	/* The authors of the uncommitted edits (commit_on_close.h).  A
	 * count above NODE_AUTHORS means that any thread may have. */
	pid_t authors[NODE_AUTHORS];
	unsigned n_authors;
	/* Its deferred commits (write/deferred.h): their number, and the one
	 * that has not started. */
	unsigned deferred_jobs;
	struct deferred_job *queued_job;
	/* The attributes (enum attr_given) that the master does not have yet.
	 */
	unsigned deferred_attrs;

	/* private */
	uint64_t changed_us; /* see node_note_change() */
	uint32_t place;      /* index in the stored table */
	struct list link;
};

void node_mark_removed(struct node *n);
void node_set_content(struct node *n, enum node_content to);
void node_set_base(struct node *n, enum node_base to);
void node_pages_event(struct node *n, enum node_pages_event event);

/* Records that the node's bytes may have changed.  The functions here do so. */
void node_note_change(struct node *n);
/* For how long reads have returned exactly the bytes of n->s.version.  Returns
 * 0 if they may return others now. */
uint64_t node_unchanged_us(const struct node *n);

/* Convert the enums to and from n->s.flags.  A running invalidation is not
 * stored, because it ends with the process. */
void node_encode_flags(struct node *n);
void node_decode_flags(struct node *n);

static inline bool node_is_bound(const struct node *n)
{
	return n->binding == NODE_BOUND;
}

static inline bool node_is_removed(const struct node *n)
{
	return n->presence == NODE_REMOVED;
}

static inline bool node_is_dirty(const struct node *n)
{
	return n->content == NODE_DIRTY;
}

static inline bool node_ctime_was_seen(const struct node *n)
{
	return n->seen_ctime_ns == n->s.ctime_ns;
}

static inline bool node_was_emptied(const struct node *n)
{
	return n->base != NODE_BASE_VERSION;
}

static inline bool node_has_outdated_pages(const struct node *n)
{
	return n->pages == NODE_PAGES_OUTDATED ||
	       n->pages == NODE_PAGES_OUTDATED_INVALIDATING;
}

static inline bool node_is_invalidating(const struct node *n)
{
	return n->pages == NODE_PAGES_INVALIDATING ||
	       n->pages == NODE_PAGES_OUTDATED_INVALIDATING;
}
