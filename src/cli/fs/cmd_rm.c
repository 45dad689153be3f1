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
#include "cli/list.h"
#include "cli/text.h"

struct rm_command {
	struct cli *cli;
	bool recursive, cache_only;

	/* State for the current argument. */
	const char *path;
	bool is_top;                /* / or the root of a mount: only emptied */
	struct walk_check *renames; /* if `is_top` */
};

static int remove_at_once(const struct rm_command *r, const char *path)
{
	return cli_call(r->cli,
			r->cache_only
				? client_remove_cached(cli_at(path))
				: client_remove(cli_at(path),
						r->recursive ? REMOVE_ALL
							     : REMOVE_FILE),
			NULL, NULL);
}

static int remove_content(struct rm_command *r);

/* The result of a stat of the path. */
struct rm_target {
	bool is_directory, is_mount_point, is_writable;
	uint64_t files, bytes; /* unpersisted */
};

static int on_target_stat(void *arg, const void *reply)
{
	const struct stat_reply *s = reply;

	*(struct rm_target *)arg = (struct rm_target){
		.is_directory = S_ISDIR(s->attr.mode),
		.is_mount_point = s->path.len == s->mount_path.len,
		.is_writable = s->attr.flags & ATTR_WRITABLE,
		.files = s->unpersisted_files,
		.bytes = s->unpersisted_bytes,
	};
	return 0;
}

static int may_remove(struct rm_command *r)
{
	struct rm_target f = { 0 };
	char files[64], lost[128] = "";
	int rv = cli_call(r->cli, client_stat(r->path, false), on_target_stat,
			  &f);

	if (rv)
		return rv;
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

/* Unlike remove_at_once(), this accepts that subdirectories have stayed. */
static int uncache_emptied(const struct rm_command *r, const char *path)
{
	struct client_operation op = client_remove_cached(cli_at(path));

	op.request.remove.what = REMOVE_DIRECTORY;
	return cli_call(r->cli, op, NULL, NULL);
}

/* The master removes no whole tree for a caller whose modes it checks, and
 * drops none from the cache that may have permissions of its own.  That is done
 * entry by entry. */
static int remove_path(const struct rm_command *r, const char *path)
{
	struct rm_command inner = { .cli = r->cli,
				    .recursive = true,
				    .cache_only = r->cache_only,
				    .path = path };
	int rv = remove_at_once(r, path);

	if (rv != -ENOTEMPTY)
		return rv;
	rv = remove_content(&inner);
	if (!rv)
		rv = remove_at_once(r, path);
	return rv == -ENOTEMPTY && r->cache_only ? uncache_emptied(r, path)
						 : rv;
}

/* Empties r->path.  Other mounts below it, and entries that the caller may not
 * remove, are reported and left unchanged. */
static int remove_content(struct rm_command *r)
{
	struct walk tree = { .in_order = true, .with_files = true };
	int rv, code;

	walk_open(&tree, r->path, NULL);
	rv = list_tree_directory(r->cli, &tree, r->renames,
				 r->cache_only ? CLIENT_ENTRIES_KNOWN
					       : CLIENT_ENTRIES_ALL);
	while (rv >= 0 && walk_next(&tree)) {
		code = remove_path(r, tree.at->path);
		if (code == -EBUSY || code == -EROFS || code == -EACCES ||
		    code == -EPERM) {
			cli_failed_at(r->cli, tree.at->path);
			rv = CLI_PARTLY;
		} else if (code && code != -ENOENT) {
			rv = code;
		}
	}
	walk_close(&tree);
	return rv;
}

/* No removal of the directory itself proves that it is empty.  A renamed entry
 * that still exists has escaped, even if it was listed. */
static int empty_top(struct rm_command *r)
{
	struct walk_check renames = { 0 };
	int rv;

	r->renames = &renames;
	rv = remove_content(r);
	r->renames = NULL;
	entry_set_clear(&renames.met);
	return list_tree_end(r->cli, &renames, r->path, rv);
}

static int remove_one(void *arg, const char *path)
{
	struct rm_command *r = arg;
	int rv = cli_connect(r->cli); /* -ENOENT: no cluster */

	if (rv)
		return rv;
	r->path = path;
	r->is_top = false;
	rv = may_remove(r);
	if (rv == -ENOENT && cli_flag(r->cli, 'f'))
		return 0;
	if (!rv)
		rv = r->is_top ? empty_top(r) : remove_path(r, path);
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
	int i;

	for (i = 0; i < argc; i++)
		if (cli_check_named(cli, argv[i]))
			return CLI_USAGE;
	return cli_end_paths(cli,
			     cli_each_path(cli, argc, argv, remove_one, &r));
}
