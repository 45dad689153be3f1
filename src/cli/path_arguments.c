/* Implements path_arguments.h, with a table that says which arguments of each
 * command are paths of existing files. */

#include "cli/path_arguments.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/jobs.h"
#include "cli/list.h"
#include "cli/text.h"
#include "cli/wildcard.h"
#include "runtime/system/mountpoint.h"

#define LOCAL_SCHEME "file://"

enum {
	AFTER_VALUE = 1 << 0, /* the first argument is not a path */
	/* Only the first argument is expanded, and the command runs once for
	 * each match. */
	ONE_PATH = 1 << 1,
	UNTIL_TRUE = 1 << 2,  /* with ONE_PATH: one success is enough */
	DESTINATION = 1 << 3, /* the last argument receives the others */
	FROM_LOCAL = 1 << 4,  /* the sources are on this host */
	TO_LOCAL = 1 << 5,    /* the destination is on this host */
	FILE_URIS = 1 << 6,   /* file:// selects this host */
	READS_TREE = 1 << 7,  /* a refresh covers everything below the path */
	REMOVES = 1 << 8,     /* the paths are gone afterwards */
	COPIES = DESTINATION | FILE_URIS | READS_TREE,
};

/* Commands that create their paths (mkdir, mount, touch) are not listed. */
static const struct path_command {
	const char *name;
	unsigned traits;
} path_commands[] = {
	{ "cat", 0 },
	{ "checkConsistency", ONE_PATH },
	{ "checksum", 0 },
	{ "chgrp", AFTER_VALUE },
	{ "chmod", AFTER_VALUE },
	{ "chown", AFTER_VALUE },
	{ "copyFromLocal", COPIES | FROM_LOCAL },
	{ "copyToLocal", COPIES | TO_LOCAL },
	{ "count", READS_TREE },
	{ "cp", COPIES },
	{ "distributedCp", ONE_PATH | DESTINATION | READS_TREE },
	{ "distributedLoad", READS_TREE },
	{ "distributedMv", ONE_PATH | DESTINATION | READS_TREE | REMOVES },
	{ "du", READS_TREE },
	{ "explain", ONE_PATH },
	{ "free", 0 },
	{ "getfacl", 0 },
	{ "head", 0 },
	{ "load", READS_TREE },
	{ "loadMetadata", ONE_PATH },
	{ "location", ONE_PATH },
	{ "ls", 0 },
	{ "mv", ONE_PATH | DESTINATION | REMOVES },
	{ "persist", 0 },
	{ "pin", ONE_PATH },
	{ "rm", REMOVES },
	{ "setQuota", ONE_PATH },
	{ "setReplication", ONE_PATH },
	{ "setTtl", ONE_PATH },
	{ "setWriteType", ONE_PATH },
	{ "setfacl", 0 },
	{ "stat", ONE_PATH },
	{ "syncMetadata", ONE_PATH },
	{ "tail", 0 },
	{ "test", ONE_PATH | UNTIL_TRUE },
	{ "unmount", ONE_PATH },
	{ "unpin", ONE_PATH },
	{ "unsetTtl", ONE_PATH },
	{ "unsetWriteType", ONE_PATH },
	{ "updateMount", ONE_PATH },
};

struct path_arguments {
	struct cli *cli;
	unsigned traits;
	int argc;
	char **argv;
	int first, end;        /* the arguments that are expanded */
	struct words expanded; /* what replaces them */
	char *pattern;         /* the last of them that had matches, or NULL */
};

/* Returns the path on this host that argument `i` names, or NULL if it names a
 * path of the namespace. */
static const char *path_local(const struct path_arguments *p, int i)
{
	const char *word = p->argv[i];
	const size_t n = strlen(LOCAL_SCHEME);

	if (p->traits & FILE_URIS && strncmp(word, LOCAL_SCHEME, n) == 0)
		return word + n;
	return p->traits & (i < p->end ? FROM_LOCAL : TO_LOCAL) ? word : NULL;
}

/* ---- refreshing ---- */

static int path_on_stat(void *is_directory, const struct dirent *e)
{
	*(bool *)is_directory = S_ISDIR(e->attr.mode);
	return 0;
}

/* A missing path is no error here, because the command reports it. */
static int path_refresh(struct cli *cli, const char *path, bool tree)
{
	struct jobs_seen seen = { 0 };
	bool is_directory = false;
	int rv = list_self(cli, path, true, path_on_stat, &is_directory);

	if (rv || !tree || !is_directory)
		return rv == -ENOENT || rv == -ENOTDIR ? 0 : rv;
	rv = jobs_submit(cli, client_load_metadata(path, true), &seen.id);
	if (!rv)
		rv = jobs_watch(cli, &seen);
	if (!rv && strcmp(jobs_state(&seen), "done") != 0)
		rv = err_set(&cli->err, -EIO, "cannot refresh %s: %s", path,
			     seen.error[0] ? seen.error : jobs_state(&seen));
	return rv;
}

/* ---- expanding ---- */

static int path_on_mounts(void *arg, const void *reply)
{
	const schema_mount_info_array *all =
		&((const struct mounts_reply *)reply)->mounts;
	const struct path_arguments *p = arg;

	for (size_t i = 0; i < p->expanded.n; i++) {
		const schema_str path = text_str(p->expanded.at[i]);

		for (size_t k = 0; k < all->n; k++)
			if (schema_str_same(&all->at[k].path, &path))
				return err_set(
					&p->cli->err, -EBUSY,
					"the wildcard matches %s, the root of "
					"a mount, so nothing was removed; to "
					"empty a mount, give it by its name",
					path.ptr);
	}
	return 0;
}

/* Guards `rm` against a pattern such as that of an unset shell variable
 * followed by a slash and a star. */
static int path_check_removal(struct cli *cli, const char *pattern,
			      const struct words *matches)
{
	struct path_arguments p = { .cli = cli, .expanded = *matches };
	int rv = 0;

	if (!pattern[1 + strspn(pattern + 1, "*")] &&
	    (cli_flag(cli, 'R') || cli_flag(cli, 'r')))
		rv = cli_confirm(cli, "/* matches everything in the root");
	return rv ? rv : cli_call(cli, client_mounts(), path_on_mounts, &p);
}

/* Returns the "/" or "/." with which `word` ends, or "".  cli_path() removes
 * these, but they change the meaning of a pattern. */
static const char *path_suffix(const char *word)
{
	const char *slash = strrchr(word, '/');

	if (slash && strcmp(slash, "/.") == 0)
		return "/.";
	if (!slash || slash[1])
		return "";
	while (slash > word && *slash == '/')
		slash--;
	return slash > word && strncmp(slash - 1, "/.", 2) == 0 ? "/." : "/";
}

/* Expands argument `i`, which names `path` in the namespace. */
static int path_expand_remote(struct path_arguments *p, int i, const char *path)
{
	struct cli *cli = p->cli;
	const char *word = p->argv[i], *suffix = path_suffix(word);
	const struct wildcard w = { .cli = cli,
				    .directories = *suffix,
				    .verify = p->traits & REMOVES };
	const bool has_star = strchr(word, '*') && strchr(path, '*');
	struct words found = { 0 };
	int rv = has_star ? wildcard_expand(&w, path, &found) : 0;

	if (!has_star)
		words_add(&found, mem_str(path));
	if (rv == 1) {
		free(p->pattern);
		p->pattern = mem_str(path);
		rv = p->traits == REMOVES
			     ? path_check_removal(cli, path, &found)
			     : 0;
	}
	for (size_t k = 0; k < found.n && !rv; k++) {
		const char *one = found.at[k];
		const bool shadowed = mountpoints_find(cli->mountpoints, one);

		words_add(&p->expanded,
			  strcmp(one, path) == 0
				  ? mem_str(word)
				  : mem_printf("%s%s%s",
					       shadowed ? "acached:" : "", one,
					       suffix));
		if (cli->refresh)
			rv = path_refresh(cli, one, p->traits & READS_TREE);
	}
	words_close(&found);
	return rv;
}

/* Expands argument `i`, which ends with `path` on this host. */
static int path_expand_local(struct path_arguments *p, int i, const char *path)
{
	const struct wildcard w = { .cli = p->cli, .local = true };
	const char *word = p->argv[i];
	struct words found = { 0 };
	int rv = 0;

	if (strchr(path, '*'))
		rv = wildcard_expand(&w, path, &found);
	else
		words_add(&found, mem_str(path));
	if (rv == 1 && !p->pattern)
		p->pattern = mem_str(path);
	for (size_t k = 0; k < found.n; k++)
		words_add(&p->expanded, mem_printf("%.*s%s", (int)(path - word),
						   word, found.at[k]));
	words_close(&found);
	return rv < 0 ? rv : 0;
}

/* Matches always go into a directory, which is created if it is missing. */
static int path_make_destination(struct path_arguments *p, const char *path)
{
	const char *local = path_local(p, p->end);
	const struct client_create directory = {
		.at = cli_at(path),
		.mode = S_IFDIR | 0777,
		.umask = cli_umask(),
		.uid = geteuid(),
		.gid = getegid(),
	};
	bool is_directory = true;
	struct stat st;
	int rv;

	if (local && stat(local, &st) == 0) {
		is_directory = S_ISDIR(st.st_mode);
		rv = 0;
	} else if (local) {
		rv = mkdir(local, 0777) ? err_set(&p->cli->err, -errno, "%m")
					: 0;
	} else {
		rv = list_self(p->cli, path, false, path_on_stat,
			       &is_directory);
		if (rv == -ENOENT)
			rv = cli_call(p->cli, client_create(&directory), NULL,
				      NULL);
	}
	if (!rv && !is_directory)
		return err_set(&p->cli->err, -ENOTDIR,
			       "not a directory, so it cannot receive the "
			       "matches of a wildcard");
	return rv;
}

/* `paths` has the namespace path of each argument that has one.  Returns an
 * exit status. */
static int path_expand_all(struct path_arguments *p, char **paths)
{
	/* The status 1 of `test` means "false". */
	const int failure = p->traits & UNTIL_TRUE ? CLI_PARTLY : CLI_FAILED;
	int i, rv = 0;

	if (cli_connect(p->cli)) {
		cli_failed(p->cli);
		return failure;
	}
	for (i = p->first; i < p->end && !rv; i++)
		rv = paths[i] ? path_expand_remote(p, i, paths[i])
			      : path_expand_local(p, i, path_local(p, i));
	if (!rv && p->traits & DESTINATION) {
		if (paths[i] && p->cli->refresh)
			rv = path_refresh(p->cli, paths[i], false);
		if (!rv && p->pattern)
			rv = path_make_destination(p, paths[i]);
		i++;
	}
	if (!rv)
		return CLI_DONE;
	cli_failed_at(p->cli, p->argv[i - 1]);
	return failure;
}

/* Converts all paths before it connects, because a path below a mountpoint
 * selects the cluster.  Returns an exit status. */
static int path_prepare(struct path_arguments *p)
{
	const int last = p->end + (p->traits & DESTINATION ? 1 : 0);
	char **paths = mem_array((size_t)last + 1, sizeof(*paths));
	enum write_type type;
	/* A usage error must not leave a new destination behind. */
	int i, rv = cli_write_type(p->cli, &type);

	for (i = p->first; i < p->end && !rv && p->traits & REMOVES; i++)
		rv = cli_check_named(p->cli, p->argv[i]);
	for (i = p->first; i < last && !rv; i++)
		if (!path_local(p, i))
			rv = cli_path(p->cli, p->argv[i], &paths[i]);
	if (!rv)
		rv = path_expand_all(p, paths);
	for (i = 0; i < last; i++)
		free(paths[i]);
	free(paths);
	return rv;
}

/* ---- running ---- */

/* Runs the command with `n` of the expanded words in place of the arguments
 * that were expanded. */
static int path_run_with(const struct path_arguments *p, char **words, size_t n)
{
	char **argv = mem_array((size_t)p->argc + n + 1, sizeof(*argv));
	int argc = 0, rv;

	for (int i = 0; i < p->first; i++)
		argv[argc++] = p->argv[i];
	for (size_t i = 0; i < n; i++)
		argv[argc++] = words[i];
	for (int i = p->end; i < p->argc; i++)
		argv[argc++] = p->argv[i];
	rv = p->cli->command->run(p->cli, argc, argv);
	free(argv);
	return rv;
}

static int path_run_each(const struct path_arguments *p)
{
	size_t i, count[CLI_PARTLY + 1] = { 0 };
	int rv;

	p->cli->collects = true;
	for (i = 0; i < p->expanded.n && !count[CLI_USAGE]; i++) {
		rv = path_run_with(p, &p->expanded.at[i], 1);
		assert(rv >= CLI_DONE && rv <= CLI_PARTLY);
		count[rv]++;
		if (count[CLI_DONE] && p->traits & UNTIL_TRUE)
			break;
	}
	p->cli->collects = false;
	if (count[CLI_USAGE])
		rv = CLI_USAGE;
	else if (count[CLI_DONE] == i ||
		 (count[CLI_DONE] && p->traits & UNTIL_TRUE))
		rv = CLI_DONE;
	else
		rv = count[CLI_FAILED] == i ? CLI_FAILED : CLI_PARTLY;
	return p->cli->n_items ? cli_end_items(p->cli, rv)
			       : cli_end_paths(p->cli, rv);
}

/* Returns whether `word` has a star and may be a pattern.  A file that exists
 * below a mountpoint is recognized without the cluster, which the user may not
 * be allowed to access. */
static bool path_may_be_pattern(struct cli *cli, const char *word)
{
	char *real;
	bool exists;

	if (!strchr(word, '*'))
		return false;
	if (!cli->mountpoints)
		cli->mountpoints = mountpoints_read(NULL);
	if (word[0] == '/' && !mountpoints_find(cli->mountpoints, word))
		return true;
	real = realpath(word, NULL);
	exists = real && mountpoints_find(cli->mountpoints, real);
	free(real);
	return !exists;
}

int path_arguments_run(struct cli *cli, int argc, char **argv)
{
	const struct path_command *c = path_commands;
	const struct path_command *none = c + ARRAY_SIZE(path_commands);
	struct path_arguments p = { .cli = cli, .argc = argc, .argv = argv };
	bool needed = cli->refresh;
	int rv;

	while (c < none && strcmp(c->name, cli->command->name) != 0)
		c++;
	if (c == none || argc == 0 || strcmp(cli->group, "fs") != 0)
		return cli->command->run(cli, argc, argv);
	p.traits = c->traits;
	p.first = c->traits & AFTER_VALUE ? 1 : 0;
	p.end = c->traits & ONE_PATH ? 1 : argc - !!(c->traits & DESTINATION);
	for (int i = p.first; i < p.end && !needed; i++)
		needed = path_may_be_pattern(cli, argv[i]);
	if (!needed)
		return cli->command->run(cli, argc, argv);

	rv = path_prepare(&p);
	cli->pattern = p.pattern;
	if (!rv && p.pattern && p.traits & ONE_PATH)
		rv = path_run_each(&p);
	else if (!rv)
		rv = path_run_with(&p, p.expanded.at, p.expanded.n);
	cli->pattern = NULL;
	free(p.pattern);
	words_close(&p.expanded);
	return rv;
}
