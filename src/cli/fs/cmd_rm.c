/*
 * Implements `fs rm`, which removes files and directories from the namespace
 * and their storage.
 *
 * The command asks for confirmation before it removes unpersisted data, and
 * before it empties / or the root of a mount.  Those directories themselves are
 * never removed.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/request_limits.h"
#include "cli/terminal.h"
#include "cli/text.h"
#include "cli/tree_visit.h"

struct rm_command {
	struct cli *cli;
	bool recursive, cache_only;
	/* To remove a directory, the leader may have to list it. */
	struct request_limits limits;

	/* State for the current argument. */
	const char *path;
	bool is_top; /* / or the root of a mount: only emptied */
};

/* The result of a stat of the path. */
struct rm_target {
	bool is_directory, is_mount_point, is_writable;
	uint64_t files, bytes; /* unpersisted */
};

struct rm_argument {
	struct pipeline_path argument;
	struct rm_target target;
	bool is_tried; /* item.code is the result of its removal */
};

static struct client_operation remove_operation(const struct rm_command *r,
						const char *path)
{
	return r->cache_only
		       ? client_remove_cached(cli_at(path))
		       : client_remove(cli_at(path),
				       r->recursive ? REMOVE_ALL : REMOVE_FILE);
}

/* Removes the argument at once if may_remove() would have nothing to say. */
static void on_target_stat(struct pipeline_item *item, const void *reply)
{
	struct rm_argument *a =
		container_of(item, struct rm_argument, argument.item);
	const struct rm_command *r = a->argument.arg;
	const struct stat_reply *s = reply;

	a->target = (struct rm_target){
		.is_directory = S_ISDIR(s->attr.mode),
		.is_mount_point = s->path.len == s->mount_path.len,
		.is_writable = s->attr.flags & ATTR_WRITABLE,
		.files = s->unpersisted_files,
		.bytes = s->unpersisted_bytes,
	};
	a->is_tried = !a->target.is_mount_point &&
		      strcmp(a->argument.path, "/") != 0 &&
		      (!a->target.is_directory || r->recursive) &&
		      (!a->target.files || cli_flag(r->cli, 'f'));
	if (a->is_tried)
		pipeline_call(item, remove_operation(r, a->argument.path),
			      NULL);
}

static void remove_begin(struct pipeline_path *p)
{
	struct rm_command *r = p->arg;

	if (r->recursive)
		pipeline_keep_to(p, &r->limits);
	pipeline_call(&p->item, client_stat(p->path, false), on_target_stat);
}

static int may_remove(struct rm_command *r, struct rm_target f)
{
	char files[64], lost[128] = "";

	if (!f.is_writable)
		return 0; /* the master will refuse, and give the reason */
	if (f.is_directory && !r->recursive)
		return -EISDIR;
	r->is_top = f.is_mount_point || strcmp(r->path, "/") == 0;
	text_files(files, sizeof(files), f.files, f.bytes);
	if (f.files)
		snprintf(lost, sizeof(lost), "%s that %s not persisted", files,
			 f.files > 1 ? "are" : "is");
	if (r->is_top)
		return cli_confirm(
			r->cli,
			"%s is %s, and everything in it would be removed%s%s%s",
			r->path,
			f.is_mount_point ? "the root of a mount" : "the root",
			f.is_mount_point && !r->cache_only ? " from its storage"
							   : "",
			f.files ? ", including " : "", lost);
	return f.files && !r->cli->as_alluxio
		       ? cli_confirm(r->cli, "%s: %s would be lost", r->path,
				     lost)
		       : 0;
}

/* Other mounts, and entries that the caller may not remove, are reported and
 * left unchanged.  The caller reports a failure of the argument itself. */
static int remove_failed(struct tree_visit *v, const char *path, int code)
{
	const struct rm_command *r = v->arg;

	if (path == r->path)
		return code;
	if (code != -EBUSY && code != -EROFS && code != -EACCES &&
	    code != -EPERM)
		return code == -ENOENT ? 0 : code;
	cli_failed_at(v->cli, path);
	return CLI_PARTLY;
}

static int remove_end(struct tree_entry *e)
{
	return remove_failed(e->visit, e->path, e->item.code);
}

static int remove_at_once(struct tree_entry *e, tree_step_fn next)
{
	return tree_call(e, remove_operation(e->visit->arg, e->path), NULL,
			 next);
}

/* The master removes no whole tree for a caller whose modes it checks, and
 * drops none from the cache that may have permissions of its own.  That is done
 * entry by entry. */
static int remove_tried(struct tree_entry *e)
{
	e->id = 0; /* Entries are removed by path, so list that path. */
	return e->item.code == -ENOTEMPTY ? TREE_DESCEND : remove_end(e);
}

static int remove_entry(struct tree_entry *e)
{
	return remove_at_once(e, remove_tried);
}

/* Unlike remove_at_once(), this accepts that subdirectories have stayed. */
static int remove_uncache_rest(struct tree_entry *e)
{
	struct client_operation op = client_remove_cached(cli_at(e->path));

	if (e->item.code != -ENOTEMPTY)
		return remove_end(e);
	op.request.remove.what = REMOVE_DIRECTORY;
	return tree_call(e, op, NULL, remove_end);
}

static int remove_emptied(struct tree_entry *e)
{
	const struct rm_command *r = e->visit->arg;

	return remove_at_once(e,
			      r->cache_only ? remove_uncache_rest : remove_end);
}

/* No removal of the directory itself proves that it is empty.  A renamed entry
 * that still exists has escaped, even if it was listed. */
static int empty_top(struct tree_visit *v, const char *path)
{
	struct walk_check renames = { 0 };
	int rv;

	v->check = &renames;
	rv = tree_visit(v, path);
	v->check = NULL;
	entry_set_clear(&renames.met);
	return list_tree_end(v->cli, &renames, path, rv);
}

static int remove_path(struct rm_command *r)
{
	struct tree_visit visit = {
		.cli = r->cli,
		.arg = r,
		.width = request_limits_at(&r->limits, r->cli, r->path,
					   TREE_CHANGES),
		.entry_size = sizeof(struct tree_entry),
		.entries = r->cache_only ? CLIENT_ENTRIES_KNOWN
					 : CLIENT_ENTRIES_ALL,
		.enter = remove_entry,
		.leave = remove_emptied,
		.unlisted = remove_failed,
	};
	struct tree_entry top = { .visit = &visit, .path = r->path };
	int rv;

	if (r->is_top)
		return empty_top(&visit, r->path);
	rv = tree_run_one(&top, remove_entry);
	if (rv != TREE_DESCEND)
		return rv;
	rv = tree_visit(&visit, r->path);
	return rv ? rv : tree_run_one(&top, remove_emptied);
}

static int remove_finish(struct pipeline_path *p)
{
	const struct rm_argument *a =
		container_of(p, struct rm_argument, argument);
	struct rm_command *r = p->arg;
	const char *path = p->path;
	int rv = p->item.code;

	r->path = path;
	r->is_top = false;
	if (rv == -ENOENT && cli_flag(r->cli, 'f'))
		return 0;
	if (!rv && !a->is_tried)
		rv = may_remove(r, a->target);
	if (a->is_tried ? rv == -ENOTEMPTY : !rv)
		rv = remove_path(r);
	if (rv == -EISDIR)
		return err_set(&r->cli->err, -EISDIR,
			       "%s is a directory, to remove it, please use "
			       "\"rm -R %s\"",
			       path, path);
	if (!rv)
		cli_tell_done(
			r->cli,
			r->is_top ? "%s has been emptied"
			: r->cache_only
				? "%s has been removed from the cache only"
				: "%s has been removed",
			path);
	return rv;
}

int cmd_rm(struct cli *cli, int argc, char **argv)
{
	struct rm_command r = {
		.cli = cli,
		.recursive = cli_flag(cli, 'R') || cli_flag(cli, 'r'),
		.cache_only = cli_flag(cli, OPT_CACHE_ONLY) ||
			      cli_flag(cli, OPT_ALLUXIO_ONLY),
	};
	/* A person who interrupts a question expects the rest to stay. */
	const bool may_ask =
		!cli_flag(cli, 'f') && terminal_can_ask(cli->errors);
	const struct pipeline_paths how = {
		.arg = &r,
		.width = may_ask ? 1 : TREE_CHANGES,
		.item_size = sizeof(struct rm_argument),
		.changes = true,
		.begin = remove_begin,
		.finish = remove_finish,
	};
	int i, status;

	for (i = 0; i < argc; i++)
		if (cli_check_named(cli, argv[i]))
			return CLI_USAGE;
	status = pipeline_each_path(cli, argc, argv, &how);
	request_limits_close(&r.limits);
	return cli_end_paths(cli, status);
}
