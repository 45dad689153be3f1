/*
 * Reads the parameters of a web UI request, and sends the response as JSON or
 * as an HTML page.  Runs on the event loop thread.
 */
#include "api/web/request.h"

#include <errno.h>
#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "api/request/users.h"
#include "api/web/notices.h"
#include "api/web/page.h"
#include "base/utf8.h"
#include "runtime/secrets/secret.h"
#include "show/health.h"

const char *web_parameter(struct web_request *r, const char *name)
{
	const json_t *value = json_object_get(r->body, name);
	const char *word;

	if (json_is_string(value))
		word = api_request_own(
			&r->base,
			utf8_from_json(json_string_value(value), NULL));
	else if (value && !json_is_null(value))
		word = api_request_own(&r->base,
				       json_dumps(value, JSON_ENCODE_ANY));
	else
		word = api_request_argument(&r->base, name);
	return word && word[0] ? word : NULL;
}

bool web_number_parameter(struct web_request *r, const char *name, uint64_t max,
			  uint64_t *out)
{
	const char *word = web_parameter(r, name);
	uint64_t n;

	if (!word)
		return true;
	n = strtoull(word, NULL, 10);
	if (word[strspn(word, "0123456789")] || n == 0 || n > max) {
		web_refuse(r, 400,
			   "%s=%s: expected a number from 1 to %" PRIu64, name,
			   word, max);
		return false;
	}
	*out = n;
	return true;
}

bool web_is_admin(const struct web_request *r)
{
	return r->base.user->rights & USER_ADMIN;
}

void web_put_health(struct web_request *r, json_t *health)
{
	json_object_set_new(r->doc, "health",
			    web_is_admin(r)
				    ? json_incref(health)
				    : health_json_without_paths(health));
}

/* ---- links ---- */

/* The parameters that select a view of a page.  The first ORDER_PARAMETERS also
 * apply to other directories. */
static const char *const view_parameters[] = { "sort", "order", "limit",
					       "after", "until" };
#define ORDER_PARAMETERS 2

/* Returns those of the first `n` that the request has, each after `separator`.
 */
static const char *view_query(struct web_request *r, size_t n,
			      const char *separator)
{
	struct text query = { 0 };
	const char *value;

	for (size_t i = 0; i < n; i++) {
		value = api_request_argument(&r->base, view_parameters[i]);
		if (!value)
			continue;
		text_addf(&query, "%s%s=", separator, view_parameters[i]);
		text_encode(&query, value, strlen(value), false);
	}
	return query.at ? api_request_own(&r->base, query.at) : "";
}

static const char *url_with_path(struct web_request *r, const char *page,
				 const char *path, size_t len,
				 const char *query)
{
	struct text url = { 0 };

	text_addf(&url, "%s?path=", page);
	text_encode(&url, path, len, true);
	text_add(&url, query);
	return api_request_own(&r->base, url.at);
}

const char *web_page_url(struct web_request *r, const char *path)
{
	const char *view = api_request_printf(
		&r->base, "%s%s",
		view_query(r, ARRAY_SIZE(view_parameters), "&"),
		api_request_argument(&r->base, "still") ? "&still" : "");

	return path ? url_with_path(r, "/files", path, strlen(path), view)
		    : "/";
}

/* An error page leads back to the page of its form.  If it has none, or the
 * path was not found, it leads to the parent directory. */
static const char *back_from_error(struct web_request *r, unsigned status)
{
	const char *path = api_request_argument(&r->base, "path");
	size_t len = path && path[0] == '/' ? strlen(path) : 0;

	if (r->back && (status != 404 || !r->base.path))
		return r->back;
	if (!len)
		return "/";
	while (len > 1 && path[len - 1] == '/')
		len--;
	while (len > 1 && path[--len] != '/')
		;
	return url_with_path(r, "/files", path, len, "");
}

/* ---- responses ---- */

/* The token is derived from the cluster key and the user's secret.  It is
 * therefore valid on every host and across restarts, until the secret or the
 * active key changes. */
const char *web_csrf_token(struct web_request *r)
{
	const struct user *u = r->base.user;
	const char *identity = api_request_printf(&r->base, "%s:%s", u->name,
						  u->secret ? u->secret : "");
	struct keyring ring;
	uint8_t mac[32];
	char *token = api_request_own(&r->base, mem_alloc(2 * sizeof(mac) + 1));
	size_t i;

	users_signing_keys(r->web->api, USERS_KEYS_FORMS, &ring);
	secret_mac(keyring_active(&ring), identity, strlen(identity), mac);
	keyring_wipe(&ring);
	for (i = 0; i < sizeof(mac); i++)
		snprintf(token + 2 * i, 3, "%02x", mac[i]);
	return token;
}

void web_add_security_headers(struct web_request *r, bool sandbox)
{
	struct api_request *req = &r->base;
	const bool has_script = r->route && r->route->render == page_files;

	api_response_header(
		req, "Content-Security-Policy",
		"default-src 'none'; base-uri 'none'; frame-ancestors "
		"'none'; %s%s",
		sandbox ? "sandbox"
			: "style-src 'self'; img-src 'self'; form-action "
			  "'self'",
		has_script ? "; script-src 'self'; connect-src 'self'" : "");
	api_response_header(req, "X-Content-Type-Options", "nosniff");
	api_response_header(req, "X-Frame-Options", "DENY");
	api_response_header(req, "Cross-Origin-Resource-Policy", "same-origin");
	api_response_header(req, "Referrer-Policy", "same-origin");
}

/* The output is ASCII, so that a file name cannot send control sequences to the
 * terminal of a curl user. */
static void respond_json(struct web_request *r, unsigned status)
{
	char *json = json_dumps(r->doc, JSON_INDENT(1) | JSON_ENSURE_ASCII |
						JSON_REAL_PRECISION(10));
	size_t len;

	if (!json)
		abort();
	len = strlen(json);
	json[len] = '\n';
	api_respond(&r->base, status, "application/json", json, len + 1);
}

static void respond_page(struct web_request *r, unsigned status,
			 void (*render)(struct web_page *p))
{
	const struct user *u = r->base.user;
	struct web_page p = {
		.doc = r->doc,
		.user = u ? u->name : NULL,
		.token = u && u->rights & USER_ADMIN ? web_csrf_token(r) : NULL,
		.view = view_query(r, ARRAY_SIZE(view_parameters), "&amp;"),
		.order = view_query(r, ORDER_PARAMETERS, "&amp;"),
		.back = status == 200 ? NULL : back_from_error(r, status),
		.retries = status == 503 && r->route && !r->route->confirm,
		/* Refresh on 503 too, so that the page recovers when a master
		 * does. */
		.refreshes = (status == 200 || status == 503) &&
			     r->route->render == page_cluster &&
			     !api_request_argument(&r->base, "still"),
		.still = r->route && r->route->render != page_cluster &&
			 api_request_argument(&r->base, "still"),
		.all = api_request_argument(&r->base, "all"),
	};

	web_notices_take(r, &p);
	if (r->offers_force)
		p.force = url_with_path(r, "/do/free", r->base.path,
					strlen(r->base.path), "&force=true");
	render(&p);
	api_respond(&r->base, status, "text/html; charset=utf-8", p.html.at,
		    p.html.len);
}

void web_respond(struct web_request *r)
{
	web_add_security_headers(r, false);
	if (!r->wants_html) {
		respond_json(r, 200);
	} else if (r->route->confirm) {
		api_response_header(&r->base, "Location", "%s%cdone=%s",
				    r->back, strchr(r->back, '?') ? '&' : '?',
				    web_notices_add(r));
		api_respond(&r->base, 303, NULL, NULL, 0);
	} else {
		respond_page(r, 200, r->route->render);
	}
}

static void respond_error(struct web_request *r, unsigned status)
{
	const char *why = r->base.err.msg;
	json_t *health = json_incref(json_object_get(r->doc, "health"));

	json_object_clear(r->doc);
	if (health)
		json_object_set_new(r->doc, "health", health);
	json_object_set_new(r->doc, "status", json_integer(status));
	json_object_set_new(r->doc, "error", text_json(why, strlen(why)));
	web_add_security_headers(r, false);
	if (r->wants_html)
		respond_page(r, status, page_error);
	else
		respond_json(r, status);
}

static unsigned status_of(int code)
{
	switch (code) {
	case -EINVAL:
	case -EISDIR:
	case -ELOOP:
	case -ENAMETOOLONG:
		return 400;
	case -EACCES:
	case -EPERM:
		return 403;
	case -ENOENT:
	case -ENOTDIR:
		return 404;
	case -EBUSY:
	case -ENODEV:
	case -ENOSPC:
	case -EROFS:
		return 409;
	case -EFBIG:
		return 413;
	default:
		return 503;
	}
}

void web_fail(struct web_request *r, int code)
{
	respond_error(r, status_of(code));
}

void web_refuse(struct web_request *r, unsigned status, const char *fmt, ...)
{
	struct err *err = &r->base.err;
	va_list ap;

	err->code = status == 401 || status == 403 ? -EACCES
		    : status == 404                ? -ENOENT
						   : -EINVAL;
	va_start(ap, fmt);
	vsnprintf(err->msg, sizeof(err->msg), fmt, ap);
	va_end(ap);
	respond_error(r, status);
}

void web_add_missing(json_t *missing, const char *process, const char *why)
{
	json_array_append_new(missing,
			      json_pack("{s:o, s:o}", "process",
					text_json(process, strlen(process)),
					"error", text_json(why, strlen(why))));
}
