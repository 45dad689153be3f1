#include "cli/jobs.h"

#include <errno.h>
#include <signal.h>
#include <string.h>
#include <unistd.h>

#include "cli/progress.h"
#include "cli/text.h"

/* How often a job is asked for, the longer it takes the more seldom. */
#define POLL_MIN_MS 10
#define POLL_MAX_MS 200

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

static struct jobs_seen seen_of(const struct job_info *j)
{
	struct jobs_seen seen = {
		.id = j->id,
		.running = same_text(&j->state, "running"),
		.cancelled = same_text(&j->state, "cancelled"),
		.unfinished = same_text(&j->state, "failed"),
		.files_done = j->files_done,
		.files = j->files,
		.bytes_done = j->bytes_done,
		.bytes = j->bytes,
		.failed = j->failed,
		.started_ms = j->started_ms,
		.ended_ms = j->ended_ms,
		.verify = j->verify,
		.verifying = j->verifying,
		.persisting = j->verifying && !same_text(&j->kind, "load"),
		.bandwidth = j->load.bandwidth,
		.room = j->room,
		.unmoved = j->unmoved,
	};

	if (j->room)
		seen.takes = j->bytes * (j->load.copies ? j->load.copies : 1);
	snprintf(seen.error, sizeof(seen.error), "%.*s", (int)j->error.len,
		 j->error.ptr);
	return seen;
}

struct job_search {
	struct jobs_seen *seen;
	bool found;
};

static int on_jobs(void *arg, const void *reply)
{
	const struct jobs_reply *r = reply;
	struct job_search *s = arg;

	for (size_t i = 0; i < r->jobs.n && !s->found; i++) {
		s->found = r->jobs.at[i].id == s->seen->id;
		if (s->found)
			*s->seen = seen_of(&r->jobs.at[i]);
	}
	return 0;
}

int jobs_look(struct cli *cli, struct jobs_seen *seen)
{
	struct job_search s = { .seen = seen };
	int rv;

	*seen = (struct jobs_seen){ .id = seen->id };
	rv = cli_call(cli, client_jobs(seen->id), on_jobs, &s);
	if (!rv && !s.found)
		rv = err_set(&cli->err, -ENOENT,
			     "job %llu is no longer known to the master",
			     (unsigned long long)seen->id);
	return rv;
}

/* Once, before the first file is there. */
static void warn_of_room(struct cli *cli, const struct jobs_seen *s)
{
	char takes[32], room[32];

	text_size(takes, sizeof(takes), s->takes);
	text_size(room, sizeof(room), s->room);
	cli_warn(cli,
		 "the files need %s, but the workers have space for only %s: "
		 "files that do not fit will be skipped",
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
		 "%sacached %s %s: job %llu continues in the background%s\n",
		 columns ? "\r\033[K" : "", cli->group, cli->command->name,
		 (unsigned long long)seen->id,
		 cli->command->run == cmd_load
			 ? "; repeat the command with --progress to check on "
			   "it, or with --stop to cancel it"
			 : "; use `acached fs getCmdStatus` to check on it, "
			   "and add --stop to cancel it");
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

static void show_progress(struct progress *p, const struct jobs_seen *s)
{
	const struct progress_count count = { s->files_done, s->files,
					      s->bytes_done, s->bytes };
	char size[32];

	text_size(size, sizeof(size), s->unmoved);
	if (s->unmoved)
		progress_print(p,
			       "waiting for rebalancing to make room: %s left",
			       size);
	else
		progress_count(p, &count,
			       s->persisting               ? ", persisting"
			       : s->verifying && s->verify ? ", verifying"
							   : "");
}

int jobs_watch(struct cli *cli, struct jobs_seen *seen)
{
	struct progress p;
	bool warned = false;
	int rv;

	progress_init(&p, cli);
	catch_interrupt(cli, seen, p.columns);
	while (!(rv = jobs_look(cli, seen)) && seen->running) {
		if (seen->room && !warned) {
			progress_clear(&p);
			warn_of_room(cli, seen);
			warned = true;
		}
		show_progress(&p, seen);
		cli_wait(cli, next_look_ms(seen, progress_took_ms(&p)));
	}
	progress_clear(&p);
	signal(SIGINT, SIG_DFL);
	return rv;
}

json_t *jobs_json(const struct jobs_seen *s)
{
	return json_pack(
		"{s:I, s:s, s:I, s:I, s:I, s:I, s:I, s:b, s:o}", "id",
		(json_int_t)s->id, "state", jobs_state(s), "files_done",
		(json_int_t)s->files_done, "files", (json_int_t)s->files,
		"bytes_done", (json_int_t)s->bytes_done, "bytes",
		(json_int_t)s->bytes, "failed", (json_int_t)s->failed, "verify",
		s->verify, "error", text_json(s->error, strlen(s->error)));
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
		cli_fail(cli, "%s%sjob %llu %s, %llu skipped%s%s",
			 cli->file ? "" : path, cli->file ? "" : ": ",
			 (unsigned long long)s->id, jobs_state(s),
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
