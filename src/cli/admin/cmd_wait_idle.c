/*
 * `admin waitIdle` waits until the leader and the live workers have no
 * background work.
 *
 * It asks them all in rounds (wire/background.h).  After a round that finds
 * them idle, it has each worker send a heartbeat, which updates the metrics.
 * It returns when they are idle again, and have started nothing in between.
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/resource.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/text.h"
#include "runtime/loop/timeout.h"

#define DEFAULT_TIMEOUT "1m"
#define ANSWER_MS       timeout_scaled(3000)
/* The command makes at most 2,000 calls a second. */
#define PAUSE_MS(workers) (10 + (workers) / 2)
#define LINES_MAX         20

/* The result of one round.  Its objects have a key for each such process. */
struct round {
	json_t *busy;     /* objects with the amount of each kind of work */
	json_t *failed;   /* messages */
	json_t *older;    /* an array of the workers that lack the call */
	uint64_t version; /* the sum of all processes' versions */
	uint32_t *workers;
	size_t n_workers;
};

struct asked_worker {
	struct round *round;
	char name[sizeof("worker:4294967295")];
};

static void round_close(struct round *r)
{
	json_decref(r->busy);
	json_decref(r->failed);
	json_decref(r->older);
	free(r->workers);
}

static void round_add(struct round *r, const char *process,
		      schema_named_number_array busy, uint64_t version)
{
	json_t *kinds = busy.n ? json_object() : NULL;

	r->version += version;
	for (size_t i = 0; i < busy.n; i++) {
		char *name = mem_strn(busy.at[i].name.ptr, busy.at[i].name.len);

		json_object_set_new(kinds, name,
				    busy.at[i].value
					    ? text_json_number(busy.at[i].value)
					    : json_null());
		free(name);
	}
	if (kinds)
		json_object_set_new(r->busy, process, kinds);
}

static int on_leader_work(void *arg, const void *reply)
{
	const struct leader_work_reply *work = reply;
	struct round *r = arg;

	round_add(r, "master", work->busy, work->version);
	r->n_workers = work->live_workers.n;
	r->workers = mem_array(r->n_workers + 1, sizeof(*r->workers));
	for (size_t i = 0; i < r->n_workers; i++)
		r->workers[i] = work->live_workers.at[i];
	return 0;
}

static void on_worker_work(void *arg, const void *reply)
{
	const struct worker_work_reply *work = reply;
	const struct asked_worker *a = arg;

	round_add(a->round, a->name, work->busy, work->version);
}

static void round_ask_workers(struct cli *cli, struct round *r, bool heartbeat)
{
	const size_t n = r->n_workers;
	struct cli_parallel *calls = mem_array(n + 1, sizeof(*calls));
	struct asked_worker *asked = mem_array(n + 1, sizeof(*asked));

	for (size_t i = 0; i < n; i++) {
		asked[i].round = r;
		snprintf(asked[i].name, sizeof(asked[i].name),
			 "worker:%" PRIu32, r->workers[i]);
		calls[i].operation =
			client_worker_work(r->workers[i], heartbeat);
		calls[i].arg = &asked[i];
	}
	cli_call_parallel(cli, calls, n, on_worker_work);
	for (size_t i = 0; i < n; i++)
		if (calls[i].code == -EOPNOTSUPP)
			json_array_append_new(r->older,
					      json_string(asked[i].name));
		else if (calls[i].code)
			json_object_set_new(
				r->failed, asked[i].name,
				TEXT_JSON(text_str(calls[i].err.msg)));
	free(asked);
	free(calls);
}

/* Returns the leader's error.  The caller closes `r` in any case. */
static int round_run(struct cli *cli, struct round *r, bool heartbeat)
{
	int rv;

	*r = (struct round){ .busy = json_object(),
			     .failed = json_object(),
			     .older = json_array() };
	rv = cli_call(cli, client_leader_work(), on_leader_work, r);
	if (rv)
		json_object_set_new(r->failed, "master",
				    TEXT_JSON(text_str(cli->err.msg)));
	else
		round_ask_workers(cli, r, heartbeat);
	return rv;
}

static bool round_is_idle(const struct round *r)
{
	return !json_object_size(r->busy) && !json_object_size(r->failed);
}

static void print_kinds(FILE *out, const char *process, json_t *kinds)
{
	const char *name, *separator = ":";
	json_t *amount;

	fputs(process, out);
	json_object_foreach(kinds, name, amount)
	{
		fprintf(out, "%s %s", separator, TEXT_PATH(name));
		if (json_is_integer(amount))
			fprintf(out, " (%lld)",
				(long long)json_integer_value(amount));
		separator = ",";
	}
	fputc('\n', out);
}

static void round_print(FILE *out, const struct round *r)
{
	const char *process;
	size_t i, lines = 0;
	json_t *value;

	json_object_foreach(r->failed, process, value) if (lines++ < LINES_MAX)
		fprintf(out, "%s: no answer: %s\n", process,
			TEXT_PATH(json_string_value(value)));
	json_object_foreach(r->busy, process, value) if (lines++ < LINES_MAX)
		print_kinds(out, process, value);
	json_array_foreach (r->older, i, value)
		if (lines++ < LINES_MAX)
			fprintf(out,
				"%s: not checked, because it runs an older "
				"release\n",
				json_string_value(value));
	if (lines > LINES_MAX)
		fprintf(out, "and %zu more workers, which --json lists\n",
			lines - LINES_MAX);
}

/* Leaves the last round in `r`.  Returns 1 if the cluster is idle, 0 after the
 * timeout, or the error of a leader that has never answered. */
static int wait_idle(struct cli *cli, uint64_t timeout_ms, struct round *r)
{
	int rv = round_run(cli, r, false);
	bool has_flushed = false, flush;
	uint64_t began_ms, flushed_version = 0;

	if (rv)
		return rv;
	began_ms = loop_now_ms(cli->loop);
	for (;;) {
		flush = round_is_idle(r);
		if (flush && has_flushed && r->version == flushed_version)
			return 1;
		if (cli->quit ||
		    loop_now_ms(cli->loop) - began_ms >= timeout_ms)
			return 0;
		if (flush) {
			has_flushed = true;
			flushed_version = r->version;
		}
		cli_wait(cli, PAUSE_MS(r->n_workers));
		round_close(r);
		(void)round_run(cli, r, flush);
	}
}

static int print_result(struct cli *cli, const struct round *r, bool is_idle,
			const char *timeout)
{
	if (cli->json)
		cli_print_json(cli, json_pack("{sb sO sO sO}", "idle", is_idle,
					      "busy", r->busy, "unreachable",
					      r->failed, "older", r->older));
	else
		round_print(cli->out, r);
	if (is_idle)
		return json_array_size(r->older) ? CLI_PARTLY : CLI_DONE;
	return cli_fail(cli,
			"the cluster is not idle after %s%s: stop its readers, "
			"or raise --timeout",
			timeout,
			round_is_idle(r) ? ", because new work keeps starting"
					 : "");
}

/* Each worker takes a connection. */
static void raise_file_limit(void)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0) {
		files.rlim_cur = files.rlim_max;
		(void)setrlimit(RLIMIT_NOFILE, &files);
	}
}

int cmd_wait_idle(struct cli *cli, int, char **)
{
	const char *timeout = cli_flag_value(cli, 't');
	uint64_t timeout_ms;
	struct round r;
	int rv;

	if (!timeout)
		timeout = DEFAULT_TIMEOUT;
	if (text_parse_time(timeout, &timeout_ms) || !timeout_ms)
		return cli_misuse(cli,
				  "--timeout %s: expected a positive time, "
				  "such as 10s or 2m",
				  timeout);
	cli->wait_ms = timeout_ms < ANSWER_MS ? timeout_ms : ANSWER_MS;
	raise_file_limit();
	rv = wait_idle(cli, timeout_ms, &r);
	if (rv < 0)
		rv = cli_failed(cli);
	else
		rv = print_result(cli, &r, rv, timeout);
	round_close(&r);
	return rv;
}
