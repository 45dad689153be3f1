#include "launch/command.h"

#include <errno.h>
#include <getopt.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/option.h"
#include "launch/role.h"
#include "runtime/config/config.h"
#include "runtime/config/once.h"

enum option_id {
	OPT_ROLE = 256,
	OPT_CONFIG,
	OPT_SET,
	OPT_STATE,
	OPT_MASTER,
	OPT_TOKEN_FILE,
	OPT_UFS,
	OPT_OPTION,
	OPT_OPTION_FILE,
	OPT_REPLACE,
	OPT_BOOTSTRAP,
	OPT_JOIN,
	OPT_ALONE,
	OPT_RESTORE,
	OPT_BACKGROUND,
	OPT_TAKEOVER,
	OPT_STAY,
	OPT_MANAGED,
	OPT_OWNED,
	OPT_INHERIT,
	OPT_CHILD,
	OPT_STARTS,
	OPT_LOG,
	OPT_MOUNT = 'o',
};

static const struct {
	const char *name;
	int id;
	const char *arg;  /* NULL: takes none */
	const char *help; /* NULL: not for people */
} rows[] = {
	{ "role", OPT_ROLE, "LIST",
	  "any of master, worker, fuse; or csi; or csi-standby" },
	{ "config", OPT_CONFIG, "FILE",
	  "configuration file; see acached.conf(5)" },
	{ "set", OPT_SET, "KEY=VALUE",
	  "set a key; overrides the file and the environment" },
	{ "state", OPT_STATE, "DIR",
	  "directory for the journal, cache and logs" },
	{ "master", OPT_MASTER, "ADDR[,ADDR...]", "addresses of the masters" },
	{ "token-file", OPT_TOKEN_FILE, "FILE",
	  "join with this token instead of the cluster key" },
	{ "ufs", OPT_UFS, "URI", "mount this storage at / of the namespace" },
	{ "option", OPT_OPTION, "KEY=VALUE",
	  "an option for the --ufs storage" },
	{ "option-file", OPT_OPTION_FILE, "FILE",
	  "read options for --ufs from FILE, one per line" },
	{ "replace", OPT_REPLACE, NULL,
	  "let --ufs replace another storage mounted at /" },
	{ "bootstrap", OPT_BOOTSTRAP, NULL,
	  "create a new cluster with this master" },
	{ "join", OPT_JOIN, "ADDR[,ADDR...]",
	  "add this master to the cluster of those masters" },
	{ "alone", OPT_ALONE, NULL,
	  "recover when all other masters are lost for good" },
	{ "restore", OPT_RESTORE, "FILE",
	  "create a new cluster from a metadata backup" },
	{ "background", OPT_BACKGROUND, NULL,
	  "run as a daemon; return when it is ready or fails" },
	{ "takeover", OPT_TAKEOVER, NULL,
	  "take the roles over from the process that runs them" },
	{ "stay", OPT_STAY, NULL,
	  "stay idle while another process has the worker" },
	{ "volume", OPT_MANAGED, NULL, NULL },
	{ "owned", OPT_OWNED, NULL, NULL },
	{ "inherit", OPT_INHERIT, "FD", NULL },
	{ "child", OPT_CHILD, "ROLE", NULL },
	{ "starts", OPT_STARTS, "N", NULL },
	{ "log", OPT_LOG, "FILE", NULL },
};

void command_help(FILE *out)
{
	char left[40];
	size_t i;

	for (i = 0; i < ARRAY_SIZE(rows); i++) {
		if (!rows[i].help)
			continue;
		snprintf(left, sizeof(left), "--%s%s%s", rows[i].name,
			 rows[i].arg ? " " : "",
			 rows[i].arg ? rows[i].arg : "");
		fprintf(out, "  %-26s %s\n", left, rows[i].help);
	}
	fprintf(out, "  %-26s %s\n", "-o WORD[,WORD...]",
		"mount options: dataset, writable, write_type=TYPE,");
	fprintf(out, "  %-26s %s\n", "",
		"async_close, root_squash, acl, xattr, noxattr,");
	fprintf(out, "  %-26s %s\n", "",
		"nonempty, noexec, noatime, mount_group=GID,");
	fprintf(out, "  %-26s %s\n", "",
		"aligned_direct, allow_other; see acached(1)");
}

bool command_is_csi_role(const char *role)
{
	return strcmp(role, ROLE_CSI) == 0 ||
	       strcmp(role, ROLE_CSI_STANDBY) == 0;
}

/* Prints `before``name``after` if it begins with `word`. */
static void candidate(FILE *out, const char *word, const char *before,
		      const char *name, const char *after)
{
	char *all = mem_printf("%s%s%s", before, name, after);

	if (strncmp(all, word, strlen(word)) == 0)
		fprintf(out, "%s\n", all);
	free(all);
}

static void complete_keys(FILE *out, const char *word, const char *before)
{
	size_t i;

	for (i = 0; i < CONFIG_N_KEYS; i++)
		candidate(out, word, before, config_docs[i].name, "=");
}

/* --role=a,b: what could follow the last comma. */
static void complete_roles(FILE *out, const struct command_roles *roles,
			   const char *word, const char *before)
{
	const char *comma = strrchr(word, ',');
	char *done = mem_strn(word, comma ? (size_t)(comma + 1 - word) : 0);
	unsigned i;

	for (i = 0; i < roles->n; i++)
		if (!comma || !command_is_csi_role(roles->names[i]))
			candidate(out, word, *done ? done : before,
				  roles->names[i], "");
	free(done);
}

void command_complete(FILE *out, const struct command_roles *roles, int argc,
		      char **argv)
{
	const char *word = argc > 0 ? argv[argc - 1] : "";
	const char *before = argc > 1 ? argv[argc - 2] : "";
	size_t i;

	if (strcmp(before, "--set") == 0)
		complete_keys(out, word, "");
	else if (strcmp(before, "--role") == 0)
		complete_roles(out, roles, word, "");
	else if (strncmp(word, "--set=", 6) == 0)
		complete_keys(out, word, "--set=");
	else if (strncmp(word, "--role=", 7) == 0)
		complete_roles(out, roles, word, "--role=");
	else if (word[0] == '-')
		for (i = 0; i < ARRAY_SIZE(rows); i++)
			if (rows[i].help)
				candidate(out, word, "--", rows[i].name,
					  rows[i].arg ? "=" : "");
}

static void append(char ***list, unsigned *n, char *text)
{
	*list = mem_resize(*list, *n + 2, sizeof(**list));
	(*list)[(*n)++] = text;
	(*list)[*n] = NULL;
}

/* Seen from /, since a child's or a daemon's folder may be another. */
static char *absolute(const char *path)
{
	char *cwd = path[0] == '/' ? NULL : getcwd(NULL, 0), *full;

	full = cwd ? mem_printf("%s/%s", cwd, path) : mem_str(path);
	free(cwd);
	return full;
}

static int take_roles(struct command *c, const struct command_roles *roles,
		      const char *list, struct err *err)
{
	unsigned wanted = 0; /* a bit for each of `roles` */
	size_t len;
	unsigned i;

	for (;; list += len + 1) {
		len = strcspn(list, ",");
		for (i = 0; i < roles->n; i++)
			if (strlen(roles->names[i]) == len &&
			    memcmp(roles->names[i], list, len) == 0)
				break;
		if (i == roles->n)
			return err_set(err, -EINVAL, "no such role: \"%.*s\"",
				       (int)len, list);
		wanted |= 1u << i;
		if (list[len] == '\0')
			break;
	}
	for (i = 0, c->n_roles = 0; i < roles->n; i++) {
		if (!(wanted & 1u << i))
			continue;
		if (command_is_csi_role(roles->names[i]) && wanted != 1u << i)
			return err_set(
				err, -EINVAL,
				"the %s role cannot be combined with others",
				roles->names[i]);
		c->roles[c->n_roles++] = roles->names[i];
	}
	return 0;
}

static int take_child(struct command *c, const struct command_roles *roles,
		      const char *name, struct err *err)
{
	c->child = name;
	if (strcmp(name, ROLE_API) != 0 && strcmp(name, ROLE_IDLE) != 0)
		return take_roles(c, roles, name, err);
	c->roles[0] = name;
	c->n_roles = 1;
	return 0;
}

static void add_mount_options(struct command *c, const char *words)
{
	char *all = mem_printf("%s%s%s", c->mount_options,
			       *c->mount_options ? "," : "", words);

	free(c->mount_options);
	c->mount_options = all;
}

static void add_path(struct command *c, const char *key, const char *path)
{
	char *full = absolute(path);

	append(&c->sets, &c->n_sets, mem_printf("%s=%s", key, full));
	free(full);
}

static int take(struct command *c, const struct command_roles *roles, int id,
		char *value, struct err *err)
{
	switch ((enum option_id)id) {
	case OPT_ROLE:
		return take_roles(c, roles, value, err);
	case OPT_CONFIG:
		c->config = value;
		return 0;
	case OPT_SET:
		append(&c->sets, &c->n_sets, mem_str(value));
		return 0;
	case OPT_STATE:
		add_path(c, "state.dir", value);
		return 0;
	case OPT_TOKEN_FILE:
		add_path(c, "cluster.token-file",
			 strcmp(value, "-") == 0 ? "/dev/stdin" : value);
		return 0;
	case OPT_MASTER:
		append(&c->sets, &c->n_sets,
		       mem_printf("master.addresses=%s", value));
		return 0;
	case OPT_UFS:
		c->ufs = value;
		return 0;
	case OPT_OPTION:
		append(&c->ufs_options, &c->n_ufs_options, mem_str(value));
		return 0;
	case OPT_OPTION_FILE:
		c->option_file = value;
		return 0;
	case OPT_REPLACE:
		c->replace = true;
		return 0;
	case OPT_BOOTSTRAP:
		c->bootstrap = true;
		return 0;
	case OPT_JOIN:
		append(&c->sets, &c->n_sets,
		       mem_printf("master.join=%s", value));
		c->join = true;
		return 0;
	case OPT_ALONE:
		c->alone = true;
		return 0;
	case OPT_RESTORE:
		free(c->restore);
		c->restore = absolute(value);
		return 0;
	case OPT_BACKGROUND:
		c->background = true;
		return 0;
	case OPT_TAKEOVER:
		c->takeover = true;
		return 0;
	case OPT_STAY:
		c->stay = true;
		return 0;
	case OPT_MANAGED:
		c->managed = true;
		return 0;
	case OPT_OWNED:
		c->owned = true;
		return 0;
	case OPT_INHERIT:
		c->inherit_fd = (int)strtol(value, NULL, 10);
		return 0;
	case OPT_CHILD:
		return take_child(c, roles, value, err);
	case OPT_STARTS:
		c->starts = (unsigned)strtoul(value, NULL, 10);
		return 0;
	case OPT_LOG:
		c->log = value;
		return 0;
	case OPT_MOUNT:
		add_mount_options(c, value);
		return 0;
	}
	return -EINVAL;
}

bool command_has_role(const struct command *c, const char *role)
{
	unsigned i;

	for (i = 0; i < c->n_roles; i++)
		if (strcmp(c->roles[i], role) == 0)
			return true;
	return false;
}

static int check_positions(struct command *c, int argc, char **argv,
			   struct err *err)
{
	const bool fuse = command_has_role(c, "fuse");

	if (fuse && argc == 0)
		return err_set(err, -EINVAL,
			       "the fuse role requires a MOUNTPOINT");
	if (argc > (fuse ? 2 : 0))
		return err_set(err, -EINVAL, "%s: unexpected argument%s",
			       argv[fuse ? 2 : 0],
			       fuse ? ""
				    : " (a mountpoint requires the fuse role)");
	c->mountpoint = argc > 0 ? argv[0] : NULL;
	c->path = argc > 1 ? argv[1] : "/";
	if (c->path[0] != '/')
		return err_set(err, -EINVAL, "PATH \"%s\" must start with /",
			       c->path);
	return 0;
}

/* Whether what follows the first line reads as a file of options.  The rest of
 * a wrapped secret must not, or it would be shown as an option's name. */
static bool goes_on_with_options(const char *at)
{
	size_t len;

	while ((at = strchr(at, '\n'))) {
		at += strspn(at, " \t\r\n\"'");
		if (!at[0] || at[0] == '#')
			continue;
		len = strcspn(at, "=\n");
		if (at[len] != '=' ||
		    !(memchr(at, '.', len) || strncmp(at, "uid", 3) == 0 ||
		      strncmp(at, "gid", 3) == 0 ||
		      strncmp(at, "umask", 5) == 0))
			return false;
	}
	return true;
}

/* The URI stays in our command line, and options are handed on one a line. */
static int check_ufs(const struct command *c, struct err *err)
{
	const char *option;
	unsigned i;

	if (option_uri_has_secret(c->ufs, strlen(c->ufs)))
		return err_set(err, -EINVAL, "--ufs " OPTION_URI_HAS_SECRET);
	for (i = 0; i < c->n_ufs_options; i++) {
		option = c->ufs_options[i];
		if (!strchr(option, '='))
			return err_set(err, -EINVAL,
				       "--option requires KEY=VALUE");
		if (!goes_on_with_options(option))
			return err_set(err, -EINVAL,
				       "--option %.*s: the value must fit on "
				       "one line",
				       (int)strcspn(option, "=\n"), option);
	}
	return 0;
}

static int check(const struct command *c, struct err *err)
{
	if (c->n_roles == 0)
		return err_set(err, -EINVAL, "--role is required");
	if (command_is_csi_role(c->roles[0]) && (c->background || c->takeover))
		return err_set(err, -EINVAL, "%s does not apply to the %s role",
			       c->background ? "--background" : "--takeover",
			       c->roles[0]);
	if (c->owned && c->background)
		return err_set(err, -EINVAL,
			       "give only one of --owned and --background");
	if (c->stay && (!c->takeover || c->background || c->n_roles > 1 ||
			!command_has_role(c, "worker")))
		return err_set(err, -EINVAL,
			       "--stay requires --takeover and --role=worker, "
			       "without other roles or --background");
	if (c->ufs && !command_has_role(c, "master"))
		return err_set(
			err, -EINVAL,
			"--ufs requires the master role; to add a "
			"storage to a running cluster, use acached fs mount");
	if (!c->ufs && (c->n_ufs_options > 0 || c->option_file))
		return err_set(err, -EINVAL, "--option requires --ufs");
	if (c->bootstrap + c->join + c->alone + !!c->restore > 1)
		return err_set(
			err, -EINVAL,
			"give only one of --bootstrap, --restore, --join "
			"and --alone");
	if ((c->bootstrap || c->join || c->alone || c->restore) &&
	    !command_has_role(c, "master"))
		return err_set(err, -EINVAL, "%s requires the master role",
			       c->join      ? "--join"
			       : c->alone   ? "--alone"
			       : c->restore ? "--restore"
					    : "--bootstrap");
	if (!c->ufs && c->replace)
		return err_set(err, -EINVAL, "--replace requires --ufs");
	if (c->mount_options[0] != '\0' && !command_has_role(c, "fuse"))
		return err_set(err, -EINVAL, "-o requires the fuse role");
	return c->ufs ? check_ufs(c, err) : 0;
}

static int parse_all(struct command *c, const struct command_roles *roles,
		     int argc, char **argv, struct err *err)
{
	struct option longs[ARRAY_SIZE(rows) + 1] = { { 0 } };
	size_t i;
	int id, rv = 0;

	for (i = 0; i < ARRAY_SIZE(rows); i++)
		longs[i] = (struct option){ .name = rows[i].name,
					    .has_arg = rows[i].arg != NULL,
					    .val = rows[i].id };
	optind = 0;
	opterr = 0;
	while (rv == 0 &&
	       (id = getopt_long(argc, argv, ":o:", longs, NULL)) != -1) {
		if (id == ':')
			return err_set(err, -EINVAL, "%s requires a value",
				       argv[optind - 1]);
		if (id == '?' && optopt && optopt < 256)
			return err_set(err, -EINVAL, "no such option: -%c",
				       optopt);
		if (id == '?')
			return err_set(err, -EINVAL, "no such option: %s%s",
				       argv[optind - 1],
				       option_hint_for_flag(argv[optind - 1]));
		rv = take(c, roles, id, optarg, err);
	}
	if (rv == 0)
		rv = check_positions(c, argc - optind, argv + optind, err);
	return rv ? rv : check(c, err);
}

/* ACACHED_MASTER, as commands take it; first, so that what options say wins. */
static void take_environment(struct command *c)
{
	const char *env = getenv("ACACHED_MASTER");

	if (!env || *env == '\0')
		return;
	append(&c->sets, &c->n_sets, NULL);
	memmove(c->sets + 1, c->sets, (c->n_sets - 1) * sizeof(*c->sets));
	c->sets[0] = mem_printf("master.addresses=%s", env);
}

int command_parse(struct command *c, const struct command_roles *roles,
		  int argc, char **argv, struct err *err)
{
	int rv;

	*c = (struct command){ .mount_options = mem_str("") };
	c->sets = mem_array(1, sizeof(*c->sets));
	rv = parse_all(c, roles, argc, argv, err);
	if (rv)
		command_close(c);
	else if (!c->child && !command_has_role(c, "master"))
		take_environment(c);
	return rv;
}

void command_close(struct command *c)
{
	unsigned i;

	for (i = 0; i < c->n_sets; i++)
		free(c->sets[i]);
	for (i = 0; i < c->n_ufs_options; i++) {
		explicit_bzero(c->ufs_options[i], strlen(c->ufs_options[i]));
		free(c->ufs_options[i]);
	}
	free(c->sets);
	free(c->ufs_options);
	free(c->mount_options);
	free(c->restore);
	*c = (struct command){ 0 };
}

const char *command_secret_file(const char *set)
{
	static const char *const keys[] = { "cluster.key-file=",
					    "cluster.token-file=",
					    "cluster.user-key-file=" };

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		if (strncmp(set, keys[i], strlen(keys[i])) == 0)
			return set + strlen(keys[i]);
	return NULL;
}

/* A --set for a child, which may not be able to read what we could. */
static char *child_set(const char *set)
{
	const char *file = command_secret_file(set);

	return mem_printf("--set=%.*s%s",
			  (int)(file ? file - set : (ptrdiff_t)strlen(set)),
			  set, file ? once_path(file) : "");
}

char **command_child_argv(const struct command *c, const char *role,
			  const char *log, const char *mountpoint)
{
	char **argv = NULL;
	unsigned n = 0, i;

	append(&argv, &n, mem_str("acached"));
	append(&argv, &n, mem_printf("--child=%s", role));
	if (c->owned)
		append(&argv, &n, mem_str("--owned"));
	if (log)
		append(&argv, &n, mem_printf("--log=%s", log));
	if (c->config)
		append(&argv, &n,
		       mem_printf("--config=%s", once_path(c->config)));
	for (i = 0; i < c->n_sets; i++)
		append(&argv, &n, child_set(c->sets[i]));
	if (c->bootstrap && strcmp(role, "master") == 0)
		append(&argv, &n, mem_str("--bootstrap"));
	if (c->alone && strcmp(role, "master") == 0)
		append(&argv, &n, mem_str("--alone"));
	if (c->restore && strcmp(role, "master") == 0)
		append(&argv, &n, mem_printf("--restore=%s", c->restore));
	if (c->ufs && strcmp(role, "master") == 0)
		append(&argv, &n,
		       mem_printf("--ufs=%s%s",
				  c->ufs[0] == '/' ? "file://" : "", c->ufs));
	if (strcmp(role, "fuse") != 0)
		return argv;
	if (c->managed)
		append(&argv, &n, mem_str("--volume"));
	if (c->mount_options[0] != '\0')
		append(&argv, &n, mem_printf("-o%s", c->mount_options));
	append(&argv, &n, mem_str("--"));
	append(&argv, &n, mem_str(mountpoint));
	append(&argv, &n, mem_str(c->path));
	return argv;
}

/* Where the value of "--option=KEY=VALUE" or, after "--option", of "KEY=VALUE"
 * begins; NULL if `word` is neither.  Abbreviations of --option count. */
static char *value_of(char *word, bool after_option)
{
	char *equals = strchr(word, '=');

	if (after_option)
		return equals ? equals + 1 : word;
	if (strncmp(word, "--o", 3) != 0 || !equals)
		return NULL;
	equals = strchr(equals + 1, '=');
	return equals ? equals + 1 : NULL;
}

char **command_take_argv(int argc, char **argv)
{
	char **copy = mem_array((size_t)argc + 1, sizeof(*copy)), *value;
	bool after_option = false;
	int i;

	for (i = 0; i < argc; i++) {
		copy[i] = mem_str(argv[i]);
		value = value_of(argv[i], after_option);
		if (value)
			memset(value, 'x', strlen(value));
		after_option = strncmp(copy[i], "--o", 3) == 0 &&
			       !strchr(copy[i], '=') &&
			       strcmp(copy[i], "--option-file") != 0 &&
			       strcmp(copy[i], "--owned") != 0;
	}
	return copy;
}

void command_free_argv(char **argv)
{
	char **at;

	for (at = argv; *at; at++)
		free(*at);
	free(argv);
}
