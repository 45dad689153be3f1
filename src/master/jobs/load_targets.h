/*
 * Selects the workers that a load job fills, and sums their cache space: all
 * live workers, or those on the hosts that the job names.
 */
#pragma once

#include "master/workers/load_dispatcher.h"

struct load_targets {
	const struct workers *workers;
	char *hosts, *excluded; /* as in LOAD_OPTIONS; "" if not given */
	struct worker_set set;  /* as of the last load_targets_now() */
	uint32_t *ids;          /* of its workers */
	struct placement_worker *chosen;
	uint64_t room; /* bytes that they can cache */
};

void load_targets_open(struct load_targets *w, const struct workers *workers,
		       const struct load_options *o);
void load_targets_close(struct load_targets *w);

/* The selected workers that are live now.  Valid until the next call. */
const struct worker_set *load_targets_now(struct load_targets *w);
/* Their ids, for LOAD_REQUEST.  Empty if all workers take part. */
schema_u32_array load_targets_ids(const struct load_targets *w);

/* Validates the options: -EINVAL if a named host has no worker, or if there are
 * fewer workers than replicas.  While no worker is live, these two checks are
 * skipped, and the job waits for workers. */
int load_targets_check(const struct workers *workers,
		       const struct load_options *o, struct err *err);
