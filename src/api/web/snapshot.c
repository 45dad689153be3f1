/*
 * Collects the cluster snapshot that the web UI shows.  There are three rounds,
 * and the calls within a round run in parallel:
 *
 * 1. Get the cluster report, the masters and the mounts from the leader.
 * 2. Get the counters, the report and the busiest files from each live worker,
 *    and the counters from each master.
 * 3. Have the leader resolve the IDs of the busiest files to paths.
 *
 * A process that does not respond in time is listed in "missing", and the
 * snapshot is completed without it.  The collection fails only if the leader's
 * report is unavailable.
 *
 * Runs on the event loop thread.
 */
#include "api/web/snapshot.h"

#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "api/web/timed_call.h"
#include "api/web/totals.h"
#include "show/cluster.h"

#define FRESH_MS        2000
#define FRESH_WORKER_MS 3
#define BUSIEST_MS      60000
#define BUSIEST         10

struct waiter {
	struct waiter *next;
	struct web_request *request;
	survey_fn done;
};

/* A master or a worker, during one collection. */
struct member {
	struct survey *survey;
	char *name;
	json_t *json; /* its object in the result */
	bool counted, missing;
	struct sample_numbers counts;
};

struct survey {
	struct api *api;
	json_t *result; /* the latest snapshot, or the one being built */
	struct err err; /* set if the leader's report is unavailable */
	uint64_t fresh_until_ms;
	struct waiter *waiters; /* non-NULL while a collection runs */

	unsigned awaited;
	void (*next_round)(struct survey *s);
	struct member *members;
	size_t n_members;
	struct heat busiest[BUSIEST]; /* sorted by opens, descending */
	size_t n_busiest;

	/* The members of the previous collection, and the times of both
	 * collections, for computing rates. */
	struct member *before;
	size_t n_before;
	uint64_t asked_ms, before_ms;
};

struct survey *survey_new(struct api *api)
{
	struct survey *s = mem_alloc(sizeof(*s));

	s->api = api;
	return s;
}

static void survey_ask(struct survey *s, struct whom whom,
		       struct client_operation operation, ask_fn done,
		       void *arg)
{
	s->awaited++;
	ask(s->api, whom, operation, done, arg);
}

static void survey_answered(struct survey *s)
{
	if (--s->awaited == 0)
		s->next_round(s);
}

static void note_missing(struct survey *s, const char *process,
			 const struct err *err)
{
	web_add_missing(json_object_get(s->result, "missing"), process,
			err->msg);
}

static void survey_tell(struct survey *s, struct web_request *r, survey_fn done)
{
	if (s->err.code)
		r->base.err = s->err;
	done(r, s->err.code ? NULL : s->result);
}

static void survey_end(struct survey *s)
{
	struct waiter *w = s->waiters, *next;

	s->waiters = NULL;
	s->fresh_until_ms =
		loop_now_ms(s->api->loop) + FRESH_MS +
		FRESH_WORKER_MS *
			json_array_size(json_object_get(s->result, "workers"));
	for (; w; w = next) {
		next = w->next;
		survey_tell(s, w->request, w->done);
	}
}

/* ---- the third round ---- */

static void on_paths(void *arg, int code, const void *reply,
		     const struct err *err)
{
	const struct paths_reply *r = reply;
	struct survey *s = arg;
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
	survey_end(s);
}

/* Returns a member's previous counters, or NULL.  The order of members is
 * stable, so the search starts at the same index. */
static const struct sample_numbers *counted_before(const struct survey *s,
						   size_t at)
{
	const struct member *m;
	size_t i;

	for (i = 0; i < s->n_before; i++) {
		m = &s->before[(at + i) % s->n_before];
		if (strcmp(m->name, s->members[at].name) == 0)
			return m->counted ? &m->counts : NULL;
	}
	return NULL;
}

static void add_up(struct survey *s)
{
	const struct config *config = s->api->env->config;
	struct sample_numbers none = { { 0 } }, total = none, recent = none;
	json_t *lately = json_null();
	size_t i;

	for (i = 0; i < s->n_members; i++) {
		if (!s->members[i].counted)
			continue;
		counts_add(&total, &none, &s->members[i].counts);
		counts_add(&recent, counted_before(s, i),
			   &s->members[i].counts);
	}
	if (s->n_before)
		lately = totals_rates(&recent, s->asked_ms - s->before_ms,
				      config);
	json_object_set_new(
		s->result, "cache",
		totals_cache(json_object_get(s->result, "workers"), &total));
	json_object_set_new(s->result, "total", totals_counts(&total, config));
	json_object_set_new(s->result, "recent", lately);
	json_object_set_new(s->result, "prices", totals_prices(config));

	for (i = 0; i < s->n_before; i++)
		free(s->before[i].name);
	free(s->before);
	s->before = s->members;
	s->n_before = s->n_members;
	s->before_ms = s->asked_ms;
}

static void ask_paths(struct survey *s)
{
	uint64_t ids[BUSIEST];
	size_t i;

	add_up(s);
	for (i = 0; i < s->n_busiest; i++)
		ids[i] = s->busiest[i].id;
	if (s->n_busiest)
		ask(s->api, (struct whom){ 0 }, client_paths(ids, s->n_busiest),
		    on_paths, s);
	else
		survey_end(s);
}

/* ---- the second round ---- */

static void member_answered(struct member *m, int code, const struct err *err)
{
	if (code && !m->missing) {
		m->missing = true;
		json_object_set_new(m->json, "silent", json_true());
		note_missing(m->survey, m->name, err);
	}
	survey_answered(m->survey);
}

static void on_metrics(void *arg, int code, const void *reply,
		       const struct err *err)
{
	struct member *m = arg;

	m->counted = !code;
	if (!code)
		counts_read(&m->counts, reply);
	member_answered(m, code, err);
}

/* Keeps only the warnings from a worker's report.  The rest would take
 * megabytes for a thousand workers. */
static void on_worker(void *arg, int code, const void *reply,
		      const struct err *err)
{
	const struct worker_report_reply *r = reply;
	struct member *m = arg;
	json_t *all = json_object_get(m->survey->result, "warnings");
	char *text;
	size_t i;

	for (i = 0; !code && i < r->warnings.n; i++) {
		text = mem_printf("%s: %.*s", m->name,
				  (int)r->warnings.at[i].len,
				  r->warnings.at[i].ptr);
		json_array_append_new(all, text_json(text, strlen(text)));
		free(text);
	}
	member_answered(m, code, err);
}

/* Ties are broken by ID, so that the order is stable across snapshots. */
static bool is_busier(struct heat a, struct heat b)
{
	return a.opens != b.opens ? a.opens > b.opens : a.id < b.id;
}

/* Each block of a large file has its own home worker, so several workers may
 * report the same file.  The highest count wins. */
static void add_busy(struct survey *s, struct heat h)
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
	struct member *m = arg;
	size_t i;

	for (i = 0; !code && i < r->files.n; i++)
		add_busy(m->survey, r->files.at[i]);
	member_answered(m, code, err);
}

/* Takes ownership of `name`. */
static struct member *ask_member(struct survey *s, json_t *json, char *name,
				 struct whom whom)
{
	struct member *m = &s->members[s->n_members++];

	*m = (struct member){ .survey = s, .name = name, .json = json };
	survey_ask(s, whom, client_metrics(), on_metrics, m);
	return m;
}

static void ask_worker(struct survey *s, json_t *worker, json_int_t now_ms)
{
	const struct whom whom = { .worker = (uint32_t)json_integer_value(
					   json_object_get(worker, "id")) };
	const json_int_t ago = now_ms - json_integer_value(json_object_get(
						worker, "last_heartbeat_ms"));
	struct member *m;

	json_object_set_new(worker, "heard_ms",
			    json_integer(ago > 0 ? ago : 0));
	json_object_set_new(worker, "silent", json_false());
	if (!json_is_true(json_object_get(worker, "live")))
		return;
	m = ask_member(s, worker, mem_printf("worker:%u", whom.worker), whom);
	survey_ask(s, whom, client_worker_report(whom.worker), on_worker, m);
	survey_ask(s, whom, client_busiest(whom.worker, BUSIEST_MS, BUSIEST),
		   on_busiest, m);
}

/* The only master of a cluster may have no network address. */
static void ask_master(struct survey *s, json_t *master)
{
	const char *address =
		json_string_value(json_object_get(master, "address"));

	json_object_set_new(master, "silent", json_false());
	if (address[0])
		ask_member(s, master, mem_printf("master:%s", address),
			   (struct whom){ .address = address });
	else
		ask_member(s, master, mem_str("master"), (struct whom){ 0 });
}

static void ask_members(struct survey *s)
{
	json_t *masters = json_object_get(s->result, "masters");
	json_t *workers = json_object_get(s->result, "workers"), *one;
	struct timespec now;
	json_int_t now_ms;
	size_t i;

	if (s->err.code) {
		survey_end(s);
		return;
	}
	clock_gettime(CLOCK_REALTIME, &now);
	now_ms = (json_int_t)now.tv_sec * 1000 + now.tv_nsec / 1000000;
	json_object_set_new(s->result, "time_ms", json_integer(now_ms));
	s->asked_ms = loop_now_ms(s->api->loop);
	s->members = mem_array(json_array_size(masters) +
				       json_array_size(workers) + 1,
			       sizeof(*s->members));
	s->n_members = s->n_busiest = 0;
	s->next_round = ask_paths;
	s->awaited = 1;
	json_array_foreach (masters, i, one)
		ask_master(s, one);
	json_array_foreach (workers, i, one)
		ask_worker(s, one, now_ms);
	survey_answered(s);
}

/* ---- the first round ---- */

static void on_report(void *arg, int code, const void *reply,
		      const struct err *err)
{
	struct survey *s = arg;

	if (code)
		err_set(&s->err, code, "master: %s", err->msg);
	else
		json_object_update_new(s->result, report_json(reply));
	survey_answered(s);
}

static void on_quorum(void *arg, int code, const void *reply,
		      const struct err *err)
{
	struct survey *s = arg;

	if (code)
		note_missing(s, "master", err);
	else
		json_object_set_new(s->result, "masters", masters_json(reply));
	survey_answered(s);
}

static void on_mounts(void *arg, int code, const void *reply,
		      const struct err *err)
{
	const struct mounts_reply *r = reply;
	struct survey *s = arg;
	size_t i;

	if (code)
		note_missing(s, "master", err);
	for (i = 0; !code && i < r->mounts.n; i++)
		json_array_append_new(json_object_get(s->result, "mounts"),
				      mount_json(&r->mounts.at[i]));
	survey_answered(s);
}

static void survey_begin(struct survey *s)
{
	const struct whom leader = { 0 };

	json_decref(s->result);
	s->result = json_pack("{s:[], s:[], s:[], s:[]}", "missing", "masters",
			      "mounts", "busiest");
	s->err = (struct err){ 0 };
	s->next_round = ask_members;
	survey_ask(s, leader, client_report(), on_report, s);
	survey_ask(s, leader, client_quorum(), on_quorum, s);
	survey_ask(s, leader, client_mounts(), on_mounts, s);
}

void survey_get(struct web_request *r, survey_fn done)
{
	struct survey *s = r->web->survey;
	struct waiter *w;

	if (!s->waiters && loop_now_ms(s->api->loop) < s->fresh_until_ms) {
		survey_tell(s, r, done);
		return;
	}
	w = api_request_own(&r->base, mem_alloc(sizeof(*w)));
	*w = (struct waiter){ s->waiters, r, done };
	s->waiters = w;
	if (!w->next)
		survey_begin(s);
}
