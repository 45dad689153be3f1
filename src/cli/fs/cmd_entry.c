/* Implements the commands that create entries in the namespace or change their
 * attributes: `fs mkdir`, `touch`, `chmod`, `chown` and `chgrp`. */

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/fs/mode_text.h"
#include "cli/list.h"
#include "cli/persist_wait.h"
#include "cli/text.h"
#include "cli/tree_visit.h"

/* mkdir, touch */

struct create_command {
	struct cli *cli;
	uint32_t mode;
	bool parents;
	const char *text; /* success message; %s is the path */
};

static int create_one(void *arg, const char *path)
{
	const struct create_command *c = arg;
	struct client_create what = {
		.at = cli_at(path),
		.mode = c->mode,
		.umask = cli_umask(),
		.uid = geteuid(),
		.gid = getegid(),
		.parents = c->parents,
		.exclusive = S_ISREG(c->mode),
	};
	int rv = cli_connect(c->cli); /* -ENOENT: no cluster */

	if (rv)
		return rv;
	rv = cli_call(c->cli, client_create(&what), NULL, NULL);
	if (rv == -ENOENT && S_ISDIR(c->mode) && c->cli->as_alluxio) {
		what.parents = true;
		rv = cli_call(c->cli, client_create(&what), NULL, NULL);
	}
	if (rv == -ENOENT)
		return err_set(&c->cli->err, rv,
			       "%s: the parent directory does not exist%s",
			       path,
			       S_ISDIR(c->mode) ? "; use -p to create it" : "");
	/* With -p the directory may exist, and hold must_cache files. */
	if (!rv && cli_flag(c->cli, OPT_PERSIST))
		rv = persist_wait(c->cli, path, !c->parents, 0);
	if (!rv)
		cli_tell_done(c->cli, c->text, path);
	return rv;
}

int cmd_mkdir(struct cli *cli, int argc, char **argv)
{
	struct create_command c = {
		.cli = cli,
		.mode = S_IFDIR | 0777,
		.parents = cli_flag(cli, 'p'),
		.text = "Successfully created directory %s",
	};

	return cli_end_paths(cli,
			     cli_each_path(cli, argc, argv, create_one, &c));
}

int cmd_touch(struct cli *cli, int argc, char **argv)
{
	struct create_command c = {
		.cli = cli,
		.mode = S_IFREG | 0666,
		.text = "%s has been created",
	};

	return cli_end_paths(cli,
			     cli_each_path(cli, argc, argv, create_one, &c));
}

/* chmod, chown, chgrp */

struct set_attr_command {
	struct cli *cli;
	struct client_set_attr what;
	char *text; /* success message; %s is the path */
	const char
		*symbolic; /* a mode that depends on the current one, or NULL */
};

static void choose_mode(struct set_attr_command *c, uint32_t current)
{
	if (c->symbolic && mode_text_apply(c->symbolic, cli_umask(), &current))
		c->what.mode = current & 07777;
}

/* Skips entries that were removed meanwhile, and read-only mounts, which are
 * not even listed. */
static int change_end(struct tree_entry *e)
{
	const int rv = e->item.code;

	if (!rv)
		return S_ISDIR(e->mode) ? TREE_DESCEND : 0;
	return rv == -ENOENT || rv == -ENOTDIR || rv == -EROFS ? 0 : rv;
}

static int change_at(struct tree_entry *e, struct client_at at,
		     tree_step_fn next)
{
	struct set_attr_command *c = e->visit->arg;

	choose_mode(c, e->mode);
	c->what.at = at;
	return tree_call(e, client_set_attr(&c->what), NULL, next);
}

/* The path finds an entry that was replaced, or forgotten by the leader. */
static int change_by_path(struct tree_entry *e)
{
	return e->item.code == -ESTALE
		       ? change_at(e, cli_at(e->path), change_end)
		       : change_end(e);
}

/* The id follows a rename. */
static int change_by_id(struct tree_entry *e)
{
	return change_at(e, (struct client_at){ e->id, "" }, change_by_path);
}

static int change_unlisted(struct tree_visit *, const char *, int code)
{
	return code == -ENOTDIR || code == -ENOENT ? 0 : code;
}

static int change_below(struct set_attr_command *c, const char *path)
{
	struct walk_check check = { 0 };
	struct tree_visit visit = {
		.cli = c->cli,
		.arg = c,
		.width = TREE_CHANGES,
		.entry_size = sizeof(struct tree_entry),
		.entries = CLIENT_ENTRIES_ALL,
		.check = &check,
		.enter = change_by_id,
		.unlisted = change_unlisted,
	};
	const int rv = change_unlisted(&visit, path, tree_visit(&visit, path));

	return list_tree_end(c->cli, &check, path, rv);
}

static void change_argument(struct pipeline_item *item, const void *stat)
{
	struct pipeline_path *p =
		container_of(item, struct pipeline_path, item);
	struct set_attr_command *c = p->arg;

	if (stat)
		choose_mode(c, ((const struct stat_reply *)stat)->attr.mode);
	c->what.at = cli_at(p->path);
	pipeline_call(item, client_set_attr(&c->what), NULL);
}

static void change_begin(struct pipeline_path *p)
{
	const struct set_attr_command *c = p->arg;

	if (c->symbolic)
		pipeline_call(&p->item, client_stat(p->path, false),
			      change_argument);
	else
		change_argument(&p->item, NULL);
}

static int change_finish(struct pipeline_path *p)
{
	struct set_attr_command *c = p->arg;
	const char *path = p->path;
	int rv = p->item.code;

	if (!rv && cli_flag(c->cli, 'R'))
		rv = change_below(c, path);
	if (!rv)
		cli_tell_done(c->cli, c->text, path);
	return rv;
}

/* argv[0] is the mode or the owner; the other arguments are paths. */
static int change_all(struct set_attr_command *c, int argc, char **argv)
{
	const struct pipeline_paths how = {
		.arg = c,
		.width = TREE_CHANGES,
		.item_size = sizeof(struct pipeline_path),
		.changes = true,
		.begin = change_begin,
		.finish = change_finish,
	};
	const int rv = pipeline_each_path(c->cli, argc - 1, argv + 1, &how);

	free(c->text);
	return cli_end_paths(c->cli, rv);
}

int cmd_chmod(struct cli *cli, int argc, char **argv)
{
	struct set_attr_command c = { .cli = cli, .what.given = GIVEN_MODE };

	if (!mode_text_apply(argv[0], 0, &c.what.mode))
		return cli_misuse(cli,
				  "%s is not an octal mode such as 755, or a "
				  "symbolic mode such as u+x",
				  argv[0]);
	if (!mode_text_is_octal(argv[0]))
		c.symbolic = argv[0];
	c.text = mem_printf("Changed permission of %%s to %s", argv[0]);
	return change_all(&c, argc, argv);
}

static bool parse_id(const char *s, uint32_t *id)
{
	unsigned long n;
	char *end;

	n = strtoul(s, &end, 10);
	if (*end || end == s || *s == '-' || n >= UINT32_MAX)
		return false;
	*id = (uint32_t)n;
	return true;
}

/* Parses "OWNER", "OWNER:GROUP" or ":GROUP".  Each part is a number or a name
 * on this host. */
static int parse_owner(struct cli *cli, const char *s,
		       struct set_attr_command *c)
{
	char *owner = mem_copy(s, strlen(s) + 1), *group = strchr(owner, ':');
	const struct passwd *user = NULL;
	const struct group *g = NULL;
	int rv = 0;

	if (group)
		*group++ = '\0';
	if (*owner && !parse_id(owner, &c->what.uid)) {
		user = getpwnam(owner);
		if (user)
			c->what.uid = user->pw_uid;
		else
			rv = cli_misuse(cli, "no such user on this host: %s",
					owner);
	}
	if (!rv && group && *group && !parse_id(group, &c->what.gid)) {
		g = getgrnam(group);
		if (g)
			c->what.gid = g->gr_gid;
		else
			rv = cli_misuse(cli, "no such group on this host: %s",
					group);
	}
	c->what.given =
		(*owner ? GIVEN_UID : 0) | (group && *group ? GIVEN_GID : 0);
	if (!rv && !c->what.given)
		rv = cli_misuse(cli, "expected an owner, a group or both");
	free(owner);
	return rv;
}

int cmd_chown(struct cli *cli, int argc, char **argv)
{
	struct set_attr_command c = { .cli = cli };
	int rv = parse_owner(cli, argv[0], &c);

	if (rv)
		return rv;
	c.text = mem_printf("Changed %s of %%s to %s",
			    c.what.given == GIVEN_UID   ? "owner"
			    : c.what.given == GIVEN_GID ? "group"
							: "owner:group",
			    argv[0][0] == ':' ? argv[0] + 1 : argv[0]);
	return change_all(&c, argc, argv);
}

int cmd_chgrp(struct cli *cli, int argc, char **argv)
{
	struct set_attr_command c = { .cli = cli };
	char *owner = mem_printf(":%s", argv[0]);
	const int rv = parse_owner(cli, owner, &c);

	free(owner);
	if (rv)
		return rv;
	c.text = mem_printf("Changed group of %%s to %s", argv[0]);
	return change_all(&c, argc, argv);
}
