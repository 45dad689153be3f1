/*
 * An HTTP request to the web UI or its REST API, and the helpers that all route
 * handlers share.
 *
 * A handler fills in a JSON document.  Under /api/v1/ that document is the
 * response.  For a page, it is the only input of the renderer (page.h).
 */
#pragma once

#include "api/request/users.h"
#include "codec/text.h"
#include "show/json.h"

struct web {
	struct api *api;
	struct cluster_snapshot *snapshot; /* api/web/snapshot.h */
	struct web_history *history;       /* api/web/history.h */
	struct usage_counter *usage;       /* api/web/usage.h */
	struct web_notices *notices;       /* api/web/notices.h */
	unsigned sorts;                    /* listings that are being sorted */
	struct list loads; /* requests that are about to start a load job */
};

struct web_request;
struct web_page;

struct web_route {
	const char *operation; /* served at /api/v1/OPERATION */
	unsigned right;        /* USER_READ or USER_ADMIN */
	void (*serve)(struct web_request *r);
	/* For a GET route: the path and the renderer of its page, or NULL. */
	const char *page;
	void (*render)(struct web_page *p);
	/* For a POST route: words the result for the next page
	 * (page_notices.h).  Its form is submitted to /do/OPERATION. */
	bool (*confirm)(struct text *out, const json_t *doc);
};

struct web_request {
	struct api_request base;
	struct web *web;
	const struct web_route *route;
	bool wants_html; /* respond with an HTML page, not with JSON */
	json_t *body;    /* the parameters of a POST, or NULL */
	json_t *doc;     /* the result; initially an empty object */

	struct listing *listing; /* state of listing.c */
	/* Download attempts that found the file replaced. */
	unsigned tries;
	const char *back;  /* the page to return to after a form, or NULL */
	bool offers_force; /* Its error page has a form that frees pinned files.
			    */
	struct list load_link;         /* in web->loads */
	struct redaction *redaction;   /* state of redact.c */
	struct process_lookup *lookup; /* state of processes.c */
};

static inline struct web_request *web_request_of(struct api_request *req)
{
	return container_of(req, struct web_request, base);
}

/* Returns a parameter from the body or, failing that, from the query.  The
 * string is valid as long as the request.  NULL if it is missing or empty. */
const char *web_parameter(struct web_request *r, const char *name);
/* Reads a parameter as a number from 1 to `max`; leaves *out unchanged if it is
 * missing.  If it is invalid, sends an error response and returns false. */
bool web_number_parameter(struct web_request *r, const char *name, uint64_t max,
			  uint64_t *out) MUST_CHECK;

bool web_is_admin(const struct web_request *r);

/* Returns the URL of the Files page of `path`, or of the Cluster page if `path`
 * is NULL.  It keeps the request's sort order, page and pause. */
const char *web_page_url(struct web_request *r, const char *path);

/* Sets the document's "health" to what the user may see of `health`. */
void web_put_health(struct web_request *r, json_t *health);

/* Returns the CSRF token that this user's forms must include.  Other sites
 * cannot compute it. */
const char *web_csrf_token(struct web_request *r);

/* Adds the security headers that every response needs.  Set `sandbox` for
 * untrusted content, such as a downloaded file. */
void web_add_security_headers(struct web_request *r, bool sandbox);

/* Each of these sends the response.  web_respond() sends the document,
 * web_fail() the HTTP status for `code` with the message in r->base.err, and
 * web_refuse() the given status and message. */
void web_respond(struct web_request *r);
void web_fail(struct web_request *r, int code);
void web_refuse(struct web_request *r, unsigned status, const char *fmt, ...)
	ATTR_PRINTF(3, 4);

/* Appends {"process", "error"} to the array of unresponsive processes. */
void web_add_missing(json_t *missing, const char *process, const char *why);

/* cluster.c */
void route_cluster(struct web_request *r);
void route_jobs(struct web_request *r);
/* Sets the document's "jobs" to those of `path` that run, and its newest. */
void web_put_jobs_of(struct web_request *r, const schema_job_info_array *jobs,
		     const char *path);
/* browse.c */
void route_files(struct web_request *r);
void route_download(struct web_request *r);
/* processes.c */
void route_processes(struct web_request *r);
void route_log_level(struct web_request *r);
/* actions.c */
void route_load(struct web_request *r);
void route_free(struct web_request *r);
void route_pin(struct web_request *r); /* also serves unpin */
void route_persist(struct web_request *r);
void route_cancel(struct web_request *r);
