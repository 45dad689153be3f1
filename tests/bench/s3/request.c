/* Parses the head of an HTTP request in path style. */
#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api.h"

void percent_decode(char *text)
{
	char *to = text;

	for (const char *at = text; *at; at++) {
		if (*at == '%' && isxdigit((unsigned char)at[1]) &&
		    isxdigit((unsigned char)at[2])) {
			char digits[] = { at[1], at[2], 0 };

			*to++ = (char)strtol(digits, NULL, 16);
			at += 2;
		} else {
			*to++ = *at;
		}
	}
	*to = 0;
}

static bool request_parse_query(struct request *q, char *query)
{
	for (size_t n = 0; query; n++) {
		char *value = strsep(&query, "&");
		const char *name = strsep(&value, "=");

		if (n == FIELDS_MAX - 1)
			return false;
		if (value) {
			for (char *plus; (plus = strchr(value, '+'));)
				*plus = ' ';
			percent_decode(value);
		}
		q->parameters[n] = (struct field){ name, value ? value : "" };
	}
	return true;
}

static bool request_parse_line(struct request *q, char *line)
{
	char *query, *path, *slash;

	q->method = strsep(&line, " ");
	query = strsep(&line, " ");
	if (!line || query[0] != '/')
		return false;
	path = strsep(&query, "?") + 1;
	percent_decode(path);
	slash = strchr(path, '/');
	q->name = path;
	q->key = slash ? slash + 1 : "";
	if (slash && !slash[1])
		*slash = 0;
	return strlen(path) < NAME_MAX_BYTES / 2 &&
	       request_parse_query(q, query);
}

bool request_parse(struct request *q, char *head)
{
	char *rest, *line = strtok_r(head, "\r\n", &rest);

	*q = (struct request){ 0 };
	if (!line || !request_parse_line(q, line))
		return false;
	for (size_t n = 0; (line = strtok_r(NULL, "\r\n", &rest)); n++) {
		const char *name = strsep(&line, ":");

		if (!line || n == FIELDS_MAX - 1)
			return false;
		q->headers[n] =
			(struct field){ name, line + strspn(line, " ") };
	}
	return true;
}

static const char *field_value(const struct field *f, const char *name)
{
	for (; f->name; f++)
		if (strcasecmp(f->name, name) == 0)
			return f->value;
	return NULL;
}

const char *request_header(const struct request *q, const char *name)
{
	return field_value(q->headers, name);
}

const char *request_parameter(const struct request *q, const char *name)
{
	return field_value(q->parameters, name);
}
