/* The part of `admin top` that shows the reads of each mount. */
#pragma once

#include "cli/cli.h"

/* All zeros is empty. */
struct top_mounts {
	struct top_mount *at; /* the busiest first */
	size_t n;
	uint64_t since_ms; /* from when the leader counts; 0: no sample yet */
};

/* Asks the leader, and computes the increases since the previous call. */
int top_mounts_take(struct top_mounts *t, struct cli *cli);
/* Prints the `max` busiest mounts. */
void top_mounts_print_table(const struct top_mounts *t, FILE *out, size_t max,
			    uint64_t interval_ms);
void top_mounts_print_lines(const struct top_mounts *t, FILE *out,
			    uint64_t interval_ms);
json_t *top_mounts_json(const struct top_mounts *t);
void top_mounts_close(struct top_mounts *t);
