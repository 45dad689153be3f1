/* Generates help, manual pages and shell completion from the command tables. */

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cli/commands.h"

#define WIDTH         79
#define OPTION_COLUMN 28 /* where the help of an option starts */

static void print_word(FILE *out, const char *word, size_t len, bool roff)
{
	const char *c;

	for (c = word; c < word + len; c++)
		fprintf(out, roff && (*c == '-' || *c == '\\') ? "\\%c" : "%c",
			*c);
}

/* Word-wraps `text`, in which "\n" separates paragraphs.  The cursor is at
 * column `indent`, and further lines are indented as far.  With `roff`, the
 * output is escaped for a manual page. */
static void wrap(FILE *out, const char *text, size_t indent, bool roff)
{
	size_t len, column = indent;

	for (; *text; text += len + strspn(text + len, " \n")) {
		len = strcspn(text, " \n");
		if (column > indent && column + 1 + len > WIDTH) {
			fprintf(out, "\n%*s", (int)indent, "");
			column = indent;
		}
		if (column > indent) {
			fputc(' ', out);
			column++;
		}
		print_word(out, text, len, roff);
		column += len;
		if (text[len] == '\n') {
			fprintf(out, "\n%s\n%*s", roff ? ".PP" : "",
				(int)indent, "");
			column = indent;
		}
	}
	fputc('\n', out);
}

/* Prints `text` with an initial capital and a full stop. */
static void print_sentence(FILE *out, const char *text, bool roff)
{
	char *sentence =
		mem_printf("%c%s.", toupper((unsigned char)text[0]), text + 1);

	wrap(out, sentence, 0, roff);
	free(sentence);
}

static void print_statuses(FILE *out, const struct cli_command *c, bool roff)
{
	char *text =
		mem_printf("Exit status: %s",
			   c->statuses ? c->statuses : EXIT_STATUS_DEFAULT);

	wrap(out, text, 0, roff);
	free(text);
}

/* Help. */

static void print_flags(FILE *out, const struct cli_flag *flags)
{
	char left[64];

	for (; flags->letter; flags++) {
		snprintf(left, sizeof(left), "%s%.1s%s%s%s%s%s",
			 flags->letter < 256 ? "-" : "",
			 flags->letter < 256
				 ? (const char[]){ (char)flags->letter, '\0' }
				 : "",
			 flags->letter < 256 && flags->name ? ", " : "",
			 flags->name ? "--" : "",
			 flags->name ? flags->name : "", flags->arg ? " " : "",
			 flags->arg ? flags->arg : "");
		if (strlen(left) + 4 > OPTION_COLUMN)
			fprintf(out, "  %s\n%*s", left, OPTION_COLUMN, "");
		else
			fprintf(out, "  %-*s", OPTION_COLUMN - 2, left);
		wrap(out, flags->help, OPTION_COLUMN, false);
	}
}

static void print_subcommands(FILE *out, const struct cli_command *parent)
{
	const struct cli_command *c;
	const char *word;

	fputs("\nSubcommands, each with its own --help:\n", out);
	for (c = cli_commands(parent->group); c->group; c++) {
		word = cli_subcommand_word(parent, c);
		if (word)
			fprintf(out, "  %s %s\n      %s\n", word, c->synopsis,
				c->summary);
	}
}

void cli_help_command(FILE *out, const struct cli_command *c)
{
	fprintf(out, "usage: acached %s%s%s [OPTION...]%s%s\n\n", c->group,
		*c->name ? " " : "", c->name, *c->synopsis ? " " : "",
		c->synopsis);
	print_sentence(out, c->summary, false);
	if (c->details) {
		fputc('\n', out);
		wrap(out, c->details, 0, false);
	}
	if (c->run == cmd_parent)
		print_subcommands(out, c);
	if (c->flags->letter)
		fputs("\nOptions:\n", out);
	print_flags(out, c->flags);
	if (*c->name) {
		fputs("\nCommon options:\n", out);
		print_flags(out, cli_common);
	}
	fputc('\n', out);
	print_statuses(out, c, false);
}

void cli_help_group(FILE *out, const char *group)
{
	const struct cli_command *c;

	fprintf(out,
		"usage: acached %s COMMAND [OPTION...] "
		"[ARGUMENT...]\n\nCommands:\n",
		group);
	for (c = cli_commands(group); c->group; c++)
		fprintf(out, "  %-17s %s\n", c->name, c->summary);
	fputs("\nCommon options, which may come before or after the command:\n",
	      out);
	print_flags(out, cli_common);
	fprintf(out,
		"\nRun `acached %s COMMAND --help` for the arguments and "
		"options of a command.\n",
		group);
}

static json_t *commands_json(const char *group, const struct cli_command *only)
{
	json_t *all = json_array();
	const struct cli_command *c;

	for (c = cli_commands(group); c->group; c++)
		if (only ? c == only || cli_subcommand_word(only, c)
			 : !strchr(c->name, ' '))
			json_array_append_new(
				all,
				json_pack("{s:s, s:s, s:s}", "command", c->name,
					  "arguments", c->synopsis, "summary",
					  c->summary));
	return all;
}

int cmd_help(struct cli *cli, int argc, char **argv)
{
	const struct cli_command *c =
		argc ? cli_find(cli->group, argv[0]) : NULL;

	if (argc && !c)
		return cli_misuse(cli, "no such command: \"%s\"", argv[0]);
	if (cli->json)
		return cli_print_json(cli, commands_json(cli->group, c));
	if (c)
		cli_help_command(cli->out, c);
	else
		cli_help_group(cli->out, cli->group);
	return CLI_DONE;
}

/* Manual pages: acached-fs(1), acached-admin(1). */

static void man_flags(FILE *out, const struct cli_flag *f)
{
	for (; f->letter; f++) {
		fputs(".TP\n", out);
		if (f->letter < 256)
			fprintf(out, "\\fB\\-%c\\fR%s", f->letter,
				f->name ? ", " : "");
		if (f->name) {
			fputs("\\fB\\-\\-", out);
			for (const char *c = f->name; *c; c++)
				fprintf(out, *c == '-' ? "\\%c" : "%c", *c);
			fputs("\\fR", out);
		}
		if (f->arg)
			fprintf(out, " \\fI%s\\fR", f->arg);
		fputc('\n', out);
		print_sentence(out, f->help, true);
	}
}

static void man_command(FILE *out, const struct cli_command *c)
{
	fprintf(out, ".SS %s%s%s%s\n", c->name,
		c->flags->letter ? " [OPTION...]" : "", *c->synopsis ? " " : "",
		c->synopsis);
	print_sentence(out, c->summary, true);
	if (c->details) {
		fputs(".PP\n", out);
		wrap(out, c->details, 0, true);
	}
	man_flags(out, c->flags);
	if (c->statuses) {
		fputs(".PP\n", out);
		print_statuses(out, c, true);
	}
}

static const char man_description[] =
	".SH DESCRIPTION\n"
	"These commands connect to a running cluster. By default they find it "
	"through the configuration file or the default state directory; use\n"
	".B \\-\\-master\nor\n.B \\-\\-state\nto select another cluster.\n"
	".PP\n"
	"The namespace is the tree in which acached presents all mounted "
	"storages. A mountpoint is a local directory in which FUSE shows that "
	"tree. A relative path, or an absolute path below a mountpoint, is a "
	"local path, and stands for the file that the mountpoint shows there. "
	"Any other absolute path is a path in the namespace. See\n"
	".BR acached (1)\nfor details.\n";

static const char man_conventions[] =
	".SH EXIT STATUS\n"
	"Unless the description of a command says otherwise:\n"
	".TP\n.B 0\nSuccess.\n"
	".TP\n.B 1\nFailure.\n"
	".TP\n.B 2\nUsage error.\n"
	".TP\n.B 3\nPartial success.\n"
	".PP\n"
	"Each error is one line on standard error that names the command, the "
	"path and\nthe cause. With\n"
	".BR \\-\\-json ,\n"
	"a command that fails also prints {\"error\": ...} on standard "
	"output.\n"
	".SH FILE NAMES\n"
	"In a path of existing files, * matches any part of a name, including "
	"a leading\ndot. Quote it for the shell. It is an ordinary character "
	"in a name that exists\nas written, and after a backslash.\n"
	".PP\n"
	"File names are printed unchanged, except that each byte of a control "
	"character\nor of invalid UTF\\-8 is written as the octal escape "
	"\\eooo. With\n"
	".BR \\-\\-json ,\n"
	"each invalid byte is written as U+FFFD followed by its value in two "
	"hexadecimal digits.\n";

int cli_man(FILE *out, const char *group)
{
	const bool is_fs = strcmp(group, "fs") == 0;
	const struct cli_command *c;

	fprintf(out,
		".\\\" Generated from src/cli/commands_%s.c by make doc.\n"
		".TH ACACHED\\-%s 1 \"\" acached \"User commands\"\n"
		".SH NAME\nacached\\-%s \\- %s\n"
		".SH SYNOPSIS\n.B acached %s\n.I COMMAND\n"
		".RI [ OPTION \\&...]\n.RI [ ARGUMENT \\&...]\n",
		group, is_fs ? "FS" : "ADMIN", group,
		is_fs ? "manage files, mounts and cached data in acached"
		      : "operate and inspect an acached cluster",
		group);
	fputs(man_description, out);
	fputs(".SH COMMANDS\n", out);
	for (c = cli_commands(group); c->group; c++)
		man_command(out, c);
	fputs(".SH COMMON OPTIONS\n"
	      "Every command accepts these options. They may also come before "
	      "the command\nor its group, as in\n"
	      ".BR \"acached \\-\\-state DIR fs ls /\" .\n",
	      out);
	man_flags(out, cli_common);
	fputs(man_conventions, out);
	fprintf(out, ".SH SEE ALSO\n.BR acached (1),\n.BR acached\\-%s (1)\n",
		is_fs ? "admin" : "fs");
	return CLI_DONE;
}

void cli_man_single(FILE *out, const struct cli_command *c)
{
	fputs(".\\\" Generated by make doc.\n.TH ACACHED\\-", out);
	for (const char *at = c->group; *at; at++)
		fputc(toupper((unsigned char)*at), out);
	fprintf(out,
		" 1 \"\" acached \"User commands\"\n"
		".SH NAME\nacached\\-%s \\- %s\n"
		".SH SYNOPSIS\n.B acached %s\n.RI [ OPTION \\&...]\n",
		c->group, c->summary, c->group);
	wrap(out, c->synopsis, 0, true);
	fputs(".SH DESCRIPTION\n", out);
	wrap(out, c->details, 0, true);
	fputs(".SH OPTIONS\n", out);
	man_flags(out, c->flags);
	fputs(".SH EXIT STATUS\n", out);
	print_statuses(out, c, true);
	fputs(".SH SEE ALSO\n.BR acached (1),\n.BR acached\\-fs (1)\n", out);
}

/* Completion. */

void cli_complete_flags(FILE *out, const struct cli_flag *flags,
			const char *begin)
{
	for (; flags->letter; flags++)
		if (flags->name &&
		    strncmp(flags->name, begin, strlen(begin)) == 0)
			fprintf(out, "--%s\n", flags->name);
}

/* Of "a|b|c", which ends at one of `ends`. */
static void complete_choice(FILE *out, const char *choices, const char *ends,
			    const char *begin)
{
	const char *end = choices + strcspn(choices, ends);
	size_t len;

	for (; choices < end; choices += len + 1) {
		len = strcspn(choices, "|");
		if (len > (size_t)(end - choices))
			len = (size_t)(end - choices);
		if (strncmp(choices, begin, strlen(begin)) == 0 &&
		    strlen(begin) <= len)
			fprintf(out, "%.*s\n", (int)len, choices);
	}
}

/* "a|b|c" after the option that `word` is; false: it is none of that kind. */
static bool complete_value(FILE *out, const struct cli_flag *flags,
			   const char *word, const char *begin)
{
	for (; flags->letter; flags++)
		if (flags->name && strncmp(word, "--", 2) == 0 &&
		    strcmp(flags->name, word + 2) == 0)
			break;
	if (!flags->letter || !flags->arg || !strchr(flags->arg, '|'))
		return false;
	complete_choice(out, flags->arg, "", begin);
	return true;
}

int cli_complete(FILE *out, int argc, char **argv)
{
	const char *last = argc ? argv[argc - 1] : "";
	const char *group = argc ? argv[0] : "";
	const struct cli_command *c;
	struct cli before = { 0 };
	int skipped;

	if (argc > 2) { /* options between the group and the command */
		skipped = cli_take_common(&before, argc - 2, argv + 1);
		argc -= skipped;
		argv += skipped;
	}
	if (argc == 2) {
		for (c = cli_commands(group); c->group; c++)
			if (strncmp(c->name, last, strlen(last)) == 0 &&
			    !strchr(c->name, ' '))
				fprintf(out, "%s\n", c->name);
		return CLI_DONE;
	}
	c = argc > 2 ? cli_find(group, argv[1]) : NULL;
	if (c && c->run == cmd_parent && argc > 3)
		c = cli_find_subcommand(c, argv[2]);
	if (!c || complete_value(out, c->flags, argv[argc - 2], last))
		return CLI_DONE;
	if (strncmp(last, "--", 2) == 0) {
		cli_complete_flags(out, c->flags, last + 2);
		cli_complete_flags(out, cli_common, last + 2);
	} else if (argc == 3 && c->synopsis[0] == '[' &&
		   strchr(c->synopsis, '|')) {
		complete_choice(out, c->synopsis + 1, "]", last);
	}
	return CLI_DONE;
}
