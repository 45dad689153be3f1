/* `fs checkConsistency` has the master compare what it knows with
 * the storage, several directories at a time. */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/request_limits.h"
#include "cli/text.h"
#include "cli/tree_visit.h"

/* The master holds the storage's listing of each directory that it compares. */
enum { DIRECTORIES_AT_ONCE = 16 };

/* What is said of a difference, by its `kind`. */
static const char *const kinds[] = {
	"?",
	[DIFFERENCE_CHANGED] = "differs",
	[DIFFERENCE_GONE] = "missing",
	[DIFFERENCE_NEW] = "new",
};

struct check {
	struct cli *cli;
	bool repair, is_file;
	bool left_out;         /* a directory could not be compared */
	uint64_t found;        /* differences */
	struct list unprinted; /* struct findings */
};

/* A reply that waits for its turn, so that the output has a fixed order. */
struct findings {
	struct list link;
	uint64_t left_out;
	size_t n;
	struct difference at[];
};

/* A directory or file that is being compared. */
struct check_entry {
	struct tree_entry tree;
	bool is_argument;
	struct findings *findings; /* once its call has succeeded */
};

static void print_difference(struct check *c, const char *in,
			     const struct difference *d)
{
	char *path = c->is_file ? mem_str(in) : list_join(in, &d->name);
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

static void on_checked(struct pipeline_item *item, const void *reply)
{
	struct check_entry *e =
		container_of(item, struct check_entry, tree.item);
	const struct check_reply *r = reply;
	struct check *c = e->tree.visit->arg;
	struct findings *f =
		mem_alloc(sizeof(*f) + r->differences.n * sizeof(*f->at));

	for (; f->n < r->differences.n; f->n++) {
		struct difference *d = &f->at[f->n];

		*d = r->differences.at[f->n];
		d->name.ptr = mem_strn(d->name.ptr, d->name.len);
	}
	f->left_out = r->left_out;
	list_push_back(&c->unprinted, &f->link);
	e->findings = f;
}

static void findings_free(struct findings *f)
{
	for (size_t i = 0; i < f->n; i++)
		free((void *)(uintptr_t)f->at[i].name.ptr);
	list_remove(&f->link);
	free(f);
}

static void findings_print(struct check *c, const char *path,
			   const struct findings *f)
{
	for (size_t i = 0; i < f->n; i++)
		print_difference(c, path, &f->at[i]);
	if (f->left_out && !c->cli->json)
		fprintf(c->cli->out, "%s: %llu more\n", TEXT_PATH(path),
			(unsigned long long)f->left_out);
	c->found += f->left_out;
}

static int on_nothing(void *, const struct dirent *)
{
	return 0;
}

/* Asks under-storage again: what it says is learned. */
static int refresh(struct check *c, const char *path)
{
	if (c->is_file)
		return list_self(c->cli, path, true, on_nothing, NULL);
	return list_directory(c->cli, path, CLIENT_ENTRIES_REFRESHED,
			      on_nothing, NULL);
}

/* What was removed is a difference, which its parent has reported. */
static bool check_is_reported(const struct check *c, int code)
{
	return code == -ENOENT && c->found;
}

static int check_failed(struct tree_visit *v, const char *path, int code)
{
	return check_is_reported(v->arg, code)
		       ? 0
		       : list_leave_out(v->cli, path, code);
}

static int check_end(struct tree_entry *tree)
{
	const struct check_entry *e =
		container_of(tree, struct check_entry, tree);
	struct check *c = tree->visit->arg;
	int rv = tree->item.code;

	/* List the path that was compared, even after a rename. */
	tree->id = 0;
	if (!rv) {
		findings_print(c, tree->path, e->findings);
		if (e->findings->n && c->repair)
			rv = refresh(c, tree->path);
		findings_free(e->findings);
	}
	if (!rv)
		return c->is_file ? 0 : TREE_DESCEND;
	return e->is_argument ? rv : check_failed(tree->visit, tree->path, rv);
}

static int check_begin(struct tree_entry *e)
{
	return tree_call(e, client_check(e->path), on_checked, check_end);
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
	struct request_limits limits = { 0 };
	struct walk_check renames = { 0 };
	struct tree_visit visit = {
		.cli = c->cli,
		.arg = c,
		.entry_size = sizeof(struct check_entry),
		.entries = CLIENT_ENTRIES_KNOWN,
		.only_directories = true,
		.check = &renames,
		.enter = check_begin,
		.unlisted = check_failed,
	};
	struct check_entry top = { .tree = { .visit = &visit, .path = path },
				   .is_argument = true };
	int rv = cli_call(c->cli, client_stat(path, false), on_root, c);

	if (rv)
		return rv;
	visit.width =
		request_limits_at(&limits, c->cli, path, DIRECTORIES_AT_ONCE);
	request_limits_close(&limits);
	list_init(&c->unprinted);
	rv = tree_run_one(&top.tree, check_begin);
	if (rv == TREE_DESCEND)
		rv = tree_visit(&visit, path);
	while (!list_empty(&c->unprinted)) /* after an error */
		findings_free(list_entry(list_pop_front(&c->unprinted),
					 struct findings, link));
	c->left_out = rv == CLI_PARTLY;
	if (c->left_out || check_is_reported(c, rv))
		rv = 0;
	rv = list_tree_end(c->cli, &renames, path, rv);
	c->left_out |= rv == CLI_PARTLY;
	return rv < 0 ? rv : 0;
}

int cmd_check_consistency(struct cli *cli, int, char **argv)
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
