/* `admin scrub` has workers compare what they have cached with its checksums,
 * or tells how far they are. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/process.h"
#include "cli/text.h"
#include "runtime/loop/timeout.h"

#define WAIT_MS timeout_scaled(3000) /* for one that does not answer */

struct asked {
	struct cli *cli;
	const struct process *p;
	json_t *json;
};

static json_t *json_state(const struct scrub_reply *r)
{
	json_t *o = json_object();

	json_object_set_new(o, "running", json_boolean(r->running > 0));
	json_object_set_new(o, "passes", text_json_number(r->passes));
	json_object_set_new(o, "files", text_json_number(r->files));
	json_object_set_new(o, "bytes", text_json_number(r->bytes));
	json_object_set_new(o, "bytes_left", text_json_number(r->to_do));
	json_object_set_new(o, "damaged", text_json_number(r->damaged));
	return o;
}

static void on_state(void *arg, const void *reply)
{
	const struct scrub_reply *r = reply;
	const struct asked *a = arg;
	char bytes[32], left[32];

	if (a->json) {
		json_object_set_new(a->json, a->p->name, json_state(r));
		return;
	}
	text_size(bytes, sizeof(bytes), r->bytes);
	text_size(left, sizeof(left), r->to_do);
	fprintf(a->cli->out,
		"%s: %s, %llu files and %s compared, %s left, %llu damaged\n",
		a->p->name,
		r->running  ? "running"
		: r->passes ? "idle"
			    : "not run since the start",
		(unsigned long long)r->files, bytes, left,
		(unsigned long long)r->damaged);
}

static int ask_workers(struct cli *cli, const char *target, bool start,
		       uint64_t rate)
{
	json_t *json = cli->json ? json_object() : NULL;
	struct cli_parallel *calls;
	struct asked *asked;
	struct processes all;
	size_t i, failed = 0;

	if (processes_find(cli, target, &all)) {
		json_decref(json);
		return cli_failed(cli);
	}
	calls = mem_array(all.n, sizeof(*calls));
	asked = mem_array(all.n, sizeof(*asked));
	for (i = 0; i < all.n; i++) {
		asked[i] = (struct asked){ cli, &all.at[i], json };
		calls[i].operation =
			client_scrub(all.at[i].worker, start, rate);
		calls[i].arg = &asked[i];
	}
	cli_call_parallel(cli, calls, all.n, on_state);
	for (i = 0; i < all.n; i++) {
		if (!calls[i].code)
			continue;
		failed++;
		cli->err = calls[i].err;
		cli_failed_at(cli, all.at[i].name);
	}
	free(asked);
	free(calls);
	processes_free(&all);
	if (json && failed < i)
		cli_print_json(cli, json);
	else
		json_decref(json);
	return !failed ? CLI_DONE : failed < i ? CLI_PARTLY : CLI_FAILED;
}

int cmd_scrub(struct cli *cli, int argc, char **argv)
{
	const char *target = cli_flag_value(cli, 't');
	const char *rate = cli_flag_value(cli, 'r');
	const bool start = argc && strcmp(argv[0], "start") == 0;
	uint64_t bytes = 0; /* a second */

	if (argc && !start && strcmp(argv[0], "status") != 0)
		return cli_misuse(cli, "expected start or status, not \"%s\"",
				  argv[0]);
	if (target && strncmp(target, "worker", strlen("worker")) != 0)
		return cli_misuse(cli, "--target must be worker or worker:ID");
	if (rate && !start)
		return cli_misuse(cli, "--rate can only be used with start");
	if (rate && (text_parse_size(rate, &bytes) || !bytes))
		return cli_misuse(cli,
				  "--rate %s: expected a positive number of "
				  "bytes per second, such as 100M",
				  rate);
	cli->wait_ms = WAIT_MS;
	return ask_workers(cli, target ? target : "worker", start, bytes);
}
