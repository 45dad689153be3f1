/*
 * Serves the file browser of the web UI: the JSON document "files" and
 * downloads.
 *
 * api/files checks the user's permissions.  The cache state and the policies of
 * an entry can change without an invalidation of the cached metadata, so they
 * are fetched from the master for every request.
 *
 * Runs on the event loop thread.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/download.h"
#include "api/files/files.h"
#include "api/web/request.h"
#include "codec/text.h"
#include "show/entry.h"

#define PAGE_DEFAULT   100
#define PAGE_MAX       1000
#define DOWNLOAD_TRIES 3

static void put_name(json_t *o, const char *key, const char *name)
{
	json_object_set_new(o, key, text_json(name, strlen(name)));
}

/* Adds the fields that `fs ls` prints in its text output but not in JSON. */
static json_t *with_names(struct web_request *r, json_t *o,
			  const struct attr *a, const char *path)
{
	struct users *users = r->web->api->users;
	char mode[11];

	text_mode(mode, a->mode);
	put_name(o, "name", strrchr(path, '/') + 1);
	put_name(o, "owner", users_owner_name(users, a->uid));
	put_name(o, "group", users_group_name(users, a->gid));
	put_name(o, "permissions", mode);
	return o;
}

static void on_page(struct api_request *req, int code, const void *reply);

/* `after` is NULL for the first page. */
static void fetch_page(struct web_request *r, const char *after)
{
	const struct client_list list = { .id = r->directory,
					  .after_name = after,
					  .after = after != NULL,
					  .limit = (uint32_t)r->limit,
					  .rules = true };

	api_request_run(&r->base, client_list(&list), on_page);
}

/* Reserved names must not appear even as the "next" marker, so a page that
 * contains only reserved names is skipped. */
static void on_page(struct api_request *req, int code, const void *reply)
{
	const struct list_reply *page = reply;
	const struct rules none = { 0 };
	struct web_request *r = web_request_of(req);
	const struct dirent *e = NULL, *last_shown = NULL;
	json_t *all;
	char *path;
	size_t i;

	if (code) {
		web_fail(r, code);
		return;
	}
	all = json_array();
	for (i = 0; i < page->entries.n; i++) {
		e = &page->entries.at[i];
		if (temp_name_is_reserved(e->name.ptr, e->name.len))
			continue;
		last_shown = e;
		path = mem_printf("%s/%.*s", req->path[1] ? req->path : "",
				  (int)e->name.len, (const char *)e->name.ptr);
		json_array_append_new(
			all, with_names(r,
					dirent_json(e,
						    i < page->rules.n
							    ? &page->rules.at[i]
							    : &none,
						    path),
					&e->attr, path));
		free(path);
	}
	json_object_set_new(r->doc, "entries", all);
	if (e && !last_shown && page->more && !api_request_is_abandoned(req)) {
		path = mem_strn(e->name.ptr, e->name.len);
		fetch_page(r, path);
		free(path);
		return;
	}
	json_object_set_new(r->doc, "next",
			    last_shown && page->more
				    ? TEXT_JSON(last_shown->name)
				    : json_null());
	web_respond(r);
}

static void list_directory(struct api_request *req, int code,
			   const struct files_found *found)
{
	struct web_request *r = web_request_of(req);
	const char *after = web_parameter(r, "after");

	if (code) {
		web_fail(r, code);
		return;
	}
	r->directory = found->attr.id;
	r->limit = PAGE_DEFAULT;
	if (!web_number_parameter(r, "limit", PAGE_MAX, &r->limit))
		return;
	json_object_set_new(r->doc, "after",
			    after ? text_json(after, strlen(after))
				  : json_null());
	json_object_set_new(r->doc, "limit", text_json_number(r->limit));
	fetch_page(r, after);
}

static void on_stat(struct api_request *req, int code, const void *reply)
{
	const struct files_query listing = { .path = req->path,
					     .access = R_OK | X_OK };
	const struct stat_reply *stat = reply;
	struct web_request *r = web_request_of(req);

	if (code) {
		web_fail(r, code);
		return;
	}
	json_object_set_new(
		r->doc, "entry",
		with_names(r, stat_json(stat), &stat->attr, req->path));
	if (S_ISDIR(stat->attr.mode))
		files_find(req, &listing, list_directory);
	else
		web_respond(r);
}

static void on_found(struct api_request *req, int code,
		     const struct files_found *found)
{
	if (code) {
		web_fail(web_request_of(req), code);
		return;
	}
	req->path = found->path;
	api_request_run(req, client_stat(found->path, false), on_stat);
}

void route_files(struct web_request *r)
{
	const char *path = web_parameter(r, "path");

	r->base.path = path ? path : "/";
	files_find(&r->base, &(struct files_query){ .path = r->base.path },
		   on_found);
}

/* ---- downloads ---- */

/* Makes the browser save the file instead of displaying it, whatever it
 * contains. */
static void on_begins(struct api_request *req)
{
	const char *name = strrchr(req->path, '/') + 1;
	struct text encoded = { 0 };

	text_encode(&encoded, name, strlen(name), false);
	web_add_security_headers(web_request_of(req), true);
	api_response_header(req, "Content-Disposition",
			    "attachment; filename*=UTF-8''%s", encoded.at);
	text_close(&encoded);
}

static void on_failed(struct api_request *req, int code)
{
	struct web_request *r = web_request_of(req);

	if (code == -ESTALE && ++r->tries < DOWNLOAD_TRIES)
		route_download(r);
	else
		web_fail(r, code);
}

static void on_file(struct api_request *req, int code,
		    const struct files_found *found)
{
	if (!code && !S_ISREG(found->attr.mode))
		code = err_set(&req->err, -EISDIR, "%s is not a regular file",
			       found->path);
	if (code) {
		web_fail(web_request_of(req), code);
		return;
	}
	req->path = found->path;
	download_start(req, &(struct download_options){
				    .attr = &found->attr,
				    .len = found->attr.length,
				    .status = 200,
				    .type = "application/octet-stream",
				    .begins = on_begins,
				    .failed = on_failed,
			    });
}

void route_download(struct web_request *r)
{
	const struct files_query search = { .path = web_parameter(r, "path"),
					    .access = R_OK };

	r->base.path = search.path;
	if (search.path)
		files_find(&r->base, &search, on_file);
	else
		web_refuse(r, 400, "the parameter \"path\" is required");
}
