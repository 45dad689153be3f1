/* Implements properties.h. */

#include "cli/alluxio/properties.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/option.h"
#include "base/utf8.h"
#include "codec/text.h"

#define BLANKS " \t\f"

enum { MAX_REFERENCES = 100, MAX_PROPERTIES = 10000 };

void property_refuse(struct property *property, const char *fmt, ...)
{
	va_list ap;

	if (!property || property->problem)
		return;
	va_start(ap, fmt);
	if (vasprintf(&property->problem, fmt, ap) < 0)
		abort();
	va_end(ap);
}

/* ---- syntax ---- */

/* Joins the lines of the next entry.  Returns the number of its first line, or
 * 0 at the end of the file. */
static unsigned properties_next_entry(struct textfile *file, struct text *entry)
{
	unsigned first = 0;
	size_t len, slashes;
	const char *line;

	text_clear(entry);
	while ((line = textfile_line(file))) {
		line += strspn(line, BLANKS);
		if (!first && strchr("#!", *line)) /* or an empty line */
			continue;
		first = first ? first : file->line;
		len = strlen(line);
		for (slashes = 0;
		     slashes < len && line[len - 1 - slashes] == '\\';)
			slashes++;
		text_addn(entry, line, len - slashes % 2);
		if (slashes % 2 == 0)
			break;
	}
	return first;
}

static void properties_add_character(struct text *out, unsigned c)
{
	const int more = c < 0x80 ? 0 : c < 0x800 ? 1 : c < 0x10000 ? 2 : 3;
	static const unsigned char lead[] = { 0, 0xc0, 0xe0, 0xf0 };
	unsigned char bytes[4] = { (unsigned char)(lead[more] |
						   c >> 6 * more) };

	for (int i = 1; i <= more; i++)
		bytes[i] = 0x80 | (c >> 6 * (more - i) & 0x3f);
	text_addn(out, bytes, (size_t)more + 1);
}

/* Returns the code unit of the escape \uXXXX at `at`, or 0. */
static unsigned properties_code_unit(const char *at)
{
	char digits[5] = "";

	if (strncmp(at, "\\u", 2) != 0 ||
	    strspn(at + 2, "0123456789abcdefABCDEF") < 4)
		return 0;
	memcpy(digits, at + 2, 4);
	return (unsigned)strtoul(digits, NULL, 16);
}

/* Appends the character or escape at `at`, and returns its length, or 0 if it
 * is malformed.  Java reads ISO 8859-1, so invalid UTF-8 is taken as that. */
static size_t properties_decode(const char *at, struct text *out)
{
	static const char letters[] = "tnrf";
	const char *letter;
	unsigned c, low;
	size_t len;

	if (strncmp(at, "\\u", 2) == 0) {
		c = properties_code_unit(at);
		low = c >> 10 == 0x36 ? properties_code_unit(at + 6) : 0;
		if (low >> 10 == 0x37)
			c = 0x10000 + ((c & 0x3ff) << 10 | (low & 0x3ff));
		if (!c || c >> 11 == 0x1b) /* or an unpaired surrogate */
			return 0;
		properties_add_character(out, c);
		return low ? 12 : 6;
	}
	const bool escaped = at[0] == '\\' && at[1];

	at += escaped;
	letter = escaped ? strchr(letters, *at) : NULL;
	len = utf8_length(at, strnlen(at, 4));
	if (letter)
		text_addn(out, &"\t\n\r\f"[letter - letters], 1);
	else if (len)
		text_addn(out, at, len);
	else
		properties_add_character(out, (unsigned char)*at);
	return escaped + (len ? len : 1);
}

/* Consumes *at up to an unescaped character of `ends`.  Returns that text
 * without escapes and enclosing quotes, or NULL if an escape is malformed. */
static char *properties_take(const char **at, const char *ends)
{
	struct text out = { 0 };
	char *result = NULL;
	size_t len = 1;

	text_add(&out, "");
	for (; len && !strchr(ends, **at); *at += len)
		len = properties_decode(*at, &out);
	if (len)
		result = mem_str(textfile_unquote(out.at));
	text_close(&out);
	return result;
}

static int properties_add(struct properties *p, const char *entry,
			  unsigned line, struct err *err)
{
	struct property *added;

	if (p->n == MAX_PROPERTIES)
		return err_set(err, -EFBIG, "more than %d properties",
			       MAX_PROPERTIES);
	p->at = mem_resize(p->at, p->n + 1, sizeof(*p->at));
	added = &p->at[p->n++];
	*added = (struct property){ .line = line };
	added->key = properties_take(&entry, "=:" BLANKS);
	entry += strspn(entry, BLANKS);
	entry += *entry == '=' || *entry == ':';
	added->raw = properties_take(&entry, "");
	if (!added->key || !added->raw)
		return err_set(err, -EINVAL,
			       "malformed \\uXXXX escape; write a backslash as "
			       "\\\\");
	return 0;
}

/* ---- references ---- */

static struct property *properties_last(const struct properties *p,
					const char *key)
{
	for (size_t i = p->n; i-- > 0;)
		if (strcmp(p->at[i].key, key) == 0)
			return &p->at[i];
	return NULL;
}

/* Returns the text that ${key} stands for, or NULL. */
static const char *properties_referenced(const struct properties *p,
					 const char *key, const char *home)
{
	struct property *found = properties_last(p, key);

	if (found && *found->raw) {
		/* Alluxio's own keys have a meaning besides the reference. */
		found->used |= strncmp(key, "alluxio.", 8) != 0;
		return found->raw;
	}
	if (strcmp(key, "alluxio.work.dir") == 0)
		return "${alluxio.home}";
	if (strcmp(key, "alluxio.conf.dir") == 0)
		return "${alluxio.home}/conf";
	return strcmp(key, "alluxio.home") == 0 ? home : NULL;
}

static void properties_resolve(const struct properties *p,
			       struct property *property, const char *home)
{
	char *value = mem_str(property->raw), *start, *end, *longer;
	const char *text;

	for (int n = 0;
	     (start = strstr(value, "${")) && (end = strchr(start, '}')); n++) {
		*start = *end = '\0';
		text = properties_referenced(p, start + 2, home);
		if (!text)
			property_refuse(property,
					"${%s} is not defined in this file",
					option_is_secret(property->key,
							 strlen(property->key))
						? "..."
						: start + 2);
		else if (n == MAX_REFERENCES)
			property_refuse(property, "a ${...} refers to itself");
		if (property->problem) {
			free(value);
			return;
		}
		longer = mem_printf("%s%s%s", value, text, end + 1);
		free(value);
		value = longer;
	}
	property->value = value;
}

int properties_read(struct properties *p, struct textfile *file,
		    const char *home, struct err *err)
{
	struct text entry = { 0 };
	struct property *last;
	unsigned line;
	int rv = 0;

	while (!rv && (line = properties_next_entry(file, &entry)))
		rv = properties_add(p, entry.at, line, err);
	text_close(&entry);
	for (size_t i = 0; i < p->n && !rv; i++) {
		last = properties_last(p, p->at[i].key);
		if (last != &p->at[i])
			property_refuse(&p->at[i], "line %u overrides it",
					last->line);
		else if (!*last->raw)
			property_refuse(last, "it has no value");
		else
			properties_resolve(p, last, home);
	}
	return rv;
}

struct property *properties_find(const struct properties *p, const char *key)
{
	struct property *found = properties_last(p, key);

	return found && found->value ? found : NULL;
}

void properties_close(struct properties *p)
{
	for (size_t i = 0; i < p->n; i++) {
		free(p->at[i].key);
		free(p->at[i].raw);
		free(p->at[i].value);
		free(p->at[i].problem);
	}
	free(p->at);
	*p = (struct properties){ 0 };
}
