/* Implements defines.h.  Messages never repeat the value of an unknown
 * property, because it may be a secret. */

#include "cli/alluxio/defines.h"

#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "cli/alluxio/settings.h"
#include "cli/commands.h"
#include "cli/text.h"
#include "launch/find.h"

struct define {
	struct cli *cli;
	struct words *options;
	const char *key, *value;
};

static int define_refresh(const struct define *d)
{
	d->cli->refresh = true;
	if (d->cli->command->run == cmd_ls)
		words_add(d->options, mem_str("-f"));
	return 0;
}

/* Metadata that is refreshed now satisfies any maximum age. */
static int define_sync_interval(const struct define *d)
{
	int64_t ms;

	if (!alluxio_parse_time(d->value, &ms))
		return cli_misuse(d->cli,
				  "-D%s=%s: expected -1, 0 or a duration such "
				  "as 5min",
				  d->key, d->value);
	return ms < 0 ? 0 : define_refresh(d);
}

static int define_load_type(const struct define *d)
{
	return strcasecmp(d->value, "ALWAYS") == 0 ? define_refresh(d) : 0;
}

static int define_write_type(const struct define *d)
{
	const struct cli_command *c = d->cli->command;
	enum write_type type;

	if (cli_write_type_named(d->cli, d->value, &type))
		return CLI_USAGE;
	if (c->run == cmd_touch || c->run == cmd_mkdir) {
		if (strcasestr(d->value, "async"))
			return 0;
		if (strcasestr(d->value, "through"))
			words_add(d->options, mem_str("--persist"));
		else
			cli_warn(d->cli,
				 "-D%s has no effect here: use `acached fs "
				 "setWriteType` on the parent directory",
				 d->key);
		return 0;
	}
	/* The option of mount would outlast this command. */
	if (c->run == cmd_mount || c->run == cmd_update_mount)
		return 0;
	for (const struct cli_flag *f = c->flags; f->letter; f++)
		if (f->letter == OPT_WRITE_TYPE)
			words_add(d->options,
				  mem_printf("--write-type=%s", d->value));
	return 0;
}

static int define_umask(const struct define *d)
{
	const size_t digits = strspn(d->value, "01234567");

	if (d->value[digits] || digits < 1 || digits > 4)
		return cli_misuse(d->cli, "-D%s=%s: expected an octal number",
				  d->key, d->value);
	umask((mode_t)strtoul(d->value, NULL, 8));
	return 0;
}

static int define_read_type(const struct define *d)
{
	if (strncasecmp(d->value, "CACHE", strlen("CACHE")) != 0)
		cli_warn(d->cli, "-D%s has no effect: %s", d->key,
			 alluxio_setting_advice(d->key));
	return 0;
}

/* Returns whether one of `masters`, as in struct found_cluster, is on `host`.
 */
static bool define_has_master(const char *masters, const char *host)
{
	char *list = mem_printf(",%s", masters), own[256] = "";
	char *wanted = mem_printf(",%s:", host);
	bool found = strcasestr(list, wanted);

	gethostname(own, sizeof(own) - 1);
	if (strstr(list, ",unix:") || strstr(list, ",127.0.0.1:") ||
	    strstr(list, ",localhost:"))
		found |= strcasecmp(host, own) == 0 ||
			 strcmp(host, "localhost") == 0 ||
			 strcmp(host, "127.0.0.1") == 0;
	free(wanted);
	free(list);
	return found;
}

/* In Alluxio this selects the cluster.  Its port is Alluxio's, so it cannot do
 * that here, but the command must not act on another cluster instead. */
static int define_master(const struct define *d)
{
	const struct find_hints hints = { .config_file = d->cli->config_file };
	struct found_cluster found;
	char *host;
	int rv = 0;

	if (d->cli->master || d->cli->state_dir ||
	    find_cluster(&hints, &found, &d->cli->err))
		return 0;
	host = mem_strn(d->value, strcspn(d->value, ":,"));
	if (!define_has_master(found.masters, host))
		rv = cli_misuse(d->cli,
				"-D%s: %s is not a master of the configured "
				"cluster (%s); select a cluster with --master",
				d->key, host, found.masters);
	free(host);
	found_cluster_close(&found);
	return rv;
}

static const struct {
	const char *key;
	int (*apply)(const struct define *d);
} define_handlers[] = {
	{ "alluxio.master.embedded.journal.addresses", define_master },
	{ "alluxio.master.hostname", define_master },
	{ "alluxio.master.rpc.addresses", define_master },
	{ "alluxio.security.authorization.permission.umask", define_umask },
	{ "alluxio.user.file.metadata.load.type", define_load_type },
	{ ALLUXIO_SYNC_INTERVAL, define_sync_interval },
	{ "alluxio.user.file.readtype.default", define_read_type },
	{ ALLUXIO_WRITE_TYPE, define_write_type },
};

static int define_apply(const struct define *d)
{
	for (size_t i = 0; i < ARRAY_SIZE(define_handlers); i++)
		if (strcmp(define_handlers[i].key, d->key) == 0)
			return define_handlers[i].apply(d);
	cli_warn(d->cli, "-D%s has no effect: %s", TEXT_PATH(d->key),
		 alluxio_setting_advice(d->key));
	return 0;
}

/* As in Java, the last value of a key counts. */
static bool define_is_overridden(const struct words *defines, size_t i)
{
	const size_t len = strcspn(defines->at[i], "=") + 1;

	for (size_t later = i + 1; later < defines->n; later++)
		if (strncmp(defines->at[later], defines->at[i], len) == 0)
			return true;
	return false;
}

int alluxio_defines_apply(const struct words *defines, struct cli *cli,
			  struct words *options)
{
	int rv = 0;

	for (size_t i = 0; i < defines->n && !rv; i++) {
		const char *text = defines->at[i];
		const char *equals = strchrnul(text, '=');
		char *key = mem_strn(text, (size_t)(equals - text));
		const struct define d = { cli, options, key,
					  *equals ? equals + 1 : "" };

		if (!define_is_overridden(defines, i))
			rv = define_apply(&d);
		free(key);
	}
	return rv;
}
