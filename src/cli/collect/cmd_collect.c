/*
 * `acached admin collect` writes one archive for a bug report.  collect.h
 * describes its parts.
 *
 * The archive is built in memory, and written under its name only when it is
 * complete.  Whatever cannot be collected is listed in it, and is no failure.
 */

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "cli/collect/collect.h"
#include "cli/text.h"
#include "launch/process.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/system/io.h"

#define TIMEOUT_MS    30000
#define POLL_MS       20
#define MISSING_SHOWN 10

/* ---- the output file ---- */

/* Sets *file to NULL for standard output.  Finds the usual errors now, and not
 * after the collection. */
static int collect_choose_file(struct cli *cli, const char *dest,
			       const char *top, char **file)
{
	struct stat st;
	char *copy;
	int rv = 0;

	*file = NULL;
	if (strcmp(dest, "-") == 0)
		return 0;
	*file = stat(dest, &st) == 0 && S_ISDIR(st.st_mode)
			? mem_printf("%s/%s.tar.gz", dest, top)
			: mem_str(dest);
	if (lstat(*file, &st) == 0 &&
	    !(cli_flag(cli, 'f') && S_ISREG(st.st_mode)))
		return err_set(&cli->err, -EEXIST, "%s already exists%s", *file,
			       S_ISREG(st.st_mode)
				       ? "; use --force to overwrite it"
				       : " and is not a regular file");
	copy = mem_str(*file);
	if (access(dest[strlen(dest) - 1] == '/' ? dest : dirname(copy), W_OK))
		rv = err_set(&cli->err, -errno, "cannot create %s: %m", *file);
	free(copy);
	return rv;
}

static int collect_write(struct cli *cli, const char *file, const char *bytes,
			 size_t len)
{
	char *temporary;
	int fd, rv;

	if (!file) {
		if (fwrite(bytes, 1, len, cli->out) == len)
			return 0;
		return err_set(&cli->err, -errno,
			       "cannot write to standard output: %m");
	}
	temporary = mem_printf("%s.XXXXXX", file);
	fd = mkostemp(temporary, O_CLOEXEC);
	rv = fd < 0 ? -errno : io_write(fd, bytes, len);
	if (fd >= 0 && close(fd) < 0 && !rv)
		rv = -errno;
	if (!rv)
		rv = io_rename(temporary, file, cli_flag(cli, 'f'));
	if (rv && fd >= 0)
		unlink(temporary);
	free(temporary);
	return rv ? err_set(&cli->err, rv, "cannot write %s: %s", file,
			    err_text(rv))
		  : 0;
}

/* ---- collecting ---- */

/* Takes the error of cli_connect(), whose advice to start a cluster is wrong on
 * a host that has joined one. */
static void collect_miss_cluster(struct collection *c)
{
	const char *why = c->cli->err.msg;

	for (size_t i = 0; i < c->node.n; i++)
		if (c->node.roles[i].runs && strstr(why, "no cluster runs in"))
			why = "no master runs on this host; collect on a "
			      "master's host too, or give --master and the "
			      "cluster key";
	collection_miss(c, "the cluster", "%s", why);
}

/* The local processes can be queried even if no cluster is found. */
static void collect_connect(struct collection *c, const struct config *config)
{
	struct cli *cli = c->cli;
	char *dir = cli_state_dir(cli);

	if (node_read_all(&c->node, dir, &cli->err) &&
	    (cli->state_dir || !cli->master))
		collection_miss(c, "the processes of this host", "%s",
				cli->err.msg);
	if (cli_connect(cli))
		collect_miss_cluster(c);
	if (!cli->client && !cli->has_key) {
		free(cli->key_file);
		cli->key_file = config ? process_key_file(config, dir)
				       : mem_printf("%s/cluster.key", dir);
		cli_need_key(cli);
	}
	c->identity = cli_identity(cli);
	free(dir);
}

static void collect_wait(struct collection *c)
{
	size_t commands;

	for (;;) {
		commands = collect_commands_poll(c);
		if (c->processes_done == c->n_processes &&
		    (!commands || !collection_left_ms(c, 1)))
			return;
		progress_print(&c->progress,
			       "%zu of %zu processes done, %zu commands "
			       "running, at most %" PRIu64 " s left",
			       c->processes_done, c->n_processes, commands,
			       collection_left_ms(c, UINT64_MAX) / 1000);
		cli_wait(c->cli, POLL_MS);
	}
}

/* Redacts the list too, because the command prints it. */
static void collect_add_missing(struct collection *c)
{
	char *text, *redacted;
	json_t *item, *error;
	size_t i, len, error_len;
	FILE *out = open_memstream(&text, &len);

	if (!out)
		abort();
	json_array_foreach (c->missing, i, item) {
		error = json_object_get(item, "error");
		error_len = json_string_length(error);
		redacted = redactor_apply(&c->redactor,
					  json_string_value(error), &error_len);
		json_string_set(error, redacted);
		fprintf(out, "%s: %s\n",
			json_string_value(json_object_get(item, "what")),
			redacted);
		free(redacted);
	}
	if (fclose(out))
		abort();
	collection_add(c, "missing.txt", text, len);
	free(text);
}

static void collect_all(struct collection *c, uint64_t timeout_ms)
{
	struct cli *cli = c->cli;
	struct config loaded;
	const struct config *config =
		config_load(&loaded, cli->config_file, NULL, NULL) ? NULL
								   : &loaded;

	collect_commands_start(c);
	cli->loop = loop_uv_new();
	transport_real_init(cli->loop);
	c->deadline_ms = loop_clock_us(cli->loop) / 1000 + timeout_ms;
	progress_init(&c->progress, cli);
	collect_connect(c, config);
	collect_processes_find(c);
	collect_learn_secrets(c, config);
	collect_processes_start(c);
	collect_wait(c);
	collect_commands_end(c);
	collect_host(c);
	collect_add_missing(c);
	progress_clear(&c->progress);
	collect_processes_close(c);
	node_close(&c->node);
	if (config)
		config_close(&loaded);
}

static int collect_print_result(struct collection *c, const char *file,
				size_t bytes)
{
	const size_t missing = json_array_size(c->missing);
	struct cli *cli = c->cli;
	char size[32];
	json_t *item;

	for (size_t i = 0; i < missing && i < MISSING_SHOWN; i++) {
		item = json_array_get(c->missing, i);
		cli_warn(cli, "could not get %s: %s",
			 json_string_value(json_object_get(item, "what")),
			 json_string_value(json_object_get(item, "error")));
	}
	if (missing > MISSING_SHOWN)
		cli_warn(cli, "missing.txt in the archive lists %zu more",
			 missing - MISSING_SHOWN);
	text_size(size, sizeof(size), bytes);
	if (cli->json)
		cli_print_json(cli, json_pack("{s:o, s:o, s:i, s:O}", "file",
					      text_json(file, strlen(file)),
					      "bytes", text_json_number(bytes),
					      "members", (int)c->members,
					      "missing", c->missing));
	else if (file)
		fprintf(cli->out,
			"Wrote %s (%u files, %s). Secrets are redacted, but it "
			"names hosts, buckets and files.\n",
			TEXT_PATH(file), c->members, size);
	return missing ? CLI_PARTLY : CLI_DONE;
}

int cmd_collect(struct cli *cli, int argc, char **argv)
{
	const char *dest = argc ? argv[0] : ".",
		   *given = cli_flag_value(cli, 't');
	const time_t now = time(NULL);
	uint64_t timeout_ms = TIMEOUT_MS;
	char top[64], *file, *bytes;
	struct collection *c;
	struct tm tm;
	size_t len;
	int status;

	if (given && (text_parse_time(given, &timeout_ms) || timeout_ms < 1000))
		return cli_misuse(cli,
				  "--timeout %s: expected a time of at least "
				  "1s, such as 10s or 2m",
				  given);
	if (!dest[0])
		return cli_misuse(cli, "DEST is empty");
	if (strcmp(dest, "-") == 0 && (cli->json || isatty(fileno(cli->out))))
		return cli_misuse(cli,
				  "- requires that standard output is "
				  "redirected, and cannot be used with --json");
	strftime(top, sizeof(top), "acached-collect-%Y%m%dT%H%M%SZ",
		 gmtime_r(&now, &tm));
	if (collect_choose_file(cli, dest, top, &file)) {
		free(file);
		return cli_failed(cli);
	}
	if (!cli->json)
		fprintf(cli->errors, "Collecting, for at most %" PRIu64 " s.\n",
			timeout_ms / 1000);
	c = mem_alloc(sizeof(*c));
	c->cli = cli;
	c->missing = json_array();
	c->archive = tarball_new(top, now);
	collect_all(c, timeout_ms);
	bytes = tarball_finish(c->archive, &len);
	status = collect_write(cli, file, bytes, len)
			 ? cli_failed(cli)
			 : collect_print_result(c, file, len);
	redactor_close(&c->redactor);
	json_decref(c->missing);
	free(c);
	free(bytes);
	free(file);
	return status;
}
