#include "base/option.h"

#include <string.h>

#include "base/defs.h"

static char lower(char c)
{
	return c >= 'A' && c <= 'Z' ? (char)(c - 'A' + 'a') : c;
}

/* Whether `key` has `word`, in either case, at `at`. */
static bool has_at(const char *key, size_t len, size_t at, const char *word)
{
	size_t i;

	for (i = 0; word[i]; i++)
		if (at + i >= len || lower(key[at + i]) != word[i])
			return false;
	return true;
}

static bool has(const char *key, size_t len, const char *word)
{
	size_t at;

	for (at = 0; at < len; at++)
		if (has_at(key, len, at, word))
			return true;
	return false;
}

/* Hadoop's options for Azure may end in an account, such as "userprofile". */
static bool names_file(const char *key, size_t len)
{
	const char *end = has_at(key, len, 0, "fs.azure.")
				  ? ".oauth2.token.file"
				  : "file";

	return len >= strlen(end) && has_at(key, len, len - strlen(end), end);
}

bool option_is_secret(const char *key, size_t len)
{
	static const char *const words[] = { "key",      "secret",     "token",
					     "password", "credential", "sas" };
	size_t i;

	if (names_file(key, len))
		return false;
	for (i = 0; i < ARRAY_SIZE(words); i++)
		if (has(key, len, words[i]))
			return true;
	return false;
}

bool option_is_path(const char *key, size_t len)
{
	static const char *const ends[] = { "file", "dir", "keytab", ".path",
					    "-cache" };
	size_t i, n;

	if (has_at(key, len, 0, "aws."))
		return false;
	for (i = 0; i < ARRAY_SIZE(ends); i++) {
		n = strlen(ends[i]);
		if (len >= n && has_at(key, len, len - n, ends[i]))
			return true;
	}
	return false;
}

/* The first of `any` from `at` on, or `end`. */
static const char *find_any(const char *at, const char *end, const char *any)
{
	while (at < end && !memchr(any, *at, strlen(any)))
		at++;
	return at;
}

/* Passwords come with slashes that nobody has encoded, so what follows the
 * first colon is one unless it is a port. */
static bool has_password(const char *authority, const char *end)
{
	const char *at = find_any(authority, end, ":/[");

	if (at == end || *at != ':')
		return false;
	for (at++; at < end && *at >= '0' && *at <= '9'; at++)
		;
	if (at == end || (at[-1] != ':' && (*at == '/' || *at == ',')))
		return false;
	return find_any(at, end, "@") < end;
}

static bool has_secret_parameter(const char *at, const char *end)
{
	const char *name;
	size_t len;

	for (at = find_any(at, end, "?"); at < end;
	     at = find_any(at, end, "&")) {
		name = at + 1;
		at = find_any(name, end, "=&");
		len = (size_t)(at - name);
		if (at < end && *at == '=' &&
		    (option_is_secret(name, len) ||
		     (len == 3 && has(name, len, "sig")) ||
		     has(name, len, "signature") ||
		     has(name, len, "delegation")))
			return true;
	}
	return false;
}

bool option_uri_has_secret(const char *text, size_t len)
{
	const char *end, *colon;

	if (len == 0 || has_at(text, len, 0, "file:"))
		return false;
	end = text + len;
	colon = find_any(text, end, ":");
	if (!has_at(text, len, (size_t)(colon - text), "://"))
		return false;
	/* A question mark is a character like others in S3's prefixes. */
	return has_password(colon + 3, end) ||
	       (!has_at(text, len, 0, "s3") &&
		has_secret_parameter(colon, end));
}

bool option_proxy_has_login(const char *key, size_t key_len, const char *value,
			    size_t len)
{
	return len && memchr(value, '@', len) &&
	       (has(key, key_len, ".proxy.host") ||
		(key_len >= 6 && has_at(key, key_len, key_len - 6, ".proxy")));
}

#define HINT(option, variable)                                     \
	"; for an S3 storage, give --option " option ", or start " \
	"acached with the variable " variable

const char *option_hint_for_flag(const char *word)
{
	static const struct {
		const char *flag, *hint;
	} hints[] = {
		{ "endpoint-url", HINT("s3.endpoint=URL", "AWS_ENDPOINT_URL") },
		{ "endpoint", HINT("s3.endpoint=URL", "AWS_ENDPOINT_URL") },
		{ "profile", HINT("aws.profile=NAME", "AWS_PROFILE") },
		{ "region", HINT("s3.region=NAME", "AWS_REGION") },
		{ "no-sign-request",
		  "; for an S3 storage, give --option s3.anonymous=true" },
	};
	size_t len;

	while (*word == '-')
		word++;
	if (strncmp(word, "s3-", strlen("s3-")) == 0)
		word += strlen("s3-");
	len = strcspn(word, "=");
	for (size_t i = 0; i < ARRAY_SIZE(hints); i++)
		if (strlen(hints[i].flag) == len &&
		    strncmp(hints[i].flag, word, len) == 0)
			return hints[i].hint;
	return "";
}
