/*
 * Builds the queries of listings, and finds one key in a listing.  No function
 * here sends a request.
 */
#pragma once

#include "ufs/http/keys.h"
#include "ufs/s3/s3_config.h"

/* Appends a parameter, and encodes its value. */
void s3_query_add(struct text *query, const char *name, const char *value,
		  size_t len);

struct s3_page {
	const char *prefix;
	unsigned max_keys;
	bool deep;                        /* It has no delimiter. */
	const struct keys_cursor *cursor; /* NULL: the first page */
	const char *after; /* NULL, or the first page begins after this key */
};

/* Replaces `query` by that of a ListObjects. */
void s3_query_page(struct text *query, const struct s3_config *c,
		   const struct s3_page *page);

/*
 * These two look for `key` in a listing.  `cursor` is empty at first, and the
 * caller closes it.  The second takes the response to the query of the first.
 * It returns 0 with the size and version in `st`, -ENOENT, -EAGAIN if another
 * page is needed, or -EIO with a message.
 */
void s3_query_key(struct text *query, const struct s3_config *c,
		  const char *key, const struct text *cursor);
int s3_query_find_key(const struct text *response, const char *key,
		      struct text *cursor, struct ufs_stat *st,
		      struct err *err) MUST_CHECK;
