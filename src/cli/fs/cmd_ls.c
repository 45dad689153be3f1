/* `fs ls` lists directories, `fs du` and `fs count` sum up what lies below
 * them. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/fs/policy_text.h"
#include "cli/fs/via_mountpoint.h"
#include "cli/list.h"
#include "cli/text.h"

struct ls {
	struct cli *cli;
	struct list_walk walk;
};

/* The columns are those of Alluxio. */
static void print_entry(struct ls *ls, const struct dirent *e, const char *path)
{
	static const char *const cached[] = {
		[CACHED_NOTHING] = "0%",
		[CACHED_PART] = "part",
		[CACHED_ALL] = "100%",
	};
	const bool is_dir = S_ISDIR(e->attr.mode);
	char mode[11], size[32], when[40];

	text_mode(mode, e->attr.mode);
	text_time(when, sizeof(when), e->attr.mtime_ns);
	cli_size(ls->cli, size, e->attr.length);
	fprintf(ls->cli->out, "%s  %-14s", mode, text_user(e->attr.uid));
	fprintf(ls->cli->out, " %-14s %15s %15s %s %4s ",
		text_group(e->attr.gid), size,
		persistence_name(e->attr.persistence), when,
		is_dir                    ? "DIR"
		: e->cached <= CACHED_ALL ? cached[e->cached]
					  : "?");
	text_name(ls->cli->out, path, strlen(path));
	if (e->attr.target.len) {
		fputs(" -> ", ls->cli->out);
		text_name(ls->cli->out, e->attr.target.ptr, e->attr.target.len);
	}
	fputc('\n', ls->cli->out);
}

static int on_ls_entry(void *arg, const struct dirent *e, const char *path)
{
	struct ls *ls = arg;

	if (cli_flag(ls->cli, 'p') && !ls->walk.rules.pinned &&
	    !ls->walk.rules.partial)
		return 0;
	if (ls->cli->json)
		cli_print_item(ls->cli, dirent_json(e, &ls->walk.rules, path));
	else
		print_entry(ls, e, path);
	return 0;
}

static int compare_numbers(uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

static int by_size(const struct dirent *a, const struct dirent *b)
{
	return compare_numbers(a->attr.length, b->attr.length);
}

static int by_mtime(const struct dirent *a, const struct dirent *b)
{
	const int64_t x = (int64_t)a->attr.mtime_ns;
	const int64_t y = (int64_t)b->attr.mtime_ns;

	return (x > y) - (x < y);
}

static int by_cached(const struct dirent *a, const struct dirent *b)
{
	return compare_numbers(a->cached, b->cached);
}

static const list_compare_fn orders[] = { list_compare_names, by_size, by_mtime,
					  by_cached };

static int ls_one(void *arg, const char *path)
{
	struct ls *ls = arg;

	if (cli_flag(ls->cli, 'd'))
		return list_walk_self(&ls->walk, path);
	return list_walk(&ls->walk, path);
}

int cmd_ls(struct cli *cli, int argc, char **argv)
{
	struct ls ls = { .cli = cli };
	int rv, order = cli_choice(cli, OPT_SORT);

	if (order == CLI_NO_SUCH_CHOICE)
		return CLI_USAGE;
	ls.walk = (struct list_walk){
		.cli = cli,
		.refresh = cli_flag(cli, 'f'),
		.recursive = cli_flag(cli, 'R'),
		.with_rules = cli->json || cli_flag(cli, 'p'),
		.backwards = cli_flag(cli, 'r'),
		.compare = order >= 0           ? orders[order]
			   : cli_flag(cli, 'r') ? list_compare_names
						: NULL,
		.visit = on_ls_entry,
		.arg = &ls,
	};
	rv = cli_each_path(cli, argc, argv, ls_one, &ls);
	return cli_end_items(cli, rv);
}

/* What lies below a path. */
struct sum {
	struct cli *cli;
	uint64_t files, dirs, bytes, cached;
	const struct list_walk *walk;
	bool headed; /* the names of the columns are printed */
};

static int on_sum_entry(void *arg, const struct dirent *e, const char *)
{
	struct sum *sum = arg;

	if (S_ISDIR(e->attr.mode)) {
		sum->dirs++;
		return 0;
	}
	sum->files++;
	sum->bytes += e->attr.length;
	sum->cached += e->cached == CACHED_ALL ? e->attr.length
					       : sum->walk->partly_cached;
	return 0;
}

static int sum_tree(struct sum *sum, const char *path, list_visit_fn visit)
{
	struct list_walk w = {
		.cli = sum->cli,
		.recursive = true,
		.visit = visit,
		.arg = sum,
	};
	int rv;

	sum->files = sum->dirs = sum->bytes = sum->cached = 0;
	sum->walk = &w;
	rv = list_walk(&w, path);
	sum->walk = NULL;
	return rv;
}

/* As wide as Alluxio has them. */
#define DU_COLUMNS "%-13s %-16s "

static void du_print(struct sum *sum, const char *path)
{
	char bytes[32], cached[32], part[64];

	if (sum->cli->json) {
		cli_print_item(sum->cli,
			       json_pack("{s:o, s:I, s:I, s:I}", "path",
					 text_json(path, strlen(path)), "files",
					 (json_int_t)sum->files, "bytes",
					 (json_int_t)sum->bytes, "cached",
					 (json_int_t)sum->cached));
		return;
	}
	if (!sum->headed)
		fprintf(sum->cli->out, DU_COLUMNS "Path\n", "File Size",
			"In acached");
	sum->headed = true;
	cli_size(sum->cli, bytes, sum->bytes);
	cli_size(sum->cli, cached, sum->cached);
	snprintf(part, sizeof(part), "%s (%llu%%)", cached,
		 (unsigned long long)(sum->bytes
					      ? sum->cached * 100 / sum->bytes
					      : 0));
	fprintf(sum->cli->out, DU_COLUMNS, bytes, part);
	text_name(sum->cli->out, path, strlen(path));
	fputc('\n', sum->cli->out);
}

static int du_on_entry(void *arg, const struct dirent *e, const char *path)
{
	struct sum *sum = arg;

	sum->files = sum->bytes = sum->cached = 0;
	on_sum_entry(sum, e, path);
	if (sum->files)
		du_print(sum, path);
	return 0;
}

static int du_one(void *arg, const char *path)
{
	struct sum *sum = arg;
	const bool each = sum->cli->as_alluxio && !cli_flag(sum->cli, 's');
	const int rv = sum_tree(sum, path, each ? du_on_entry : on_sum_entry);

	if (rv >= 0 && !each)
		du_print(sum, path);
	return rv;
}

int cmd_du(struct cli *cli, int argc, char **argv)
{
	struct sum sum = { .cli = cli };

	if (via_mountpoint_needed(cli, argv[0]))
		return via_mountpoint_du(cli, argc, argv);
	return cli_end_items(cli, cli_each_path(cli, argc, argv, du_one, &sum));
}

static int count_one(void *arg, const char *path)
{
	struct sum *sum = arg;
	char bytes[32];
	int rv = sum_tree(sum, path, on_sum_entry);

	if (rv < 0)
		return rv;
	if (sum->cli->json) {
		cli_print_item(sum->cli,
			       json_pack("{s:o, s:I, s:I, s:I}", "path",
					 text_json(path, strlen(path)), "files",
					 (json_int_t)sum->files, "directories",
					 (json_int_t)sum->dirs, "bytes",
					 (json_int_t)sum->bytes));
		return rv;
	}
	if (!sum->headed)
		fprintf(sum->cli->out, "%-25s%-25s%-15s\n", "File Count",
			"Folder Count", "Folder Size");
	sum->headed = true;
	cli_size(sum->cli, bytes, sum->bytes);
	fprintf(sum->cli->out, "%-25llu%-25llu%-15s\n",
		(unsigned long long)sum->files, (unsigned long long)sum->dirs,
		bytes);
	return rv;
}

int cmd_count(struct cli *cli, int argc, char **argv)
{
	struct sum sum = { .cli = cli };

	return cli_end_items(cli,
			     cli_each_path(cli, argc, argv, count_one, &sum));
}
