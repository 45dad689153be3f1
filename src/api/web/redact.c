/*
 * Redacts the paths in a web UI response that the user may not see.
 *
 * Paths are checked one at a time.  Each path and each of its ancestors is
 * looked up, with read permission required on the parent directory.  Most
 * lookups hit the metadata cache of api/files, but one may block on a storage.
 * On timeout, the unchecked paths are redacted and the response is sent; the
 * pending lookup finishes in the background.
 *
 * Runs on the event loop thread.
 */
#include "api/web/redact.h"

#include <string.h>

#include "api/files/files.h"
#include "base/utf8.h"
#include "runtime/loop/timeout.h"

#define REDACT_TIMEOUT_MS timeout_scaled(2000)

struct redaction {
	struct web_request *request;
	json_t *items; /* the objects to check; those before `at` are done */
	size_t at;
	char *path; /* prefix of item `at` to check next; NULL: not started */
	bool responded;
	struct timer limit;
	struct task next;
};

static void redact_item(json_t *item)
{
	json_object_set_new(item, "path", json_null());
	json_object_del(item, "uri");
	json_object_del(item, "options");
	json_object_del(item, "error");
}

static void redaction_finish(struct redaction *redaction)
{
	struct api_request *req = &redaction->request->base;

	loop_timer_stop(&redaction->limit);
	for (; redaction->at < json_array_size(redaction->items);
	     redaction->at++)
		redact_item(json_array_get(redaction->items, redaction->at));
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

static void on_found(struct api_request *req, int code,
		     const struct files_found *found ATTR_UNUSED)
{
	struct redaction *redaction = web_request_of(req)->redaction;
	char *slash = strrchr(redaction->path, '/');

	if (code && !redaction->responded)
		redact_item(json_array_get(redaction->items, redaction->at));
	if (!code && slash && slash != redaction->path) {
		*slash = '\0';
	} else {
		redaction->path = NULL;
		redaction->at++;
	}
	loop_post(req->api->loop, &redaction->next, on_next);
}

static void on_next(struct task *t)
{
	struct redaction *redaction = container_of(t, struct redaction, next);
	struct api_request *req = &redaction->request->base;
	struct files_query search = { .parent_access = R_OK, .link = true };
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
		redaction->path = api_request_own(
			req, utf8_from_json(json_string_value(json_object_get(
						    item, "path")),
					    NULL));
	search.path = api_request_own(req, mem_str(redaction->path));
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
