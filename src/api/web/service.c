/*
 * The HTTP service of the web UI: a REST API for scripts, and HTML pages for
 * browsers (doc/reference/web-ui.md).
 *
 * Each request is routed, authenticated, and checked for the user right that
 * its route requires.
 *
 * A POST must also pass a check against cross-site request forgery (CSRF),
 * because a browser adds the user's credentials to requests from other sites. A
 * form must carry the user's CSRF token.  A JSON request must have the JSON
 * content type, which another site cannot send without a CORS permission that
 * this server never gives.
 *
 * Runs on the event loop thread.
 */

#include <errno.h>
#include <inttypes.h>
#include <openssl/crypto.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api/web/history.h"
#include "api/web/notices.h"
#include "api/web/page.h"
#include "api/web/page_notices.h"
#include "api/web/request.h"
#include "api/web/snapshot.h"
#include "api/web/usage.h"

#define BODY_LIMIT (64 << 10)

static const struct web_route web_routes[] = {
	{ "cluster", USER_READ, route_cluster, "/", page_cluster, NULL },
	{ "jobs", USER_READ, route_jobs, NULL, NULL, NULL },
	{ "files", USER_READ, route_files, "/files", page_files, NULL },
	{ "download", USER_READ, route_download, "/download", NULL, NULL },
	{ "processes", USER_ADMIN, route_processes, "/processes",
	  page_processes, NULL },
	{ "load", USER_ADMIN, route_load, .confirm = confirm_load },
	{ "free", USER_ADMIN, route_free, .confirm = confirm_free },
	{ "pin", USER_ADMIN, route_pin, .confirm = confirm_pin },
	{ "unpin", USER_ADMIN, route_pin, .confirm = confirm_unpin },
	{ "persist", USER_ADMIN, route_persist, .confirm = confirm_persist },
	{ "cancel", USER_ADMIN, route_cancel, .confirm = confirm_cancel },
	{ "log-level", USER_ADMIN, route_log_level,
	  .confirm = confirm_log_level },
	{ 0 },
};

/* Returns the rest of `s` after `prefix`, or NULL if it lacks the prefix. */
static const char *skip_prefix(const char *s, const char *prefix)
{
	return strncmp(s, prefix, strlen(prefix)) == 0 ? s + strlen(prefix)
						       : NULL;
}

static const struct web_route *find_route(const char *path)
{
	const char *json = skip_prefix(path, "/api/v1/"),
		   *form = skip_prefix(path, "/do/");
	const struct web_route *route;

	for (route = web_routes; route->operation; route++)
		if ((json && strcmp(json, route->operation) == 0) ||
		    (form && route->confirm &&
		     strcmp(form, route->operation) == 0) ||
		    (route->page && strcmp(path, route->page) == 0))
			return route;
	return NULL;
}

/* ---- POST requests ---- */

static bool is_json(const char *type)
{
	static const char json[] = "application/json";

	return type && strncasecmp(type, json, sizeof(json) - 1) == 0 &&
	       strchr("; ", type[sizeof(json) - 1]);
}

static json_t *parse_form(const char *body)
{
	char *copy = mem_str(body), *rest = copy, *name, *value;
	json_t *members = json_object();

	while ((value = strsep(&rest, "&"))) {
		name = strsep(&value, "=");
		if (value)
			text_json_put(
				members, name,
				text_json(value,
					  text_decode(value, strlen(value),
						      true)));
	}
	free(copy);
	return members;
}

static bool has_csrf_token(struct web_request *r)
{
	const char *given = web_parameter(r, "token"),
		   *ours = web_csrf_token(r);

	return given && strlen(given) == strlen(ours) &&
	       CRYPTO_memcmp(given, ours, strlen(ours)) == 0;
}

/* A NUL would truncate the path, which would then name a different entry. */
static bool has_nul(const struct web_request *r, const char *body, size_t len)
{
	const char *path = json_string_value(json_object_get(r->body, "path"));

	if (r->wants_html && (strlen(body) != len || strstr(body, "%00")))
		return true;
	return path && strstr(path, "\ufffd00");
}

static void on_body(struct api_request *req, int code, const char *body,
		    size_t len)
{
	struct web_request *r = web_request_of(req);

	if (code) {
		web_fail(r, code);
		return;
	}
	r->body = r->wants_html
			  ? parse_form(body)
			  : json_loadb(body, len, JSON_REJECT_DUPLICATES, NULL);
	if (!json_is_object(r->body))
		web_refuse(r, 400, "the request body must be a JSON object");
	else if (has_nul(r, body, len))
		web_refuse(r, 400,
			   "a path or parameter must not contain a NUL byte");
	else if (r->wants_html && !has_csrf_token(r))
		web_refuse(r, 403,
			   "the form's CSRF token is missing or invalid; "
			   "reload the page and try again");
	else
		r->route->serve(r);
}

static void begin_action(struct web_request *r)
{
	struct api_request *req = &r->base;

	if (api_request_is_cross_site(req))
		web_refuse(
			r, 403,
			"cross-site requests are not allowed to make changes");
	else if (!r->wants_html &&
		 !is_json(api_request_header(req, "Content-Type")))
		web_refuse(
			r, 415,
			"the request must have Content-Type: application/json");
	else
		api_request_read_body(req, BODY_LIMIT, on_body);
}

/* ---- all requests ---- */

static void on_authenticated(struct api_request *req, int code)
{
	struct web_request *r = web_request_of(req);

	if (code == -ENOKEY || code == -EKEYREJECTED) {
		api_response_header(req, "WWW-Authenticate",
				    "Basic realm=\"acached\"");
		web_refuse(r, 401,
			   "%s; to create a user and print its secret, run "
			   "`acached admin user add NAME --rights read,admin`",
			   code == -ENOKEY
				   ? "a user name and secret are required"
				   : "wrong user name or secret");
	} else if (code == ERR_THROTTLED || code == -EACCES) {
		web_refuse(r, code == -EACCES ? 403 : 429, "%s",
			   api_request_printf(req, "%s", req->err.msg));
	} else if (code) {
		web_refuse(r, 503,
			   "cannot authenticate the user because no master "
			   "responds");
	} else if (!(req->user->rights & r->route->right)) {
		web_refuse(r, 403, "user %s does not have the \"%s\" right",
			   req->user->name,
			   r->route->right == USER_ADMIN ? "admin" : "read");
	} else if (r->route->confirm) {
		begin_action(r);
	} else {
		r->route->serve(r);
	}
}

/* Assets need no authentication, because the sign-in page uses them too. */
static bool serve_asset(struct web_request *r)
{
	const struct web_asset *a;

	for (a = page_assets; a->path; a++) {
		if (strcmp(a->path, r->base.head.path) != 0)
			continue;
		r->base.operation = "asset";
		web_add_security_headers(r, false);
		if (strcmp(a->path, PAGE_NOTICE_ASSET) == 0)
			api_response_header(
				&r->base, "Set-Cookie",
				"acached-notice=%" PRIu64
				"; Max-Age=60; HttpOnly; SameSite=Strict",
				loop_now_ms(r->web->api->loop));
		else
			api_response_header(&r->base, "Cache-Control",
					    "max-age=600");
		api_respond(&r->base, 200, a->type, mem_str(a->text),
			    strlen(a->text));
		return true;
	}
	return false;
}

static void close_request(struct api_request *req)
{
	json_decref(web_request_of(req)->body);
	json_decref(web_request_of(req)->doc);
}

static void web_serve(void *state, struct http_exchange *ex)
{
	static const struct api_request_kind kind = {
		.service = &web_service,
		.size = sizeof(struct web_request),
		.close = close_request,
	};
	struct web *web = state;
	struct web_request *r = api_request_begin(web->api, ex, &kind);
	struct api_request *req = &r->base;
	const bool is_post = strcmp(req->head.method, "POST") == 0;

	r->web = web;
	r->doc = json_object();
	r->wants_html = !skip_prefix(req->head.path, "/api/");
	if (!is_post && serve_asset(r))
		return;
	r->route = find_route(req->head.path);
	if (!r->route) {
		web_refuse(r, 404, "no page or API endpoint at %s",
			   req->head.path);
		return;
	}
	req->operation = r->route->operation;
	if (is_post == (r->route->confirm != NULL)) {
		users_authenticate(req, on_authenticated);
		return;
	}
	api_response_header(req, "Allow", is_post ? "GET, HEAD" : "POST");
	web_refuse(r, 405, "%s accepts only %s requests", req->head.path,
		   is_post ? "GET" : "POST");
}

static void *web_open(struct api *api, const struct http *, struct err *)
{
	struct web *web = mem_alloc(sizeof(*web));

	web->api = api;
	web->snapshot = web_snapshot_new(api);
	web->history = web_history_new(api);
	web->usage = usage_counter_new(api);
	web->notices = web_notices_new();
	list_init(&web->loads);
	return web;
}

const struct api_service web_service = {
	.name = "web",
	.route = "GET, HEAD, POST /",
	.open = web_open,
	.serve = web_serve,
};
