/* `admin logLevel`, `logs`, `metrics` and `config --target` ask each process of
 * the cluster, one after the other. */

#include <ctype.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "cli/commands.h"
#include "cli/job_choice.h"
#include "cli/process.h"
#include "cli/text.h"
#include "runtime/report/metrics.h"

#define LINES 20 /* of each log, unless it is said */

/* A command that asks one process after the other. */
struct round {
	struct cli *cli;
	struct process *p; /* the one that is being asked */
	json_t *json;
	const char *name; /* how the metrics that are wanted begin; NULL: all */
};

/* The socket of a mountpoint that is no more. */
static bool is_leftover(const struct process *p, int code)
{
	return p->kind == PROCESS_FUSE && code == -ECONNREFUSED;
}

static int ask_all(struct round *r, struct client_operation operation,
		   cli_reply_fn fn)
{
	struct cli *cli = r->cli;
	struct processes all;
	size_t i, failed = 0;
	int rv;

	if (processes_find(cli, cli_flag_value(cli, 't'), &all))
		return cli_failed(cli);
	r->json = cli->json ? json_object() : NULL;
	for (i = 0; i < all.n; i++) {
		r->p = &all.at[i];
		rv = process_call(cli, r->p, operation, fn, r);
		if (rv && !is_leftover(r->p, rv)) {
			failed++;
			cli_failed_at(cli, r->p->name);
		}
	}
	if (r->json && failed < all.n)
		cli_print_json(cli, r->json);
	else
		json_decref(r->json);
	i = all.n;
	processes_free(&all);
	return !failed ? CLI_DONE : failed < i ? CLI_PARTLY : CLI_FAILED;
}

static int on_levels(void *arg, const void *reply)
{
	const struct log_level_reply *l = reply;
	struct round *r = arg;
	json_t *o = r->json ? json_object() : NULL;
	const struct named_text *t;
	char *name;
	size_t i;

	if (!o)
		fprintf(r->cli->out, "%-24s", TEXT_PATH(r->p->name));
	for (i = 0; i < l->levels.n; i++) {
		t = &l->levels.at[i];
		name = t->name.len ? mem_strn(t->name.ptr, t->name.len)
				   : mem_str("all");
		if (o)
			json_object_set_new(o, name, TEXT_JSON(t->text));
		else
			fprintf(r->cli->out, " %s=%s", name,
				TEXT_SHOWN(t->text));
		free(name);
	}
	if (o)
		text_json_put(r->json, r->p->name, o);
	else
		fputc('\n', r->cli->out);
	return 0;
}

int cmd_log_level(struct cli *cli, int, char **)
{
	const char *module = cli_flag_value(cli, 'n');
	const char *level = cli_flag_value(cli, 'l');
	struct round r = { .cli = cli };
	char lower[8] = "";

	if (cli_choice(cli, 'l') == CLI_NO_SUCH_CHOICE)
		return CLI_USAGE;
	for (size_t i = 0; level && level[i] && i + 1 < sizeof(lower); i++)
		lower[i] = (char)tolower((unsigned char)level[i]);
	if (module && !level)
		return cli_misuse(cli, "--logName requires --level");
	return ask_all(&r, client_log_level(module, level ? lower : NULL),
		       on_levels);
}

static int on_lines(void *arg, const void *reply)
{
	const struct log_lines_reply *l = reply;
	struct round *r = arg;
	json_t *all = r->json ? json_array() : NULL;
	size_t i;

	if (!all)
		fprintf(r->cli->out, "# process %s\n", TEXT_PATH(r->p->name));
	for (i = 0; i < l->lines.n; i++)
		if (all)
			json_array_append_new(all, TEXT_JSON(l->lines.at[i]));
		else
			fprintf(r->cli->out, "%.*s\n", (int)l->lines.at[i].len,
				l->lines.at[i].ptr);
	if (all)
		text_json_put(r->json, r->p->name, all);
	return 0;
}

int cmd_logs(struct cli *cli, int argc, char **argv)
{
	const char *given = cli_flag_value(cli, 'n');
	struct round r = { .cli = cli };
	char *end = NULL;
	const unsigned long n = given ? strtoul(given, &end, 10) : LINES;
	int status;

	if (n == 0 || n > UINT32_MAX || (end && *end))
		return cli_misuse(
			cli, "--lines %s: expected a number, 1 or more", given);
	status = job_choose(cli, argc ? argv[0] : NULL);
	return status ? status
		      : ask_all(&r, client_log_lines((uint32_t)n), on_lines);
}

static int on_settings(void *arg, const void *reply)
{
	const struct settings_reply *all = reply;
	struct round *r = arg;
	json_t *o = r->json ? json_object() : NULL;
	const struct key_setting *s;
	char *name;
	size_t i;

	if (!o)
		fprintf(r->cli->out, "# process %s\n", TEXT_PATH(r->p->name));
	for (i = 0; i < all->settings.n; i++) {
		s = &all->settings.at[i];
		name = mem_strn(s->name.ptr, s->name.len);
		if (o)
			text_json_put(o, name,
				      json_pack("{s:o, s:o}", "value",
						TEXT_JSON(s->value), "from",
						TEXT_JSON(s->from)));
		else
			fprintf(r->cli->out, "%s: %s\t# %s\n", TEXT_PATH(name),
				TEXT_SHOWN(s->value), TEXT_SHOWN(s->from));
		free(name);
	}
	if (o)
		text_json_put(r->json, r->p->name, o);
	return 0;
}

int cmd_config_in_use(struct cli *cli)
{
	struct round r = { .cli = cli };

	if (cli_flag(cli, 'e') || cli_flag(cli, 's'))
		return cli_misuse(
			cli, "--target cannot be used with --explain or --set");
	return ask_all(&r, client_settings(), on_settings);
}

/* Whether a line is a number whose name begins with the one asked for. */
static bool is_wanted(const struct round *r, const char *line, size_t len)
{
	return len && line[0] != '#' &&
	       (!r->name || strncmp(line, r->name, strlen(r->name)) == 0);
}

static void add_metric(json_t *o, const char *line, size_t len)
{
	const char *space = memrchr(line, ' ', len);
	char *name;

	if (!space)
		return;
	name = mem_strn(line, (size_t)(space - line));
	json_object_set_new(
		o, name,
		memchr(space, '.', len - (size_t)(space - line))
			? json_real(strtod(space, NULL))
			: text_json_number(strtoull(space, NULL, 10)));
	free(name);
}

static int on_metrics(void *arg, const void *reply)
{
	const struct metrics_reply *m = reply;
	struct round *r = arg;
	json_t *o = r->json ? json_object() : NULL;
	const char *at = m->text.ptr, *end = at + m->text.len;
	size_t len;

	if (!o)
		fprintf(r->cli->out, "# process %s\n", TEXT_PATH(r->p->name));
	for (; at < end; at += len + 1) {
		const char *newline = memchr(at, '\n', (size_t)(end - at));

		len = (size_t)((newline ? newline : end) - at);
		if (o && is_wanted(r, at, len))
			add_metric(o, at, len);
		else if (!o && (!r->name || is_wanted(r, at, len)))
			fprintf(r->cli->out, "%.*s\n", (int)len, at);
	}
	if (o)
		text_json_put(r->json, r->p->name, o);
	return 0;
}

/* Whether a number of ours, who count the same, has such a name. */
static bool is_metric(const char *name)
{
	const struct round r = { .name = name };
	char *text = metrics_text(), *line, *save;
	bool found = false;

	for (line = strtok_r(text, "\n", &save); line && !found;
	     line = strtok_r(NULL, "\n", &save)) {
		/* Some metrics have no series in this process. */
		if (strncmp(line, "# TYPE ", 7) == 0)
			line += 7;
		found = is_wanted(&r, line, strlen(line));
	}
	free(text);
	return found;
}

/* Does not wait for a frozen mountpoint. */
static bool is_folder(const char *word)
{
	struct statx st;

	return strchr(word, '/') ||
	       statx(AT_FDCWD, word, AT_STATX_DONT_SYNC, 0, &st) == 0;
}

int cmd_metrics(struct cli *cli, int argc, char **argv)
{
	struct round r = { .cli = cli };
	const char *folder = NULL;
	int status;

	for (int i = 0; i < argc; i++) {
		if (!r.name && is_metric(argv[i]))
			r.name = argv[i];
		else if (!folder && is_folder(argv[i]))
			folder = argv[i];
		else if (r.name)
			return cli_misuse(cli,
					  "%s: no such folder; give at most "
					  "one NAME and one FOLDER",
					  argv[i]);
		else
			return cli_misuse(cli, "no metric name begins with %s",
					  argv[i]);
	}
	status = job_choose(cli, folder);
	return status ? status : ask_all(&r, client_metrics(), on_metrics);
}
