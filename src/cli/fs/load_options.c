/* Implements load_options.h: parses and validates the options of `fs load`. */

#include "cli/fs/load_options.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/text.h"
#include "runtime/config/textfile.h"
#include "runtime/network/this_host.h"

#define MAX_HOSTS ((size_t)1 << 20) /* maximum size of a host file in bytes */

/* Appends `name` to a comma-separated list. */
static void add_host(schema_str *hosts, const char *name)
{
	char *all = mem_printf("%.*s%s%s", (int)hosts->len,
			       hosts->ptr ? hosts->ptr : "",
			       hosts->len ? "," : "", name);

	free((void *)(uintptr_t)hosts->ptr);
	*hosts = text_str(all);
}

/* The master quotes a name that it does not know. */
static void note_hosts(struct cli *cli, char *names, const char *path,
		       unsigned line)
{
	char *place = place_new(path, line);

	while (names) {
		char *word = mem_printf("\"%s\"", strsep(&names, ", \t"));

		places_add(&cli->places, word, place);
		free(word);
	}
	free(place);
}

static int read_hosts(struct cli *cli, const char *path, schema_str *hosts)
{
	struct textfile f;
	struct err err;
	char *line;

	if (textfile_open(&f, path, MAX_HOSTS, &err))
		return cli_fail(cli, "%s", err.msg);
	while ((line = textfile_line(&f))) {
		line = textfile_trim(line);
		if (!line[0] || line[0] == '#')
			continue;
		add_host(hosts, line);
		note_hosts(cli, line, path, f.line);
	}
	textfile_close(&f);
	if (!hosts->len)
		return cli_fail(cli, "%s: the file contains no hosts", path);
	return 0;
}

/* Collects the hosts from `option` and from the file that `file_option` names.
 */
static int take_hosts(struct cli *cli, int option, int file_option,
		      schema_str *hosts)
{
	const char *names = cli_flag_value(cli, option);
	const char *path = cli_flag_value(cli, file_option);
	int rv = 0;

	if (path)
		rv = read_hosts(cli, path, hosts);
	if (rv || !names)
		return rv;
	if (!names[strspn(names, ", ")])
		return cli_misuse(cli, "expected a host name, not \"%s\"",
				  names);
	add_host(hosts, names);
	return 0;
}

static int take_local_host(struct cli *cli, schema_str *hosts)
{
	char name[THIS_HOST_SIZE];

	if (hosts->len)
		return cli_misuse(
			cli,
			"--local cannot be used with --hosts or --host-file");
	this_host_load_name(cli->config_file, name);
	add_host(hosts, name);
	return 0;
}

static int take_replication(struct cli *cli, uint32_t *copies)
{
	const char *s = cli_flag_value(cli, OPT_REPLICATION);
	unsigned long n;
	char *end;

	if (!s)
		return 0;
	n = strtoul(s, &end, 10);
	if (s[0] < '0' || s[0] > '9' || *end || n < 1 || n > UINT32_MAX)
		return cli_misuse(cli,
				  "--replication %s: expected a number of "
				  "replicas, 1 or more",
				  s);
	*copies = (uint32_t)n;
	return 0;
}

static int take_bandwidth(struct cli *cli, uint64_t *bandwidth)
{
	const char *s = cli_flag_value(cli, OPT_BANDWIDTH);

	if (s && (text_parse_size(s, bandwidth) || !*bandwidth))
		return cli_misuse(
			cli,
			"--bandwidth %s: expected a positive number of bytes "
			"per second, optionally followed by K, M, G or T",
			s);
	return 0;
}

bool load_options_given(const struct cli *cli)
{
	int option;

	for (option = OPT_REPLICATION; option <= OPT_METADATA_ONLY; option++)
		if (cli_flag(cli, option))
			return true;
	return false;
}

int load_options_read(struct cli *cli, struct load_options *out)
{
	int rv;

	out->partial_listing = cli_flag(cli, OPT_PARTIAL_LISTING) > 0;
	out->metadata_only = cli_flag(cli, OPT_METADATA_ONLY) > 0;
	if (out->metadata_only && cli_flag(cli, 'v'))
		return cli_misuse(cli, "--verify cannot be used with "
				       "--metadata-only, which caches no data");
	rv = take_replication(cli, &out->copies);
	if (!rv)
		rv = take_bandwidth(cli, &out->bandwidth);
	if (!rv)
		rv = take_hosts(cli, OPT_HOSTS, OPT_HOST_FILE, &out->hosts);
	if (!rv && cli_flag(cli, OPT_LOCAL))
		rv = take_local_host(cli, &out->hosts);
	if (!rv)
		rv = take_hosts(cli, OPT_EXCLUDED_HOSTS, OPT_EXCLUDED_HOST_FILE,
				&out->excluded);
	return rv;
}

void load_options_free(struct load_options *o)
{
	free((void *)(uintptr_t)o->hosts.ptr);
	free((void *)(uintptr_t)o->excluded.ptr);
}
