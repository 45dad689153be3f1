/* Presents the statistics of a mount, for commands and the web UI. */
#pragma once

#include <jansson.h>

#include "wire/messages.h"

struct mount_numbers {
	uint64_t at[MOUNT_COUNTERS];
};

/* Another release may send more or fewer counters. */
struct mount_numbers mount_numbers_of(schema_u64_array counts);
uint64_t mount_numbers_read_bytes(const struct mount_numbers *n);
/* The share of the hits in the bytes read, which must not be 0. */
double mount_numbers_hit_ratio(const struct mount_numbers *n);
json_t *mount_numbers_json(const struct mount_numbers *n);

/* Returns {"id", "cached_bytes", "total", "recent"}. */
json_t *mount_reads_json(const struct mount_reads *m);
/* An object with a member for each kind. */
json_t *billed_requests_json(const uint64_t requests[BILLED_KINDS]);
