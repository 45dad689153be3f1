/*
 * The snapshot of a mountpoint with -o dataset: every name that it has shown,
 * with the version that the name had at that time.  An entry never changes,
 * except for a time that is still pending.  A directory that is marked as
 * complete gets no more names.
 *
 * The snapshot is a memory-mapped file of about 120 bytes per name, so the
 * kernel decides how much of it stays in memory.  The process may be killed at
 * any instruction, and the next one continues with the same file.  The file is
 * never synced, because it is useless after an unmount.
 *
 * A node is the id of an entry, or SNAPSHOT_ROOT.  Not thread-safe.
 */
#pragma once

#include "base/err.h"
#include "wire/messages.h"

enum { SNAPSHOT_ROOT = 1 };

struct snapshot;

/* Its pointers are valid until the snapshot next changes. */
struct snapshot_entry {
	const char *name;
	uint64_t parent;  /* a node; the root is its own parent */
	struct attr attr; /* without a version; the root's id is 0 at first */
	bool complete;
};

/* Creates an empty snapshot if `create`; otherwise the file must exist. */
int snapshot_open(struct snapshot **out, const char *file, bool create,
		  struct err *err) MUST_CHECK;
void snapshot_close(struct snapshot *s);
/* Removes the file; this process can go on using it. */
void snapshot_unlink(const struct snapshot *s);

/* Returns 16 stored bytes, initially zero, for the id of the cluster that the
 * entries came from.  The pointer stays valid. */
uint8_t *snapshot_cluster(struct snapshot *s);

/* These three are idempotent.  The last two return -ESTALE if `dir` is unknown,
 * or the error from extending the file. */
void snapshot_set_root(struct snapshot *s, const struct attr *a);
int snapshot_add(struct snapshot *s, uint64_t dir, schema_bytes name,
		 const struct attr *a) MUST_CHECK;
int snapshot_complete(struct snapshot *s, uint64_t dir) MUST_CHECK;

/* Gives a directory whose time is pending the time and flags of `a`. */
void snapshot_set_time(struct snapshot *s, uint64_t node, const struct attr *a);

/* Replaces the ticket of a file that was added with one. */
void snapshot_set_ticket(struct snapshot *s, uint64_t node, uint64_t ticket);

/* Each returns whether there is such an entry. */
bool snapshot_get(const struct snapshot *s, uint64_t node,
		  struct snapshot_entry *out);
bool snapshot_find(const struct snapshot *s, uint64_t dir, const char *name,
		   struct snapshot_entry *out);
/* The entries of a complete directory are numbered from 0 in strcmp() order. */
bool snapshot_child(const struct snapshot *s, uint64_t dir, uint64_t index,
		    struct snapshot_entry *out);
