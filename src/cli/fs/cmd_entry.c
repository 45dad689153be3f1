/* Commands that change entries: mkdir, touch, chmod, chown. */

#include <errno.h>
#include <grp.h>
#include <pwd.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/list.h"
#include "cli/text.h"

/* mkdir, touch */

struct creating {
	struct cli *cli;
	uint32_t mode;
	bool parents;
	const char *text;
};

static int create_one(void *arg, const char *path)
{
	const struct creating *c = arg;
	const struct client_create what = {
		.at = cli_at(path),
		.mode = c->mode,
		.uid = geteuid(),
		.gid = getegid(),
		.parents = c->parents,
		.exclusive = S_ISREG(c->mode),
	};
	int rv = cli_connect(c->cli); /* -ENOENT: no cluster */

	if (rv)
		return rv;
	rv = cli_call(c->cli, client_create(&what), NULL, NULL);
	if (rv == -ENOENT)
		return err_set(&c->cli->err, rv,
			       "%s: there is no directory above it%s", path,
			       S_ISDIR(c->mode) ? "; -p makes it" : "");
	if (!rv)
		cli_tell_done(c->cli, c->text, path);
	return rv;
}

int cmd_mkdir(struct cli *cli, int argc, char **argv)
{
	struct creating c = {
		.cli = cli,
		.mode = S_IFDIR | (0777 & ~cli_umask()),
		.parents = cli_flag(cli, 'p'),
		.text = "Successfully created directory %s",
	};

	return cli_end_paths(cli,
			     cli_each_path(cli, argc, argv, create_one, &c));
}

int cmd_touch(struct cli *cli, int argc, char **argv)
{
	struct creating c = {
		.cli = cli,
		.mode = S_IFREG | (0666 & ~cli_umask()),
		.text = "%s has been created",
	};

	return cli_end_paths(cli,
			     cli_each_path(cli, argc, argv, create_one, &c));
}

/* chmod, chown */

struct changing {
	struct cli *cli;
	struct client_set_attr what;
	char *text;

	/* What is below and not changed yet. */
	const char *listed; /* the directory that is being listed */
	struct below {
		uint64_t id;
		char *dir; /* its path; NULL: no directory */
	} * below;
	size_t n, room;
};

static int keep_entry(void *arg, const struct dirent *e)
{
	struct changing *c = arg;

	if (c->n == c->room) {
		c->room = c->room ? 2 * c->room : 256;
		c->below = mem_resize(c->below, c->room, sizeof(*c->below));
	}
	c->below[c->n++] = (struct below){
		.id = e->attr.id,
		.dir = S_ISDIR(e->attr.mode) ? list_join(c->listed, &e->name)
					     : NULL,
	};
	return 0;
}

static int list_below(struct changing *c, const char *path)
{
	int rv;

	c->listed = path;
	rv = list_directory(c->cli, path, CLIENT_ENTRIES_ALL, keep_entry, c);
	return rv == -ENOTDIR || rv == -ENOENT ? 0 : rv;
}

/* What has gone meanwhile needs no change.  What a read-only storage has gets
 * none, and is not even listed. */
static int change_below(struct changing *c, const char *path)
{
	int rv = list_below(c, path);
	struct below b;

	while (c->n) {
		b = c->below[--c->n];
		c->what.at = (struct client_at){ b.id, "" };
		if (!rv) {
			rv = cli_call(c->cli, client_set_attr(&c->what), NULL,
				      NULL);
			if (!rv && b.dir)
				rv = list_below(c, b.dir);
			else if (rv == -ESTALE || rv == -EROFS)
				rv = 0;
		}
		free(b.dir);
	}
	return rv;
}

static int change_one(void *arg, const char *path)
{
	struct changing *c = arg;
	int rv;

	c->what.at = cli_at(path);
	rv = cli_call(c->cli, client_set_attr(&c->what), NULL, NULL);
	if (!rv && cli_flag(c->cli, 'R'))
		rv = change_below(c, path);
	if (!rv)
		cli_tell_done(c->cli, c->text, path);
	return rv;
}

/* All paths but the first argument, which says what. */
static int change_all(struct changing *c, int argc, char **argv)
{
	int rv = cli_each_path(c->cli, argc - 1, argv + 1, change_one, c);

	free(c->below);
	free(c->text);
	return cli_end_paths(c->cli, rv);
}

int cmd_chmod(struct cli *cli, int argc, char **argv)
{
	struct changing c = { .cli = cli, .what.given = GIVEN_MODE };
	const size_t digits = strspn(argv[0], "01234567");

	if (argv[0][digits] || digits < 1 || digits > 4)
		return cli_misuse(cli, "%s is no octal mode such as 755",
				  argv[0]);
	c.what.mode = (uint32_t)strtoul(argv[0], NULL, 8);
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

/* "OWNER", "OWNER:GROUP" or ":GROUP": names of this machine, or numbers. */
static int parse_owner(struct cli *cli, const char *s, struct changing *c)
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
			rv = cli_misuse(cli, "there is no user %s", owner);
	}
	if (!rv && group && *group && !parse_id(group, &c->what.gid)) {
		g = getgrnam(group);
		if (g)
			c->what.gid = g->gr_gid;
		else
			rv = cli_misuse(cli, "there is no group %s", group);
	}
	c->what.given =
		(*owner ? GIVEN_UID : 0) | (group && *group ? GIVEN_GID : 0);
	if (!rv && !c->what.given)
		rv = cli_misuse(cli, "neither an owner nor a group is given");
	free(owner);
	return rv;
}

int cmd_chown(struct cli *cli, int argc, char **argv)
{
	struct changing c = { .cli = cli };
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
