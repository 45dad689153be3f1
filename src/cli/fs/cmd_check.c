/* `fs checkConsistency` has the master compare what it knows with
 * under-storage, one directory after the other. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/list.h"
#include "cli/text.h"

/* What is said of a difference, by its `kind`. */
static const char *const kinds[] = {
	"?",
	[DIFFERENCE_CHANGED] = "differs",
	[DIFFERENCE_GONE] = "missing",
	[DIFFERENCE_NEW] = "new",
};

struct check {
	struct cli *cli;
	const char *path; /* what is being compared */
	struct walk tree;
	struct walk_check renames;
	bool repair, is_file, differs;
	bool left_out;  /* a directory could not be compared */
	uint64_t found; /* differences */
};

static void print_difference(struct check *c, const struct difference *d)
{
	char *path =
		c->is_file ? mem_str(c->path) : list_join(c->path, &d->name);
	const char *kind = d->kind < ARRAY_SIZE(kinds) ? kinds[d->kind] : "?";

	if (c->cli->json) {
		cli_print_item(c->cli,
			       json_pack("{s:o, s:s, s:b}", "path",
					 text_json(path, strlen(path)), "is",
					 kind, "repaired", c->repair));
	} else {
		if (c->found == 0)
			fputs("The following files are inconsistent:\n",
			      c->cli->out);
		text_name(c->cli->out, path, strlen(path));
		fprintf(c->cli->out, "  (%s%s)\n", kind,
			c->repair ? ", repaired" : "");
	}
	c->found++;
	free(path);
}

static int on_checked(void *arg, const void *reply)
{
	const struct check_reply *r = reply;
	struct check *c = arg;
	size_t i;

	c->differs = r->differences.n > 0;
	for (i = 0; i < r->differences.n; i++)
		print_difference(c, &r->differences.at[i]);
	if (r->left_out && !c->cli->json)
		fprintf(c->cli->out, "%s: %llu more\n", TEXT_PATH(c->path),
			(unsigned long long)r->left_out);
	c->found += r->left_out;
	return 0;
}

static int on_nothing(void *arg ATTR_UNUSED, const struct dirent *e ATTR_UNUSED)
{
	return 0;
}

/* Asks under-storage again: what it says is learned. */
static int refresh(struct check *c)
{
	if (c->is_file)
		return list_self(c->cli, c->path, true, on_nothing, NULL);
	return list_directory(c->cli, c->path, CLIENT_ENTRIES_REFRESHED,
			      on_nothing, NULL);
}

static int check_one(void *arg)
{
	struct check *c = arg;
	const char *path = c->tree.at->path;
	int rv;

	c->path = path;
	c->tree.at->id =
		0; /* list the path that is compared, even after a rename */
	rv = cli_call(c->cli, client_check(path), on_checked, c);
	if (!rv && c->differs && c->repair)
		rv = refresh(c);
	if (!rv && !c->is_file)
		rv = list_tree_directory(c->cli, &c->tree, &c->renames,
					 CLIENT_ENTRIES_KNOWN);
	/* What was removed is a difference, and told by its parent. */
	return rv == -ENOENT && c->found ? 0 : rv;
}

static int on_root(void *arg, const void *reply)
{
	const struct stat_reply *r = reply;
	struct check *c = arg;
	char files[64];

	c->is_file = !S_ISDIR(r->attr.mode);
	text_files(files, sizeof(files), r->unpersisted_files,
		   r->unpersisted_bytes);
	if (r->unpersisted_files)
		cli_warn(c->cli, "%s %s not persisted and will not be compared",
			 files, r->unpersisted_files > 1 ? "are" : "is");
	return 0;
}

static int check_tree(struct check *c, const char *path)
{
	int rv = cli_call(c->cli, client_stat(path, false), on_root, c);

	if (rv)
		return rv;
	walk_open(&c->tree, path, NULL);
	rv = list_tree(c->cli, &c->tree, check_one, c, &c->left_out);
	rv = list_tree_end(c->cli, &c->renames, path, rv);
	c->left_out |= rv == CLI_PARTLY;
	return rv < 0 ? rv : 0;
}

int cmd_check_consistency(struct cli *cli, int argc ATTR_UNUSED, char **argv)
{
	struct check c = { .cli = cli, .repair = cli_flag(cli, 'r') };
	char *path;
	int rv = cli_path(cli, argv[0], &path);

	if (rv)
		return rv;
	rv = check_tree(&c, path);
	if (rv) {
		rv = cli_failed_at(cli, argv[0]);
	} else {
		if (c.found == 0 && !c.left_out && !cli->json)
			fprintf(cli->out,
				"%s is consistent with the under storage "
				"system.\n",
				TEXT_PATH(path));
		rv = c.found && !c.repair ? CLI_FAILED
		     : c.left_out         ? CLI_PARTLY
					  : CLI_DONE;
	}
	free(path);
	return cli_end_items(cli, rv);
}
