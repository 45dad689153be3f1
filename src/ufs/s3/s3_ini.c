/*
 * Parses the INI files of the AWS CLI: ~/.aws/credentials and ~/.aws/config.
 */
#include "ufs/s3/s3_ini.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/s3/s3_keys.h"

#define LOG_MODULE "s3"
#include "runtime/report/log.h"

enum { MAX_FILE = 1 << 20 };

int s3_ini_open(struct s3_ini *i, const char *path, struct err *err)
{
	*i = (struct s3_ini){ .path = path };
	return textfile_open(&i->file, path, MAX_FILE, err);
}

void s3_ini_close(struct s3_ini *i)
{
	free(i->section);
	free(i->parent);
	free(i->joined);
	textfile_close(&i->file);
	*i = (struct s3_ini){ 0 };
}

static void set_section(struct s3_ini *i, char *line)
{
	line++;
	line[strcspn(line, "]")] = '\0';
	free(i->section);
	free(i->parent);
	i->section = mem_str(textfile_trim(line));
	i->parent = NULL;
	i->indent = 0;
	i->name = i->value = NULL;
}

/* Removes a trailing comment: '#' or ';' preceded by white space. */
static void cut_comment(char *value)
{
	char *at = value;

	while ((at = strpbrk(at, "#;"))) {
		if (at > value && (at[-1] == ' ' || at[-1] == '\t')) {
			*at = '\0';
			return;
		}
		at++;
	}
}

static void lower(char *s)
{
	for (; *s; s++)
		*s = (char)tolower((unsigned char)*s);
}

/* A user-chosen secret may contain any character.  As in Amazon's tools, an
 * unquoted secret extends to the end of the line. */
static bool is_bare_secret(const char *name, const char *value)
{
	value += strspn(value, " \t");
	return strncasecmp(name, "aws_secret_access_key", 21) == 0 &&
	       *value != '"' && *value != '\'';
}

static void set_value(struct s3_ini *i, const char *name, char *value)
{
	const bool is_command = strcmp(name, S3_INI_COMMAND) == 0;

	if (!is_command && !is_bare_secret(name, value))
		cut_comment(value);
	i->has_comment = !is_command && textfile_has_comment(value);
	i->value = is_command ? textfile_trim(value) : textfile_unquote(value);
}

/* Parses "name = value" or "name: value".  Returns false for anything else. */
static bool set_setting(struct s3_ini *i, char *line, size_t indent)
{
	char *equals = line + strcspn(line, "=:"), *name;

	if (!*equals)
		return false;
	*equals = '\0';
	name = textfile_trim(line);
	lower(name);
	set_value(i, name, equals + 1);
	free(i->joined);
	i->joined = NULL;
	if (i->parent && indent > i->indent) {
		i->joined = mem_printf("%s.%s", i->parent, name);
		i->name = i->joined;
		return true;
	}
	free(i->parent);
	i->parent = i->value[0] ? NULL : mem_str(name);
	i->indent = indent;
	i->name = name;
	return true;
}

bool s3_ini_next(struct s3_ini *i)
{
	char *line, *at;

	while ((line = textfile_line(&i->file))) {
		at = textfile_trim(line);
		if (at[0] == '[') {
			set_section(i, at);
			return true;
		}
		if (!at[0] || at[0] == '#' || at[0] == ';' || !i->section)
			continue;
		i->continues = i->name &&
			       strcmp(i->name, S3_INI_COMMAND) == 0 &&
			       (size_t)(at - line) > i->indent;
		if (i->continues) {
			i->value = at;
			return true;
		}
		if (set_setting(i, at, (size_t)(at - line)))
			return true;
		log_warn("ignoring malformed line, expected name = value",
			 "file=%s line=%u", i->path, i->file.line);
	}
	return false;
}

void s3_ini_warn_of_comment(const struct s3_ini *i)
{
	if (i->has_comment)
		log_warn("a secret may include a comment",
			 "file=%s line=%u why=\"" TEXTFILE_COMMENT_OR_QUOTE
			 "\"",
			 i->path, i->file.line);
}

bool s3_ini_is(const struct s3_ini *i, const char *kind, const char *name)
{
	const size_t len = kind ? strlen(kind) : 0;
	const char *head = i->section;
	char *copy;
	bool same;

	if (!head || (kind && (strncmp(head, kind, len) != 0 ||
			       !strchr(" \t", head[len]) || !head[len])))
		return false;
	copy = mem_str(head + len);
	same = strcmp(kind ? textfile_unquote(copy) : copy, name) == 0;
	free(copy);
	return same;
}
