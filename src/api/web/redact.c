/*
 * Redacts the paths in a web UI response that the user may not see.
 *
 * Paths are checked one at a time, each from the root downwards.  Most lookups
 * hit the metadata cache of api/files, but one may block on a storage.
 * On timeout, the unchecked paths are redacted and the response is sent; the
 * pending lookup finishes in the background.
 *
 * Runs on the event loop thread.
 */
#include "api/web/redact.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/files.h"
#include "base/utf8.h"
#include "runtime/loop/timeout.h"

#define REDACT_TIMEOUT_MS timeout_scaled(2000)

struct redaction {
	struct web_request *request;
	json_t *items; /* the objects to check; those before `at` are done */
	size_t at;
	char *path; /* of item `at`; NULL: not started */
	/* Its part below the directory that is being checked, or NULL for the
	 * entry itself. */
	const char *rest;
	bool responded;
	struct timer limit;
	struct task next;
};

#define HIDDEN_DENIED    "no permission"
#define HIDDEN_GONE      "no longer exists"
#define HIDDEN_UNCHECKED "could not be checked"

static void redact_item(json_t *item, const char *why)
{
	json_object_set_new(item, "path", json_null());
	json_object_set_new(item, "hidden", json_string(why));
	json_object_del(item, "uri");
	json_object_del(item, "options");
	if (strcmp(why, HIDDEN_DENIED) == 0)
		json_object_del(item, "error");
}

static void redaction_finish(struct redaction *redaction)
{
	struct api_request *req = &redaction->request->base;

	loop_timer_stop(&redaction->limit);
	for (; redaction->at < json_array_size(redaction->items);
	     redaction->at++)
		redact_item(json_array_get(redaction->items, redaction->at),
			    HIDDEN_UNCHECKED);
	json_decref(redaction->items);
	redaction->responded = true;
	req->err = (struct err){ 0 };
	req->denial = (struct denial){ 0 };
	web_respond(redaction->request);
}

static void on_timeout(struct timer *t)
{
	redaction_finish(container_of(t, struct redaction, limit));
}

static void on_next(struct task *t);

/* Returns NULL if a lookup that has ended with `code` hides nothing.  A storage
 * can also answer -EACCES, but that sets no `denial`. */
static const char *reason_to_hide(struct api_request *req, int code)
{
	if (code == -ENOENT || code == -ENOTDIR)
		return web_is_admin(web_request_of(req)) ? NULL : HIDDEN_GONE;
	if (code == -EACCES && req->denial.path)
		return HIDDEN_DENIED;
	return code ? HIDDEN_UNCHECKED : NULL;
}

static void on_found(struct api_request *req, int code,
		     const struct files_found *found)
{
	struct redaction *redaction = web_request_of(req)->redaction;
	const char *why;

	/* A file has taken the place of a directory. */
	if (redaction->rest && found->attr.id && !S_ISDIR(found->attr.mode))
		code = -ENOTDIR;
	why = reason_to_hide(req, code);
	if (why && !redaction->responded)
		redact_item(json_array_get(redaction->items, redaction->at),
			    why);
	if (code || !redaction->rest) {
		redaction->path = NULL;
		redaction->at++;
	}
	loop_post(req->api->loop, &redaction->next, on_next);
}

static void on_next(struct task *t)
{
	struct redaction *redaction = container_of(t, struct redaction, next);
	struct api_request *req = &redaction->request->base;
	struct files_query search = { .link = true };
	const char *slash;
	const json_t *item;

	if (!redaction->responded &&
	    redaction->at == json_array_size(redaction->items))
		redaction_finish(redaction);
	if (redaction->responded) {
		api_request_release(req);
		return;
	}
	item = json_array_get(redaction->items, redaction->at);
	if (!redaction->path)
		redaction->rest = redaction->path = api_request_own(
			req, utf8_from_json(json_string_value(json_object_get(
						    item, "path")),
					    NULL));
	slash = strchr(redaction->rest, '/');
	redaction->rest = slash ? slash + 1 : NULL;
	search.path = redaction->path;
	if (slash) {
		search = (struct files_query){
			.path = api_request_own(
				req,
				mem_strn(redaction->path,
					 slash == redaction->path
						 ? 1
						 : (size_t)(slash -
							    redaction->path))),
			.access = R_OK | X_OK,
		};
	} else if (web_is_admin(redaction->request)) {
		/* It is shown whether or not it exists, so do not ask the
		 * storage. */
		on_found(req, 0, NULL);
		return;
	}
	req->denial = (struct denial){ 0 };
	files_find(req, &search, on_found);
}

void redact_and_respond(struct web_request *r, const char *const *lists)
{
	struct api_request *req = &r->base;
	struct redaction *redaction;
	json_t *own;

	if (req->user->uid == 0) {
		web_respond(r);
		return;
	}
	redaction = r->redaction =
		api_request_own(req, mem_alloc(sizeof(*redaction)));
	redaction->request = r;
	redaction->items = json_array();
	for (; *lists; lists++) {
		own = json_deep_copy(json_object_get(r->doc, *lists));
		json_array_extend(redaction->items, own);
		json_object_set_new(r->doc, *lists, own);
	}
	api_request_hold(req);
	loop_timer_start(req->api->loop, &redaction->limit, REDACT_TIMEOUT_MS,
			 on_timeout);
	on_next(&redaction->next);
}
