/* Formats byte counts in human-readable units. */

#pragma once

#include <stddef.h>
#include <stdint.h>

/* Writes "17B", "292.97KB" or "1.50GB".  Units are powers of 1024, as in
 * Alluxio's output. */
void text_size(char *out, size_t size, uint64_t bytes);
