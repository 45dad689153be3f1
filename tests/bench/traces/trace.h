/*
 * A trace simulator for the eviction policies.
 *
 * traces.c makes the reads of typical jobs, and generate.c those of random
 * ones. replay.c plays them to a real policy as the store would: it fills
 * ranges, and evicts whole files.  Every miss fetches one block, so the share
 * of hits is the share of the storage's traffic that the cache saves.
 */
#pragma once

#include <stddef.h>

#include "core/policy/evictor.h"

enum { BLOCK = 256 << 10, MINUTE = 60000, HOUR = 60 * MINUTE, SETS = 16 };

enum { SAMPLES = 4 }; /* in a block */

enum format { SMALL, SHARDS, HUGE_FILE };

enum layout {
	FLAT,        /* /a/file */
	TEN_DIRS,    /* /datasets/team/a/7/file */
	CLASS_DIRS,  /* 1,000 directories */
	SAMPLE_DIRS, /* one for each file */
	ONE_DIR,     /* all data sets together */
	N_LAYOUTS
};

struct data_set {
	uint32_t first, blocks, file_blocks;
	enum layout layout;
	bool written;
	bool shuffled; /* so it may be preloaded */
};

struct event {
	uint32_t ms;
	uint32_t block   : 28;
	uint32_t sample  : 3; /* from 1; 0: the whole block is read */
	uint32_t counted : 1;
};

struct trace {
	/* The caller sets these. */
	uint32_t size; /* blocks of a typical data set */
	enum layout layout;
	unsigned short seed[3];

	const char *name;
	char jobs[80]; /* the name of a generated trace */
	uint32_t capacity, blocks, block_bytes;
	uint32_t kept; /* refused blocks that stay in memory, and count as hits
			*/
	struct data_set sets[SETS];
	unsigned n_sets;
	struct event *events; /* in the order of time */
	size_t n_events;
	uint32_t now;

	/* Bounds, besides that of 5 points below LRU. */
	bool near_optimum;
	double at_least;
};

/* Percent of the counted reads that were hits. */
struct outcome {
	double retain, lru, optimum;
	double required;    /* of retain */
	double ns_per_read; /* CPU time of retain and of the simulator */
};

/* Makes trace number `i`; false: there is none.  Free `events` afterwards. */
bool trace_make(struct trace *t, unsigned i);

/* Makes a random trace for a cache of `capacity` blocks, at least 32. */
void trace_generate(struct trace *t, uint32_t seed, uint32_t capacity);

/* Merges the first `n` events with the rest, which are those of another job. */
void trace_interleave(struct trace *t, size_t n);
const struct data_set *trace_set_of(const struct trace *t, uint32_t block);
/* The place of the file whose first block is `first`. */
struct evict_place trace_place_of(const struct trace *t,
				  const struct data_set *s, uint32_t first);

enum player { PLAY_RETAIN, PLAY_LRU, PLAY_NO_WINDOW, PLAY_PRELOADING };

/* Percent of the counted reads that are hits. */
double trace_hits(const struct trace *t, enum player player);
struct outcome trace_replay(const struct trace *t);

/* The results of many generated traces.  It starts zeroed. */
struct summary {
	unsigned behind_lru; /* traces with over 3 points less than LRU */
	unsigned harmed;     /* those that preloading costs over 3 points */
	/* Where `retain` without its window beats LRU: the sum of its leads,
	 * and the part of them that is left with the window. */
	double gain, gain_kept;
	double worst; /* the most points below LRU */
	uint32_t worst_seed;
};

void summary_add(struct summary *s, uint32_t seed, uint32_t capacity);
