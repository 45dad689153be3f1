/*
 * A trace simulator for the eviction policies.
 *
 * traces.c makes the reads of typical jobs.  replay.c plays them to a real
 * policy as the store would: it fills ranges, and evicts whole files.  Every
 * read is of one block, so the share of hits is the byte hit ratio.
 */
#pragma once

#include <stddef.h>

#include "core/policy/evictor.h"

enum { BLOCK = 256 << 10, MINUTE = 60000, HOUR = 60 * MINUTE, SETS = 16 };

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
	bool written;
};

struct event {
	uint32_t ms;
	uint32_t block   : 31;
	uint32_t counted : 1;
};

struct trace {
	/* The caller sets these. */
	uint32_t size; /* blocks of a typical data set */
	enum layout layout;
	unsigned short seed[3];

	const char *name;
	uint32_t capacity, blocks;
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

struct outcome trace_replay(const struct trace *t);
