/*
 * Finds the secrets that `admin collect` must keep out of its archive: the
 * credentials of mounts and users, the key for S3 events, and those in its own
 * environment.  The redactor recognizes a cluster key or a token by its form.
 */

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "base/option.h"
#include "cli/collect/collect.h"
#include "client/calls/mount_secrets.h"
#include "runtime/config/textfile.h"

#define KEY_FILE_MAX 4096

static void secrets_add_sealed(struct collection *c, const char *purpose,
			       schema_str context, schema_bytes sealed)
{
	const struct rpc_identity identity = cli_identity(c->cli);
	struct keyring ring;
	char *name, *plain;

	if (sealed.len <= SECRET_OVERHEAD)
		return;
	name = mem_strn(context.ptr, context.len);
	plain = mem_alloc(sealed.len);
	rpc_identity_keys(&identity, &ring);
	if (keyring_open(&ring, purpose, name, sealed.ptr, sealed.len, plain) ==
	    0)
		redactor_add(&c->redactor, plain, sealed.len - SECRET_OVERHEAD);
	keyring_wipe(&ring);
	secret_wipe(plain, sealed.len);
	free(plain);
	free(name);
}

static int secrets_on_mounts(void *collection, const void *reply)
{
	const struct mounts_reply *r = reply;
	const schema_mount_option_array *options;

	for (size_t i = 0; i < r->mounts.n; i++) {
		options = &r->mounts.at[i].options;
		for (size_t k = 0; k < options->n; k++)
			secrets_add_sealed(collection, OPTION_SEAL_PURPOSE,
					   options->at[k].key,
					   options->at[k].sealed);
	}
	return 0;
}

static int secrets_on_users(void *collection, const void *reply)
{
	const struct users_reply *r = reply;
	struct collection *c = collection;
	const struct user_info *u;

	for (size_t i = 0; i < r->users.n; i++) {
		u = &r->users.at[i];
		redactor_add(&c->redactor, u->access_key.ptr,
			     u->access_key.len);
		secrets_add_sealed(c, USER_SEAL_PURPOSE, u->name, u->sealed);
	}
	return 0;
}

/* Numbers and the names of files are settings, whatever their variable is. */
static void secrets_add_environment(struct collection *c)
{
	const char *value;

	for (char **variable = environ; *variable; variable++) {
		value = strchr(*variable, '=');
		if (!value ||
		    !option_is_secret(*variable, (size_t)(value - *variable)))
			continue;
		value++;
		if (value[strspn(value, "0123456789")] &&
		    (value[0] != '/' || access(value, F_OK) != 0))
			redactor_add(&c->redactor, value, strlen(value));
	}
}

static void secrets_add_file(struct collection *c, const char *path)
{
	struct textfile file = { 0 };
	const char *line;

	if (path[0] && textfile_open(&file, path, KEY_FILE_MAX, NULL) == 0)
		while ((line = textfile_line(&file)))
			redactor_add(&c->redactor, line, strlen(line));
	textfile_close(&file);
}

void collect_learn_secrets(struct collection *c, const struct config *config)
{
	secrets_add_environment(c);
	if (config) {
		secrets_add_file(c, config->master_events_key_file);
		secrets_add_file(c, config->storage_proxy_password_file);
	}
	if (!c->has_leader || !c->cli->has_key)
		return;
	collection_call(c, "the credentials to redact",
			client_mounts_with_secrets(), secrets_on_mounts);
	collection_call(c, "the users' keys to redact", client_users(0),
			secrets_on_users);
}
