/* Implements log_watch.h, for logfmt and JSON. */
#include "cli/run/keeper/log_watch.h"

#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc64nvme.h"
#include "base/mem.h"
#include "base/utf8.h"
#include "runtime/report/log_job.h"

#define CACHE_ADVICE "; with `acached run`, see --cache-size and --cache-dir"

enum { LINES_MAX = 16 };
enum source { FROM_LOG = 1, FROM_LEADER };

/* Returns the end of the key or value at `at`.  Both formats quote as JSON
 * does. */
static const char *log_watch_skip(const char *at, const char *separators)
{
	if (*at != '"')
		return at + strcspn(at, separators);
	for (at++; *at && *at != '"'; at++)
		at += *at == '\\' && at[1];
	return at + (*at == '"');
}

static char *log_watch_unquote(const char *at, size_t len)
{
	json_t *quoted;
	char *value;

	if (*at != '"')
		return mem_strn(at, len);
	quoted = json_loadb(at, len, JSON_DECODE_ANY, NULL);
	if (!quoted) /* The line is truncated. */
		return mem_strn(at + 1, strcspn(at + 1, "\n"));
	value = utf8_from_json(json_string_value(quoted), NULL);
	json_decref(quoted);
	return value;
}

char *log_watch_field(const char *line, const char *key)
{
	const bool is_json = *line == '{';
	const size_t len = strlen(key);
	const char *value, *end;

	for (line += is_json; *line; line = end + (*end != '\0')) {
		value = log_watch_skip(line, "=");
		if (!*value++)
			break;
		end = log_watch_skip(value, is_json ? ",}" : " \n");
		if (value == line + len + 2 * (size_t)is_json + 1 &&
		    !strncmp(line + is_json, key, len))
			return log_watch_unquote(value, (size_t)(end - value));
	}
	return NULL;
}

/* Leaves out the words that may be names of files, sizes or IDs. */
static uint64_t log_watch_cause(const char *error)
{
	uint64_t hash = 0;

	while (*error) {
		const size_t len = strcspn(error, " ");

		if (strcspn(error, "/._0123456789") >= len)
			hash = crc64nvme(hash, error, len);
		error += len + (error[len] == ' ');
	}
	return hash;
}

static bool log_watch_has(const struct log_watch *w, uint64_t cause)
{
	for (unsigned i = 0; i < w->n; i++)
		if (w->causes[i] == cause)
			return true;
	return false;
}

/* Both sources put their own words before an error. */
static bool log_watch_is_new(struct log_watch *w, const char *kind,
			     const char *text, enum source source)
{
	const uint64_t cause = log_watch_cause(kind);
	uint64_t error;

	for (const char *at; (at = strstr(text, ": "));)
		text = at + 2;
	error = log_watch_cause(text);
	if (w->n == ARRAY_SIZE(w->causes) || log_watch_has(w, cause) ||
	    log_watch_has(
		    w, error + (source == FROM_LOG ? FROM_LEADER : FROM_LOG)))
		return false;
	w->causes[w->n++] = cause;
	w->causes[w->n++] = error + source;
	return true;
}

bool log_watch_finding(struct log_watch *w, const char *kind, const char *text)
{
	return log_watch_is_new(w, kind, text, FROM_LEADER);
}

const char *log_watch_advice(const char *text)
{
	return strstr(text, "worker.dirs") ? CACHE_ADVICE : "";
}

bool log_watch_is_outcome(const char *line)
{
	char *notice = log_watch_field(line, LOG_JOB_NOTICE);
	const bool is_outcome =
		notice && !strcmp(notice, LOG_JOB_NOTICE_OUTCOME);

	free(notice);
	return is_outcome;
}

char *log_watch_line(struct log_watch *w, const char *line)
{
	char *warning = log_watch_field(line, LOG_JOB_WARNING);
	char *error = warning ? log_watch_field(line, "error") : NULL;
	char *text = NULL;

	if (error && w->n_lines < LINES_MAX &&
	    log_watch_is_new(w, error, error, FROM_LOG)) {
		text = mem_printf("%s: %s%s", warning, error,
				  log_watch_advice(error));
		w->n_lines++;
	}
	free(error);
	free(warning);
	return text;
}
