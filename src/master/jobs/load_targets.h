/*
 * Which workers a load fills, and how much they have room for: all that are
 * alive, or those on some hosts.
 */
#pragma once

#include "master/workers/workers.h"

#define COPIES_MOST 16 /* of a block: as placement_order() tells */

struct load_where {
	const struct workers *workers;
	char *hosts, *excluded; /* as in LOAD_OPTIONS; "": none are named */
	struct worker_set set;  /* of the epoch that was asked for last */
	uint32_t *ids;          /* of its workers */
	struct placement_worker *chosen;
	uint64_t room; /* bytes that they can cache */
};

void load_where_open(struct load_where *w, const struct workers *workers,
		     const struct load_options *o);
void load_where_close(struct load_where *w);

/* Those that are alive now; valid until the next call. */
const struct worker_set *load_where_now(struct load_where *w);
/* The same for LOAD_REQUEST: none, if all take part. */
schema_u32_array load_where_ids(const struct load_where *w);

/* Whether a load can go like that: -EINVAL if a host has no worker, or there
 * are fewer workers than copies.  While no worker is known at all it can: it
 * waits for them. */
int load_where_check(const struct workers *workers,
		     const struct load_options *o, struct err *err);
