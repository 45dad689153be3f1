/* Implements log_watch.h, for logfmt and JSON. */
#include "cli/run/keeper/log_watch.h"

#include <jansson.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc64nvme.h"
#include "base/mem.h"
#include "base/utf8.h"

#define NOT_STORED   "a write has not reached the storage"
#define CACHE_ADVICE "; with `acached run`, see --cache-size and --cache-dir"

enum { LINES_MAX = 16 };
enum source { FROM_LOG = 1, FROM_LEADER };

static const struct {
	const char *event, *effect;
} events[] = {
	{ "\"change not persisted\"", NOT_STORED },
	{ "\"the storage refuses a change\"", NOT_STORED },
	{ "\"fetch failed\"", "cannot read from the storage" },
	{ "\"lookup or listing failed\"", "cannot read from the storage" },
	{ "\"waiting for the storage\"", "waiting for the storage" },
	{ "\"storage credentials have expired\"",
	  "the credentials have expired, so writes stay in the cache" },
	{ "\"storage is down\"", "the storage is down" },
	{ "\"storage is unreachable\"", "the storage is unreachable" },
	{ "\"cannot open the storage of a mount\"", "cannot use the storage" },
	{ "\"cannot renew storage credentials\"", "cannot renew credentials" },
	{ "\"cannot renew the storage token\"", "cannot renew credentials" },
	{ "\"the Hub refuses the token\"", "reading without a token" },
	{ "\"unsupported S3 client\"", "an S3 client cannot use the gateway" },
	{ "\"cannot write file\"", "cannot write a file" },
	{ "\"new files are private\"", "new files are private" },
	{ "\"a deferred commit has failed\"", "cannot write a file" },
	{ "\"FUSE request failed\"", "a file operation has failed" },
	{ "\"directory out of service\"", "the cache's disk has failed" },
};

/* Both formats quote as JSON does. */
char *log_watch_error(const char *line)
{
	const char *key = *line == '{' ? "\"error\":" : " error=";
	const char *at = strstr(line, key);
	json_t *quoted;
	char *error;

	if (!at)
		return NULL;
	at += strlen(key);
	if (*at != '"')
		return mem_strn(at, strcspn(at, " \n"));
	quoted = json_loads(at, JSON_DECODE_ANY | JSON_DISABLE_EOF_CHECK, NULL);
	if (!quoted) /* The line is truncated. */
		return mem_strn(at + 1, strcspn(at + 1, "\n"));
	error = utf8_from_json(json_string_value(quoted), NULL);
	json_decref(quoted);
	return error;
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

char *log_watch_line(struct log_watch *w, const char *line)
{
	char *error, *text = NULL;
	size_t i = 0;

	while (i < ARRAY_SIZE(events) && !strstr(line, events[i].event))
		i++;
	error = i < ARRAY_SIZE(events) ? log_watch_error(line) : NULL;
	if (error && w->n_lines < LINES_MAX &&
	    log_watch_is_new(w, error, error, FROM_LOG)) {
		text = mem_printf("%s: %s%s", events[i].effect, error,
				  log_watch_advice(error));
		w->n_lines++;
	}
	free(error);
	return text;
}
