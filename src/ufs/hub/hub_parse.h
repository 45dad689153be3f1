/* Parses hf:// URIs, and the documents and headers of the Hugging Face Hub. */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "codec/text.h"

enum { HUB_COMMIT_LEN = 40 };

struct hub_uri {
	const char *kind; /* "models", "datasets" or "spaces" */
	char *repo;       /* OWNER/NAME or NAME; needs no escaping in a URL */
	char *revision;   /* decoded; a valid relative path */
	char *folder;     /* a valid relative path, or "" */
};

/* `root` follows "hf://".  Call hub_uri_close() after a failure too. */
int hub_uri_parse(struct hub_uri *u, const char *root,
		  struct err *err) MUST_CHECK;
void hub_uri_close(struct hub_uri *u);
/* Returns "models--OWNER--NAME", which the caller frees. */
char *hub_uri_cache_name(const struct hub_uri *u);

/* Returns `path` relative to `folder`, or NULL if it lies elsewhere. */
const char *hub_path_below(const char *path, const char *folder);
size_t hub_parent_length(const char *path);

bool hub_is_commit(const char *text);

struct hub_revision {
	char commit[HUB_COMMIT_LEN + 1];
	int64_t mtime_s; /* 0 if unknown */
	bool gated;
};

bool hub_revision_parse(struct hub_revision *r, const char *json);

struct hub_entry {
	const char *name; /* not empty; a path in a recursive listing */
	int64_t size;     /* -1 for a directory */
	const char *oid;  /* Git's hash of a file, or "" if it is unknown */
};

/* Appends the entries in a listing of `folder` to `page`, in a compact form. */
bool hub_page_parse(struct text *page, const char *json, const char *folder,
		    bool recursive);
void hub_page_add(struct text *page, const struct hub_entry *e);
/* Reads the entry at offset *at, and advances.  Returns false at the end. */
bool hub_page_next(const struct text *page, size_t *at, struct hub_entry *e);

/* If the Link header names the page after `url`, stores its URL in `next`.
 * That URL always has the origin of `url`. */
void hub_link_parse(struct text *next, const char *header, const char *url);

/* Returns the seconds that a RateLimit header asks to wait, or -1. */
int64_t hub_rate_limit_parse(const char *header);
