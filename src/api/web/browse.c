/*
 * Serves the file browser of the web UI: the JSON document "files" and
 * downloads.
 *
 * api/files checks the user's permissions.  The cache state and the policies of
 * an entry can change without an invalidation of the cached metadata, so they
 * are fetched from the master for every request.  So are the cluster's health
 * and the jobs of the path.
 *
 * Runs on the event loop thread.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/download.h"
#include "api/files/files.h"
#include "api/web/html.h"
#include "api/web/listing.h"
#include "api/web/snapshot.h"
#include "api/web/timed_call.h"
#include "codec/text.h"
#include "show/entry.h"
#include "show/health.h"

#define DOWNLOAD_TRIES 3

static void list_directory(struct api_request *req, int code,
			   const struct files_found *found)
{
	if (code)
		web_fail(web_request_of(req), code);
	else
		listing_respond(web_request_of(req), found->attr.id);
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
	json_object_set_new(r->doc, "entry",
			    listing_extend_entry(r, stat_json(stat),
						 &stat->attr, req->path,
						 stat->partly_cached));
	if (S_ISDIR(stat->attr.mode))
		files_find(req, &listing, list_directory);
	else
		web_respond(r);
}

/* The jobs are fetched before the entries, so that a page which shows a job as
 * done also shows its result. */
static void on_jobs(void *arg, int code, const void *reply, const struct err *)
{
	const struct jobs_reply *jobs = reply;
	struct web_request *r = arg;

	if (!code)
		web_put_jobs_of(r, &jobs->jobs, r->base.path);
	api_request_run(&r->base, client_stat(r->base.path, false), on_stat);
}

static void on_found(struct api_request *req, int code,
		     const struct files_found *found)
{
	if (code) {
		web_fail(web_request_of(req), code);
		return;
	}
	req->path = found->path;
	timed_call(req->api, (struct call_target){ 0 }, client_jobs(0), on_jobs,
		   web_request_of(req));
}

static void find_entry(struct web_request *r)
{
	files_find(&r->base, &(struct files_query){ .path = r->base.path },
		   on_found);
}

static void on_snapshot(struct web_request *r, json_t *result)
{
	web_put_health(r, web_snapshot_health(r->web->snapshot));
	if (result)
		find_entry(r);
	else
		web_fail(r, -ETIMEDOUT);
}

static void put_health(struct web_request *r, const void *reply)
{
	json_t *health = health_json(reply);

	web_put_health(r, health);
	json_decref(health);
}

/* If the leader does not answer, a page shows why.  A script waits for the
 * leader instead, as other clients do. */
static void on_health(void *arg, int code, const void *reply,
		      const struct err *)
{
	struct web_request *r = arg;

	if (!code)
		put_health(r, reply);
	if (code && r->wants_html)
		web_snapshot_get(r, on_snapshot);
	else
		find_entry(r);
}

void route_files(struct web_request *r)
{
	const char *path = web_parameter(r, "path");

	r->base.path = path ? path : "/";
	timed_call(r->web->api, (struct call_target){ 0 }, client_health(),
		   on_health, r);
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

/* A read only knows that it has timed out.  The cluster's health knows why no
 * worker can serve it, and has the fix. */
static void explain_timeout(void *arg, int code, const void *reply,
			    const struct err *)
{
	struct web_request *r = arg;
	json_t *reason;
	size_t i;

	if (!code)
		put_health(r, reply);
	json_array_foreach (html_get(r->doc, "health.reasons"), i, reason)
		if (html_is(reason, "fault", "no_worker"))
			err_set(&r->base.err, -ETIMEDOUT,
				"cannot download %s: %s; %s", r->base.path,
				html_string(reason, "text"),
				html_string(reason, "fix"));
	web_fail(r, -ETIMEDOUT);
}

static void on_failed(struct api_request *req, int code)
{
	struct web_request *r = web_request_of(req);

	if (code == -ESTALE && ++r->tries < DOWNLOAD_TRIES)
		route_download(r);
	else if (code == -ETIMEDOUT)
		timed_call(req->api, (struct call_target){ 0 }, client_health(),
			   explain_timeout, r);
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
