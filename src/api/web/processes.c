/*
 * Serves the JSON document "processes" of the web UI (the log and configuration
 * of one process), and changes log levels.
 *
 * The selectable processes are the masters and live workers in the cluster
 * snapshot, plus those reachable only through a socket in the local state
 * directory: the fuse processes and this process.  A request selects one by
 * name, so it can never make the server connect to an arbitrary address.  If no
 * master responds, the local processes are still offered, because that is when
 * their logs are needed most.
 *
 * Runs on the event loop thread, except for read_node().
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "api/web/snapshot.h"
#include "api/web/timed_call.h"
#include "codec/text.h"
#include "launch/node.h"

#define LINES_DEFAULT 200
#define LINES_MAX     10000

/* State of the lookup of the process that a request names. */
struct process_lookup {
	struct web_request *request;
	const char *name;
	void (*selected)(struct process_lookup *c);
	struct task task;
	struct local_node node;
	json_t *names;
	bool found;
	struct call_target target;
	unsigned in_flight;
	bool missing;
};

/* ---- listing and selecting processes ---- */

static void add_candidate(struct process_lookup *c, const char *name,
			  struct call_target target)
{
	json_array_append_new(c->names, text_json(name, strlen(name)));
	if (c->found || (c->name && strcmp(name, c->name) != 0))
		return;
	c->name = name;
	c->found = true;
	c->target = target;
}

static void add_cluster_candidates(struct process_lookup *c,
				   const json_t *snapshot)
{
	const json_t *masters = json_object_get(snapshot, "masters");
	struct api_request *req = &c->request->base;
	struct call_target target;
	json_t *one;
	size_t i;

	add_candidate(c, "master", (struct call_target){ 0 });
	json_array_foreach (masters, i, one) {
		if (json_array_size(masters) == 1)
			break;
		target = (struct call_target){
			.address = api_request_printf(
				req, "%s",
				json_string_value(
					json_object_get(one, "address")))
		};
		add_candidate(
			c, api_request_printf(req, "master:%s", target.address),
			target);
	}
	json_array_foreach (json_object_get(snapshot, "workers"), i, one) {
		target = (struct call_target){
			.worker = (uint32_t)json_integer_value(
				json_object_get(one, "id"))
		};
		if (json_is_true(json_object_get(one, "live")))
			add_candidate(c,
				      api_request_printf(req, "worker:%u",
							 target.worker),
				      target);
	}
}

static void add_local_candidate(struct process_lookup *c, const char *name,
				const char *folder)
{
	add_candidate(c, name,
		      (struct call_target){ .address = api_request_printf(
						    &c->request->base,
						    "unix:%s/sock", folder) });
}

static void on_snapshot(struct web_request *r, json_t *result)
{
	struct process_lookup *c = r->lookup;
	const struct node_role *role;

	c->names = json_array();
	if (result)
		add_cluster_candidates(c, result);
	add_local_candidate(c, "api", r->web->api->env->dir);
	for (role = c->node.roles; role < c->node.roles + c->node.n; role++) {
		if (role->runs && role->mountpoint)
			add_local_candidate(
				c,
				api_request_printf(&r->base, "fuse:%s",
						   role->mountpoint),
				role->folder);
		else if (role->runs && !result &&
			 strcmp(role->name, "worker") == 0)
			add_local_candidate(c, "worker", role->folder);
		else if (role->runs && !result &&
			 strcmp(role->name, "master") == 0)
			add_local_candidate(c, "master", role->folder);
	}
	node_close(&c->node);
	if (!r->route->confirm)
		json_object_set(r->doc, "processes", c->names);
	json_decref(c->names);
	if (!c->found) {
		web_refuse(r, result ? 404 : 503, "%s: %s", c->name,
			   result ? "no such process"
				  : "cannot locate the process because no "
				    "master responds");
		return;
	}
	r->base.err = (struct err){ 0 };
	json_object_set_new(r->doc, "process",
			    text_json(c->name, strlen(c->name)));
	c->selected(c);
}

/* Runs in the thread pool.  Processes whose state is unreadable are omitted. */
static ssize_t read_node(struct task *t)
{
	struct process_lookup *c = container_of(t, struct process_lookup, task);
	struct err err = { 0 };

	return node_read(&c->node, c->request->web->api->env->state_dir, &err);
}

static void on_node(struct task *t)
{
	web_snapshot_get(container_of(t, struct process_lookup, task)->request,
			 on_snapshot);
}

static void select_process(struct web_request *r,
			   void (*selected)(struct process_lookup *c))
{
	struct process_lookup *c =
		api_request_own(&r->base, mem_alloc(sizeof(*c)));
	struct api *api = r->web->api;

	r->lookup = c;
	c->request = r;
	c->name = web_parameter(r, "process");
	c->selected = selected;
	workpool_submit(api->pool, api->loop, &c->task, read_node, on_node);
}

/* ---- fetching the log and the configuration ---- */

static json_t *levels_json(const struct log_level_reply *r)
{
	json_t *o = json_object();
	const struct named_text *t;
	char *name;

	for (t = r->levels.at; t < r->levels.at + r->levels.n; t++) {
		name = mem_strn(t->name.ptr, t->name.len);
		text_json_put(o, name[0] ? name : "all", TEXT_JSON(t->text));
		free(name);
	}
	return o;
}

/* A process of another release may have keys that this one does not know. */
static json_t *settings_json(const struct settings_reply *r)
{
	json_t *all = json_object(), *o;
	const struct config_doc *d;
	const struct key_setting *s;
	char *name;

	for (s = r->settings.at; s < r->settings.at + r->settings.n; s++) {
		name = mem_strn(s->name.ptr, s->name.len);
		o = json_pack("{s:o, s:o}", "value", TEXT_JSON(s->value),
			      "from", TEXT_JSON(s->from));
		for (d = config_docs; d < config_docs + CONFIG_N_KEYS; d++)
			if (strcmp(d->name, name) == 0)
				json_object_update_new(
					o,
					json_pack("{s:s, s:s, s:s}", "default",
						  d->dflt, "accepts",
						  d->accepts, "help", d->help));
		text_json_put(all, name, o);
		free(name);
	}
	return all;
}

/* Takes ownership of `value`.  NULL reports the process as unresponsive. */
static void put_part(struct process_lookup *c, const char *key, json_t *value,
		     const struct err *err)
{
	json_t *doc = c->request->doc;

	if (value)
		json_object_set_new(doc, key, value);
	else if (!c->missing)
		web_add_missing(json_object_get(doc, "missing"), c->name,
				err->msg);
	c->missing |= !value;
	if (--c->in_flight == 0)
		web_respond(c->request);
}

static void on_levels(void *arg, int code, const void *reply,
		      const struct err *err)
{
	put_part(arg, "levels", code ? NULL : levels_json(reply), err);
}

static void on_lines(void *arg, int code, const void *reply,
		     const struct err *err)
{
	const struct log_lines_reply *r = reply;

	put_part(arg, "log", code ? NULL : text_json_strings(&r->lines), err);
}

static void on_settings(void *arg, int code, const void *reply,
			const struct err *err)
{
	put_part(arg, "configuration", code ? NULL : settings_json(reply), err);
}

static void query_process(struct process_lookup *c)
{
	struct web_request *r = c->request;
	uint64_t lines = LINES_DEFAULT;

	if (!web_number_parameter(r, "lines", LINES_MAX, &lines))
		return;
	json_object_update_new(r->doc,
			       json_pack("{s:[], s:{}, s:[], s:{}}", "missing",
					 "levels", "log", "configuration"));
	c->in_flight = 3;
	timed_call(r->web->api, c->target, client_log_level(NULL, NULL),
		   on_levels, c);
	timed_call(r->web->api, c->target, client_log_lines((uint32_t)lines),
		   on_lines, c);
	timed_call(r->web->api, c->target, client_settings(), on_settings, c);
}

void route_processes(struct web_request *r)
{
	select_process(r, query_process);
}

/* ---- setting the log level ---- */

static void on_level_set(void *arg, int code, const void *reply,
			 const struct err *err)
{
	const struct process_lookup *c = arg;
	struct web_request *r = c->request;

	if (code) {
		err_set(&r->base.err, code, "%s: %s", c->name, err->msg);
		web_fail(r, code);
		return;
	}
	json_object_set_new(r->doc, "levels", levels_json(reply));
	web_respond(r);
}

static void set_level(struct process_lookup *c)
{
	struct web_request *r = c->request;
	struct text back = { 0 };

	text_add(&back, "/processes?process=");
	text_encode(&back, c->name, strlen(c->name), true);
	r->back = api_request_own(&r->base, back.at);
	timed_call(r->web->api, c->target,
		   client_log_level(web_parameter(r, "module"),
				    web_parameter(r, "level")),
		   on_level_set, c);
}

void route_log_level(struct web_request *r)
{
	if (web_parameter(r, "process") && web_parameter(r, "level"))
		select_process(r, set_level);
	else
		web_refuse(r, 400,
			   "the parameters \"process\" and \"level\" are "
			   "required");
}
