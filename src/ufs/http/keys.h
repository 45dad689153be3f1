/*
 * A directory out of the listing of a store of flat keys: which keys are names
 * in it, and where the next page begins.
 *
 * A driver reads the request's token by keys_cursor_read(), asks its storage
 * for that page with the delimiter "/", parses the answer into a keys_listing,
 * and has keys_page_take() answer the request from it.
 *
 * A common prefix is a directory, and so is the first component of a key that
 * has more of them.  "dir/", by which some tools mark a directory, is not
 * shown. Where there are an object "a" and keys below "a/", a is the file. What
 * cannot be shown is left out, logged and counted, and costs nothing else.
 */
#pragma once

#include "base/err.h"
#include "codec/text.h"
#include "ufs/ufs.h"

struct keys_object {
	char *key; /* whole and decoded; "" if it has none */
	/* Its version, in quotes or not: an ETag, a generation; "" if it has
	 * none. */
	char *etag;
	uint64_t size;
	bool sized;
	int64_t mtime_s; /* since the epoch */
	/* The object stands for a directory of its name, which may be listed as
	 * a prefix too: Azure's hdi_isfolder. */
	bool directory;
};

/* A page as the storage gave it, objects and prefixes each in the order of
 * their bytes.  Zeroed it is empty.  It owns all of its strings. */
struct keys_listing {
	struct keys_object *objects;
	size_t n_objects;
	char **prefixes; /* whole, each with its slash */
	size_t n_prefixes;
	char **nuls; /* keys and prefixes that have a NUL, encoded */
	size_t n_nuls;
	bool truncated;
	/* Where the next page begins, if `truncated`: the storage's token or,
	 * with `by_marker`, a key. */
	char *next;
	bool by_marker;
};

/* One more object, zeroed, which moves with the next one; its key and etag are
 * to be set.  NULL, false: no sane page has so many. */
struct keys_object *keys_listing_add_object(struct keys_listing *l);
/* These two copy the text. */
bool keys_listing_add_prefix(struct keys_listing *l, const char *prefix);
void keys_listing_add_nul(struct keys_listing *l, const char *encoded);
bool keys_listing_is_empty(const struct keys_listing *l);
/* Of its keys and prefixes the last; "" if it has none. */
const char *keys_listing_last(const struct keys_listing *l);
/* Leaves it empty. */
void keys_listing_close(struct keys_listing *l);

/* Where a page begins.  Between two pages it is a text, which has all of it. */
struct keys_cursor {
	/* The `next` of the page before, without a NUL at its end. */
	const char *at;
	size_t len; /* 0: the first page */
	bool by_marker;
	/* Names that have come, and that a later page may have as a prefix. */
	const char *carried;
	unsigned pages;   /* before this one */
	uint64_t earlier; /* what one of them was, to find out a circle */
};

/* Points into `text`; NULL or "" is the first page. */
void keys_cursor_read(struct keys_cursor *p, const char *text);
/* The place behind `l`, a page at `p` that is not the last.  -EIO with a
 * sentence: the storage has given that page before. */
int keys_cursor_next(struct text *next, const struct keys_cursor *p,
		     const struct keys_listing *l, struct err *err) MUST_CHECK;

/* Zeroed for each page. */
struct keys_page {
	/* the caller's */
	const char *module; /* that logs what is left out: "s3" */
	const char *bucket;
	const char *prefix; /* of all its keys: "" or ends in a slash */

	/* private */
	struct ufs_entry *entries;
	size_t n_entries;
	unsigned skipped;
	struct text next; /* the place of the next page */
};

/*
 * Sets entries, skipped, more and token of `req` from `l`, the page at
 * req->token.  The entries live as long as `page` and `l`, whose keys are cut.
 * -ENOENT: nothing is below a path that is not the root.  -EIO: it is no answer
 * to what was asked, or the same page as before.
 */
int keys_page_take(struct keys_page *page, const struct keys_listing *l,
		   struct ufs_req *req, struct err *err) MUST_CHECK;
void keys_page_close(struct keys_page *page);
