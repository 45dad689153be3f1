/* Implements `fs syncMetadata`.  It submits a job that compares a directory
 * tree with its storage, waits for the job, and prints how many entries are
 * new, changed or gone. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "cli/cli.h"
#include "cli/jobs.h"
#include "cli/terminal.h"
#include "cli/text.h"

#define POLL_MS 200
#define LINE_MS 5000 /* between lines of --progress without a terminal */

struct sync_command {
	struct cli *cli;
	const char *path;
	struct jobs_seen seen;
	struct job_found_reply found;
	bool forgotten; /* `found` was lost in a change of leader */
};

static int on_found(void *arg, const void *reply)
{
	*(struct job_found_reply *)arg = *(const struct job_found_reply *)reply;
	return 0;
}

static int poll_job(struct sync_command *s)
{
	int rv = jobs_look(s->cli, &s->seen);

	if (rv)
		return rv;
	rv = cli_call(s->cli, client_job_found(s->seen.id), on_found,
		      &s->found);
	s->forgotten = rv == -ENOENT;
	return s->forgotten ? 0 : rv;
}

static void print_progress(const struct sync_command *s, unsigned columns)
{
	FILE *f = s->cli->errors;
	char line[256];

	snprintf(line, sizeof(line),
		 "%llu files, %llu requests, %llu new, %llu changed, %llu gone",
		 (unsigned long long)s->seen.files,
		 (unsigned long long)s->found.requests,
		 (unsigned long long)s->found.new,
		 (unsigned long long)s->found.changed,
		 (unsigned long long)s->found.gone);
	if (columns)
		fprintf(f, "\r\033[K%.*s", (int)columns - 1, line);
	else
		fprintf(f, "%s\n", line);
	fflush(f);
}

static int watch(struct sync_command *s)
{
	const bool shown = cli_flag(s->cli, 'p');
	const unsigned columns = terminal_columns(s->cli->errors);
	uint64_t now = 0, printed_ms = 0, start = loop_now_ms(s->cli->loop);
	int rv;

	while (!(rv = poll_job(s)) && s->seen.running) {
		if (shown &&
		    (columns || !printed_ms || now - printed_ms >= LINE_MS)) {
			print_progress(s, columns);
			printed_ms = now + 1;
		}
		now = loop_now_ms(s->cli->loop) - start;
		cli_wait(s->cli, now < POLL_MS ? 10 : POLL_MS);
	}
	if (shown && columns)
		fputs("\r\033[K", s->cli->errors);
	return rv;
}

static int print_result(const struct sync_command *s)
{
	const uint64_t ms = s->seen.ended_ms - s->seen.started_ms;
	const struct job_found_reply *f = &s->found;

	if (s->cli->json)
		return cli_print_json(
			s->cli,
			json_pack("{s:o, s:I, s:I, s:I, s:I, s:I, s:I}", "path",
				  text_json(s->path, strlen(s->path)), "files",
				  (json_int_t)s->seen.files, "requests",
				  (json_int_t)f->requests, "new",
				  (json_int_t)f->new, "changed",
				  (json_int_t)f->changed, "gone",
				  (json_int_t)f->gone, "ms", (json_int_t)ms));
	fprintf(s->cli->out, "%s: %llu files in %.1f s", TEXT_PATH(s->path),
		(unsigned long long)s->seen.files, (double)ms / 1e3);
	if (!s->forgotten)
		fprintf(s->cli->out,
			" by %llu requests: %llu new, %llu changed, %llu "
			"gone",
			(unsigned long long)f->requests,
			(unsigned long long)f->new,
			(unsigned long long)f->changed,
			(unsigned long long)f->gone);
	fputc('\n', s->cli->out);
	return CLI_DONE;
}

int cmd_sync_metadata(struct cli *cli, int, char **argv)
{
	struct sync_command s = { .cli = cli };
	char *path;
	int rv = cli_path(cli, argv[0], &path);

	if (rv)
		return rv;
	s.path = path;
	rv = jobs_submit(cli, client_load_metadata(path, true), &s.seen.id);
	if (!rv)
		rv = watch(&s);
	if (rv)
		rv = cli_failed_at(cli, path);
	else if (strcmp(jobs_state(&s.seen), "done") != 0)
		rv = jobs_finish(cli, path, &s.seen);
	else
		rv = print_result(&s);
	free(path);
	return rv;
}
