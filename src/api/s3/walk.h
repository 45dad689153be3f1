/*
 * A page of a listing: keys in the order of their bytes, out of a tree whose
 * directories are in the order of their names.  The two differ: "a-b" is before
 * "a/x", but behind "a".
 *
 * Keys are regular files, links to them, and directories below which there is
 * no other key, with a slash at the end.
 *
 * Pure: the walk says what it has to know next, and is told.  However large the
 * directories are, it holds a few thousand entries, and asks for about as many
 * as the page has keys.
 */
#pragma once

#include "codec/text.h"
#include "wire/messages.h"

#define S3_PAGE_MAX 1000
/* A page ends early behind so many links that lead to no file. */
#define S3_VAIN_LINKS_MAX 1000

struct s3_query {
	/* "": there is none.  They stay as long as the walk. */
	const char *prefix, *delimiter, *after;
	unsigned max; /* keys and common prefixes; up to S3_PAGE_MAX */
};

struct s3_listed {
	char *key;
	bool common;      /* a prefix, which has no attributes */
	struct attr attr; /* without version and target */
};

enum s3_walk_step {
	S3_WALK_DONE,
	S3_WALK_LIST,   /* to be answered by s3_walk_listed() */
	S3_WALK_FOLLOW, /* by s3_walk_followed() */
};

struct s3_walk {
	/* The page. */
	struct s3_listed *listed;
	unsigned n;
	bool truncated;
	const char *last; /* if so, the next page is behind this key */

	/* What is asked about: the key of a link, or of a directory with its
	 * slash. */
	struct text key;
	/* Of a directory: up to `limit` entries behind the name `after`. */
	const struct attr *directory;
	struct text after;
	uint32_t limit;
	bool first; /* nothing was asked about it before */

	/* private */
	struct s3_query query;
	struct text from; /* keys before this one are passed over */
	struct level *level;
	size_t held; /* entries of all levels */
	unsigned vain_links;
	bool done;
};

/* `top`: the directory of the prefix up to its last slash; NULL: there is none.
 */
void s3_walk_open(struct s3_walk *w, const struct s3_query *q,
		  const struct attr *top);
void s3_walk_close(struct s3_walk *w);

enum s3_walk_step s3_walk_next(struct s3_walk *w);

/* The page may be short, but not empty if there is more.  NULL: the directory
 * is no more. */
void s3_walk_listed(struct s3_walk *w, const struct list_reply *page);
/* NULL: the link leads nowhere. */
void s3_walk_followed(struct s3_walk *w, const struct attr *target);
