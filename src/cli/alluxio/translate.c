/* Implements alluxio.h: rewrites a command line by the tables of dialect.h. */

#include <errno.h>
#include <string.h>

#include "cli/alluxio/alluxio.h"
#include "cli/alluxio/defines.h"
#include "cli/alluxio/dialect.h"
#include "cli/commands.h"
#include "cli/text.h"
#include "cli/words.h"

struct translation {
	struct cli *cli;
	char **in, **end;     /* the words that remain */
	struct words out;     /* starts with the name of the command */
	struct words defines; /* the -D properties, as KEY=VALUE */
	size_t argument; /* the index in `out` of the last argument, or 0 */
	bool late_index; /* --index was given without a file */
};

/* Returns whether the words of `row` begin with `words`, which end at a word
 * boundary.  *rest is set to the remaining words. */
static bool translate_begins(const char *row, const char *words,
			     const char **rest)
{
	const size_t len = strlen(words);

	if (strncmp(row, words, len) != 0 || (row[len] && row[len] != ' '))
		return false;
	*rest = row + len;
	return true;
}

bool alluxio_is_command(const char *word)
{
	const char *rest;

	for (const struct alluxio_command *c = alluxio_commands; c->words; c++)
		if (!strchr(word, ' ') &&
		    translate_begins(c->words, word, &rest))
			return true;
	return false;
}

/* Consumes a -D property or an option of the JVM, if one comes next. */
static bool translate_java_option(struct translation *t)
{
	const char *word = t->in < t->end ? *t->in : "";

	if (strcmp(word, "-D") == 0 && t->in + 1 < t->end &&
	    strchr(t->in[1], '='))
		words_add(&t->defines, mem_str(*++t->in));
	else if (strncmp(word, "-D", 2) == 0 && word[2])
		words_add(&t->defines, mem_str(word + 2));
	else if (strncmp(word, "-X", 2) != 0 || !word[2])
		return false;
	t->in++;
	return true;
}

/* Consumes the options that may stand before and between command words. */
static void translate_skip_options(struct translation *t)
{
	do
		t->in += cli_take_common(t->cli, (int)(t->end - t->in), t->in);
	while (translate_java_option(t));
}

/* ---- commands ---- */

/*
 * Consumes the words of the longest row of alluxio_commands that begins with
 * `first`, and returns that row or NULL.  If words of a longer row were
 * consumed too, they are added to t->out.
 */
static const struct alluxio_command *translate_match(struct translation *t,
						     const char *first)
{
	const struct alluxio_command *found = NULL, *c;
	char *words = mem_str(first), *longer;
	const char *rest;
	bool goes_on;

	for (;;) {
		goes_on = false;
		for (c = alluxio_commands; c->words; c++) {
			if (!translate_begins(c->words, words, &rest))
				continue;
			goes_on |= *rest != '\0';
			if (!*rest) {
				found = c;
				words_close(&t->out);
			}
		}
		if (goes_on)
			translate_skip_options(t);
		if (!goes_on || t->in == t->end || **t->in == '-')
			break;
		longer = mem_printf("%s %s", words, *t->in);
		free(words);
		words = longer;
		words_add(&t->out, mem_str(*t->in++));
	}
	free(words);
	return found;
}

/* Puts the words of `becomes` after its group in front of t->out. */
static void translate_replace(struct translation *t, const char *becomes)
{
	struct words all = { 0 };
	size_t len;

	t->cli->group = strncmp(becomes, "fs ", 3) == 0       ? "fs"
			: strncmp(becomes, "fsadmin", 7) == 0 ? "fsadmin"
							      : "admin";
	for (becomes += strlen(t->cli->group); *becomes; becomes += len) {
		len = strcspn(++becomes, " ");
		words_add(&all, mem_strn(becomes, len));
	}
	for (size_t i = 0; i < t->out.n; i++)
		words_add(&all, mem_str(t->out.at[i]));
	words_close(&t->out);
	t->out = all;
}

static int translate_refuse_command(struct cli *cli,
				    const struct alluxio_command *c)
{
	fprintf(cli->errors,
		"acached: Alluxio's command `%s` is not supported; %s\n",
		c->words, c->advice);
	return CLI_USAGE;
}

/* Sets cli->group, and puts the command into t->out if there is one. */
static int translate_command(struct translation *t)
{
	const char *first = *t->in++;
	const bool is_admin = strcmp(first, "admin") == 0;
	const struct alluxio_command *c =
		translate_match(t, is_admin ? "fsadmin" : first);
	const char *name = c && is_admin ? strchr(c->words, ' ') : NULL;

	t->cli->group = is_admin ? "admin" : "fs";
	if (name && cli_find("admin", name + 1)) { /* ours takes precedence */
		char *ours = mem_printf("admin%s", name);

		translate_replace(t, ours);
		free(ours);
		return 0;
	}
	if (c && c->advice)
		return translate_refuse_command(t->cli, c);
	if (c)
		translate_replace(t, c->becomes);
	return 0;
}

/* `help COMMAND` gives the advice for a command that is not supported. */
static int translate_help(struct translation *t)
{
	const bool is_fs = strcmp(t->cli->group, "fs") == 0;
	const char *name = t->in < t->end ? *t->in : "";
	char *words = mem_printf("%s %s", is_fs ? "fs" : "fsadmin", name);
	int rv = 0;

	for (const struct alluxio_command *c = alluxio_commands; c->words; c++)
		if (c->advice && strcmp(c->words, words) == 0 &&
		    !cli_find(t->cli->group, name))
			rv = translate_refuse_command(t->cli, c);
	free(words);
	return rv;
}

/* ---- options ---- */

/* Returns the row for the option `name`, whose value would be `value`. */
static const struct alluxio_option *translate_find_option(
	const struct translation *t, const char *name, const char *value)
{
	char *command = mem_printf(" %s ", t->cli->command->name);
	const struct alluxio_option *o = alluxio_options;

	while (o->name &&
	       !(strstr(o->commands, command) && strcmp(o->name, name) == 0 &&
		 (!o->value || (value && (strcmp(o->value, "*") == 0 ||
					  strcasecmp(o->value, value) == 0)))))
		o++;
	free(command);
	return o->name ? o : NULL;
}

/* Applies the row for the option `name`.  `attached` is the value within the
 * same word, or NULL.  Returns 0, CLI_USAGE, or -ENOENT if there is no row. */
static int translate_by_row(struct translation *t, const char *name,
			    const char *attached,
			    const struct alluxio_option **row)
{
	const char *next = t->in < t->end ? *t->in : NULL;
	const struct alluxio_option *o =
		translate_find_option(t, name, attached ? attached : next);

	*row = o;
	if (!o)
		return -ENOENT;
	if (o->advice) {
		cli_fail(t->cli, "Alluxio's option %s%s%s is not supported; %s",
			 name, o->value ? " " : "",
			 !o->value  ? ""
			 : attached ? attached
				    : next,
			 o->advice);
		return CLI_USAGE;
	}
	if (o->becomes)
		words_add(&t->out, mem_str(o->becomes));
	if (o->value && !attached)
		t->in++;
	return 0;
}

/* Returns the acached option with this letter, or else with a name that begins
 * with `name`, or NULL. */
static const struct cli_flag *translate_own_flag(const struct translation *t,
						 int letter, const char *name)
{
	const struct cli_flag *tables[] = { t->cli->command->flags,
					    cli_common };
	const struct cli_flag *found = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(tables); i++)
		for (const struct cli_flag *f = tables[i]; f->letter; f++) {
			if (f->letter == letter ||
			    (name && f->name && strcmp(f->name, name) == 0))
				return f;
			if (name && f->name &&
			    strncmp(f->name, name, strlen(name)) == 0)
				found = f;
		}
	return found;
}

/* Passes on an option of acached, and the next word if that is its value. */
static void translate_pass(struct translation *t, char *word,
			   const struct cli_flag *wants_value)
{
	words_add(&t->out, word);
	if (!wants_value || !wants_value->arg || t->in == t->end)
		return;
	words_add(&t->out, mem_str(*t->in++));
}

/* Translates a word such as "-Rm" letter by letter. */
static int translate_letters(struct translation *t, const char *at)
{
	const struct alluxio_option *row;
	const struct cli_flag *own;
	int rv;

	for (; *at; at++) {
		const char name[] = { '-', *at, '\0' };

		rv = translate_by_row(t, name, at[1] ? at + 1 : NULL, &row);
		if (rv == CLI_USAGE || (row && row->value))
			return rv;
		if (row)
			continue;
		own = translate_own_flag(t, (unsigned char)*at, NULL);
		if (own && own->arg) {
			translate_pass(t, mem_printf("-%s", at),
				       at[1] ? NULL : own);
			return 0;
		}
		/* "--" would end the options. */
		words_add(&t->out, mem_str(*at == '-' ? "---" : name));
	}
	return 0;
}

/* In Alluxio, --index takes no value, and turns the argument into a list. */
static bool translate_is_late_index(const struct translation *t,
				    const char *word)
{
	return strcmp(word, "--index") == 0 &&
	       t->cli->command->run == cmd_load &&
	       (t->in == t->end || (**t->in == '-' && (*t->in)[1]));
}

static int translate_option(struct translation *t, const char *word)
{
	const char *equals = strchr(word, '=');
	char *name = mem_strn(word, strcspn(word, "="));
	const struct alluxio_option *row = NULL;
	int rv = -ENOENT;

	if (strlen(name) > 2)
		rv = translate_by_row(t, name, equals ? equals + 1 : NULL,
				      &row);
	if (!rv && equals && !row->value) {
		words_add(&t->out, mem_str(equals + 1));
	} else if (rv == -ENOENT && word[1] != '-') {
		rv = translate_letters(t, word + 1);
	} else if (rv == -ENOENT) {
		rv = 0;
		/* The properties are checked against --master and the like. */
		cli_take_common(t->cli, (int)(t->end - t->in) + 1, t->in - 1);
		if (translate_is_late_index(t, word))
			t->late_index = true;
		else
			translate_pass(
				t, mem_str(word),
				equals ? NULL
				       : translate_own_flag(t, 0, word + 2));
	}
	free(name);
	return rv;
}

static int translate_arguments(struct translation *t)
{
	char *word;
	int rv = 0;

	while (t->in < t->end && !rv && strcmp(*t->in, "--") != 0) {
		if (translate_java_option(t))
			continue;
		word = *t->in++;
		if (word[0] == '-' && word[1]) {
			rv = translate_option(t, word);
			continue;
		}
		t->argument = t->out.n;
		words_add(&t->out, mem_str(word));
	}
	if (t->late_index && t->argument) {
		word = t->out.at[t->argument];
		t->out.at[t->argument] = mem_printf("--index=%s", word);
		free(word);
	} else if (t->late_index) {
		words_add(&t->out, mem_str("--index"));
	}
	return rv;
}

/* ---- running ---- */

/* Runs cli->command.  The options that stand for properties come first, so that
 * explicit options override them. */
static int translate_run(struct translation *t)
{
	struct words all = { 0 };
	int rv = translate_arguments(t);

	words_add(&all, mem_str(t->out.at[0]));
	if (!rv)
		rv = alluxio_defines_apply(&t->defines, t->cli, &all);
	for (size_t i = 1; i < t->out.n; i++)
		words_add(&all, t->out.at[i]);
	t->out.n = 1;
	while (t->in < t->end)
		words_add(&all, mem_str(*t->in++));
	if (!rv)
		rv = cli_run(t->cli, (int)all.n, all.at);
	words_close(&all);
	return rv;
}

int alluxio_main(struct cli *cli, int argc, char **argv)
{
	struct translation t = { .cli = cli, .in = argv, .end = argv + argc };
	int rv = translate_command(&t);

	if (!rv && t.out.n && strcmp(t.out.at[0], "help") == 0)
		rv = translate_help(&t);
	if (!rv && t.out.n)
		cli->command = strcmp(cli->group, "fsadmin") == 0
				       ? &alluxio_report_command
				       : cli_find(cli->group, t.out.at[0]);
	if (!rv && !t.out.n)
		rv = cli_main(cli, (int)(t.end - t.in), t.in);
	else if (!rv && !cli->command)
		rv = cli_no_such_command(cli, t.out.at[0]);
	else if (!rv)
		rv = translate_run(&t);
	words_close(&t.defines);
	words_close(&t.out);
	return rv;
}
