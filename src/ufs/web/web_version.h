/*
 * Derives the version of a file on a web server from its size, modification
 * time and ETag, and detects when the file has changed.
 *
 * A server may send a strong ETag, a weak one or none, and its PROPFIND may
 * report less than its GET.  A version therefore records every attribute that
 * was reported, and the driver compares each response with it instead of
 * sending conditional requests.
 */
#pragma once

#include "ufs/ufs.h"

/* The option http.version: what identifies a version, besides the size. */
enum web_trust { WEB_BY_ETAG, WEB_BY_TIME, WEB_BY_SIZE };

enum { WEB_DIGEST_LEN = 32 };

/* The attributes of a file, as the server reported them. */
struct web_attrs {
	int64_t size, mtime_s; /* -1 if not reported */
	/* A digest of the ETag, or "" if it adds nothing to size and time. */
	char tag[WEB_DIGEST_LEN + 1];
	bool weak;
};

/* `etag` is the unmodified header value, or "". */
void web_attrs_set(struct web_attrs *f, int64_t size, int64_t mtime_s,
		   const char *etag);

/* Fills `st`, including its version.  `url` is the file's URL in http.list, or
 * NULL.  It is part of the version, because files at two URLs can have
 * identical attributes. */
void web_attrs_stat(const struct web_attrs *f, enum web_trust trust,
		    const char *url, struct ufs_stat *st);

enum web_match {
	WEB_SAME,
	/* The same, but modified so recently that it could change again without
	 * changing its timestamp. */
	WEB_YOUNG,
	WEB_OTHER,
	WEB_UNKNOWABLE, /* The server reports too little to decide. */
};

/* How long after a modification a file matches as WEB_YOUNG, in seconds. */
enum { WEB_SETTLE_S = 2 };

/* Compares a response with `v`.  `now_s` is the response's Date. */
enum web_match web_version_match(const struct ufs_version *v,
				 const struct web_attrs *f,
				 enum web_trust trust, const char *url,
				 int64_t now_s);

/* Whether `v` was derived from this URL of http.list. */
bool web_version_is_at(const struct ufs_version *v, const char *url);
