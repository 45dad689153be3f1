/*
 * The preloading policy: decides which directory tree or large file is read at
 * random, and how much of it may be fetched.  Pure.
 *
 * Each miss is counted in one node for the file and in one for each directory
 * above it.  A node is a *candidate* if it has PRELOAD_MISSES misses that
 * follow no order, and no child has half of them.  The caller then *surveys*
 * it: it walks the entries, as far as the reads pay for.  If the reads are
 * scattered and cover 2 % of the bytes, the caller starts a preload.  From then
 * on, reads below that node count for no node above it, so one data set never
 * pays for another.
 *
 * A preload fetches whole files, so files of which a scan has skipped most are
 * no evidence.  It leaves out files whose size is unlike all that have missed.
 *
 * A file needs fewer misses if they have taken as long as fetching all of it.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"

#define PRELOAD_MISSES   64
#define PRELOAD_COVERAGE 50 /* The reads must cover one byte in this many. */
#define PRELOAD_FACTOR   10 /* times the bytes and requests of the reads */

#define PRELOAD_NODES     65536  /* The least recently read are forgotten, */
#define PRELOAD_FORGET_MS 600000 /* and so are all after this time. */

/* Detects a scan, forward or backward.  A *move* goes to another child, or to
 * another offset.  Most moves of a scan leave the range of the moves just
 * before them, even if they arrive slightly out of order.  Few random moves do.
 */
struct preload_order {
	uint64_t last, moves, moves_back;
	struct {
		uint64_t low, high;
	} current, previous;
	uint64_t inside; /* one bit for each of the last 64 moves */
};

struct preload_node {
	uint64_t id;
	struct preload_node *parent; /* or NULL */
	uint64_t misses;
	uint64_t missed_children;
	uint64_t missed_bytes; /* distinct bytes read in files that missed */
	uint64_t hit_bytes;    /* and in preloaded files */
	/* Like preload_credit(), in the unit of preload_requests(). */
	uint64_t request_credit;
	uint64_t first_ms, last_ms;
	bool started;
	void *user; /* the caller's */

	/* private */
	struct list recent, sibling, children;
	uint64_t sizes; /* a bit for the binary logarithm of each missed file */
	uint64_t misses_needed;
	uint64_t busiest_child;   /* its misses */
	uint64_t since_new_child; /* misses */
	uint64_t retry_at;        /* misses */
	struct preload_order order;
};

struct preload_policy {
	/* Compares the names of two entries of one directory, like strcmp(). */
	int (*compare)(struct preload_policy *p, uint64_t a, uint64_t b);
	/* A node with a `user` is about to be freed. */
	void (*forgotten)(struct preload_policy *p, struct preload_node *node);

	/* private */
	struct map nodes;
	struct list recent; /* oldest first; children precede their parent */
};

/* Bytes of a file that were read for the first time. */
struct preload_read {
	const uint64_t *path; /* ids, from the file up to its mount point */
	unsigned depth;
	uint64_t length; /* of the file */
	uint64_t offset, bytes;
	bool is_miss; /* It has missed, and continues no earlier read. */
	bool is_hit;  /* The file was preloaded. */
	uint64_t now_ms;
};

/* The callbacks are set. */
void preload_policy_init(struct preload_policy *p);
void preload_policy_close(struct preload_policy *p);

/* Returns the lowest node that has counted the read, or NULL.  Its ancestors
 * have too, up to the first that is `started`. */
struct preload_node *preload_note_read(struct preload_policy *p,
				       const struct preload_read *read);
struct preload_node *preload_find(const struct preload_policy *p, uint64_t id);
/* Frees the node and all below it. */
void preload_forget(struct preload_policy *p, struct preload_node *node);

/* Whether the misses are spread at random over the node, and no preload has
 * started at or above it. */
bool preload_is_candidate(const struct preload_node *node);
/* Whether an entry of the directory `dir` belongs to the data set.  It does not
 * if it has its own preload, or if the misses keep avoiding it. */
bool preload_includes(const struct preload_policy *p, uint64_t dir,
		      uint64_t entry);

/* What a walk over a candidate has found.  It starts zeroed. */
struct preload_survey {
	uint64_t entries; /* The caller counts these. */
	uint64_t bytes;
	uint64_t runs; /* places where reading has begun */
	bool in_run;
};

/* Adds the next included file, in the order of names.  All reads up to the time
 * `settled_ms` have been noted. */
void preload_survey_add(struct preload_survey *s,
			const struct preload_policy *p, uint64_t file,
			uint64_t length, uint64_t settled_ms);
/* Whether the reads cover enough of what was found.  If not, the walk waits. */
bool preload_survey_is_covered(const struct preload_survey *s,
			       const struct preload_node *node);
/* Ends a complete, covered survey.  Returns whether the preload has started. */
bool preload_try_start(struct preload_node *node,
		       const struct preload_survey *s);
/* The node is no candidate until its misses have grown by a quarter. */
void preload_postpone(struct preload_node *node);

/* The total bytes that the node's preload may have fetched by now. */
uint64_t preload_credit(const struct preload_node *node);
/* The requests that fetch `bytes` of a file, in millionths. */
uint64_t preload_requests(uint64_t bytes, uint64_t length);
/* Whether a file of a similar length has missed at or below the node. */
bool preload_resembles(const struct preload_node *node, uint64_t length);
