/* `fs load` fills the workers' caches with a path, or with all paths in a file;
 * it also tells how far an earlier load is, and stops it. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/fs/load_list.h"
#include "cli/fs/load_options.h"
#include "cli/fs/via_mountpoint.h"
#include "cli/jobs.h"
#include "cli/text.h"
#include "runtime/system/clock.h"

/* What is to be loaded: a path, or a list of them. */
struct load {
	struct cli *cli;
	char *name;             /* the path, or the file with the list */
	bool is_list;           /* from a file, or the matches of a wildcard */
	bool detach;            /* do not wait for the job */
	struct load_list *list; /* NULL unless `is_list` */
	struct load_options how;
	uint64_t id; /* of the job, or 0 */
	struct job_found_reply found;
};

static void load_close(struct load *l)
{
	l->cli->file = NULL;
	l->cli->line = 0;
	load_list_free(l->list);
	load_options_free(&l->how);
	free(l->name);
}

/* Submitting. */

static bool is_running_load(const struct job_info *j)
{
	return j->kind.len == 4 && memcmp(j->kind.ptr, "load", 4) == 0 &&
	       j->state.len == 7 && memcmp(j->state.ptr, "running", 7) == 0;
}

static bool is_within(const char *path, const char *top)
{
	const size_t len = strcmp(top, "/") == 0 ? 0 : strlen(top);

	return strncmp(path, top, len) == 0 && (!path[len] || path[len] == '/');
}

/* Names the first load that runs at, above or below the path. */
static int warn_of_overlap(void *arg, const void *reply)
{
	const struct jobs_reply *r = reply;
	const struct load *l = arg;
	const struct job_info *j;
	bool found = false;
	char *path;
	size_t i;

	for (i = 0; i < r->jobs.n && !found; i++) {
		j = &r->jobs.at[i];
		path = mem_strn(j->path.ptr, j->path.len);
		found = is_running_load(j) && j->id < l->id &&
			(is_within(path, l->name) || is_within(l->name, path));
		if (found)
			cli_warn(l->cli,
				 "job %llu is already loading %s; both jobs "
				 "continue, each with its own options",
				 (unsigned long long)j->id, path);
		free(path);
	}
	return 0;
}

/* `cli->refresh` has synchronized the paths already. */
static bool load_syncs(const struct cli *cli)
{
	return !cli_flag(cli, 'i') && !cli_flag(cli, OPT_NO_SYNC) &&
	       !cli->refresh;
}

/* Unless the command detaches, this waits for the job and fills `seen`. */
static int run_job(struct load *l, struct jobs_seen *seen)
{
	const struct client_load load = {
		.path = l->name,
		.verify = cli_flag(l->cli, 'v'),
		.sync = load_syncs(l->cli),
		.how = l->how,
	};
	int rv;

	if (l->is_list) {
		rv = l->cli->pattern ? 0 : load_list_read(l->list);
		if (!rv)
			rv = load_list_submit(l->list, load, &l->id);
		if (rv)
			return rv;
	} else {
		rv = jobs_submit(l->cli, client_load(&load), &l->id);
		if (!rv)
			rv = cli_call(l->cli, client_jobs(0), warn_of_overlap,
				      l);
	}
	*seen = (struct jobs_seen){ .id = l->id };
	if (!rv && !l->detach)
		rv = jobs_watch(l->cli, seen);
	return rv ? cli_failed_at(l->cli, l->name) : 0;
}

static int on_found(void *arg, const void *reply)
{
	const struct job_found_reply *r = reply;
	struct load *l = arg;

	l->found = *r;
	if (r->warning.len)
		cli_warn(l->cli,
			 "a listing failed, so the load has used the known "
			 "files, which may be outdated: %s",
			 TEXT_SHOWN(r->warning));
	return 0;
}

/* The numbers are not known if another leader has ended a job.  Zeros
 * would mislead after a failure. */
static void print_found(struct load *l, bool failed)
{
	if (cli_call(l->cli, client_job_found(l->id), on_found, l))
		return;
	if (l->found.new || l->found.changed || l->found.gone ||
	    (l->found.requests && !failed))
		fprintf(l->cli->errors,
			"%s: %llu new, %llu changed, %llu gone in the "
			"storage\n",
			TEXT_PATH(l->name), (unsigned long long)l->found.new,
			(unsigned long long)l->found.changed,
			(unsigned long long)l->found.gone);
}

static int load_finish(struct load *l, const struct jobs_seen *seen)
{
	if (load_syncs(l->cli))
		print_found(l, seen->failed > 0);
	if (cli_flag(l->cli, 'i'))
		l->cli->line = load_list_find_line(l->list, seen->error);
	l->cli->file = l->cli->line ? l->name : NULL;
	return jobs_finish(l->cli, l->name, seen);
}

static int submit(struct load *l)
{
	struct jobs_seen seen;
	int rv = load_options_read(l->cli, &l->how);

	if (!rv)
		rv = run_job(l, &seen);
	if (rv)
		return rv;
	if (!l->detach)
		return load_finish(l, &seen);
	if (l->cli->json)
		return cli_print_json(
			l->cli, json_pack("{s:I}", "id", (json_int_t)l->id));
	if (cli_flag(l->cli, OPT_ASYNC))
		fprintf(l->cli->out,
			"Submitted distLoad job successfully, jobControlId = "
			"%llu\n",
			(unsigned long long)l->id);
	else
		fprintf(l->cli->out,
			"Load '%s' is successfully submitted. JobId: %llu\n",
			TEXT_PATH(l->name), (unsigned long long)l->id);
	return CLI_DONE;
}

/* Finding jobs by their name. */

static bool is_named(const struct job_info *j, const char *name)
{
	return j->kind.len == 4 && memcmp(j->kind.ptr, "load", 4) == 0 &&
	       j->path.len == strlen(name) &&
	       memcmp(j->path.ptr, name, j->path.len) == 0;
}

/* Finds the newest job. */
static int on_jobs(void *arg, const void *reply)
{
	const struct jobs_reply *r = reply;
	struct load *l = arg;
	char *name =
		l->is_list ? load_list_job_name(l->name) : mem_str(l->name);

	for (size_t i = 0; i < r->jobs.n; i++)
		if (is_named(&r->jobs.at[i], name))
			l->id = r->jobs.at[i].id;
	free(name);
	return 0;
}

/* Progress, in the words of Alluxio. */

static const char *old_state(const struct jobs_seen *s)
{
	const char *state = jobs_state(s);

	if (strcmp(state, "running") == 0)
		return s->verifying ? "VERIFYING" : "RUNNING";
	return strcmp(state, "done") == 0     ? "SUCCEEDED"
	       : strcmp(state, "failed") == 0 ? "FAILED"
					      : "STOPPED";
}

/* Bytes a second; 0: it took too short to tell. */
static uint64_t throughput(const struct jobs_seen *s)
{
	const uint64_t end = s->running ? clock_wall_ms() : s->ended_ms;

	return end > s->started_ms + 1000
		       ? s->bytes_done * 1000 / (end - s->started_ms)
		       : 0;
}

static double failure_rate(const struct jobs_seen *s)
{
	const uint64_t all = s->files_done + s->failed;

	return all ? 100.0 * (double)s->failed / (double)all : 0;
}

static void print_progress(const struct load *l, const struct jobs_seen *s)
{
	const bool failed = strcmp(jobs_state(s), "failed") == 0;
	char done[32], all[32], rate[32], limit[32], unmoved[32];
	FILE *out = l->cli->out;

	text_size(done, sizeof(done), s->bytes_done);
	text_size(all, sizeof(all), s->bytes);
	text_size(rate, sizeof(rate), throughput(s));
	snprintf(limit, sizeof(limit), "%llu",
		 (unsigned long long)s->bandwidth);
	fprintf(out,
		"Progress for loading path '%s':\n"
		"\tSettings:\tbandwidth: %s\tverify: %s\n"
		"\tJob State: %s%s%s%s\n"
		"\tFiles Processed: %llu\n"
		"\tBytes Loaded: %s%s%s\n",
		TEXT_PATH(l->name), s->bandwidth ? limit : "unlimited",
		s->verify ? "true" : "false", old_state(s), failed ? " (" : "",
		failed ? TEXT_PATH(s->error) : "", failed ? ")" : "",
		(unsigned long long)s->files_done, done,
		s->bytes ? " out of " : "", s->bytes ? all : "");
	text_size(unmoved, sizeof(unmoved), s->unmoved);
	if (s->unmoved)
		fprintf(out,
			"\tWaiting for rebalancing to make room: %s left\n",
			unmoved);
	if (throughput(s))
		fprintf(out, "\tThroughput: %s/s\n", rate);
	fprintf(out,
		"\tBlock load failure rate: %.2f%%\n"
		"\tFiles Failed: %llu\n\n",
		failure_rate(s), (unsigned long long)s->failed);
}

/* --format JSON: as Alluxio, whose names they are. */
static void print_old_json(const struct load *l, const struct jobs_seen *s)
{
	json_t *o = json_pack(
		"{s:b, s:s, s:b, s:I, s:I, s:I, s:f, s:I}", "mVerbose",
		cli_flag(l->cli, OPT_VERBOSE) > 0, "mJobState", old_state(s),
		"mVerificationEnabled", s->verify, "mProcessedFileCount",
		(json_int_t)s->files_done, "mLoadedByteCount",
		(json_int_t)s->bytes_done, "mTotalByteCount",
		(json_int_t)s->bytes, "mFailurePercentage", failure_rate(s),
		"mFailedFileCount", (json_int_t)s->failed);

	fprintf(l->cli->out, "Progress for loading path '%s':\n",
		TEXT_PATH(l->name));
	json_dumpf(o, l->cli->out, JSON_COMPACT | JSON_REAL_PRECISION(4));
	fputc('\n', l->cli->out);
	json_decref(o);
}

static int progress(struct load *l)
{
	const int format = cli_choice(l->cli, OPT_FORMAT);
	struct jobs_seen seen;
	int rv;

	if (format == CLI_NO_SUCH_CHOICE)
		return CLI_USAGE;
	rv = cli_call(l->cli, client_jobs(0), on_jobs, l);
	if (!rv && !l->id)
		return cli_fail(l->cli, "Cannot find load job for path %s",
				l->name);
	seen = (struct jobs_seen){ .id = l->id };
	if (!rv)
		rv = jobs_look(l->cli, &seen);
	if (rv)
		return cli_failed_at(l->cli, l->name);
	if (l->cli->json)
		return cli_print_json(l->cli, jobs_json(&seen));
	if (format == 1)
		print_old_json(l, &seen);
	else
		print_progress(l, &seen);
	return CLI_DONE;
}

/* A path may have been submitted more than once. */
struct running_loads {
	const char *name;
	uint64_t *ids;
	size_t n;
};

static int on_running_jobs(void *arg, const void *reply)
{
	const struct jobs_reply *r = reply;
	struct running_loads *all = arg;

	all->ids = mem_array(r->jobs.n + 1, sizeof(*all->ids));
	for (size_t i = 0; i < r->jobs.n; i++)
		if (is_running_load(&r->jobs.at[i]) &&
		    is_named(&r->jobs.at[i], all->name))
			all->ids[all->n++] = r->jobs.at[i].id;
	return 0;
}

static int stop_jobs(struct load *l)
{
	struct running_loads all = { .name = l->name };
	size_t stopped = 0;
	int rv;

	if (l->is_list) {
		rv = cli_call(l->cli, client_jobs(0), on_jobs, l);
		all.ids = mem_copy(&l->id, sizeof(l->id));
		all.n = l->id != 0;
	} else {
		rv = cli_call(l->cli, client_jobs(0), on_running_jobs, &all);
	}
	for (size_t i = 0; i < all.n && !rv; i++) {
		rv = cli_call(l->cli, client_cancel_job(all.ids[i]), NULL,
			      NULL);
		stopped += rv == 0;
		rv = rv == -ENOENT ? 0 : rv; /* it has ended */
	}
	free(all.ids);
	if (rv)
		return cli_failed_at(l->cli, l->name);
	if (!stopped)
		return cli_fail(l->cli,
				"Cannot find load job for path %s, it might "
				"have already been stopped or finished",
				l->name);
	if (l->cli->json)
		return cli_print_json(l->cli, json_pack("{s:I}", "stopped",
							(json_int_t)stopped));
	fprintf(l->cli->out, "Load '%s' is successfully stopped.\n",
		TEXT_PATH(l->name));
	return CLI_DONE;
}

int cmd_load(struct cli *cli, int argc, char **argv)
{
	const char *index = cli_flag_value(cli, 'i');
	const bool asks = cli_flag(cli, 'p'), stops = cli_flag(cli, OPT_STOP);
	struct load l = {
		.cli = cli,
		.is_list = index || cli->pattern,
		.detach = cli_flag(cli, 's') || cli_flag(cli, OPT_ASYNC),
	};
	int rv = 0;

	if ((argc > 0) == (index != NULL))
		return cli_misuse(cli, "expected either PATH or --index FILE");
	if (asks + stops + l.detach > 1)
		return cli_misuse(
			cli,
			"give only one of --submit, --progress and --stop");
	if (!l.is_list && !asks && !stops && !l.detach &&
	    !load_options_given(cli) && via_mountpoint_needed(cli, argv[0]))
		return via_mountpoint_load(cli, argv[0]);
	if (index)
		l.name = strcmp(index, "-") == 0 ? mem_str("-")
						 : realpath(index, NULL);
	else if (cli->pattern)
		l.name = mem_str(cli->pattern);
	else
		rv = cli_path(cli, argv[0], &l.name);
	/* The pipe of `<(COMMAND)` has no real path. */
	if (index && !l.name && access(index, F_OK) == 0)
		l.name = mem_str(index);
	if (!rv && !l.name)
		rv = cli_fail(cli, "%s: %m", index);
	if (!rv && l.is_list)
		l.list = load_list_new(cli, l.name);
	for (int i = 0; cli->pattern && i < argc && !rv; i++)
		rv = load_list_add(l.list, argv[i]);
	if (!rv)
		rv = asks ? progress(&l) : stops ? stop_jobs(&l) : submit(&l);
	load_close(&l);
	return rv;
}
