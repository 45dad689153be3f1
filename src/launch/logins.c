/*
 * Decides with which secret each role of a command authenticates
 * (security/login.h), and checks that before any role starts.
 *
 * The supervisor and its children decide separately, from the same options,
 * environment and files.
 */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "launch/launch.h"
#include "launch/process.h"
#include "launch/role.h"
#include "runtime/config/once.h"
#include "runtime/network/address.h"
#include "security/login.h"
#include "security/token_file.h"

#define KEY_FILE_ENV "ACACHED_CLUSTER_KEY_FILE"
/* Tells the api process that its command runs no master.  Beside a master it
 * uses the cluster key, even if the configuration has a token for a worker. */
#define NO_MASTER_ENV "_ACACHED_NO_MASTER"

static const char *const file_variables[] = {
	KEY_FILE_ENV,
	"ACACHED_CLUSTER_TOKEN_FILE",
	"ACACHED_CLUSTER_USER_KEY_FILE",
};

/* Like ACACHED_MASTER, the variables are not meant for a master's own node. */
void launch_read_secrets(const struct command *c)
{
	for (unsigned i = 0; i < c->n_sets; i++)
		once_read(command_secret_file(c->sets[i]));
	for (size_t i = 0; i < ARRAY_SIZE(file_variables); i++)
		once_read(getenv(file_variables[i]));
	if (!command_has_role(c, "master"))
		return;
	unsetenv(LOGIN_TOKEN_ENV);
	unsetenv(LOGIN_ACCESS_KEY_ENV);
	unsetenv(LOGIN_SECRET_KEY_ENV);
}

/* The command that mounts --ufs gets no --set, but needs the cluster key. */
void launch_export_secrets(const struct launch *l)
{
	const char *file;

	for (size_t i = 0; i < ARRAY_SIZE(file_variables); i++) {
		file = getenv(file_variables[i]);
		if (file && once_path(file) != file)
			setenv(file_variables[i], once_path(file), 1);
	}
	if (l->c->ufs && l->config.cluster_key_file[0])
		setenv(KEY_FILE_ENV, once_path(l->key_file), 1);
	if (command_has_role(l->c, "master"))
		unsetenv(NO_MASTER_ENV);
	else
		setenv(NO_MASTER_ENV, "1", 1);
}

/* A key that is created here would not be that of masters on other hosts, nor
 * that of a backup. */
static bool launch_may_create_key(const struct launch *l)
{
	char **a = l->config.master_addresses;

	while (*a && address_is_unix(*a))
		a++;
	return l->config.cluster_key_file[0] == '\0' &&
	       !*l->config.master_join && !l->c->restore &&
	       (!*a || strcmp(l->c->roles[0], "master") == 0);
}

static enum login_use launch_login_use(const char *role)
{
	if (strcmp(role, "worker") == 0 ||
	    (strcmp(role, ROLE_API) == 0 && getenv(NO_MASTER_ENV)))
		return LOGIN_FOR_WORKER;
	return strcmp(role, "fuse") == 0 ? LOGIN_FOR_MOUNTPOINT
					 : LOGIN_FOR_ADMIN;
}

static int launch_open_login(const struct launch *l, const char *role,
			     bool create_key, struct login **out,
			     struct err *err)
{
	const bool fuse = strcmp(role, "fuse") == 0;
	char *dir = launch_role_dir(l, role);
	const struct login_options o = {
		.use = launch_login_use(role),
		.config = &l->config,
		.key_file = l->key_file,
		.create_key = create_key,
		/* A master has the trust state in its journal. */
		.dir = strcmp(role, "master") == 0 ? NULL : dir,
		.mountpoint = fuse ? l->mount.point : NULL,
	};
	enum login_kind kind;
	const int rv = login_open(out, &o, &kind, err);

	free(dir);
	if (rv == -ENOENT && kind == LOGIN_CLUSTER_KEY &&
	    access(once_path(l->key_file), F_OK) < 0)
		err_set(err, rv,
			"the cluster key %s does not exist: copy the master's "
			"cluster.key there, or select a key with --set "
			"cluster.key-file=FILE%s",
			l->key_file,
			o.use == LOGIN_FOR_ADMIN
				? ""
				: ", or join with --token-file=FILE");
	return rv;
}

static int launch_check_login(const struct launch *l, const struct login *login,
			      struct err *err)
{
	if (login->key || !command_has_role(l->c, "master"))
		return 0;
	return err_set(err, -EINVAL,
		       "a master's node uses the cluster key, not %s; remove "
		       "that setting, or start the other roles with a separate "
		       "command",
		       login->source);
}

int launch_check_key(const struct launch *l, struct err *err)
{
	const struct config_source *token =
		&l->config.sources[CONFIG_AT_cluster_token_file];
	struct login *login;
	int rv = 0;

	if (command_has_role(l->c, "master") && token->text[0] &&
	    strcmp(token->where, "--set") == 0)
		return err_set(err, -EINVAL,
			       "a master needs the cluster key, and cannot "
			       "join with a token; remove --token-file");
	for (unsigned i = 0; i < l->c->n_roles && !rv; i++) {
		rv = launch_open_login(l, l->c->roles[i],
				       launch_may_create_key(l), &login, err);
		if (!rv)
			rv = launch_check_login(l, login, err);
		login_free(login);
	}
	return rv;
}

/* The addresses also become the setting, for `acached status` to find. */
static void launch_take_masters(struct launch *l, const struct login *login)
{
	if (!login->masters || l->config.master_addresses[0] ||
	    config_set(&l->config, CONFIG_AT_master_addresses, login->masters,
		       "token", NULL))
		return;
	config_list_free(l->masters);
	l->masters = process_masters(&l->config, l->state_dir);
}

/* launch_check_key() reports any error later. */
void launch_find_masters(struct launch *l)
{
	const char *role = l->c->roles[l->c->n_roles - 1];
	struct login *login;
	struct err ignored;

	if (command_has_role(l->c, "master") ||
	    launch_open_login(l, role, false, &login, &ignored))
		return;
	launch_take_masters(l, login);
	login_free(login);
}

int launch_login(struct launch *l, const char *role, struct login **out,
		 struct err *err)
{
	const int rv = launch_open_login(l, role, false, out, err);
	char *dir;

	if (rv)
		return rv;
	dir = launch_role_dir(l, role);
	token_file_note(dir, (*out)->token_file);
	free(dir);
	(*out)->transient = l->c->managed;
	launch_take_masters(l, *out);
	return 0;
}
