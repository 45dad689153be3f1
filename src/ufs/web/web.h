/*
 * Internal interface of the storage driver for web servers: the state of a
 * mount (struct web_mount) and of one request (struct web_op).
 *
 *	ufs_web.c	parses options; opens and closes a mount
 *	web_op.c	builds HTTP requests and interprets responses
 *	web_stat.c, web_list.c, web_read.c	stat, list and read
 *	web_catalog.c	caches the catalog: the list of URLs in http.list
 *	web_spool.c	downloads whole files from servers without range support
 *
 * Everything runs on the storage's event loop, unless a comment names the
 * thread pool.
 */
#pragma once

#include <errno.h>

#include "ufs/http/http_op.h"
#include "ufs/web/web_names.h"

enum { WEB_FIELD_MAX = 64 };

struct web_mount {
	struct ufs ufs;
	struct http_storage http;
	/* The owner, each op and each spool hold one reference, because a
	 * download may still be finishing after the mount is closed. */
	unsigned references;
	bool closed;

	char *uri;
	char *root;          /* the URL of the mount, with a trailing slash */
	char *authorization; /* or NULL */
	char *titles, *spool_dir;
	enum web_trust trust;
	bool dav, recheck;

	/* The Server header of the last successful response, if any. */
	char server[WEB_FIELD_MAX];
	bool server_known;

	struct web_catalog *catalog; /* NULL without http.list */
	struct list listings;        /* listings that have more pages */
	struct list spools;          /* least recently used first */
};

void web_unref(struct web_mount *w);
/* Returns -EINVAL if the options let a read miss a change of its file. */
int web_check_strict(const struct web_mount *w, struct err *err) MUST_CHECK;

/* The purpose of an op's current HTTP call. */
enum web_query {
	WEB_QUERY_ATTRS,      /* a file's attributes, with HEAD */
	WEB_QUERY_FIRST_BYTE, /* the same with a 1-byte GET, if HEAD fails */
	WEB_QUERY_EMPTY,      /* the same with a plain GET, for an empty file */
	WEB_QUERY_PROPERTIES, /* PROPFIND of one path */
	WEB_QUERY_DIRECTORY,  /* a directory's index page or PROPFIND */
	WEB_QUERY_CATALOG,    /* the list of URLs */
	WEB_QUERY_BYTES,      /* the data of req->version */
};

/* Internal results of a call.  They are never returned to the driver's user. */
enum {
	WEB_ENOUGH = -EALREADY, /* `attrs` is set; the body is not needed */
	WEB_AGAIN = -EAGAIN,    /* ends only this attempt; resend the request */
	WEB_IS_DIRECTORY = -EISDIR,
	WEB_NO_RANGES = -ESPIPE,
	WEB_NO_SIZE = -ENODATA,
};

struct web_op {
	struct http_op http; /* `http.url` is the URL of the path */
	struct web_mount *web;
	enum web_query query;
	bool for_page; /* This is a stat on behalf of a listing page. */
	bool reloaded; /* The op has requested a refresh of the catalog. */
	bool cancelled;
	unsigned line; /* of the URL in http.list, or 0 */

	/* From the last response. */
	struct web_attrs attrs;
	char server[WEB_FIELD_MAX], date[WEB_FIELD_MAX];
	struct web_names names; /* of a directory, or its properties */

	/* A "not found" error that is being verified by requesting the root. */
	struct err unconfirmed;
	char unconfirmed_server[WEB_FIELD_MAX];
	unsigned n_server_changes; /* times that a different server served the
				      root */
	/* A just modified file is requested again, once, after `settle_ms`. */
	struct timer settle;
	unsigned settle_ms;
	bool settled;

	/* Without a call in flight, the op waits for one of these. */
	struct list link; /* the catalog or a spool */
	bool has_task;    /* `task`, whose callback checks `cancelled` */
	struct web_listing_page *page; /* the stats of a listing page */
	struct task task;
	void (*resume)(struct web_op *op); /* called after a catalog refresh */

	uint64_t listing; /* number of the listing to continue, or 0 */
	struct web_spool *spool;
	ssize_t n_read; /* result of a read, while its version is rechecked */
};

static inline struct web_op *web_op_of(struct http_op *http)
{
	return container_of(http, struct web_op, http);
}

/* web_op.c */

struct web_op *web_op_new(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
void web_op_set_url(struct web_op *op, const char *url);
/* The same for a file of the catalog. */
void web_op_set_listed(struct web_op *op, const struct web_name *file);
/* Returns the `url` argument for the functions of web_version.h. */
const char *web_op_list_url(const struct web_op *op);
/* Returns the Date of the last response, or the local time if it had none. */
int64_t web_op_date_s(const struct web_op *op);
/* Fails the op with `code` and its default message. */
void web_op_fail(struct web_op *op, int code);
void web_cancel(struct ufs *u, struct ufs_req *req);

/* web_stat.c */

void web_stat(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
/* Fetches the attributes of the op's URL, and completes the op.  An op with
 * `for_page` gets -ENOENT if the file must be omitted from the listing. */
void web_stat_fetch(struct web_op *op);

/* web_list.c */

void web_list(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
/* Invalidates the attributes that unfinished listings hold for `path`. */
void web_listings_invalidate(struct web_mount *w, const char *path);
void web_listings_close(struct web_mount *w);
void web_page_cancel(struct web_listing_page *page);

/* web_read.c */

void web_read(struct ufs *u, struct ufs_req *req, ufs_done_fn done);
/* Checks the response against req->version, and fills req->stat. */
int web_read_check(struct web_op *op);
/* Finishes a read.  `result` is the number of bytes in the buffer, or an error
 * code whose message is in http.call.err. */
void web_read_end(struct web_op *op, ssize_t result);

/* web_catalog.c */

/* `source` is a URL or an absolute path.  The catalog takes ownership of it. */
struct web_catalog *web_catalog_new(struct web_mount *w, char *source);
void web_catalog_stop(struct web_catalog *c);
void web_catalog_free(struct web_catalog *c);
/* Empty before the first refresh.  Valid until control returns to the loop. */
const struct web_names *web_catalog_names(const struct web_catalog *c);
/* Whether the response to a refresh shows that the list is unchanged. */
bool web_catalog_is_known(const struct web_op *op);
/* Calls `resume` after a refresh that starts no earlier than this call.  If the
 * refresh fails, fails the op instead. */
void web_catalog_refresh(struct web_op *op, void (*resume)(struct web_op *op));

/* web_spool.c */

bool web_spool_exists(const struct web_op *op);
/* Serves a read from a download of the whole file, then calls web_read_end().
 * If no spool exists yet, `attrs` must hold the file's size, which is not 0. */
void web_spool_read(struct web_op *op);
void web_spools_close(struct web_mount *w);
