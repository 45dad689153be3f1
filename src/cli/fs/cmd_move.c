/*
 * Implements `fs mv` and `fs distributedMv`.
 *
 * Within one mount, both commands rename.  Between mounts, mv copies the source
 * and then removes it; distributedMv has a job on the master do the same.
 *
 * mv removes nothing until everything is copied and, if both paths are on
 * mounts, persisted.  It then removes each entry separately: a file only if it
 * is still the version that was copied and the copy still exists, and a
 * directory only if it is empty.  Files that were added or changed during the
 * move are kept.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/copy/copy.h"
#include "cli/fs/copy_plan.h"
#include "cli/persist_wait.h"
#include "cli/text.h"

#define BATCH 64 /* files that are removed in parallel */

/* A source file that has been copied and is about to be removed. */
struct moved_file {
	const struct copy_item *item;
	char *from, *to;
	bool is_safe;      /* the copy was found intact */
	bool must_persist; /* the copy must be PERSISTED */
};

static void on_copy_stat(void *arg, const void *reply)
{
	const struct attr *a = &((const struct stat_reply *)reply)->attr;
	struct moved_file *l = arg;

	l->is_safe = !S_ISREG(a->mode) ||
		     (l->must_persist ? a->persistence == PERSISTED
				      : a->persistence != LOST);
}

static void on_removed(void *, const void *)
{
}

/* Removes the files whose copies are safe, and reports the others.  Frees the
 * paths in `batch`.  Returns whether all were removed. */
static bool remove_batch(struct cli *cli, struct moved_file *batch, size_t n)
{
	struct cli_parallel calls[BATCH];
	size_t i, n_removals = 0;
	bool all = true;

	for (i = 0; i < n; i++)
		calls[i] = (struct cli_parallel){ .operation = client_stat(
							  batch[i].to, false),
						  .arg = &batch[i] };
	cli_call_parallel(cli, calls, n, on_copy_stat);
	for (i = 0; i < n; i++) {
		if (batch[i].is_safe)
			calls[n_removals++] = (struct cli_parallel){
				.operation = client_remove_version(
					cli_at(batch[i].from),
					batch[i].item->id),
				.arg = &batch[i],
			};
		else
			cli_fail(cli,
				 "%s was not removed: its copy is missing or "
				 "not persisted",
				 batch[i].from);
	}
	cli_call_parallel(cli, calls, n_removals, on_removed);
	for (i = 0; i < n_removals; i++) {
		if (!calls[i].code)
			continue;
		cli_fail(cli, "%s was not removed: %s",
			 ((struct moved_file *)calls[i].arg)->from,
			 calls[i].err.msg);
		all = false;
	}
	for (i = 0; i < n; i++) {
		free(batch[i].from);
		free(batch[i].to);
	}
	return all && n_removals == n;
}

static bool remove_files(const struct copy *c, bool must_persist)
{
	struct moved_file batch[BATCH];
	const struct copy_item *item;
	bool all = true;
	size_t n = 0;

	for (item = c->items; item < c->items + c->n_items; item++) {
		if (!S_ISDIR(item->mode))
			batch[n++] = (struct moved_file){
				.item = item,
				.from = copy_from_path(item),
				.to = copy_to_path(item),
				.must_persist = must_persist,
			};
		if (n == BATCH || item + 1 == c->items + c->n_items) {
			all &= remove_batch(c->cli, batch, n);
			n = 0;
		}
	}
	return all;
}

/* Removes the files, then the directories from the bottom up.  A directory is
 * reported only if it is the first failure, since one remaining entry keeps all
 * its parents. */
static bool remove_sources(const struct copy *c, bool must_persist)
{
	bool all = remove_files(c, must_persist);
	size_t i = c->n_items;
	char *path;
	int rv;

	while (i-- > 0) {
		if (!S_ISDIR(c->items[i].mode))
			continue;
		path = copy_from_path(&c->items[i]);
		rv = cli_call(c->cli,
			      client_remove(cli_at(path), REMOVE_DIRECTORY),
			      NULL, NULL);
		if (rv && all)
			cli_fail(c->cli, "%s was not removed: %s", path,
				 c->cli->err.msg);
		all &= !rv;
		free(path);
	}
	return all;
}

/* Returns the exit status. */
static int copy_and_remove(struct cli *cli, const struct copy_plan *m)
{
	struct copy c = { .cli = cli, .recursive = true, .preserve = true };
	int rv = cli_write_type(cli, &c.type);

	if (!rv && copy_add(&c, &m->from, &m->to))
		rv = cli_failed(cli);
	if (!rv && !c.roots[0]->incomplete)
		copy_run(&c);
	if (!rv && c.roots[0]->incomplete)
		rv = cli_fail(cli,
			      "could not copy all of %s to %s, so nothing was "
			      "removed",
			      m->from.path, m->to.path);
	if (!rv && m->must_persist && persist_wait(cli, m->to.path, true, 0))
		rv = cli_fail(cli,
			      "%s is not persisted, so %s was not removed: %s",
			      m->to.path, m->from.path, cli->err.msg);
	if (!rv && !remove_sources(&c, m->must_persist))
		rv = CLI_PARTLY;
	copy_close(&c);
	return rv;
}

static int print_renamed(struct cli *cli, const char *from, const char *to)
{
	if (cli->json)
		return cli_print_json(
			cli, json_pack("{s:o, s:o}", "from",
				       text_json(from, strlen(from)), "to",
				       text_json(to, strlen(to))));
	fprintf(cli->out, "Renamed %s to %s\n", TEXT_PATH(from), TEXT_PATH(to));
	return CLI_DONE;
}

static int move_across(struct cli *cli, const char *from, const char *to,
		       bool by_job)
{
	struct copy_plan m;
	int rv = copy_plan_open(&m, cli, from, to, false);

	if (!rv)
		rv = copy_plan_check_move(&m);
	if (rv)
		rv = cli_failed(cli);
	else if (by_job)
		rv = copy_plan_run_job(&m,
				       &(struct client_copy){ .move = true });
	else
		rv = copy_and_remove(cli, &m);
	copy_plan_close(&m);
	return rv || by_job ? rv : print_renamed(cli, from, to);
}

static int move(struct cli *cli, const char *from, const char *to, bool by_job)
{
	int rv = cli_call(
		cli,
		client_rename(cli_at(from), cli_at(to), CLIENT_RENAME_INTO),
		NULL, NULL);
	char *both;

	if (!rv)
		return print_renamed(cli, from, to);
	if (rv == -EXDEV)
		return move_across(cli, from, to, by_job);
	if (rv == -EEXIST)
		return cli_failed_at(cli, to);
	if (rv == -EINVAL && copy_refuse_itself(cli, from, to))
		return cli_failed(cli);
	/* The error may concern either path. */
	both = mem_printf("%s to %s", from, to);
	rv = cli_failed_at(cli, both);
	free(both);
	return rv;
}

static int move_arguments(struct cli *cli, char **argv, bool by_job)
{
	char *from = NULL, *to = NULL;
	enum write_type type;
	int rv = cli_write_type(cli, &type);

	if (!rv)
		rv = cli_check_named(cli, argv[0]);
	if (!rv)
		rv = cli_path(cli, argv[0], &from);
	if (!rv)
		rv = cli_path(cli, argv[1], &to);
	if (!rv && copy_plan_check_slash(cli, from, to, argv[1]))
		rv = cli_failed(cli);
	if (!rv)
		rv = move(cli, from, to, by_job);
	free(from);
	free(to);
	return rv;
}

int cmd_mv(struct cli *cli, int, char **argv)
{
	return move_arguments(cli, argv, false);
}

int cmd_distributed_mv(struct cli *cli, int, char **argv)
{
	return move_arguments(cli, argv, true);
}
