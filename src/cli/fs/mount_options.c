/* Implements mount_options.h: parses --option and --option-file, and encrypts
 * secret values. */

#include "cli/fs/mount_options.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/hub_options.h"
#include "base/mem.h"
#include "base/option.h"
#include "cli/commands.h"
#include "cli/fs/hub_token.h"
#include "cli/text.h"
#include "runtime/config/textfile.h"

enum { MAX_OPTION_FILE = 1 << 20 };

static int encrypt_option(struct cli *cli, struct mount_option *o,
			  const char *key, const char *value)
{
	const size_t len = strlen(value) + SECRET_OVERHEAD;
	void *sealed = mem_alloc(len);

	o->sealed = (schema_bytes){ sealed, len };
	o->value = (schema_str){ "", 0 };
	return cli_seal(cli, OPTION_SEAL_PURPOSE, key, value, sealed);
}

static int take_number(struct cli *cli, const char *key, const char *value,
		       int base, uint32_t *out)
{
	char *end;
	unsigned long n = strtoul(value, &end, base);

	if (!value[0] || *end || n > UINT32_MAX)
		return cli_misuse(cli, "%s=%s: expected a number", key, value);
	*out = (uint32_t)n;
	return 0;
}

/* Returns a copy of `value`, which the caller frees.  A relative path of an
 * existing file is made absolute, because masters and workers have other
 * working directories. */
static char *value_for_cluster(const char *key, const char *value)
{
	char here[PATH_MAX];

	if (option_is_path(key, strlen(key)) && value[0] != '/' &&
	    access(value, F_OK) == 0 && getcwd(here, sizeof(here)))
		return mem_printf("%s/%s", here[1] ? here : "", value);
	return mem_str(value);
}

/* Takes ownership of `key`.  Overwrites `given` if it is a secret. */
static int add_option(struct cli *cli, struct mount_options *to, char *key,
		      char *given)
{
	struct mount_option *o;
	char *value;
	int rv;

	to->at = mem_resize(to->at, to->n + 1, sizeof(*to->at));
	places_add_option(&cli->places, key, given, cli->file);
	o = &to->at[to->n++];
	*o = (struct mount_option){ .key = text_str(key) };
	if (!option_is_secret(key, strlen(key))) {
		if (option_proxy_has_login(key, strlen(key), given,
					   strlen(given)))
			return cli_misuse(cli, "%s " OPTION_PROXY_HAS_LOGIN,
					  key);
		if (option_uri_has_secret(given, strlen(given)))
			return cli_misuse(cli, "%s " OPTION_URI_HAS_SECRET,
					  key);
		o->value = text_str(value_for_cluster(key, given));
		return 0;
	}
	value = value_for_cluster(key, given);
	rv = encrypt_option(cli, o, key, value);
	secret_wipe(value, strlen(value));
	free(value);
	memset(given, 'x', strlen(given));
	return rv ? cli_failed(cli) : 0;
}

/* Parses one "key=value".  Overwrites the value in `text` if it is a secret. */
static int take_option(struct cli *cli, struct mount_options *to, char *text)
{
	char *equals = strchr(text, '='), *key, *value;
	int rv;

	if (!equals || equals == text)
		return cli_misuse(cli, "--option requires KEY=VALUE");
	key = mem_strn(text, (size_t)(equals - text));
	value = textfile_trim(equals + 1); /* a script may have CRLF endings */
	if (strcmp(key, "uid") == 0 || strcmp(key, "gid") == 0) {
		rv = take_number(cli, key, value, 10,
				 key[0] == 'u' ? &to->uid : &to->gid);
		to->given |= key[0] == 'u' ? CLIENT_UID : CLIENT_GID;
		free(key);
		return rv;
	}
	if (strcmp(key, "umask") == 0) {
		rv = take_number(cli, key, value, 8, &to->umask);
		to->given |= CLIENT_UMASK;
		free(key);
		return rv;
	}
	return add_option(cli, to, key, value);
}

/* Converts the line "key = value" to a newly allocated "key=value".  Returns
 * NULL if the line has no = or no key. */
static char *join_line(char *line)
{
	char *equals = strchr(line, '='), *value;

	if (!equals)
		return NULL;
	value = textfile_unquote(equals + 1);
	*equals = '\0';
	line = textfile_unquote(line);
	return *line ? mem_printf("%s=%s", line, value) : NULL;
}

static int take_line(struct cli *cli, struct mount_options *to, char *line)
{
	const char *equals = strchr(line, '=');
	char *option;
	int rv;

	if (!line[0] || line[0] == '#')
		return 0;
	if (equals && textfile_has_comment(equals + 1))
		cli_warn(cli, "%s: " TEXTFILE_COMMENT_OR_QUOTE,
			 cli->file ? cli->file : "--option");
	option = join_line(line);
	if (!option)
		return cli_misuse(cli, "expected KEY=VALUE");
	rv = take_option(cli, to, option);
	secret_wipe(option, strlen(option));
	free(option);
	return rv;
}

int mount_options_read(struct cli *cli, struct mount_options *to,
		       const char *path)
{
	const bool is_passed = fnmatch(PLACE_PASSED_FILE, path, 0) == 0;
	const char *passed_place = NULL;
	struct textfile f;
	struct err err;
	char *line;
	int rv = 0;

	if (textfile_open(&f, path, MAX_OPTION_FILE, &err))
		return cli_fail(cli, "%s", err.msg);
	while (!rv && (line = textfile_line(&f))) {
		char *place = place_new(path, f.line);

		cli->file = is_passed ? passed_place : place;
		passed_place = place_in_comment(line);
		rv = take_line(cli, to, textfile_trim(line));
		cli->file = NULL;
		free(place);
	}
	textfile_close(&f);
	return rv;
}

static void free_option(const struct mount_option *o)
{
	free((char *)(uintptr_t)o->key.ptr);
	if (o->sealed.len)
		free((void *)(uintptr_t)o->sealed.ptr);
	else
		free((char *)(uintptr_t)o->value.ptr);
}

void mount_options_set(struct mount_options *to, const char *key,
		       const char *value)
{
	const schema_str name = text_str(key);
	size_t i, n = 0;

	for (i = 0; i < to->n; i++) {
		if (schema_str_same(&to->at[i].key, &name))
			free_option(&to->at[i]);
		else
			to->at[n++] = to->at[i];
	}
	to->at = mem_resize(to->at, n + 1, sizeof(*to->at));
	if (value)
		to->at[n++] = (struct mount_option){
			.key = text_str(mem_str(key)),
			.value = text_str(mem_str(value)),
		};
	to->n = n;
}

int mount_options_take(struct cli *cli, struct mount_options *to)
{
	enum write_type type;
	unsigned i;
	int rv = cli_write_type(cli, &type);

	if (cli_flag(cli, OPT_WRITABLE) && cli_flag(cli, 'r'))
		return cli_misuse(cli,
				  "give only one of --writable and --readonly");

	for (i = 0; i < cli->n_values && !rv; i++) {
		const struct cli_value *v = &cli->values[i];

		if (v->flag->letter == 'o')
			rv = take_option(cli, to, (char *)(uintptr_t)v->value);
		else if (v->flag->letter == 'f')
			rv = mount_options_read(cli, to, v->value);
	}
	if (cli_flag(cli, OPT_WRITABLE))
		mount_options_set(to, WRITABLE_OPTION, "true");
	if (type)
		mount_options_set(to, WRITE_TYPE_OPTION, write_type_name(type));
	return rv;
}

/* Returns a trimmed copy of a variable, or NULL if it is unset or blank. */
static char *variable_copy(const char *name)
{
	const char *value = getenv(name);
	char *copy = textfile_trimmed(value ? value : "");

	if (copy[0])
		return copy;
	free(copy);
	return NULL;
}

int mount_options_add_hub(struct cli *cli, struct mount_options *to,
			  const char *path)
{
	const schema_mount_option_array given = { to->at, to->n };
	char *token = NULL, *endpoint = NULL;
	int rv = 0;

	if (!mount_options_find(given, HUB_TOKEN_OPTION))
		token = hub_token_find(cli);
	if (!mount_options_find(given, HUB_ENDPOINT_OPTION))
		endpoint = variable_copy("HF_ENDPOINT");
	if (!mount_options_find(given, HUB_BY_NAME_OPTION) &&
	    fnmatch("*/@(models|datasets|spaces)--+([!/])?(/)", path,
		    FNM_EXTMATCH) == 0)
		mount_options_set(to, HUB_BY_NAME_OPTION, "true");
	if (token && token[0])
		rv = add_option(cli, to, mem_str(HUB_TOKEN_OPTION), token);
	if (!rv && endpoint)
		rv = add_option(cli, to, mem_str(HUB_ENDPOINT_OPTION),
				endpoint);
	free(token);
	free(endpoint);
	return rv;
}

void mount_options_free(struct mount_options *o)
{
	size_t i;

	for (i = 0; i < o->n; i++)
		free_option(&o->at[i]);
	free(o->at);
}
