/*
 * What an administrator has the cluster do with a path or a job.  A path has to
 * be one that this user reaches; the answer is what the master says.
 *
 * The loop's thread.
 */

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "api/files/files.h"
#include "api/web/request.h"
#include "codec/text.h"
#include "show/entry.h"

/* Unless it has failed, and is answered so, a form leads back to the path. */
static bool take_path(struct visit *v, int code,
		      const struct files_found *found)
{
	struct request *r = request_of(v);
	struct text back = { 0 };

	if (code) {
		request_fail(r, code);
		return false;
	}
	v->path = found->path;
	json_object_set_new(r->doc, "path",
			    text_json(v->path, strlen(v->path)));
	text_add(&back, "/files?path=");
	text_encode(&back, v->path, strlen(v->path), true);
	r->back = visit_own(v, back.at);
	return true;
}

static void find_path(struct request *r, files_found_fn done)
{
	const struct search search = { .path = request_word(r, "path") };

	r->visit.path = search.path;
	if (search.path)
		files_find(&r->visit, &search, done);
	else
		request_refuse(r, 400, "want a path");
}

/* Takes `members`, which are NULL with a code. */
static void end_change(struct visit *v, int code, json_t *members)
{
	struct request *r = request_of(v);

	if (code) {
		request_fail(r, code);
		return;
	}
	json_object_update_new(r->doc, members);
	request_answer(r);
}

/* ---- load ---- */

static void on_submitted(struct visit *v, int code, const void *reply)
{
	const struct submit_job_reply *job = reply;

	request_of(v)->back = "/";
	end_change(v, code,
		   code ? NULL
			: json_pack("{s:o}", "id", text_json_number(job->id)));
}

static void load_path(struct visit *v, int code,
		      const struct files_found *found)
{
	if (take_path(v, code, found))
		visit_run(v,
			  client_load(&(struct client_load){ .path = v->path }),
			  on_submitted);
}

void route_load(struct request *r)
{
	find_path(r, load_path);
}

/* ---- free ---- */

static void on_freed(struct visit *v, int code, const void *reply)
{
	const struct free_reply *freed = reply;

	end_change(v, code,
		   code ? NULL
			: json_pack("{s:o, s:o}", "files",
				    text_json_number(freed->files), "bytes",
				    text_json_number(freed->bytes)));
}

static void free_path(struct visit *v, int code,
		      const struct files_found *found)
{
	const char *force = request_word(request_of(v), "force");

	if (take_path(v, code, found))
		visit_run(v,
			  client_free_cached(
				  v->path, force && strcmp(force, "true") == 0),
			  on_freed);
}

void route_free(struct request *r)
{
	find_path(r, free_path);
}

/* ---- pin and unpin ---- */

static void on_rule(struct visit *v, int code, const void *reply)
{
	const schema_bytes_array nobody = { NULL, 0 };
	const struct set_rule_reply *said = reply;

	end_change(v, code,
		   code ? NULL
			: json_pack("{s:o}", "rules",
				    rules_json(&said->rules, &nobody)));
}

static void pin_path(struct visit *v, int code, const struct files_found *found)
{
	struct client_rule rule = { .given = GIVEN_PIN,
				    .rules.pinned =
					    strcmp(v->operation, "pin") == 0 };

	if (!take_path(v, code, found))
		return;
	rule.path = v->path;
	visit_run(v, client_set_rule(&rule), on_rule);
}

void route_pin(struct request *r)
{
	find_path(r, pin_path);
}

/* ---- persist ---- */

static void on_persisted(struct visit *v, int code, const void *reply)
{
	const struct persist_reply *left = reply;

	end_change(v, code,
		   code ? NULL
			: json_pack("{s:b, s:o, s:o, s:o}", "done", left->done,
				    "entries", text_json_number(left->entries),
				    "bytes", text_json_number(left->bytes),
				    "error", TEXT_JSON(left->why)));
}

static void on_stat(struct visit *v, int code, const void *reply)
{
	const struct stat_reply *stat = reply;

	if (!code && !stat->mount_path.len && !S_ISDIR(stat->attr.mode))
		code = err_set(&v->err, -ENODEV,
			       "%s lies in no mount, so no storage can have "
			       "it: move it into one",
			       v->path);
	if (code)
		request_fail(request_of(v), code);
	else
		visit_run(v,
			  client_persist((struct client_at){ 1, v->path }, true,
					 0),
			  on_persisted);
}

static void persist_path(struct visit *v, int code,
			 const struct files_found *found)
{
	if (take_path(v, code, found))
		visit_run(v, client_stat(v->path, false), on_stat);
}

void route_persist(struct request *r)
{
	find_path(r, persist_path);
}

/* ---- cancel ---- */

static void on_cancelled(struct visit *v, int code,
			 const void *reply ATTR_UNUSED)
{
	end_change(v, code, code ? NULL : json_object());
}

void route_cancel(struct request *r)
{
	uint64_t id = 0;

	if (!request_number(r, "id", INT64_MAX, &id))
		return;
	if (!id) {
		request_refuse(r, 400, "want the id of a job");
		return;
	}
	r->back = "/";
	json_object_set_new(r->doc, "id", text_json_number(id));
	visit_run(&r->visit, client_cancel_job(id), on_cancelled);
}
