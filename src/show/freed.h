/* Converts the result of `free` to JSON, so that the command line and the web
 * UI use the same format. */
#pragma once

#include "show/json.h"

/* A message names at most so many of the `absent_workers`. */
#define FREED_WORKERS_NAMED 5

/* Returns a new reference. */
json_t *freed_json(const struct free_reply *r);
