/*
 * The names that a mountpoint has shown, each with the version that it had
 * then.  What is added once never changes, and a directory that was sealed gets
 * no more names.
 *
 * It lies in a mapped file, about 120 bytes a name, so that the kernel decides
 * how much of it is in memory.  The process may be killed between any two
 * instructions, and the next one goes on with the file.  Nothing is synced: the
 * file is of no use after the mountpoint has ended.
 *
 * A node is the id of an entry, or SNAPSHOT_ROOT.  On one thread.
 */
#pragma once

#include "base/err.h"
#include "wire/messages.h"

enum { SNAPSHOT_ROOT = 1 };

struct snapshot;

/* What it points to is valid until the next change of the snapshot. */
struct snapshot_entry {
	const char *name;
	uint64_t parent;  /* a node; the root is its own */
	struct attr attr; /* without a version; the root's id is 0 at first */
	bool sealed;
};

/* Begins an empty one if `anew`, else the file must be there. */
int snapshot_open(struct snapshot **out, const char *file, bool anew,
		  struct err *err) MUST_CHECK;
void snapshot_close(struct snapshot *s);
/* Removes the file; this process can go on using it. */
void snapshot_unlink(const struct snapshot *s);

/* 16 bytes that outlive the process, zeros at first: for the id of the cluster
 * whose ids these are.  The pointer stays valid. */
uint8_t *snapshot_cluster(struct snapshot *s);

/* Each of these three does nothing the second time.  They fail with -ESTALE if
 * `dir` is not known, and as the disk does. */
void snapshot_set_root(struct snapshot *s, const struct attr *a);
int snapshot_add(struct snapshot *s, uint64_t dir, schema_bytes name,
		 const struct attr *a) MUST_CHECK;
int snapshot_seal(struct snapshot *s, uint64_t dir) MUST_CHECK;

/* Each returns whether there is such an entry. */
bool snapshot_get(const struct snapshot *s, uint64_t node,
		  struct snapshot_entry *out);
bool snapshot_find(const struct snapshot *s, uint64_t dir, const char *name,
		   struct snapshot_entry *out);
/* The entries of a sealed directory count from 0, in the order of strcmp(). */
bool snapshot_child(const struct snapshot *s, uint64_t dir, uint64_t index,
		    struct snapshot_entry *out);
