/*
 * Presents the flat key listing of an object store as a directory, one page at
 * a time.
 *
 * A driver decodes the request's token with keys_cursor_read(), requests that
 * page with the delimiter "/", parses the response into a keys_listing, and
 * calls keys_page_take() to fill in the request's results.
 *
 * A common prefix becomes a directory, and so does the first component of a key
 * that has several.  The directory marker "dir/" that some tools create is
 * hidden.  If both an object "a" and keys below "a/" exist, "a" is the file,
 * unless it is empty: then it is a marker too.  So an empty object may be held
 * back until a later page. Keys that cannot be shown as files are skipped,
 * logged and counted; they do not fail the listing.
 *
 * For a recursive listing (ufs_req.stem), the driver appends the stem to the
 * prefix and sends no delimiter.  Each key then becomes one entry, or as many
 * as ufs_req.listing asks for.
 */
#pragma once

#include "base/err.h"
#include "codec/text.h"
#include "ufs/ufs.h"

struct keys_object {
	char *key; /* the full key, decoded; "" if missing */
	/* The version, such as an ETag or a generation, with or without quotes;
	 * "" if missing. */
	char *etag;
	char *version_id; /* NULL if the storage lists none */
	bool noncurrent;  /* overwritten or deleted */
	uint64_t size;
	bool sized;
	int64_t mtime_s;      /* since the epoch */
	uint32_t server_time; /* as in struct ufs_stat */
	/* The object represents a directory (Azure's hdi_isfolder).  The same
	 * directory may also be listed as a prefix. */
	bool directory;
};

/* Frees the strings. */
void keys_object_close(struct keys_object *o);

/* One page as the storage returned it.  Objects and prefixes are each sorted
 * bytewise.  A zeroed struct is an empty page.  It owns all its strings. */
struct keys_listing {
	struct keys_object *objects;
	size_t n_objects;
	char **prefixes; /* full prefixes, with the trailing slash */
	size_t n_prefixes;
	char **nuls; /* encoded keys and prefixes that contain a NUL */
	size_t n_nuls;
	/* The storage used another order, and the driver has sorted the page.
	 */
	bool reordered;
	bool truncated;
	/* If `truncated`, the start of the next page: the storage's
	 * continuation token or, with `by_marker`, a key. */
	char *next;
	bool by_marker;
	bool of_versions; /* `next` continues S3's ListObjectVersions */
};

/* Appends a zeroed object, whose key and etag the caller must set.  The pointer
 * is valid until the next object is added.  Returns NULL if the page is
 * implausibly large. */
struct keys_object *keys_listing_add_object(struct keys_listing *l);
/* These two copy the string.  False means that the page is too large. */
bool keys_listing_add_prefix(struct keys_listing *l, const char *prefix);
void keys_listing_add_nul(struct keys_listing *l, const char *encoded);
bool keys_listing_is_empty(const struct keys_listing *l);
/* Returns the greatest key or prefix of the page, or "" if it is empty. */
const char *keys_listing_last(const struct keys_listing *l);
/* Frees the contents and leaves an empty page. */
void keys_listing_close(struct keys_listing *l);

/* The position at which a page begins.  Between pages, all of it is encoded in
 * the request's token. */
struct keys_cursor {
	/* The `next` of the previous page; not NUL-terminated. */
	const char *at;
	size_t len; /* 0 for the first page */
	bool by_marker, of_versions;
	/* Names already listed that a later page may repeat as a prefix. */
	const char *carried;
	unsigned pages;   /* number of earlier pages */
	uint64_t earlier; /* hash of an earlier page, to detect a loop */
	uint64_t ranges;  /* the id of its state in key_ranges.h, or 0 */
};

/* Decodes a cursor, which then points into `text`.  NULL or "" is the first
 * page. */
void keys_cursor_read(struct keys_cursor *p, const char *text);
/* Encodes into `next` the cursor that follows `l`, a truncated page fetched at
 * `p`.  Returns -EIO with a message if the storage has returned this page
 * before. */
int keys_cursor_next(struct text *next, const struct keys_cursor *p,
		     const struct keys_listing *l, struct err *err) MUST_CHECK;

/* Returns the token for the first page of a range (ufs_req.after), in a listing
 * of the same kind as `p`.  The caller frees it. */
char *keys_cursor_of_range(const struct keys_cursor *p);
/* Replaces a token by one whose cursor has this value of `ranges`. */
void keys_cursor_set_ranges(char **token, uint64_t id);

/* Whether the listing below an empty object has failed for good, with this
 * HTTP status.  The object is then a file. */
bool keys_search_is_refused(int code, int status);

/* Zero it for each page. */
struct keys_page {
	/* set by the caller */
	const char *module; /* log module for skipped keys, such as "s3" */
	const char *bucket;
	const char *prefix; /* of all keys; as it was requested */

	/* private */
	struct ufs_entry *entries;
	size_t n_entries;
	unsigned skipped;
	uint64_t marker_ns;
	struct text next; /* the cursor of the next page */
	char *held; /* the names of objects that earlier pages held back */
};

/*
 * Sets entries, skipped, marker_ns, more and token of `req` from `l`, the page
 * fetched for req->token.  The entries point into `page` and `l`, whose keys
 * are truncated in place.
 *
 * With req->raw, that gets a copy of `l`, and there are no entries.
 *
 * Returns -ENOENT if there are no keys below a path other than the root, and
 * -EIO if the page does not match the requested prefix or repeats an earlier
 * page.
 */
int keys_page_take(struct keys_page *page, const struct keys_listing *l,
		   struct ufs_req *req, struct err *err) MUST_CHECK;
void keys_page_close(struct keys_page *page);
