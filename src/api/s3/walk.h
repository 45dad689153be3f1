/*
 * Produces one page of an S3 listing by walking the directory tree.
 *
 * S3 sorts keys bytewise, while directories are sorted by entry name.  These
 * orders differ: "a-b" sorts after the name "a", but before the key "a/x".
 *
 * The keys are regular files, symbolic links to regular files, and directories
 * (with a trailing slash) that contain no other key or are markers.
 *
 * The walk does no I/O: s3_walk_next() returns a request for the metadata that
 * it needs, and the caller supplies that.  However large the directories are,
 * the walk keeps only a few thousand entries, and requests about as many as the
 * page has keys.
 */
#pragma once

#include "codec/text.h"
#include "wire/messages.h"

#define S3_PAGE_MAX 1000
/* A page ends early after this many links that do not lead to a file. */
#define S3_SKIPPED_LINKS_MAX 1000

struct s3_query {
	/* "" if unset.  The strings must outlive the walk. */
	const char *prefix, *delimiter, *after;
	unsigned max; /* keys and common prefixes; up to S3_PAGE_MAX */
};

struct s3_listed {
	char *key;
	bool common;      /* a common prefix; `attr` is unused */
	struct attr attr; /* without version and target */
};

enum s3_walk_step {
	S3_WALK_DONE,
	S3_WALK_LIST,   /* list, then call s3_walk_listed() */
	S3_WALK_FOLLOW, /* resolve, then call s3_walk_followed() */
};

struct s3_walk {
	/* The resulting page. */
	struct s3_listed *listed;
	unsigned n;
	bool truncated;
	/* If truncated, the next page starts after this key. */
	const char *last;

	/* The subject of the current step: the key of a link, or of a directory
	 * with its trailing slash. */
	struct text key;
	/* For S3_WALK_LIST: list up to `limit` entries after the name
	 * `after`. */
	const struct attr *directory;
	struct text after;
	uint32_t limit;
	bool first; /* this directory has not been listed before */

	/* private */
	struct s3_query query;
	struct text from; /* keys before this one are skipped */
	struct walk_level *level;
	size_t held; /* entries held by all levels */
	unsigned skipped_links;
	bool done;
};

/* `top` is the directory that the prefix names up to its last slash, or NULL if
 * that does not exist. */
void s3_walk_open(struct s3_walk *w, const struct s3_query *q,
		  const struct attr *top);
void s3_walk_close(struct s3_walk *w);

enum s3_walk_step s3_walk_next(struct s3_walk *w);

/* Makes the directory of an S3_WALK_LIST step with `first` a key, even if it
 * contains other keys.  Call this before s3_walk_listed(). */
void s3_walk_add_marker(struct s3_walk *w);

/* The page may be short, but must not be empty if more entries follow.  NULL
 * means that the directory no longer exists. */
void s3_walk_listed(struct s3_walk *w, const struct list_reply *page);
/* `target` is NULL for a dangling link. */
void s3_walk_followed(struct s3_walk *w, const struct attr *target);
