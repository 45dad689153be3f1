/* Implements secret_text.h. */
#include "cli/run/meeting/secret_text.h"

#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "cli/run/meeting/meeting_point.h"
#include "runtime/config/textfile.h"

#define NAME   POINT_SECRET_VARIABLE
#define ADVICE "write " NAME "='SECRET' on a line of its own"
#define BLANKS " \t\r\n"
#define QUOTES "\"'"
/* It stands for a comment, so that offsets and line numbers stay valid. */
#define COMMENT '\v'
#define SPACES  " \t\v"
#define WORD "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_"

static bool is_one_of(char c, const char *set)
{
	return c && strchr(set, c);
}

static unsigned line_at(const char *text, const char *at)
{
	unsigned line = 1;

	for (; text < at; text++)
		line += *text == '\n';
	return line;
}

/* Returns the end of the quoted text that begins at `at`, or NULL. */
static char *closing_quote(const char *text, char *at)
{
	if (!is_one_of(*at, QUOTES) ||
	    (at > text && !is_one_of(at[-1], BLANKS "=:{")))
		return NULL;
	return strchr(at + 1, *at);
}

/* A comment is a # or ; outside quotes that begins a word, and the rest of its
 * line.  Password generators use these characters too, so a text of one word
 * has no comment. */
static void blank_comments(char *text)
{
	const char *word = text + strspn(text, BLANKS);
	const char *after = word + strcspn(word, BLANKS);
	bool begins_word = true;

	if (!after[strspn(after, BLANKS)] && !strstr(text, NAME))
		return;
	for (char *at = text; *at; at++) {
		char *end = closing_quote(text, at);

		if (begins_word && is_one_of(*at, "#;"))
			memset(at, COMMENT, strcspn(at, "\r\n"));
		begins_word = end || is_one_of(*at, BLANKS);
		if (end)
			at = end;
	}
}

/* ---- assignments ---- */

/* Whether the line of `at` assigns without =, as csh and fish do. */
static bool follows_setenv(const char *text, const char *at)
{
	const char *line = at;

	while (line > text && line[-1] != '\n')
		line--;
	line += strspn(line, SPACES);
	return strncmp(line, "setenv ", 7) == 0 ||
	       strncmp(line, "set -", 5) == 0;
}

/* Returns what follows NAME= if that begins at `at`, or else NULL. */
static char *value_after(const char *text, char *at)
{
	char *end;

	if (strncmp(at, NAME, strlen(NAME)) != 0 ||
	    (at > text && is_one_of(at[-1], WORD "${")))
		return NULL;
	end = at + strlen(NAME);
	if (at > text && is_one_of(*end, QUOTES) && *end == at[-1])
		end++;
	if (is_one_of(*end, WORD))
		return NULL;
	end += strspn(end, " \t");
	if (is_one_of(*end, "+?:") && end[1] == '=')
		return end;
	if (is_one_of(*end, "=:"))
		return end + 1 + strspn(end + 1, " \t");
	return follows_setenv(text, at) ? end : NULL;
}

struct assignment {
	char *value;
	char *end;  /* the closing quote, or NULL if it has none */
	char quote; /* the opening one, before the value or the name, or 0 */
};

/* The last one wins, as in a shell and in dotenv. */
static struct assignment find_assignment(char *text)
{
	struct assignment last = { 0 };

	for (char *at = text; *at; at++) {
		char *end = closing_quote(text, at);
		char *value = value_after(text, end ? at + 1 : at);

		if (value && end && value <= end)
			last = (struct assignment){ value, end, *at };
		else if (value && is_one_of(*value, QUOTES))
			last = (struct assignment){ value,
						    strchr(value + 1, *value),
						    *value };
		else if (value)
			last = (struct assignment){ value, NULL, 0 };
		if (end)
			at = end;
	}
	return last;
}

static bool matches(const char *pattern, const char *text)
{
	return fnmatch(pattern, text, 0) == 0;
}

/* A $ within a word is kept, as dotenv and Docker keep it. */
static bool needs_shell(const char *value)
{
	const char *bare = value + (*value == '"');

	return matches("*$[({]*", bare) || matches("`*`*", bare) ||
	       (*bare == '$' &&
		strchr("\"", bare[1 + strspn(bare + 1, WORD)])) ||
	       matches("*\\\\", bare) || matches("*\\\\[\n\"$]*", bare);
}

/* Ends the value with a NUL.  Returns what is wrong with it, or NULL. */
static const char *take_assignment(struct secret_text *out, struct assignment a)
{
	char *end = a.end ? a.end + 1 : a.value + strcspn(a.value, "\v\r\n");
	const bool quotes_name = a.quote && *a.value != a.quote;

	if (a.quote && !a.end)
		return "the quote is not closed";
	if (a.end && *end && !is_one_of(*end, BLANKS "\v,}"))
		return "text follows the closing quote";
	out->has_cut = !a.quote && *end == COMMENT;
	end[quotes_name ? -1 : 0] = '\0';
	out->value = textfile_trim(a.value);
	if (!*out->value)
		return "the value is empty";
	if (a.quote != '\'' && needs_shell(out->value))
		return "only a shell can compute this value";
	if (!a.quote &&
	    (matches("[+?:]=*", out->value) || matches("*;", out->value) ||
	     matches("*; *", out->value) || matches("* &&*", out->value) ||
	     matches("*[ \t]*[A-Za-z0-9_]=[!=]*", out->value) ||
	     matches("[|>]", out->value) || matches("[|>][-+]", out->value)))
		return "the line is more than a simple assignment";
	if (strncmp(out->value, "\xe2\x80", 2) == 0)
		return "the value begins with a typographic quote or dash";
	return NULL;
}

/* ---- a bare secret ---- */

/* Base64 ends in =, and a password may contain one.  So the name must look like
 * a word that a person has chosen. */
static bool assigns_other_variable(const char *line)
{
	char name[64];
	const char *end;

	if (strncmp(line, "export ", strlen("export ")) == 0)
		line += strlen("export ");
	end = line + strspn(line, WORD);
	snprintf(name, sizeof(name), "%.*s", (int)(end - line), line);
	end += strspn(end, " \t");
	if (strncmp(end, ": ", 2) == 0)
		return strcasestr(name, "secret");
	if (*end != '=' || strchr("=\v\r\n", end[1 + strspn(end + 1, " \t")]))
		return false;
	if (strlen(name) < 4 ||
	    matches("*[[:upper:]]*", name) == matches("*[[:lower:]]*", name))
		return strcasestr(name, "secret");
	return strchr(name, '_') || !matches("*[0-9]*", name);
}

static int take_bare(struct secret_text *out, char *text, struct err *err)
{
	const char *name = strstr(text, NAME);
	bool follows_text = false;

	if (name)
		return err_set(err, -EINVAL,
			       "line %u does not assign " NAME "; " ADVICE,
			       line_at(text, name));
	for (char *at = text; *at; at++) {
		if (!follows_text && assigns_other_variable(at))
			return err_set(err, -EINVAL,
				       "line %u assigns a variable, but no "
				       "line assigns " NAME
				       "; add one, or put the secret in quotes "
				       "if that line is the secret",
				       line_at(text, at));
		out->has_cut |= follows_text && *at == COMMENT;
		if (*at == COMMENT)
			*at = ' ';
		if (!is_one_of(*at, SPACES))
			follows_text = !is_one_of(*at, "\r\n");
	}
	out->value = textfile_trim(text);
	out->line = line_at(text, out->value);
	return 0;
}

int secret_text_find(struct secret_text *out, char *text, bool is_file,
		     struct err *err)
{
	struct assignment a;
	const char *wrong;

	*out = (struct secret_text){ .value = text, .line = 1 };
	if (is_file)
		blank_comments(text);
	a = find_assignment(text);
	if (!a.value)
		return is_file ? take_bare(out, text, err) : 0;
	out->line = line_at(text, a.value);
	wrong = take_assignment(out, a);
	if (!wrong)
		return 0;
	return err_set(err, -EINVAL, "line %u: %s; " ADVICE, out->line, wrong);
}
