/*
 * Serves the JSON documents "cluster" and "jobs", from which the web UI renders
 * its pages.
 *
 * "cluster" combines the cached status of the cluster (snapshot.h), which may
 * be a few seconds old, with the list of jobs.  Jobs are fetched for every
 * request, so that a job that was just started or cancelled appears
 * immediately.
 *
 * Runs on the event loop thread.
 */

#include <stdlib.h>
#include <string.h>

#include "api/web/history.h"
#include "api/web/redact.h"
#include "api/web/snapshot.h"
#include "api/web/timed_call.h"

#define JOBS_OF_CLUSTER 10
#define JOBS_MAX        1000

/* A job's counts and its error cover every file below its path, whatever the
 * permissions are, so ordinary users do not see them. */
static json_t *job_json(const struct web_request *r, const struct job_info *j)
{
	const bool hides = !web_is_admin(r) && r->base.user->uid != 0;
	const struct job_info *counts = hides ? &(struct job_info){ 0 } : j;
	json_t *o = json_object();

	json_object_set_new(o, "id", text_json_number(j->id));
	json_object_set_new(o, "kind", TEXT_JSON(j->kind));
	json_object_set_new(o, "path", TEXT_JSON(j->path));
	json_object_set_new(o, "state", TEXT_JSON(j->state));
	json_object_set_new(o, "files_done",
			    text_json_number(counts->files_done));
	json_object_set_new(o, "files", text_json_number(counts->files));
	json_object_set_new(o, "bytes_done",
			    text_json_number(counts->bytes_done));
	json_object_set_new(o, "bytes", text_json_number(counts->bytes));
	json_object_set_new(o, "failed", text_json_number(counts->failed));
	json_object_set_new(o, "counts_hidden", json_boolean(hides));
	json_object_set_new(o, "verify", json_boolean(j->verify));
	json_object_set_new(o, "started_ms", text_json_number(j->started_ms));
	json_object_set_new(o, "ended_ms", text_json_number(j->ended_ms));
	if (web_is_admin(r))
		json_object_set_new(o, "error", TEXT_JSON(j->error));
	return o;
}

/* Sorts running jobs first, then newest first. */
static int compare_jobs(const void *a, const void *b)
{
	const schema_str running = { "running", strlen("running") };
	const struct job_info *x = a, *y = b;
	const int order = schema_str_same(&y->state, &running) -
			  schema_str_same(&x->state, &running);

	return order ? order : (x->id < y->id) - (x->id > y->id);
}

static void put_jobs(struct web_request *r, const schema_job_info_array *jobs,
		     size_t max)
{
	struct job_info *sorted = mem_array(jobs->n + 1, sizeof(*sorted));
	json_t *all = json_array();
	size_t i;

	for (i = 0; i < jobs->n; i++)
		sorted[i] = jobs->at[i];
	qsort(sorted, jobs->n, sizeof(*sorted), compare_jobs);
	for (i = 0; i < jobs->n && i < max; i++)
		json_array_append_new(all, job_json(r, &sorted[i]));
	json_object_set_new(r->doc, "jobs", all);
	json_object_set_new(r->doc, "jobs_left_out",
			    text_json_number(jobs->n - i));
	free(sorted);
}

void web_put_jobs_of(struct web_request *r, const schema_job_info_array *jobs,
		     const char *path)
{
	json_t *all = json_array();
	const struct job_info *j;

	/* The leader lists the oldest first. */
	for (size_t i = jobs->n;
	     i-- > 0 && json_array_size(all) < JOBS_OF_CLUSTER;) {
		j = &jobs->at[i];
		if (j->path.len == strlen(path) &&
		    memcmp(j->path.ptr, path, j->path.len) == 0 &&
		    (!j->ended_ms || !json_array_size(all)))
			json_array_append_new(all, job_json(r, j));
	}
	json_object_set_new(r->doc, "jobs", all);
}

static void on_jobs(void *arg, int code, const void *reply,
		    const struct err *err)
{
	static const char *const lists[] = { "jobs", NULL };
	const struct jobs_reply *jobs = reply;
	struct web_request *r = arg;

	if (code) {
		r->base.err = *err;
		web_fail(r, code);
		return;
	}
	put_jobs(r, &jobs->jobs, JOBS_MAX);
	redact_and_respond(r, lists);
}

void route_jobs(struct web_request *r)
{
	uint64_t id = 0;

	if (web_number_parameter(r, "id", INT64_MAX, &id))
		timed_call(r->web->api, (struct call_target){ 0 },
			   client_jobs(id), on_jobs, r);
}

static void on_cluster_jobs(void *arg, int code, const void *reply,
			    const struct err *err)
{
	static const char *const lists[] = { "mounts", "busiest", "jobs",
					     NULL };
	const schema_job_info_array none = { NULL, 0 };
	const struct jobs_reply *jobs = reply;
	struct web_request *r = arg;

	if (code)
		web_add_missing(json_object_get(r->doc, "missing"), "master",
				err->msg);
	put_jobs(r, code ? &none : &jobs->jobs, JOBS_OF_CLUSTER);
	redact_and_respond(r, lists);
}

/* Like the counts of a job, these cover files that the user may not see. */
static void hide_mount_reads(struct web_request *r)
{
	json_t *mounts = json_deep_copy(json_object_get(r->doc, "mounts"));
	json_t *mount;
	size_t i;

	json_array_foreach (mounts, i, mount)
		json_object_set_new(mount, "reads", json_null());
	json_object_set_new(r->doc, "mounts", mounts);
}

static void on_snapshot(struct web_request *r, json_t *result)
{
	json_t *warnings = json_object_get(result, "warnings");

	web_put_health(r, web_snapshot_health(r->web->snapshot));
	if (!result) {
		web_refuse(r, 503, "%s; run `acached admin doctor` for details",
			   api_request_printf(&r->base, "%s", r->base.err.msg));
		return;
	}
	json_object_update_missing(r->doc, result);
	if (!web_is_admin(r) && r->base.user->uid != 0)
		hide_mount_reads(r);
	json_object_set_new(r->doc, "history",
			    web_history_json(r->web->history));
	json_object_set_new(r->doc, "missing",
			    json_copy(json_object_get(result, "missing")));
	/* Warnings may name any file, so only administrators see them. */
	json_object_set_new(
		r->doc, "warnings_left_out",
		text_json_number(web_is_admin(r) ? 0
						 : json_array_size(warnings)));
	if (!web_is_admin(r))
		json_object_set_new(r->doc, "warnings", json_array());
	timed_call(r->web->api, (struct call_target){ 0 }, client_jobs(0),
		   on_cluster_jobs, r);
}

void route_cluster(struct web_request *r)
{
	web_snapshot_get(r, on_snapshot);
}
