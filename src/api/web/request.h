/*
 * A request to the web face, and what its parts share.
 *
 * Whoever serves a route fills a document, which is JSON.  Below /api/v1/ that
 * is the answer; for a page it is all that the renderer is given (page.h).
 */
#pragma once

#include "api/visit/users.h"
#include "show/json.h"

struct web {
	struct api *api;
	struct survey *survey; /* api/web/survey.h */
};

struct request;
struct page;

struct route {
	const char *operation; /* its path is /api/v1/OPERATION */
	unsigned right;        /* USER_READ or USER_ADMIN */
	void (*serve)(struct request *r);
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

struct request {
	struct visit visit;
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

static inline struct request *request_of(struct visit *v)
{
	return container_of(v, struct request, visit);
}

/*
 * A member of the body, else an argument of the query, as bytes that stay for
 * as long as the request.  NULL: there is none, or it is empty.
 */
const char *request_word(struct request *r, const char *name);
/* The same as a number from 1 to `most`; *out stays if there is none.  False:
 * it is something else, and the request was answered. */
bool request_number(struct request *r, const char *name, uint64_t most,
		    uint64_t *out) MUST_CHECK;

/* What a form of this user has to bring along; no other site can know it. */
const char *request_token(struct request *r);

/* The header fields of all answers; a `sandbox` is for what is not ours. */
void request_guard(struct request *r, bool sandbox);

/* Each of these answers: with the document; with the status of `code` and the
 * visit's sentence; with a status and a sentence of its own. */
void request_answer(struct request *r);
void request_fail(struct request *r, int code);
void request_refuse(struct request *r, unsigned status, const char *fmt, ...)
	ATTR_PRINTF(3, 4);

/* Adds {"process", "error"} to an array of who has not answered. */
void web_add_missing(json_t *missing, const char *process, const char *why);

/* cluster.c */
void route_cluster(struct request *r);
void route_jobs(struct request *r);
/* entries.c */
void route_files(struct request *r);
void route_download(struct request *r);
/* processes.c */
void route_processes(struct request *r);
void route_log_level(struct request *r);
/* changes.c */
void route_load(struct request *r);
void route_free(struct request *r);
void route_pin(struct request *r); /* and unpin */
void route_persist(struct request *r);
void route_cancel(struct request *r);
