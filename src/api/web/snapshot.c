/*
 * Collects the snapshot of the cluster's status that the web UI shows.  There
 * are three rounds, and the calls within a round run in parallel:
 *
 * 1. Get the cluster report, the masters and the mounts from the leader.
 * 2. Get the counters, the status report and the busiest files from each live
 *    worker, the counters from each master, and the reads of each mount.
 * 3. Have the leader resolve the IDs of the busiest files to paths.
 *
 * A process that does not respond in time is listed in "missing", and the
 * snapshot is completed without it.  The collection fails only if the leader's
 * report is unavailable.  The result then has only the verdict on the cluster's
 * health (leaderless.h).
 *
 * Runs on the event loop thread.
 */
#include "api/web/snapshot.h"

#include <stdlib.h>
#include <string.h>

#include "api/web/leaderless.h"
#include "api/web/timed_call.h"
#include "api/web/totals.h"
#include "runtime/system/clock.h"
#include "show/cluster.h"
#include "show/health.h"
#include "show/mount_reads.h"

#define FRESH_MS        2000
#define FRESH_WORKER_MS 3
#define BUSIEST_MS      60000
#define BUSIEST         10
/* A new leader may delay its report for longer than one call waits. */
#define RETRIES 2

struct snapshot_waiter {
	struct snapshot_waiter *next;
	struct web_request *request;
	web_snapshot_fn done;
};

/* A master or a worker, during one collection. */
struct snapshot_member {
	struct cluster_snapshot *snapshot;
	char *name;
	json_t *json; /* its object in the result */
	bool counted, missing;
	struct sample_numbers counts;
};

struct cluster_snapshot {
	struct api *api;
	json_t *result;   /* the latest snapshot, or the one being built */
	struct err err;   /* set if the leader's report is unavailable */
	json_t *masters;  /* of the last collection that had them */
	unsigned retries; /* of the first round */
	uint64_t fresh_until_ms;
	struct snapshot_waiter *waiters; /* non-NULL while a collection runs */

	unsigned in_flight;
	void (*next_round)(struct cluster_snapshot *s);
	struct snapshot_member *members;
	size_t n_members;
	struct heat busiest[BUSIEST]; /* sorted by opens, descending */
	size_t n_busiest;

	/* The members of the previous collection, and the times of both
	 * collections, for computing rates. */
	struct snapshot_member *before;
	size_t n_before;
	uint64_t queried_ms, before_ms;
};

struct cluster_snapshot *web_snapshot_new(struct api *api)
{
	struct cluster_snapshot *s = mem_alloc(sizeof(*s));

	s->api = api;
	return s;
}

static void snapshot_call(struct cluster_snapshot *s, struct call_target target,
			  struct client_operation operation, timed_call_fn done,
			  void *arg)
{
	s->in_flight++;
	timed_call(s->api, target, operation, done, arg);
}

static void snapshot_call_done(struct cluster_snapshot *s)
{
	if (--s->in_flight == 0)
		s->next_round(s);
}

static void note_missing(struct cluster_snapshot *s, const char *process,
			 const struct err *err)
{
	web_add_missing(json_object_get(s->result, "missing"), process,
			err->msg);
}

static void snapshot_deliver(struct cluster_snapshot *s, struct web_request *r,
			     web_snapshot_fn done)
{
	if (s->err.code)
		r->base.err = s->err;
	done(r, s->err.code ? NULL : s->result);
}

static void snapshot_end(struct cluster_snapshot *s)
{
	struct snapshot_waiter *w = s->waiters, *next;

	s->waiters = NULL;
	s->retries = 0;
	s->fresh_until_ms =
		loop_now_ms(s->api->loop) + FRESH_MS +
		FRESH_WORKER_MS *
			json_array_size(json_object_get(s->result, "workers"));
	for (; w; w = next) {
		next = w->next;
		snapshot_deliver(s, w->request, w->done);
	}
}

/* ---- the third round ---- */

static void on_paths(void *arg, int code, const void *reply,
		     const struct err *err)
{
	const struct paths_reply *r = reply;
	struct cluster_snapshot *s = arg;
	json_t *all = json_object_get(s->result, "busiest");
	size_t i;

	if (code)
		note_missing(s, "master", err);
	for (i = 0; !code && i < r->paths.n && i < s->n_busiest; i++)
		if (r->paths.at[i].len)
			json_array_append_new(
				all,
				json_pack(
					"{s:o, s:o}", "path",
					TEXT_JSON(r->paths.at[i]), "opens",
					text_json_number(s->busiest[i].opens)));
	snapshot_end(s);
}

/* Returns a member's previous counters, or NULL.  The order of members is
 * stable, so the search starts at the same index. */
static const struct sample_numbers *previous_counts(
	const struct cluster_snapshot *s, size_t at)
{
	const struct snapshot_member *m;
	size_t i;

	for (i = 0; i < s->n_before; i++) {
		m = &s->before[(at + i) % s->n_before];
		if (strcmp(m->name, s->members[at].name) == 0)
			return m->counted ? &m->counts : NULL;
	}
	return NULL;
}

static void compute_totals(struct cluster_snapshot *s)
{
	const struct config *config = s->api->env->config;
	struct sample_numbers none = { { 0 } }, total = none, recent = none;
	json_t *rates = json_null();
	size_t i;

	for (i = 0; i < s->n_members; i++) {
		if (!s->members[i].counted)
			continue;
		counts_add(&total, &none, &s->members[i].counts);
		counts_add(&recent, previous_counts(s, i),
			   &s->members[i].counts);
	}
	if (s->n_before)
		rates = totals_rates(&recent, s->queried_ms - s->before_ms,
				     config);
	json_object_set_new(
		s->result, "cache",
		totals_cache(json_object_get(s->result, "workers"), &total));
	json_object_set_new(s->result, "total", totals_counts(&total, config));
	json_object_set_new(s->result, "recent", rates);
	json_object_set_new(s->result, "prices", totals_prices(config));

	for (i = 0; i < s->n_before; i++)
		free(s->before[i].name);
	free(s->before);
	s->before = s->members;
	s->n_before = s->n_members;
	s->before_ms = s->queried_ms;
}

static void fetch_paths(struct cluster_snapshot *s)
{
	uint64_t ids[BUSIEST];
	size_t i;

	compute_totals(s);
	for (i = 0; i < s->n_busiest; i++)
		ids[i] = s->busiest[i].id;
	if (s->n_busiest)
		timed_call(s->api, (struct call_target){ 0 },
			   client_paths(ids, s->n_busiest), on_paths, s);
	else
		snapshot_end(s);
}

/* ---- the second round ---- */

static void member_call_done(struct snapshot_member *m, int code,
			     const struct err *err)
{
	if (code && !m->missing) {
		m->missing = true;
		json_object_set_new(m->json, "silent", json_true());
		note_missing(m->snapshot, m->name, err);
	}
	snapshot_call_done(m->snapshot);
}

static void on_metrics(void *arg, int code, const void *reply,
		       const struct err *err)
{
	struct snapshot_member *m = arg;

	m->counted = !code;
	if (!code)
		counts_read(&m->counts, reply);
	member_call_done(m, code, err);
}

/* Keeps only the warnings from a worker's report.  The rest would take
 * megabytes for a thousand workers. */
static void on_worker(void *arg, int code, const void *reply,
		      const struct err *err)
{
	const struct worker_report_reply *r = reply;
	struct snapshot_member *m = arg;
	json_t *all = json_object_get(m->snapshot->result, "warnings");
	char *text;
	size_t i;

	for (i = 0; !code && i < r->warnings.n; i++) {
		text = mem_printf("%s: %.*s", m->name,
				  (int)r->warnings.at[i].len,
				  r->warnings.at[i].ptr);
		json_array_append_new(all, text_json(text, strlen(text)));
		free(text);
	}
	member_call_done(m, code, err);
}

/* Ties are broken by ID, so that the order is stable across snapshots. */
static bool is_busier(struct heat a, struct heat b)
{
	return a.opens != b.opens ? a.opens > b.opens : a.id < b.id;
}

/* Each block of a large file has its own home worker, so several workers may
 * report the same file.  The highest count wins. */
static void add_busy(struct cluster_snapshot *s, struct heat h)
{
	size_t i = 0;

	while (i < s->n_busiest && s->busiest[i].id != h.id)
		i++;
	if (i == BUSIEST)
		i--;
	if (i == s->n_busiest)
		s->n_busiest++;
	else if (!is_busier(h, s->busiest[i]))
		return;
	for (; i > 0 && is_busier(h, s->busiest[i - 1]); i--)
		s->busiest[i] = s->busiest[i - 1];
	s->busiest[i] = h;
}

static void on_busiest(void *arg, int code, const void *reply,
		       const struct err *err)
{
	const struct busiest_reply *r = reply;
	struct snapshot_member *m = arg;
	size_t i;

	for (i = 0; !code && i < r->files.n; i++)
		add_busy(m->snapshot, r->files.at[i]);
	member_call_done(m, code, err);
}

/* Mounts may have changed since the first round, so they are matched by path.
 */
static void on_mount_reads(void *arg, int code, const void *reply,
			   const struct err *)
{
	const struct activity_reply *r = reply;
	struct cluster_snapshot *s = arg;
	json_t *by_path = json_object(), *mount, *path, *reads;
	size_t i;

	for (i = 0; !code && i < r->mounts.n; i++) {
		path = TEXT_JSON(r->mounts.at[i].path);
		json_object_set_new(by_path, json_string_value(path),
				    mount_reads_json(&r->mounts.at[i]));
		json_decref(path);
	}
	json_array_foreach (json_object_get(s->result, "mounts"), i, mount) {
		path = json_object_get(mount, "path");
		reads = json_object_get(by_path, json_string_value(path));
		json_object_set(mount, "reads", reads ? reads : json_null());
	}
	json_decref(by_path);
	snapshot_call_done(s);
}

/* Takes ownership of `name`. */
static struct snapshot_member *query_member(struct cluster_snapshot *s,
					    json_t *json, char *name,
					    struct call_target target)
{
	struct snapshot_member *m = &s->members[s->n_members++];

	*m = (struct snapshot_member){ .snapshot = s,
				       .name = name,
				       .json = json };
	snapshot_call(s, target, client_metrics(), on_metrics, m);
	return m;
}

static void query_worker(struct cluster_snapshot *s, json_t *worker,
			 json_int_t now_ms)
{
	const struct call_target target = {
		.worker = (uint32_t)json_integer_value(
			json_object_get(worker, "id"))
	};
	const json_int_t last_ms = json_integer_value(
		json_object_get(worker, "last_heartbeat_ms"));
	struct snapshot_member *m;

	json_object_set_new(worker, "heard_ms",
			    !last_ms ? json_null()
				     : json_integer(now_ms > last_ms
							    ? now_ms - last_ms
							    : 0));
	json_object_set_new(worker, "silent", json_false());
	if (!json_is_true(json_object_get(worker, "live")))
		return;
	m = query_member(s, worker, mem_printf("worker:%u", target.worker),
			 target);
	snapshot_call(s, target, client_worker_report(target.worker), on_worker,
		      m);
	snapshot_call(s, target,
		      client_busiest(target.worker, BUSIEST_MS, BUSIEST),
		      on_busiest, m);
}

/* The only master of a cluster may have no network address. */
static void query_master(struct cluster_snapshot *s, json_t *master)
{
	const char *address =
		json_string_value(json_object_get(master, "address"));

	json_object_set_new(master, "silent", json_false());
	if (address[0])
		query_member(s, master, mem_printf("master:%s", address),
			     (struct call_target){ .address = address });
	else
		query_member(s, master, mem_str("master"),
			     (struct call_target){ 0 });
}

static void snapshot_begin(struct cluster_snapshot *s);

static void on_leaderless(void *arg, json_t *health, bool has_leader)
{
	struct cluster_snapshot *s = arg;

	if (has_leader && s->retries++ < RETRIES) {
		snapshot_begin(s);
		return;
	}
	json_object_set(s->result, "health", health);
	snapshot_end(s);
}

static void query_members(struct cluster_snapshot *s)
{
	json_t *masters = json_object_get(s->result, "masters");
	json_t *workers = json_object_get(s->result, "workers"), *one;
	json_int_t now_ms;
	size_t i;

	if (json_array_size(masters)) {
		json_decref(s->masters);
		s->masters = json_incref(masters);
	}
	if (s->err.code) {
		leaderless_ask(s->api, s->masters, s->err.msg, on_leaderless,
			       s);
		return;
	}
	now_ms = (json_int_t)clock_wall_ms();
	json_object_set_new(s->result, "time_ms", json_integer(now_ms));
	s->queried_ms = loop_now_ms(s->api->loop);
	s->members = mem_array(json_array_size(masters) +
				       json_array_size(workers) + 1,
			       sizeof(*s->members));
	s->n_members = s->n_busiest = 0;
	s->next_round = fetch_paths;
	s->in_flight = 1;
	snapshot_call(s, (struct call_target){ 0 }, client_mount_reads(),
		      on_mount_reads, s);
	json_array_foreach (masters, i, one)
		query_master(s, one);
	json_array_foreach (workers, i, one)
		query_worker(s, one, now_ms);
	snapshot_call_done(s);
}

/* ---- the first round ---- */

static void on_report(void *arg, int code, const void *reply,
		      const struct err *err)
{
	struct cluster_snapshot *s = arg;

	if (code)
		err_set(&s->err, code, "master: %s", err->msg);
	else
		json_object_update_new(s->result, report_json(reply));
	snapshot_call_done(s);
}

static void on_quorum(void *arg, int code, const void *reply,
		      const struct err *err)
{
	struct cluster_snapshot *s = arg;

	if (code)
		note_missing(s, "master", err);
	else
		json_object_set_new(s->result, "masters", masters_json(reply));
	snapshot_call_done(s);
}

static void on_mounts(void *arg, int code, const void *reply,
		      const struct err *err)
{
	const struct mounts_reply *r = reply;
	struct cluster_snapshot *s = arg;
	size_t i;

	if (code)
		note_missing(s, "master", err);
	for (i = 0; !code && i < r->mounts.n; i++)
		json_array_append_new(json_object_get(s->result, "mounts"),
				      mount_json(&r->mounts.at[i]));
	snapshot_call_done(s);
}

static void snapshot_begin(struct cluster_snapshot *s)
{
	const struct call_target leader = { 0 };

	json_decref(s->result);
	s->result = json_pack("{s:[], s:[], s:[], s:[]}", "missing", "masters",
			      "mounts", "busiest");
	s->err = (struct err){ 0 };
	s->next_round = query_members;
	snapshot_call(s, leader, client_report(), on_report, s);
	snapshot_call(s, leader, client_quorum(), on_quorum, s);
	snapshot_call(s, leader, client_mounts(), on_mounts, s);
}

json_t *web_snapshot_health(const struct cluster_snapshot *s)
{
	return json_object_get(s->result, "health");
}

void web_snapshot_get(struct web_request *r, web_snapshot_fn done)
{
	struct cluster_snapshot *s = r->web->snapshot;
	struct snapshot_waiter *w;

	if (!s->waiters && loop_now_ms(s->api->loop) < s->fresh_until_ms) {
		snapshot_deliver(s, r, done);
		return;
	}
	w = api_request_own(&r->base, mem_alloc(sizeof(*w)));
	*w = (struct snapshot_waiter){ s->waiters, r, done };
	s->waiters = w;
	if (!w->next)
		snapshot_begin(s);
}
