/*
 * Escapes and unescapes file names for Hadoop clients; names.h describes the
 * scheme.
 */
#include "api/webhdfs/names.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/path.h"
#include "base/utf8.h"

#define REPLACEMENT "\xef\xbf\xbd"

/* Returns the escaped name, which the caller frees. */
static char *escape_name(const void *name, size_t len)
{
	char *valid = utf8_for_json(name, len), *rest = valid;
	struct text escaped = { 0 };

	if (!strchr(valid, ':'))
		return valid;
	text_add(&escaped, strsep(&rest, ":"));
	while (rest)
		text_addf(&escaped, REPLACEMENT "3a%s", strsep(&rest, ":"));
	free(valid);
	return escaped.at;
}

void hdfs_name_quote(struct text *json, const void *name, size_t len)
{
	char *valid = escape_name(name, len);
	const char *plain = valid, *c;

	text_add(json, "\"");
	for (c = valid; *c; c++) {
		if ((unsigned char)*c >= ' ' && !strchr("\"\\", *c))
			continue;
		text_addn(json, plain, (size_t)(c - plain));
		text_addf(json, "\\u%04x", (unsigned)*c);
		plain = c + 1;
	}
	text_add(json, plain);
	text_add(json, "\"");
	free(valid);
}

/* Returns the byte that is escaped at `c`, or 0.  An escape for a slash, a dot
 * or any other byte that needs none is not recognized. */
static char escaped_byte_at(const char *c)
{
	char digits[3] = "";
	unsigned long byte;

	if (strncmp(c, REPLACEMENT, 3) != 0 ||
	    strspn(c + 3, "0123456789abcdef") < 2)
		return 0;
	memcpy(digits, c + 3, 2);
	byte = strtoul(digits, NULL, 16);
	return (char)(byte == ':' || byte >= 0x80 ? byte : 0);
}

/* Returns the name whose escaped form is `escaped`, or NULL if there is none.
 * The caller frees it. */
static char *unescape_name(const char *escaped, size_t len)
{
	char *name = mem_alloc(len + 1), *to = name, *listed, byte;
	bool same;

	for (size_t at = 0; at < len; at += byte ? 5 : 1) {
		byte = escaped_byte_at(escaped + at);
		*to++ = (char)(byte ? byte : escaped[at]);
	}
	listed = escape_name(name, (size_t)(to - name));
	same = strlen(listed) == len && memcmp(listed, escaped, len) == 0;
	free(listed);
	if (same)
		return name;
	free(name);
	return NULL;
}

void hdfs_name_read(char *escaped)
{
	char *at = escaped, *name;
	size_t len;

	while (strstr(at, REPLACEMENT)) {
		at += strspn(at, "/");
		len = strcspn(at, "/");
		name = unescape_name(at, len);
		if (name) {
			memmove(at + strlen(name), at + len,
				strlen(at + len) + 1);
			len = strlen(name);
			memcpy(at, name, len);
			free(name);
		}
		at += len;
	}
}

bool hdfs_path_read(char *escaped)
{
	char *to = escaped;

	hdfs_name_read(escaped);
	if (!path_ok(escaped, strlen(escaped)))
		return false;
	for (const char *c = escaped; *c; c++)
		if (*c != '/' || (c[1] != '/' && c[1] != '\0'))
			*to++ = *c;
	to[to == escaped] = '\0';
	return true;
}

char *hdfs_path_relative(const char *link, const char *path)
{
	struct text target = { 0 };
	size_t common = 1;

	for (size_t i = 0; link[i] && link[i] == path[i]; i++)
		if (link[i] == '/')
			common = i + 1;
	for (const char *c = link + common; (c = strchr(c, '/')); c++)
		text_add(&target, "../");
	text_add(&target, path[common] ? path + common : ".");
	return target.at;
}
