/*
 * `fs rm`.  It asks before it removes bytes that no storage has, and before it
 * empties the root or a mount point, which themselves stay.
 */

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/list.h"
#include "cli/text.h"

struct removing {
	struct cli *cli;
	bool recursive, cache_only;

	/* Of one argument. */
	const char *path;
	bool is_top;  /* the root, or a mount point, that can be emptied */
	char **below; /* what is in that */
	size_t n_below;
};

static int remove_path(const struct removing *r, const char *path)
{
	return cli_call(r->cli,
			r->cache_only
				? client_remove_cached(cli_at(path))
				: client_remove(cli_at(path),
						r->recursive ? REMOVE_ALL
							     : REMOVE_FILE),
			NULL, NULL);
}

/* What a look at the path tells. */
struct found {
	bool is_directory, is_mount_point, is_writable;
	uint64_t files, bytes; /* that are not persisted */
};

static int on_found(void *arg, const void *reply)
{
	const struct stat_reply *s = reply;

	*(struct found *)arg = (struct found){
		.is_directory = S_ISDIR(s->attr.mode),
		.is_mount_point = s->path.len == s->mount_path.len,
		.is_writable = s->attr.flags & ATTR_WRITABLE,
		.files = s->unpersisted_files,
		.bytes = s->unpersisted_bytes,
	};
	return 0;
}

static int may_remove(struct removing *r)
{
	struct found f = { 0 };
	char files[64], lost[128] = "";
	int rv = cli_call(r->cli, client_stat(r->path, false), on_found, &f);

	if (rv)
		return rv;
	if (!f.is_writable)
		return 0; /* the master says why not */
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
			"%s is %s, and all in it would be removed%s%s%s",
			r->path,
			f.is_mount_point ? "a mount point" : "the root",
			f.is_mount_point && !r->cache_only ? " from its storage"
							   : "",
			f.files ? ", with " : "", lost);
	return f.files ? cli_confirm(r->cli, "%s: %s would be lost", r->path,
				     lost)
		       : 0;
}

static int keep_entry(void *arg, const struct dirent *e)
{
	struct removing *r = arg;

	if ((r->n_below & (r->n_below - 1)) == 0)
		r->below = mem_resize(r->below, 2 * r->n_below + 1,
				      sizeof(*r->below));
	r->below[r->n_below++] = list_join(r->path, &e->name);
	return 0;
}

/* Other mounts stay as they are, and are told of. */
static int remove_content(struct removing *r)
{
	int rv = list_directory(r->cli, r->path,
				r->cache_only ? CLIENT_ENTRIES_KNOWN
					      : CLIENT_ENTRIES_ALL,
				keep_entry, r);
	int code;
	size_t i;

	for (i = 0; i < r->n_below; i++) {
		code = rv < 0 ? 0 : remove_path(r, r->below[i]);
		if (code == -EBUSY || code == -EROFS) {
			cli_failed_at(r->cli, r->below[i]);
			rv = CLI_PARTLY;
		} else if (code && code != -ENOENT) {
			rv = code;
		}
		free(r->below[i]);
	}
	free(r->below);
	r->below = NULL;
	r->n_below = 0;
	return rv;
}

static int remove_one(void *arg, const char *path)
{
	struct removing *r = arg;
	int rv = cli_connect(r->cli); /* -ENOENT: no cluster */

	if (rv)
		return rv;
	r->path = path;
	r->is_top = false;
	rv = may_remove(r);
	if (rv == -ENOENT && cli_flag(r->cli, 'f'))
		return 0;
	if (!rv)
		rv = r->is_top ? remove_content(r) : remove_path(r, path);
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
	struct removing r = {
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
