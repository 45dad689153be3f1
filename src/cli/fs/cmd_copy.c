/*
 * Implements `fs cp`, `fs copyFromLocal`, `fs copyToLocal` and `fs
 * distributedCp`.  This file parses the arguments and prints the result.  The
 * data is copied by cli/copy/ or, for distributedCp, by a job on the master
 * (copy_plan.h).
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/copy/copy.h"
#include "cli/fs/copy_plan.h"
#include "cli/text.h"

#define LOCAL_SCHEME "file://"

/* Parses a source or destination.  `side` applies unless `word` starts with
 * file://.  Returns an exit status. */
static int take_place(struct cli *cli, const char *word,
		      const struct copy_side *side, struct copy_place *out)
{
	const size_t n = strlen(LOCAL_SCHEME);

	if (strncmp(word, LOCAL_SCHEME, n) == 0) {
		if (word[n] != '/')
			return cli_misuse(cli,
					  "%s: expected " LOCAL_SCHEME "/PATH",
					  word);
		side = &copy_local;
		word += n;
	}
	out->side = side;
	if (side == &copy_cluster)
		return cli_path(cli, word, &out->path);
	if (!*word)
		return cli_misuse(cli, "a path is empty");
	out->path = mem_str(word);
	return 0;
}

static int take_options(struct cli *cli, struct copy *c)
{
	const char *threads = cli_flag_value(cli, 't');
	uint64_t n = 0;

	if (threads &&
	    (text_parse_size(threads, &n) || !n || n > COPY_PARALLEL_MAX))
		return cli_misuse(cli,
				  "--thread %s: expected a number from 1 to %d",
				  threads, COPY_PARALLEL_MAX);
	c->parallel = (unsigned)n;
	c->follow = cli_flag(cli, 'L');
	c->replace = cli_flag(cli, 'f');
	c->preserve = cli_flag(cli, 'p');
	return cli_write_type(cli, &c->type);
}

static bool ends_with(const char *word, const char *end)
{
	return strlen(word) >= strlen(end) &&
	       strcmp(word + strlen(word) - strlen(end), end) == 0;
}

static bool means_content(const char *word)
{
	return ends_with(word, "/.") || strcmp(word, ".") == 0;
}

/* Checks that `to` is a directory if it has to be: with several sources, or
 * with a trailing slash. */
static int check_destination(struct cli *cli, const struct copy_place *to,
			     bool is_directory)
{
	int rv = cli_connect(cli);

	if (rv || !is_directory)
		return rv;
	rv = copy_is_directory(cli, to);
	if (rv == 0 || rv == -ENOENT)
		return err_set(&cli->err, -ENOTDIR,
			       "cannot copy into %s: not a directory",
			       to->path);
	return rv < 0 ? rv : 0;
}

static int add_source(struct copy *c, const char *word,
		      const struct copy_place *from,
		      const struct copy_place *into)
{
	struct copy_place to;
	int rv = copy_destination(c->cli, from->path, means_content(word), into,
				  &to);

	if (rv)
		return rv;
	rv = copy_add(c, from, &to);
	free(to.path);
	return rv;
}

static int on_copied(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;

	if (!r->mount_path.len)
		cli_warn(arg, "%s is %s, so it exists only in the cache",
			 TEXT_SHOWN(r->path),
			 copy_plan_why_unstored(r->attr.flags));
	return 0;
}

static void print_copied(struct cli *cli, const struct copy_root *r)
{
	const char *from = r->from.path, *to = r->to.path;

	if (r->to.side == &copy_cluster && r->bytes && !r->incomplete)
		cli_call(cli, client_stat(to, false), on_copied, cli);
	if (cli->json)
		cli_print_item(cli,
			       json_pack("{s:o, s:o, s:I, s:I, s:b}", "from",
					 text_json(from, strlen(from)), "to",
					 text_json(to, strlen(to)), "files",
					 (json_int_t)r->files, "bytes",
					 (json_int_t)r->bytes, "complete",
					 !r->incomplete));
	else if (!r->incomplete)
		fprintf(cli->out, "Copied %s to %s\n", TEXT_PATH(from),
			TEXT_PATH(to));
}

/* `places` holds the parsed `argv`; the last one is the destination. */
static int copy_places(struct copy *c, int argc, char **argv,
		       const struct copy_place *places)
{
	const struct copy_place *to = &places[argc - 1];
	bool all = true, any = false;
	size_t i;

	if (check_destination(c->cli, to,
			      argc > 2 || ends_with(argv[argc - 1], "/")))
		return cli_failed(c->cli);
	for (i = 0; i + 1 < (size_t)argc; i++) {
		if (add_source(c, argv[i], &places[i], to)) {
			cli_failed(c->cli);
			all = false;
		}
	}
	copy_run(c);
	copy_warn_of_links(c);
	for (i = 0; i < c->n_roots; i++) {
		all &= !c->roots[i]->incomplete;
		any |= !c->roots[i]->incomplete || c->roots[i]->files;
	}
	for (i = 0; any && i < c->n_roots; i++)
		print_copied(c->cli, c->roots[i]);
	return cli_end_paths(c->cli, all   ? CLI_DONE
				     : any ? CLI_PARTLY
					   : CLI_FAILED);
}

static int copy_arguments(struct cli *cli, int argc, char **argv,
			  const struct copy_side *from,
			  const struct copy_side *to)
{
	struct copy_place *places = mem_array((size_t)argc, sizeof(*places));
	struct copy c = {
		.cli = cli,
		.recursive =
			from != to || cli_flag(cli, 'R') || cli_flag(cli, 'r'),
	};
	int i, rv = take_options(cli, &c);

	for (i = 0; i < argc && !rv; i++)
		rv = take_place(cli, argv[i], i < argc - 1 ? from : to,
				&places[i]);
	for (i = 0; i < argc - 1 && !rv; i++)
		if (places[i].side == &copy_local &&
		    places[argc - 1].side == &copy_local)
			rv = cli_misuse(cli,
					"%s and %s are both local paths; use "
					"cp(1) instead",
					argv[i], argv[argc - 1]);
	if (!rv)
		rv = copy_places(&c, argc, argv, places);
	copy_close(&c);
	for (i = 0; i < argc; i++)
		free(places[i].path);
	free(places);
	return rv;
}

int cmd_cp(struct cli *cli, int argc, char **argv)
{
	return copy_arguments(cli, argc, argv, &copy_cluster, &copy_cluster);
}

int cmd_copy_from_local(struct cli *cli, int argc, char **argv)
{
	return copy_arguments(cli, argc, argv, &copy_local, &copy_cluster);
}

int cmd_copy_to_local(struct cli *cli, int argc, char **argv)
{
	return copy_arguments(cli, argc, argv, &copy_cluster, &copy_local);
}

static int copy_by_job(struct cli *cli, const char *from, const char *to,
		       bool content)
{
	const int overwrite = cli_choice(cli, OPT_OVERWRITE);
	struct client_copy how = { .replace = cli_flag(cli, 'f') ||
					      overwrite == 0 };
	struct copy_plan m;
	int rv;

	if (overwrite == CLI_NO_SUCH_CHOICE)
		return CLI_USAGE;
	rv = copy_plan_open(&m, cli, from, to, content);
	rv = rv ? cli_failed(cli) : copy_plan_run_job(&m, &how);
	copy_plan_close(&m);
	return rv;
}

int cmd_distributed_cp(struct cli *cli, int, char **argv)
{
	char *from = NULL, *to = NULL;
	int rv = cli_path(cli, argv[0], &from);

	if (!rv)
		rv = cli_path(cli, argv[1], &to);
	if (!rv && copy_plan_check_slash(cli, from, to, argv[1]))
		rv = cli_failed(cli);
	if (!rv)
		rv = copy_by_job(cli, from, to, means_content(argv[0]));
	free(from);
	free(to);
	return rv;
}
