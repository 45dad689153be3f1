/*
 * `fs mv` renames; across mounts it copies, and removes the source.
 * `fs distributedMv` leaves that to a job of the master.
 *
 * Nothing is removed before all is copied and, if a storage had the source,
 * persisted.  Then each entry goes on its own: a file if it is still the
 * version that was copied and its copy is still there, a directory if it is
 * empty.  So what came or changed meanwhile stays.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/copy/copy.h"
#include "cli/fs/copy_job.h"
#include "cli/persist_wait.h"
#include "cli/text.h"

#define BATCH 64 /* files that are removed at a time */

/* One that is about to be removed. */
struct leaving {
	const struct copy_item *item;
	char *from, *to;
	bool is_safe;
	bool wants_storage;
};

static void on_copy(void *arg, const void *reply)
{
	const struct attr *a = &((const struct stat_reply *)reply)->attr;
	struct leaving *l = arg;

	l->is_safe = !S_ISREG(a->mode) ||
		     (l->wants_storage ? a->persistence == PERSISTED
				       : a->persistence != LOST);
}

static void on_removed(void *arg ATTR_UNUSED, const void *reply ATTR_UNUSED)
{
}

/* Whether all of them are gone; who stays is told. */
static bool remove_batch(struct cli *cli, struct leaving *batch, size_t n)
{
	struct cli_parallel calls[BATCH];
	size_t i, going = 0;
	bool all = true;

	for (i = 0; i < n; i++)
		calls[i] = (struct cli_parallel){ .operation = client_stat(
							  batch[i].to, false),
						  .arg = &batch[i] };
	cli_call_parallel(cli, calls, n, on_copy);
	for (i = 0; i < n; i++) {
		if (batch[i].is_safe)
			calls[going++] = (struct cli_parallel){
				.operation = client_remove_version(
					cli_at(batch[i].from),
					batch[i].item->id),
				.arg = &batch[i],
			};
		else
			cli_fail(cli,
				 "%s stays: its copy is gone, or not persisted",
				 batch[i].from);
	}
	cli_call_parallel(cli, calls, going, on_removed);
	for (i = 0; i < going; i++) {
		if (!calls[i].code)
			continue;
		cli_fail(cli, "%s stays: %s",
			 ((struct leaving *)calls[i].arg)->from,
			 calls[i].err.msg);
		all = false;
	}
	for (i = 0; i < n; i++) {
		free(batch[i].from);
		free(batch[i].to);
	}
	return all && going == n;
}

static bool remove_files(const struct copy *c, bool wants_storage)
{
	struct leaving batch[BATCH];
	const struct copy_item *item;
	bool all = true;
	size_t n = 0;

	for (item = c->items; item < c->items + c->n_items; item++) {
		if (!S_ISDIR(item->mode))
			batch[n++] = (struct leaving){
				.item = item,
				.from = copy_from_path(item),
				.to = copy_to_path(item),
				.wants_storage = wants_storage,
			};
		if (n == BATCH || item + 1 == c->items + c->n_items) {
			all &= remove_batch(c->cli, batch, n);
			n = 0;
		}
	}
	return all;
}

/* Of those that stay only the first is told: those above it stay for it. */
static bool remove_sources(const struct copy *c, bool wants_storage)
{
	bool all = remove_files(c, wants_storage);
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
			cli_fail(c->cli, "%s stays: %s", path, c->cli->err.msg);
		all &= !rv;
		free(path);
	}
	return all;
}

/* The command's status. */
static int copy_and_remove(struct cli *cli, const struct moving *m)
{
	struct copy c = { .cli = cli, .recursive = true, .preserve = true };
	int rv = cli_write_type(cli, &c.type);

	if (!rv && copy_add(&c, &m->from, &m->to))
		rv = cli_failed(cli);
	if (!rv && !c.roots[0]->incomplete)
		copy_run(&c);
	if (!rv && c.roots[0]->incomplete)
		rv = cli_fail(cli,
			      "not all of %s could be copied to %s, so nothing "
			      "is removed",
			      m->from.path, m->to.path);
	if (!rv && m->wants_storage &&
	    persisting_wait(cli, m->to.path, true, 0))
		rv = cli_fail(cli, "%s is not persisted, so %s stays: %s",
			      m->to.path, m->from.path, cli->err.msg);
	if (!rv && !remove_sources(&c, m->wants_storage))
		rv = CLI_PARTLY;
	copy_close(&c);
	return rv;
}

static int tell_renamed(struct cli *cli, const char *from, const char *to)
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
	struct moving m;
	int rv = moving_open(&m, cli, from, to, false);

	if (!rv)
		rv = moving_check(&m);
	if (rv)
		rv = cli_failed(cli);
	else if (by_job)
		rv = moving_run_job(&m, &(struct client_copy){ .move = true });
	else
		rv = copy_and_remove(cli, &m);
	moving_close(&m);
	return rv || by_job ? rv : tell_renamed(cli, from, to);
}

static int move(struct cli *cli, const char *from, const char *to, bool by_job)
{
	int rv = cli_call(
		cli,
		client_rename(cli_at(from), cli_at(to), CLIENT_RENAME_INTO),
		NULL, NULL);
	char *both;

	if (!rv)
		return tell_renamed(cli, from, to);
	if (rv == -EXDEV)
		return move_across(cli, from, to, by_job);
	if (rv == -EEXIST)
		return cli_failed_at(cli, to);
	if (rv == -EINVAL && copy_refuse_itself(cli, from, to))
		return cli_failed(cli);
	both = mem_printf("%s to %s", from, to); /* it may be either */
	rv = cli_failed_at(cli, both);
	free(both);
	return rv;
}

static int move_words(struct cli *cli, char **argv, bool by_job)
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
	if (!rv && moving_check_slash(cli, from, to, argv[1]))
		rv = cli_failed(cli);
	if (!rv)
		rv = move(cli, from, to, by_job);
	free(from);
	free(to);
	return rv;
}

int cmd_mv(struct cli *cli, int argc ATTR_UNUSED, char **argv)
{
	return move_words(cli, argv, false);
}

int cmd_distributed_mv(struct cli *cli, int argc ATTR_UNUSED, char **argv)
{
	return move_words(cli, argv, true);
}
