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

#define VEIL_MS 2000

struct veil {
	struct web_request *request;
	json_t *items; /* the objects to check; those before `at` are done */
	size_t at;
	char *path; /* prefix of item `at` to check next; NULL: not started */
	bool answered;
	struct timer limit;
	struct task next;
};

static void hide(json_t *item)
{
	json_object_set_new(item, "path", json_null());
	json_object_del(item, "uri");
	json_object_del(item, "options");
	json_object_del(item, "error");
}

static void veil_answer(struct veil *veil)
{
	struct api_request *req = &veil->request->base;

	loop_timer_stop(&veil->limit);
	for (; veil->at < json_array_size(veil->items); veil->at++)
		hide(json_array_get(veil->items, veil->at));
	json_decref(veil->items);
	veil->answered = true;
	req->err = (struct err){ 0 };
	req->denial = (struct denial){ 0 };
	web_respond(veil->request);
}

static void on_limit(struct timer *t)
{
	veil_answer(container_of(t, struct veil, limit));
}

static void on_next(struct task *t);

static void on_found(struct api_request *req, int code,
		     const struct files_found *found ATTR_UNUSED)
{
	struct veil *veil = web_request_of(req)->veil;
	char *slash = strrchr(veil->path, '/');

	if (code && !veil->answered)
		hide(json_array_get(veil->items, veil->at));
	if (!code && slash && slash != veil->path) {
		*slash = '\0';
	} else {
		veil->path = NULL;
		veil->at++;
	}
	loop_post(req->api->loop, &veil->next, on_next);
}

static void on_next(struct task *t)
{
	struct veil *veil = container_of(t, struct veil, next);
	struct api_request *req = &veil->request->base;
	struct files_query search = { .parent_access = R_OK, .link = true };
	const json_t *item;

	if (!veil->answered && veil->at == json_array_size(veil->items))
		veil_answer(veil);
	if (veil->answered) {
		api_request_release(req);
		return;
	}
	item = json_array_get(veil->items, veil->at);
	if (!veil->path)
		veil->path = api_request_own(
			req, utf8_from_json(json_string_value(json_object_get(
						    item, "path")),
					    NULL));
	search.path = api_request_own(req, mem_str(veil->path));
	files_find(req, &search, on_found);
}

void veil_and_answer(struct web_request *r, const char *const *lists)
{
	struct api_request *req = &r->base;
	struct veil *veil;
	json_t *own;

	if (req->user->uid == 0) {
		web_respond(r);
		return;
	}
	veil = r->veil = api_request_own(req, mem_alloc(sizeof(*veil)));
	veil->request = r;
	veil->items = json_array();
	for (; *lists; lists++) {
		own = json_deep_copy(json_object_get(r->doc, *lists));
		json_array_extend(veil->items, own);
		json_object_set_new(r->doc, *lists, own);
	}
	api_request_hold(req);
	loop_timer_start(req->api->loop, &veil->limit, VEIL_MS, on_limit);
	on_next(&veil->next);
}
