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

int cmd_load_metadata(struct cli *cli, int argc ATTR_UNUSED, char **argv)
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

int cmd_job_status(struct cli *cli, int argc ATTR_UNUSED, char **argv)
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

static int on_freed(void *arg, const void *reply)
{
	const struct free_reply *r = reply;
	const struct freed *f = arg;
	char bytes[32];

	if (f->cli->json) {
		cli_print_item(f->cli,
			       json_pack("{s:o, s:I, s:I}", "path",
					 text_json(f->path, strlen(f->path)),
					 "files", (json_int_t)r->files, "bytes",
					 (json_int_t)r->bytes));
		return 0;
	}
	text_size(bytes, sizeof(bytes), r->bytes);
	fprintf(f->cli->out, "%s was freed: %llu files, %s\n",
		TEXT_PATH(f->path), (unsigned long long)r->files, bytes);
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
