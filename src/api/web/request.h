/*
 * A request to the web face, and what its parts share.
 *
 * Whoever serves a route fills a document, which is JSON.  Below /api/v1/ that
 * is the answer; for a page it is all that the renderer is given (page.h).
 */
#pragma once

#include "api/request/users.h"
#include "show/json.h"

struct web {
	struct api *api;
	struct survey *survey; /* api/web/survey.h */
};

struct web_request;
struct page;

struct route {
	const char *operation; /* its path is /api/v1/OPERATION */
	unsigned right;        /* USER_READ or USER_ADMIN */
	void (*serve)(struct web_request *r);
	/* Of one that reads: the path of its page and what writes it, or NULL.
	 */
	const char *page;
	void (*render)(struct page *p);
	/* Of one that changes, by POST: what the next page says of it.  Its
	 * form goes to /do/OPERATION. */
	const char *done;
};

/* Up to one without an operation. */
extern const struct route web_routes[];

struct web_request {
	struct api_request base;
	struct web *web;
	const struct route *route;
	bool for_people; /* it is answered with a page, not with JSON */
	json_t *body;    /* the members of a POST; or NULL */
	json_t *doc;     /* an object, empty at first */

	uint64_t directory, limit; /* of a listing */
	unsigned tries;            /* of a download, whose file was replaced */
	const char *back;          /* the page to which a form leads */
	struct veil *veil;         /* of veil.c */
	struct choice *choice;     /* of processes.c */
};

static inline struct web_request *web_request_of(struct api_request *req)
{
	return container_of(req, struct web_request, base);
}

/*
 * A member of the body, else an argument of the query, as bytes that stay for
 * as long as the request.  NULL: there is none, or it is empty.
 */
const char *web_parameter(struct web_request *r, const char *name);
/* The same as a number from 1 to `most`; *out stays if there is none.  False:
 * it is something else, and the request was answered. */
bool web_number_parameter(struct web_request *r, const char *name,
			  uint64_t most, uint64_t *out) MUST_CHECK;

/* What a form of this user has to bring along; no other site can know it. */
const char *web_csrf_token(struct web_request *r);

/* The header fields of all answers; a `sandbox` is for what is not ours. */
void web_add_security_headers(struct web_request *r, bool sandbox);

/* Each of these answers: with the document; with the status of `code` and the
 * visit's sentence; with a status and a sentence of its own. */
void web_respond(struct web_request *r);
void web_fail(struct web_request *r, int code);
void web_refuse(struct web_request *r, unsigned status, const char *fmt, ...)
	ATTR_PRINTF(3, 4);

/* Adds {"process", "error"} to an array of who has not answered. */
void web_add_missing(json_t *missing, const char *process, const char *why);

/* cluster.c */
void route_cluster(struct web_request *r);
void route_jobs(struct web_request *r);
/* entries.c */
void route_files(struct web_request *r);
void route_download(struct web_request *r);
/* processes.c */
void route_processes(struct web_request *r);
void route_log_level(struct web_request *r);
/* changes.c */
void route_load(struct web_request *r);
void route_free(struct web_request *r);
void route_pin(struct web_request *r); /* and unpin */
void route_persist(struct web_request *r);
void route_cancel(struct web_request *r);
