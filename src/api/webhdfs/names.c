#include "api/webhdfs/names.h"

#include <stdlib.h>
#include <string.h>

#include "base/path.h"
#include "base/utf8.h"

#define REPLACEMENT "\xef\xbf\xbd"

void hdfs_name_quote(struct text *json, const void *name, size_t len)
{
	char *valid = utf8_for_json(name, len);
	const char *plain = valid, *c;

	text_add(json, "\"");
	for (c = valid; *c; c++) {
		if ((unsigned char)*c >= ' ' && !strchr("\"\\:", *c))
			continue;
		text_addn(json, plain, (size_t)(c - plain));
		text_addf(json, *c == ':' ? REPLACEMENT "%02x" : "\\u%04x",
			  (unsigned)*c);
		plain = c + 1;
	}
	text_add(json, plain);
	text_add(json, "\"");
	free(valid);
}

/* The byte that is spelled at `c`, or 0.  No spelling stands for a slash, a dot
 * or another byte that needs none. */
static char spelled_at(const char *c)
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

void hdfs_name_read(char *spelling)
{
	const char *from = spelling;
	char *to = spelling, byte;

	while (*from) {
		byte = spelled_at(from);
		*to++ = (char)(byte ? byte : *from);
		from += byte ? 5 : 1;
	}
	*to = '\0';
}

bool hdfs_path_read(char *spelling)
{
	char *to = spelling;

	hdfs_name_read(spelling);
	if (!path_ok(spelling, strlen(spelling)))
		return false;
	for (const char *c = spelling; *c; c++)
		if (*c != '/' || (c[1] != '/' && c[1] != '\0'))
			*to++ = *c;
	to[to == spelling] = '\0';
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
