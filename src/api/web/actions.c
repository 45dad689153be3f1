/*
 * Handles the administrative actions of the web UI: load, free, pin, unpin,
 * persist and cancel.
 *
 * The user must be able to look up the path.  The response carries the master's
 * reply to the action.  Runs on the event loop thread.
 */

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/files.h"
#include "api/web/request.h"
#include "show/entry.h"
#include "show/freed.h"

/* Records the resolved path, and makes a form redirect to its page.  If the
 * lookup failed, sends the error and returns false. */
static bool accept_path(struct api_request *req, int code,
			const struct files_found *found)
{
	struct web_request *r = web_request_of(req);

	if (code) {
		web_fail(r, code);
		return false;
	}
	req->path = found->path;
	json_object_set_new(r->doc, "path",
			    text_json(req->path, strlen(req->path)));
	r->back = web_page_url(r, req->path);
	return true;
}

static void find_path(struct web_request *r, files_found_fn done)
{
	const struct files_query search = { .path = web_parameter(r, "path") };

	r->base.path = search.path;
	r->back = web_page_url(r, search.path);
	if (search.path)
		files_find(&r->base, &search, done);
	else
		web_refuse(r, 400, "the parameter \"path\" is required");
}

/* Takes ownership of `members`, which is NULL if `code` is an error. */
static void finish_action(struct api_request *req, int code, json_t *members)
{
	struct web_request *r = web_request_of(req);

	if (code) {
		web_fail(r, code);
		return;
	}
	json_object_update_new(r->doc, members);
	web_respond(r);
}

/* ---- load ---- */

/* Requests for one path take turns, so that the second of a double click finds
 * the job of the first. */
static struct web_request *first_load_of(struct web *web, const char *path)
{
	FOR_EACH (struct web_request, r, &web->loads, load_link)
		if (strcmp(r->base.path, path) == 0)
			return r;
	return NULL;
}

static void on_jobs_listed(struct api_request *req, int code,
			   const void *reply);

static void finish_load(struct api_request *req, int code, uint64_t job,
			bool was_running)
{
	struct web_request *r = web_request_of(req), *next;

	list_remove(&r->load_link);
	next = first_load_of(r->web, req->path);
	if (next)
		api_request_run(&next->base, client_jobs(0), on_jobs_listed);
	finish_action(req, code,
		      code ? NULL
			   : json_pack("{s:o, s:b}", "id",
				       text_json_number(job), "was_running",
				       was_running));
}

static void on_submitted(struct api_request *req, int code, const void *reply)
{
	const struct submit_job_reply *job = reply;

	finish_load(req, code, code ? 0 : job->id, false);
}

static bool is_loading(const struct job_info *j, const char *path)
{
	const schema_str load = { "load", strlen("load") };

	return schema_str_same(&j->kind, &load) && !j->ended_ms &&
	       !j->load.metadata_only && j->path.len == strlen(path) &&
	       memcmp(j->path.ptr, path, j->path.len) == 0;
}

static void on_jobs_listed(struct api_request *req, int code, const void *reply)
{
	const struct jobs_reply *all = reply;

	if (code) {
		finish_load(req, code, 0, false);
		return;
	}
	for (size_t i = 0; i < all->jobs.n; i++) {
		if (is_loading(&all->jobs.at[i], req->path)) {
			finish_load(req, 0, all->jobs.at[i].id, true);
			return;
		}
	}
	api_request_run(req,
			client_load(&(struct client_load){ .path = req->path,
							   .sync = true }),
			on_submitted);
}

static void load_path(struct api_request *req, int code,
		      const struct files_found *found)
{
	struct web_request *r = web_request_of(req);

	if (!accept_path(req, code, found))
		return;
	list_push_back(&r->web->loads, &r->load_link);
	if (first_load_of(r->web, req->path) == r)
		api_request_run(req, client_jobs(0), on_jobs_listed);
}

void route_load(struct web_request *r)
{
	find_path(r, load_path);
}

/* ---- free ---- */

/* Replaces the master's advice, which is for the command line. */
static void advise_force(struct web_request *r)
{
	char *msg = r->base.err.msg;
	const size_t len = strlen(msg), tail = strlen(FREE_FORCE_ADVICE);

	r->offers_force = true;
	if (len >= tail && strcmp(msg + len - tail, FREE_FORCE_ADVICE) == 0)
		snprintf(msg + len - tail, sizeof(r->base.err.msg) - len + tail,
			 r->wants_html ? "free the pinned files too"
				       : "add \"force\": true");
}

static void on_freed(struct api_request *req, int code, const void *reply)
{
	if (code == -EBUSY)
		advise_force(web_request_of(req));
	finish_action(req, code, code ? NULL : freed_json(reply));
}

static void free_path(struct api_request *req, int code,
		      const struct files_found *found)
{
	const char *force = web_parameter(web_request_of(req), "force");

	if (accept_path(req, code, found))
		api_request_run(
			req,
			client_free_cached(req->path,
					   force && strcmp(force, "true") == 0),
			on_freed);
}

void route_free(struct web_request *r)
{
	find_path(r, free_path);
}

/* ---- pin and unpin ---- */

static void on_rule(struct api_request *req, int code, const void *reply)
{
	const schema_bytes_array no_paths = { NULL, 0 };
	const struct set_rule_reply *policy = reply;
	json_t *o = NULL;

	if (!code) {
		o = json_pack("{s:o}", "rules",
			      rules_json(&policy->rules, &no_paths));
		pin_result_json(o, policy);
	}
	finish_action(req, code, o);
}

static void pin_path(struct api_request *req, int code,
		     const struct files_found *found)
{
	struct client_rule rule = { .given = GIVEN_PIN,
				    .rules.pinned = strcmp(req->operation,
							   "pin") == 0 };

	if (!accept_path(req, code, found))
		return;
	rule.path = req->path;
	api_request_run(req, client_set_rule(&rule), on_rule);
}

void route_pin(struct web_request *r)
{
	find_path(r, pin_path);
}

/* ---- persist ---- */

static void on_persisted(struct api_request *req, int code, const void *reply)
{
	const struct persist_reply *left = reply;

	finish_action(req, code,
		      code ? NULL
			   : json_pack("{s:b, s:o, s:o, s:o}", "done",
				       left->done, "entries",
				       text_json_number(left->entries), "bytes",
				       text_json_number(left->bytes), "error",
				       TEXT_JSON(left->why)));
}

static void on_stat(struct api_request *req, int code, const void *reply)
{
	const struct stat_reply *stat = reply;

	if (!code && !stat->mount_path.len && !S_ISDIR(stat->attr.mode))
		code = err_set(&req->err, -ENODEV,
			       "%s cannot be persisted because no mount "
			       "contains it; move it below a mount",
			       req->path);
	if (code)
		web_fail(web_request_of(req), code);
	else
		api_request_run(
			req,
			client_persist((struct client_at){ 1, req->path }, true,
				       0),
			on_persisted);
}

static void persist_path(struct api_request *req, int code,
			 const struct files_found *found)
{
	if (accept_path(req, code, found))
		api_request_run(req, client_stat(req->path, false), on_stat);
}

void route_persist(struct web_request *r)
{
	find_path(r, persist_path);
}

/* ---- cancel ---- */

static void on_cancelled(struct api_request *req, int code, const void *)
{
	finish_action(req, code, code ? NULL : json_object());
}

void route_cancel(struct web_request *r)
{
	uint64_t id = 0;

	if (!web_number_parameter(r, "id", INT64_MAX, &id))
		return;
	if (!id) {
		web_refuse(r, 400,
			   "the parameter \"id\" (a job ID) is required");
		return;
	}
	r->back = web_page_url(r, web_parameter(r, "path"));
	json_object_set_new(r->doc, "id", text_json_number(id));
	api_request_run(&r->base, client_cancel_job(id), on_cancelled);
}
