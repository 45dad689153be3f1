#include "cli/jobs.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "cli/terminal.h"
#include "cli/text.h"

/* How often a job is asked for, the longer it takes the more seldom, and how
 * often a line says so when nobody is at a terminal. */
#define POLL_MIN_MS 10
#define POLL_MAX_MS 200
#define LINE_MS     5000

static bool same_text(const schema_str *s, const char *word)
{
	return s->len == strlen(word) && memcmp(s->ptr, word, s->len) == 0;
}

const char *jobs_state(const struct jobs_seen *seen)
{
	return seen->running      ? "running"
	       : seen->cancelled  ? "cancelled"
	       : seen->unfinished ? "failed"
				  : "done";
}

static bool is_ours(const struct jobs_seen *seen, uint64_t id)
{
	size_t i;

	for (i = 0; i < seen->n; i++)
		if (seen->ids[i] == id)
			return true;
	return false;
}

static void add(struct jobs_seen *seen, const struct job_info *j)
{
	if (!seen->found || j->started_ms < seen->started_ms)
		seen->started_ms = j->started_ms;
	if (j->ended_ms > seen->ended_ms)
		seen->ended_ms = j->ended_ms;
	seen->found++;
	seen->running += same_text(&j->state, "running");
	seen->cancelled += same_text(&j->state, "cancelled");
	seen->unfinished += same_text(&j->state, "failed");
	seen->files_done += j->files_done;
	seen->files += j->files;
	seen->bytes_done += j->bytes_done;
	seen->bytes += j->bytes;
	seen->failed += j->failed;
	seen->verify |= j->verify;
	seen->verifying |= j->verifying;
	seen->bandwidth = j->load.bandwidth;
	if (!seen->room && j->room) {
		seen->room = j->room;
		seen->takes = j->bytes * (j->load.copies ? j->load.copies : 1);
	}
	if (!seen->error[0])
		snprintf(seen->error, sizeof(seen->error), "%.*s",
			 (int)j->error.len, j->error.ptr);
}

static int on_jobs(void *arg, const void *reply)
{
	const struct jobs_reply *r = reply;
	struct jobs_seen *seen = arg;
	size_t i;

	for (i = 0; i < r->jobs.n; i++)
		if (is_ours(seen, r->jobs.at[i].id))
			add(seen, &r->jobs.at[i]);
	return 0;
}

int jobs_look(struct cli *cli, struct jobs_seen *seen)
{
	int rv;

	*seen = (struct jobs_seen){ .ids = seen->ids, .n = seen->n };
	rv = cli_call(cli, client_jobs(seen->n == 1 ? seen->ids[0] : 0),
		      on_jobs, seen);
	if (!rv && seen->found < seen->n)
		rv = err_set(&cli->err, -ENOENT,
			     "%zu of %zu jobs are not known any more",
			     seen->n - seen->found, seen->n);
	return rv;
}

static void print_progress(struct cli *cli, const struct jobs_seen *s,
			   uint64_t took_ms, unsigned columns)
{
	const uint64_t rate = took_ms ? s->bytes_done * 1000 / took_ms : 0;
	const unsigned percent =
		s->bytes ? (unsigned)(s->bytes_done * 100 / s->bytes) : 0;
	char done[32], all[32], per_s[32], line[256];

	text_size(done, sizeof(done), s->bytes_done);
	text_size(all, sizeof(all), s->bytes);
	text_size(per_s, sizeof(per_s), rate);
	snprintf(
		line, sizeof(line),
		"%3u%% %llu/%llu files, %s of %s, %s/s, ETA %llu s%s", percent,
		(unsigned long long)s->files_done, (unsigned long long)s->files,
		done, all, per_s,
		(unsigned long long)(rate && s->bytes > s->bytes_done
					     ? (s->bytes - s->bytes_done) / rate
					     : 0),
		s->verifying && s->verify ? ", verifying" : "");
	if (columns) /* a line that is wrapped could not be erased */
		fprintf(cli->errors, "\r\033[K%.*s", (int)columns - 1, line);
	else
		fprintf(cli->errors, "%s\n", line);
	fflush(cli->errors);
}

/* Once, before the first file is there. */
static void warn_of_room(struct cli *cli, const struct jobs_seen *s,
			 unsigned columns)
{
	char takes[32], room[32];

	text_size(takes, sizeof(takes), s->takes);
	text_size(room, sizeof(room), s->room);
	if (columns)
		fputs("\r\033[K", cli->errors);
	cli_warn(cli,
		 "the files take %s, and the workers have room for %s: what "
		 "does not fit is left out",
		 takes, room);
	fflush(cli->errors);
}

/* What Ctrl-C prints; made before, as a signal's handler cannot. */
static char on_interrupt[256];

static void interrupted(int number)
{
	if (write(STDERR_FILENO, on_interrupt, strlen(on_interrupt)) < 0)
		_exit(CLI_FAILED);
	signal(number, SIG_DFL);
	raise(number);
}

static void catch_interrupt(const struct cli *cli, const struct jobs_seen *seen,
			    unsigned columns)
{
	snprintf(on_interrupt, sizeof(on_interrupt),
		 "%sacached %s %s: job %llu%s on in the cluster%s\n",
		 columns ? "\r\033[K" : "", cli->group, cli->command->name,
		 (unsigned long long)seen->ids[0],
		 seen->n > 1 ? " and those after it go" : " goes",
		 cli->command->run == cmd_load
			 ? "; the same command with --progress tells how far "
			   "it is, with --stop it ends it"
			 : "");
	if (signal(SIGINT, interrupted) == SIG_IGN) /* by who started us */
		signal(SIGINT, SIG_IGN);
}

/* A part of the time that has passed, or of what is left at the rate so far if
 * that is less: the command returns soon after the job has ended. */
static uint64_t next_look_ms(const struct jobs_seen *s, uint64_t took_ms)
{
	uint64_t ms = took_ms;

	if (s->files_done > s->files / 2 && s->files_done <= s->files)
		ms = took_ms * (s->files - s->files_done) / s->files_done;
	ms /= 4;
	return ms < POLL_MIN_MS   ? POLL_MIN_MS
	       : ms > POLL_MAX_MS ? POLL_MAX_MS
				  : ms;
}

int jobs_watch(struct cli *cli, struct jobs_seen *seen)
{
	const unsigned columns = terminal_columns(cli->errors);
	uint64_t start, said = 0, now, wait;
	bool warned = false;
	int rv;

	catch_interrupt(cli, seen, columns);
	if (columns)
		setvbuf(cli->errors, NULL, _IOFBF, 512);
	for (start = loop_now_ms(cli->loop);; cli_wait(cli, wait)) {
		rv = jobs_look(cli, seen);
		now = loop_now_ms(cli->loop) - start;
		if (rv || !seen->running)
			break;
		if (seen->room && !warned)
			warn_of_room(cli, seen, columns);
		warned |= seen->room > 0;
		if (columns || now - said >= LINE_MS) {
			print_progress(cli, seen, now, columns);
			said = now;
		}
		wait = next_look_ms(seen, now);
	}
	if (columns) {
		fputs("\r\033[K", cli->errors);
		fflush(cli->errors); /* before standard output */
	}
	signal(SIGINT, SIG_DFL);
	return rv;
}

json_t *jobs_json(const struct jobs_seen *s)
{
	json_t *o = json_pack(
		"{s:I, s:s, s:I, s:I, s:I, s:I, s:I, s:b, s:o}", "id",
		(json_int_t)s->ids[0], "state", jobs_state(s), "files_done",
		(json_int_t)s->files_done, "files", (json_int_t)s->files,
		"bytes_done", (json_int_t)s->bytes_done, "bytes",
		(json_int_t)s->bytes, "failed", (json_int_t)s->failed, "verify",
		s->verify, "error", text_json(s->error, strlen(s->error)));

	if (s->n > 1)
		json_object_set_new(o, "jobs", json_integer((json_int_t)s->n));
	return o;
}

static int on_submitted(void *arg, const void *reply)
{
	const struct submit_job_reply *r = reply;

	*(uint64_t *)arg = r->id;
	return 0;
}

int jobs_submit(struct cli *cli, struct client_operation operation,
		uint64_t *id)
{
	return cli_call(cli, operation, on_submitted, id);
}

/* What jobs that have ended come to. */
static int status_of(const struct jobs_seen *s)
{
	if (strcmp(jobs_state(s), "done") == 0 && s->failed == 0)
		return CLI_DONE;
	return s->files_done && !s->cancelled ? CLI_PARTLY : CLI_FAILED;
}

int jobs_finish(struct cli *cli, const char *path, const struct jobs_seen *s)
{
	const int status = status_of(s);
	char done[32];

	if (status != CLI_DONE)
		cli_fail(cli, "%s: job %llu %s, %llu left out%s%s", path,
			 (unsigned long long)s->ids[0], jobs_state(s),
			 (unsigned long long)s->failed, s->error[0] ? ": " : "",
			 s->error);
	if (cli->json) {
		cli_print_json(cli, jobs_json(s));
	} else {
		text_size(done, sizeof(done), s->bytes_done);
		fprintf(cli->out, "%s: %llu of %llu files, %s%s\n",
			TEXT_PATH(path), (unsigned long long)s->files_done,
			(unsigned long long)s->files, done,
			s->verify ? ", verified" : "");
	}
	return status;
}
