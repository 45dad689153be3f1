/*
 * Implements `fs persist`, which writes unpersisted files to their storage and
 * waits until that is done.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/deferred_wait.h"
#include "cli/open_logs.h"
#include "cli/persist_wait.h"
#include "cli/text.h"

struct persist_command {
	struct cli *cli;
	uint64_t limit_ms, end_ms; /* for all paths together; 0: none */
};

/* One argument of the command. */
struct persist_target {
	struct open_logs logs;
	bool is_file;
	bool is_unclosed; /* a file whose writer has not closed or synced it */
	struct unstored unstored;
};

static void print_partial(struct cli *cli, const char *path, uint64_t entries)
{
	if (!cli->json) {
		cli_tell_done(cli, "%s is persisted only in part", path);
		return;
	}
	cli_print_item(cli, json_pack("{s:o, s:o}", "path",
				      text_json(path, strlen(path)),
				      "unpersisted_entries",
				      text_json_number(entries)));
}

static int release_removals(struct cli *cli, const char *path)
{
	struct client_operation op = client_persist(cli_at(path), true, 0);

	op.request.persist.release = true;
	return cli_call(cli, op, NULL, NULL);
}

static int target_on_stat(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	struct persist_target *t = arg;

	t->logs.path = mem_strn(r->path.ptr, r->path.len);
	t->logs.ino = r->attr.ino ? r->attr.ino : r->attr.id;
	t->is_file = S_ISREG(r->attr.mode);
	return 0;
}

static int target_on_unstored(void *arg, const void *reply)
{
	const struct unstored_reply *r = reply;
	struct persist_target *t = arg;

	for (size_t i = 0; i < r->reasons.n; i++)
		t->is_unclosed |= r->reasons.at[i] == UNSTORED_UNCOMMITTED;
	return 0;
}

/* The leader would upload an unclosed file as it is, if a wait names it. */
static int target_check_closed(struct cli *cli, struct persist_target *t,
			       const char *path)
{
	int rv;

	if (t->logs.n_held)
		return err_set(&cli->err, -EBUSY,
			       "%s is not persisted: close or sync it, and run "
			       "the command again",
			       path);
	rv = cli_call(cli, client_unstored(t->logs.ino), target_on_unstored, t);
	if (rv || !t->is_unclosed)
		return rv;
	return err_set(&cli->err, -EBUSY,
		       "%s is not persisted: its writer has not closed or "
		       "synced it; if the writer has died, give --unclosed to "
		       "persist it as it is",
		       path);
}

static int target_commit(struct cli *cli, struct persist_target *t,
			 const char *path)
{
	int rv = cli_call(cli, client_stat(path, false), target_on_stat, t);

	/* A removal of the path may be pending, which the wait then covers. */
	if (rv == -ENOENT)
		return 0;
	if (!rv)
		rv = open_logs_commit(cli, &t->logs);
	if (!rv && t->is_file && (t->logs.n_held || !cli_flag(cli, 'u')))
		rv = target_check_closed(cli, t, path);
	return rv;
}

/* The leader counts the new ones among the open files too. */
static int target_conclude(struct cli *cli, const struct persist_target *t,
			   const char *path, bool refused)
{
	const struct unstored *u = &t->unstored;
	const uint64_t entries = u->entries + u->waiting + t->logs.n_held -
				 MIN(t->logs.n_held, u->uncommitted);

	if (u->has_scratch_entries)
		return err_set(&cli->err, -EROFS,
			       "%s has files that cannot be persisted because "
			       "their storage has --scratch: copy them to a "
			       "writable one",
			       path);
	if (refused || u->lacks_data || (entries && cli_flag(cli, 's')))
		return err_set(&cli->err, -EIO,
			       "%s is persisted only in part: resolve the "
			       "warnings, and run the command again",
			       path);
	if (entries)
		print_partial(cli, path, entries);
	else
		cli_tell_done(
			cli,
			u->has_scratch
				? "%s has nothing to persist: with "
				  "--scratch, new files are never uploaded"
				: "%s is persisted",
			path);
	return 0;
}

static int persist_one(void *arg, const char *path)
{
	struct persist_command *p = arg;
	struct persist_target t = { 0 };
	unsigned failed = 0;
	bool refused;
	int rv = cli_connect(p->cli);

	if (rv)
		return rv;
	if (p->limit_ms && !p->end_ms)
		p->end_ms = loop_now_ms(p->cli->loop) + p->limit_ms;
	t.logs.end_ms = p->end_ms;
	rv = deferred_wait(p->cli, path, p->end_ms, &failed);
	if (!rv)
		rv = target_commit(p->cli, &t, path);
	free(t.logs.path);
	if (!rv && cli_flag(p->cli, 'r'))
		rv = release_removals(p->cli, path);
	if (!rv)
		rv = persist_wait(p->cli, path, true, p->end_ms);
	refused = rv == ERR_REFUSED;
	if (!rv || refused)
		rv = persist_report_unstored(p->cli, path, &t.unstored);
	if (!rv && failed)
		rv = deferred_wait_fail(p->cli, failed);
	return rv ? rv : target_conclude(p->cli, &t, path, refused);
}

int cmd_persist(struct cli *cli, int argc, char **argv)
{
	const char *limit = cli_flag_value(cli, 't');
	struct persist_command p = { .cli = cli };

	if (limit && text_parse_time(limit, &p.limit_ms))
		return cli_misuse(
			cli,
			"--timeout %s: expected a duration such as 90s, 30m or "
			"12h, or a number of milliseconds",
			limit);
	return cli_end_paths(cli,
			     cli_each_path(cli, argc, argv, persist_one, &p));
}
