/* Builds the listing of a directory in the JSON document "files". */
#pragma once

#include "api/web/request.h"

/* The largest directory that can be sorted. */
#define LISTING_SORT_MAX 100000

/* Adds one page of the directory r->base.path, which the user may list, to the
 * document and sends the response.  The document must have its "entry". */
void listing_respond(struct web_request *r, uint64_t directory);

/* Adds the fields that only the web UI has to the JSON of an entry, and returns
 * `entry`.  `partly_cached` is as in struct stat_reply. */
json_t *listing_extend_entry(struct web_request *r, json_t *entry,
			     const struct attr *a, const char *path,
			     uint64_t partly_cached);
