/*
 * Parses the directory index pages of web servers, in HTML or in nginx's JSON.
 *
 * Only the links of an HTML page are used, because its visible text has
 * truncated names, rounded sizes and times in an unknown time zone.  A page
 * that is not recognizably a complete index is rejected; otherwise a login form
 * would appear as an empty directory.
 */
#include <curl/curl.h>
#include <errno.h>
#include <jansson.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/path.h"
#include "codec/url.h"
#include "ufs/web/web_names.h"

#define BLANKS " \t\r\n"

struct index_parser {
	struct web_names *names;
	const char *url;
	struct text directory; /* the decoded path of `url` */
	struct text link, path;
};

static bool begins(const char *at, const char *word)
{
	return strncasecmp(at, word, strlen(word)) == 0;
}

/* Returns the character at *at, which may be an entity, and moves past it. */
static char take_character(const char **at)
{
	static const char *const entities[] = { "&amp;", "&lt;", "&gt;",
						"&quot;", "&apos;" };
	const char *s = *at;
	unsigned long code;
	char *end;
	size_t i;

	for (i = 0; *s == '&' && i < ARRAY_SIZE(entities); i++) {
		if (begins(s, entities[i])) {
			*at += strlen(entities[i]);
			return "&<>\"'"[i];
		}
	}
	if (s[0] == '&' && s[1] == '#') {
		code = begins(s, "&#x") ? strtoul(s + 3, &end, 16)
					: strtoul(s + 2, &end, 10);
		if (*end == ';' && code && code < 128) {
			*at = end + 1;
			return (char)code;
		}
	}
	return *(*at)++;
}

/* Adds the target of a link if it is a direct child of the directory. */
static void take_link(struct index_parser *p, const char *at, const char *end)
{
	const char *link, *name;
	bool absolute;
	char c;

	text_clear(&p->link);
	while (at < end && (c = take_character(&at)) != '#')
		text_addn(&p->link, &c, 1);
	link = p->link.at;
	if (!p->link.len || !web_link_path(&p->path, link))
		return;
	absolute = link[strcspn(link, ":/?")] == ':';
	if (absolute && !url_same_origin(link, p->url))
		return;
	if (absolute || link[0] == '/')
		name = web_path_below(p->path.at, p->directory.at);
	else
		name = p->path.at + (begins(p->path.at, "./") ? 2 : 0);
	if (name && path_name_ok(name, strlen(name)))
		web_names_add(p->names, name, strlen(name),
			      link[strcspn(link, "?") - 1] == '/'
				      ? WEB_DIRECTORY
				      : WEB_UNKNOWN);
}

/* Reads the attributes of an anchor, and returns where they end. */
static const char *take_anchor(struct index_parser *p, const char *at)
{
	const char *end;
	bool href, quoted;
	size_t len;

	while (*(at += strspn(at, BLANKS)) && *at != '>') {
		len = strcspn(at, BLANKS "=>");
		href = len == 4 && begins(at, "href");
		at += len + strspn(at + len, BLANKS);
		if (*at != '=')
			continue;
		at += 1 + strspn(at + 1, BLANKS);
		quoted = *at == '"' || *at == '\'';
		end = quoted ? strchrnul(at + 1, *at)
			     : at + strcspn(at, BLANKS ">");
		if (href)
			take_link(p, at + quoted, end);
		at = end + (quoted && *end);
	}
	return at;
}

static bool has_title(const char *document, const char *titles)
{
	const char *title = strcasestr(document, "<title");
	size_t len;

	if (!title)
		return false;
	title++;
	for (; *titles; titles += len + (titles[len] == ',')) {
		len = strcspn(titles, ",");
		if (len && memmem(title, strcspn(title, "<"), titles, len))
			return true;
	}
	return false;
}

static int read_html(struct web_names *names, const char *at, const char *url,
		     struct err *err)
{
	struct index_parser p = { .names = names, .url = url };
	bool ended = false;

	web_link_path(&p.directory, url);
	while (at && (at = strchr(at, '<'))) {
		at++;
		if (begins(at, "!--"))
			at = strstr(at, "-->");
		else if (begins(at, "script"))
			at = strcasestr(at, "</script");
		else if (begins(at, "a") && strspn(at + 1, BLANKS))
			at = take_anchor(&p, at + 1);
		else if (begins(at, "/body") || begins(at, "/html"))
			ended = true;
	}
	text_close(&p.directory);
	text_close(&p.link);
	text_close(&p.path);
	return ended ? 0
		     : err_set(err, -EIO,
			       "the index page is truncated: it has no </body> "
			       "or </html>");
}

static bool take_row(struct web_names *names, json_t *row)
{
	const char *name, *type, *mtime;
	json_int_t size = -1;
	struct web_name *n;

	if (json_unpack(row, "{s:s, s:s, s:s, s?I}", "name", &name, "type",
			&type, "mtime", &mtime, "size", &size) ||
	    !path_name_ok(name, strlen(name)))
		return false;
	n = web_names_add(names, name, strlen(name), WEB_UNKNOWN);
	web_attrs_set(&n->attrs, size, curl_getdate(mtime, NULL), "");
	if (strcmp(type, "directory") == 0)
		n->kind = WEB_DIRECTORY;
	else if (strcmp(type, "file") == 0 && size >= 0 &&
		 n->attrs.mtime_s >= 0)
		n->kind = WEB_FILE;
	return true;
}

static int read_json(struct web_names *names, const char *document,
		     struct err *err)
{
	json_t *rows = json_loads(document, 0, NULL);
	bool good = rows != NULL;
	size_t i;

	for (i = 0; good && i < json_array_size(rows); i++)
		good = take_row(names, json_array_get(rows, i));
	json_decref(rows);
	return good ? 0
		    : err_set(err, -EIO,
			      "the index is not in nginx's JSON format, or "
			      "contains a name that is not UTF-8");
}

int web_index_read(struct web_names *names, const char *document,
		   const char *url, const char *titles, struct err *err)
{
	int rv;

	if (document[0] == '[')
		rv = read_json(names, document, err);
	else if (has_title(document, titles))
		rv = read_html(names, document, url, err);
	else
		rv = err_set(err, -EIO,
			     "the page does not have the title of a directory "
			     "index; remove the directory's index.html, or set "
			     "http.titles or http.list");
	web_names_sort(names);
	return rv;
}
