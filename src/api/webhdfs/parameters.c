/*
 * Parses the query parameters of WebHDFS requests, and rejects invalid values
 * with Hadoop's messages.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "api/webhdfs/names.h"
#include "api/webhdfs/operations.h"

#define INVALID "Invalid value for webhdfs parameter \"%s\": "

const char *webhdfs_text(const struct api_request *req, const char *name)
{
	for (const struct http_pair *p = req->head.arguments; p->name; p++)
		if (strcasecmp(p->name, name) == 0)
			return p->value[0] ? p->value : NULL;
	return NULL;
}

/* The Hadoop client sends an unset number as "null". */
static const char *number_text(const struct api_request *req, const char *name)
{
	const char *text = webhdfs_text(req, name);

	return text && strcmp(text, "null") != 0 ? text : NULL;
}

static bool parse_number(const char *text, int radix, int64_t *out)
{
	char *end;

	errno = 0;
	*out = strtoll(text, &end, radix);
	return !errno && *end == '\0' && strchr("+-0123456789", text[0]);
}

static bool is_in_range(struct api_request *req, const char *name, int64_t n,
			int64_t min, int64_t max)
{
	if (n >= min && n <= max)
		return true;
	webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
		      INVALID "Invalid parameter range: %s = %" PRId64
			      " %c %" PRId64,
		      name, name, n, n < min ? '<' : '>', n < min ? min : max);
	return false;
}

bool webhdfs_number(struct api_request *req, const char *name, int64_t min,
		    int64_t max, int64_t *out)
{
	const char *text = number_text(req, name);

	if (!text)
		return true;
	if (parse_number(text, 10, out))
		return is_in_range(req, name, *out, min, max);
	webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
		      INVALID "Failed to parse \"%s\" as a radix-10 long "
			      "integer.",
		      name, text);
	return false;
}

bool webhdfs_octal(struct api_request *req, const char *name, uint32_t *out)
{
	const char *text = number_text(req, name);
	int64_t n;

	if (!text)
		return true;
	if (parse_number(text, 8, &n) && n >= 0 && n <= 01777) {
		*out = (uint32_t)n;
		return true;
	}
	webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
		      INVALID "Failed to parse \"%s\" as a radix-8 short "
			      "integer.",
		      name, text);
	return false;
}

bool webhdfs_flag(struct api_request *req, const char *name, bool *out)
{
	const char *text = webhdfs_text(req, name);

	if (!text)
		return true;
	*out = strcasecmp(text, "true") == 0;
	if (*out || strcasecmp(text, "false") == 0)
		return true;
	webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
		      INVALID "Failed to parse \"%s\" to Boolean.", name, text);
	return false;
}

bool webhdfs_words(struct api_request *req, const char *name,
		   const char *const *words, unsigned *out)
{
	const char *text = webhdfs_text(req, name);
	char *rest = text ? api_request_own(req, mem_str(text)) : NULL;
	const char *word;
	unsigned i;

	while ((word = strsep(&rest, ","))) {
		word += strspn(word, " ");
		for (i = 0; words[i] && strcasecmp(words[i], word) != 0; i++)
			;
		if (!words[i]) {
			webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
				      INVALID "No enum constant %s", name,
				      word);
			return false;
		}
		*out |= 1U << i;
	}
	return true;
}

const char *webhdfs_required(struct api_request *req, const char *name)
{
	const char *text = webhdfs_text(req, name);

	if (!text)
		webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
			      "Required param %s for op: %s is null or empty",
			      name, req->operation);
	return text;
}

const char *webhdfs_path(struct api_request *req, const char *text)
{
	char *path = api_request_own(req, mem_str(text));

	if (hdfs_path_read(path))
		return path;
	webhdfs_throw(req, THROW_INVALID_PATH,
		      "Invalid path name Invalid file name: %s", text);
	return NULL;
}

const char *webhdfs_destination(struct api_request *req)
{
	const char *text = webhdfs_required(req, "destination");

	if (!text)
		return NULL;
	if (text[0] == '/')
		return webhdfs_path(req, text);
	webhdfs_throw(req, THROW_ILLEGAL_ARGUMENT,
		      INVALID "Invalid parameter value: destination = \"%s\" "
			      "is not an absolute path.",
		      "destination", text);
	return NULL;
}
