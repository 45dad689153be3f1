/* `fs loadMetadata` has the master learn names and attributes, `fs free` has
 * the workers drop what they have cached, `fs getCmdStatus` tells of any job.
 */

#include <ctype.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "cli/commands.h"
#include "cli/jobs.h"
#include "cli/text.h"
#include "show/freed.h"

int cmd_load_metadata(struct cli *cli, int, char **argv)
{
	struct jobs_seen seen = { 0 };
	char *path;
	int rv = cli_path(cli, argv[0], &path);

	if (rv)
		return rv;
	rv = jobs_submit(cli, client_load_metadata(path, cli_flag(cli, 'R')),
			 &seen.id);
	if (!rv)
		rv = jobs_watch(cli, &seen);
	rv = rv ? cli_failed_at(cli, path) : jobs_finish(cli, path, &seen);
	free(path);
	return rv;
}

int cmd_job_status(struct cli *cli, int, char **argv)
{
	char *end, done[32], all[32];
	const uint64_t id = strtoull(argv[0], &end, 10);
	struct jobs_seen seen = { .id = id };
	int rv = 0;

	if (!isdigit((unsigned char)argv[0][0]) || *end || !id)
		return cli_misuse(cli, "%s is not a job ID", argv[0]);
	if (cli_flag(cli, OPT_STOP))
		rv = cli_call(cli, client_cancel_job(id), NULL, NULL);
	if (!rv)
		rv = jobs_look(cli, &seen);
	if (rv)
		return cli_fail(cli, "job %" PRIu64 ": %s", id, cli->err.msg);
	if (cli->json)
		return cli_print_json(cli, jobs_json(&seen));
	text_size(done, sizeof(done), seen.bytes_done);
	text_size(all, sizeof(all), seen.bytes);
	fprintf(cli->out,
		"Job %" PRIu64 " %s: %" PRIu64 " of %" PRIu64
		" files, %s of %s, %" PRIu64 " left out%s%s\n",
		id, jobs_state(&seen), seen.files_done, seen.files, done, all,
		seen.failed, seen.error[0] ? ": " : "", TEXT_PATH(seen.error));
	return CLI_DONE;
}

struct freed {
	struct cli *cli;
	const char *path;
};

static void free_warn_unpersisted(const struct freed *f,
				  const struct free_reply *r)
{
	char bytes[32];

	text_size(bytes, sizeof(bytes), r->unpersisted_bytes);
	cli_warn(f->cli,
		 "%s: not freed: %" PRIu64 " unpersisted file%s, %s; run "
		 "`acached fs persist`, and free the path again",
		 TEXT_PATH(f->path), r->unpersisted_files,
		 r->unpersisted_files == 1 ? "" : "s", bytes);
}

static void free_warn_absent(const struct freed *f, const struct free_reply *r)
{
	const size_t n = r->absent_workers.n;
	char files[32] = "any files", ids[12 * FREED_WORKERS_NAMED + 32] = "";
	int len = 0;

	if (r->absent_files)
		snprintf(files, sizeof(files), "%" PRIu64 " file%s",
			 r->absent_files, r->absent_files == 1 ? "" : "s");
	for (size_t i = 0; i < n && i < FREED_WORKERS_NAMED; i++)
		len += snprintf(ids + len, sizeof(ids) - (size_t)len,
				"%s%" PRIu32, i ? ", " : "",
				r->absent_workers.at[i]);
	if (n > FREED_WORKERS_NAMED)
		snprintf(ids + len, sizeof(ids) - (size_t)len, " and %zu more",
			 n - FREED_WORKERS_NAMED);
	cli_warn(f->cli,
		 "%s: not freed: %s on stopped or lost worker%s %s; free the "
		 "path again when %s back",
		 TEXT_PATH(f->path), files, n == 1 ? "" : "s", ids,
		 n == 1 ? "it is" : "they are");
}

/* Files that stay are no failure.  Scripts rely on the exit status and on the
 * line that is printed. */
static int on_freed(void *arg, const void *reply)
{
	const struct free_reply *r = reply;
	const struct freed *f = arg;
	char bytes[32];
	json_t *item;

	if (f->cli->json) {
		item = json_pack("{s:o}", "path",
				 text_json(f->path, strlen(f->path)));
		json_object_update_new(item, freed_json(r));
		cli_print_item(f->cli, item);
		return 0;
	}
	text_size(bytes, sizeof(bytes), r->bytes);
	fprintf(f->cli->out, "%s was freed: %llu files, %s%s\n",
		TEXT_PATH(f->path), (unsigned long long)r->files, bytes,
		r->unpersisted_files || r->absent_workers.n
			? " (incomplete: see the warnings)"
			: "");
	fflush(f->cli->out);
	if (r->unpersisted_files)
		free_warn_unpersisted(f, r);
	if (r->absent_workers.n)
		free_warn_absent(f, r);
	return 0;
}

static int free_one(void *arg, const char *path)
{
	struct freed *f = arg;

	f->path = path;
	return cli_call(f->cli, client_free_cached(path, cli_flag(f->cli, 'f')),
			on_freed, f);
}

int cmd_free(struct cli *cli, int argc, char **argv)
{
	struct freed f = { .cli = cli };

	return cli_end_items(cli, cli_each_path(cli, argc, argv, free_one, &f));
}
