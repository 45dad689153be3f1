/* Alluxio's settings: the units of their values, and what replaces those that
 * acached does not have.  Private to cli/alluxio. */

#pragma once

#include <stdint.h>

#define ALLUXIO_SYNC_INTERVAL "alluxio.user.file.metadata.sync.interval"
#define ALLUXIO_WRITE_TYPE    "alluxio.user.file.writetype.default"

/* Parses a size such as "512", "64mb" or "1.5GB".  Units are powers of 1024. */
bool alluxio_parse_size(const char *text, uint64_t *bytes);
/* Parses a duration such as "100" (milliseconds), "5min" or "-1". */
bool alluxio_parse_time(const char *text, int64_t *ms);

/* Returns a phrase that says why acached has no such key, or what to use. */
const char *alluxio_setting_advice(const char *key);
