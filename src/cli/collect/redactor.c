/*
 * Implements redactor.h in two passes: first the known values, and then the
 * patterns.  Each pass has a function that finds the secret, if any, which is
 * announced at a position of the text.
 */

#include "cli/collect/redactor.h"

#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "base/option.h"
#include "runtime/secrets/secret.h"
#include "security/token.h"

#define VALUE_MIN 6
#define URI_MAX   4096
#define DIGITS    "0123456789"
#define CAPITALS  "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define NAME      CAPITALS "abcdefghijklmnopqrstuvwxyz" DIGITS "._-"
#define BASE64    NAME "+/=~%"
#define VALUE_END " \t\r\n\"'\\"

/* Empty if nothing was found. */
struct span {
	const char *from, *to;
};

/* `at` points into the text.  In the second pass, a NUL follows the text. */
typedef struct span (*redactor_find_fn)(const struct redactor *r,
					struct span text, const char *at);

/* ---- known values ---- */

struct known_secret {
	struct known_secret *next;
	size_t len;
	char bytes[];
};

static uint64_t redactor_prefix(const void *at, size_t len)
{
	uint64_t prefix = 0;

	for (size_t i = 0; i < len; i++)
		prefix = prefix << 8 | ((const uint8_t *)at)[i];
	return prefix;
}

void redactor_add(struct redactor *r, const void *secret, size_t len)
{
	struct known_secret *s;

	if (len < VALUE_MIN)
		return;
	s = mem_alloc(sizeof(*s) + len);
	s->len = len;
	memcpy(s->bytes, secret, len);
	s->next = map_put(&r->values, redactor_prefix(secret, VALUE_MIN), s);
	r->starts[redactor_prefix(secret, 2)] = true;
}

void redactor_close(struct redactor *r)
{
	struct known_secret *s, *next;
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&r->values, &at)))
		for (s = slot->value; s; s = next) {
			next = s->next;
			secret_wipe(s->bytes, s->len);
			free(s);
		}
	map_close(&r->values);
}

static struct span redactor_find_value(const struct redactor *r,
				       struct span text, const char *at)
{
	const size_t rest = (size_t)(text.to - at);
	const struct known_secret *s = NULL;
	struct span longest = { at, at };

	if (rest >= VALUE_MIN && r->starts[redactor_prefix(at, 2)])
		s = map_get(&r->values, redactor_prefix(at, VALUE_MIN));
	for (; s; s = s->next)
		if (s->len <= rest && at + s->len > longest.to &&
		    memcmp(at, s->bytes, s->len) == 0)
			longest.to = at + s->len;
	return longest;
}

/* ---- patterns ---- */

static bool span_ends_with(struct span s, const char *end)
{
	const size_t len = strlen(end);

	return (size_t)(s.to - s.from) >= len &&
	       strncasecmp(s.to - len, end, len) == 0;
}

static bool span_is(struct span s, const char *word)
{
	return (size_t)(s.to - s.from) == strlen(word) &&
	       span_ends_with(s, word);
}

static bool starts_with(const char *at, const char *start)
{
	return strncmp(at, start, strlen(start)) == 0;
}

/* Narrower than option_is_secret(), which would also hide settings such as
 * api.webhdfs-token-life. */
static bool redactor_is_secret_name(struct span name)
{
	static const char *const ends[] = {
		"key",         "keyid",         "key_id",     "key-id",
		"key.id",      "secret",        "token",      "password",
		"passwd",      "pwd",           "passphrase", "credential",
		"sas",         "sig",           "signature",  "delegation",
		"assertion",   "authorization", "cookie",     "hadoop.auth",
		"credentials",
	};

	for (size_t i = 0; i < ARRAY_SIZE(ends); i++)
		if (span_ends_with(name, ends[i]))
			return true;
	return starts_with(name.from, "fs.azure.") &&
	       option_is_secret(name.from, (size_t)(name.to - name.from));
}

/* The length of a quotation mark, which is escaped in a nested string. */
static size_t quote_len(const char *at)
{
	return *at == '"' || *at == '\'' ? 1 : starts_with(at, "\\\"") ? 2 : 0;
}

static struct span redactor_find_quoted(const char *quote)
{
	const size_t len = quote_len(quote);
	const char *at = quote + len;

	while (*at && *at != '\n' && strncmp(at, quote, len) != 0)
		at += *at == '\\' && at[1] ? 2 : 1;
	return (struct span){ quote + len, at };
}

/* Finds the value in NAME=VALUE, NAME: VALUE, "NAME": "VALUE" or <NAME>VALUE.
 * `before` is the character before the name. */
static struct span redactor_find_named(struct span name, char before)
{
	const struct span none = { NULL, NULL };
	const size_t quoted = quote_len(name.to);
	const char *at = name.to + quoted, *ends = VALUE_END;

	at += strspn(at, " \t");
	if ((*at != '=' && *at != ':' && (*at != '>' || before != '<')) ||
	    !redactor_is_secret_name(name))
		return none;
	/* This is a sentence, as in "cannot read the cluster key: ...". */
	if (*at == ':' && !quoted && span_is(name, "key"))
		return none;
	if (*at == '>')
		ends = "<\n";
	else if (before == '?' || before == '&')
		ends = VALUE_END "&";
	else if (span_ends_with(name, "authorization") ||
		 span_ends_with(name, "cookie"))
		ends = "\r\n\"\\";
	at += 1 + strspn(at + 1, " \t");
	if (quote_len(at))
		return redactor_find_quoted(at);
	/* In JSON, this is a number or an object. */
	return quoted ? none : (struct span){ at, at + strcspn(at, ends) };
}

/* Finds the user and the password in a URI.  Over HTTP, a user name alone may
 * be a token. */
static struct span redactor_find_userinfo(struct span scheme)
{
	const char *from = scheme.to + strlen("://"), *at, *sign = NULL;

	for (at = from; at < from + URI_MAX && !strchr(" \t\r\n\"", *at); at++)
		if (*at == '@')
			sign = at;
	if (sign && (option_uri_has_secret(scheme.from,
					   (size_t)(sign + 1 - scheme.from)) ||
		     (!strncasecmp(scheme.from, "http", 4) &&
		      !memchr(from, '/', (size_t)(sign - from)))))
		return (struct span){ from, sign };
	return (struct span){ NULL, NULL };
}

/* Finds the password in USER:PASSWORD@HOST, which has no scheme. */
static struct span redactor_find_password(struct span user)
{
	const char *from = user.to + 1, *at = from;

	if (*user.to != ':')
		return (struct span){ NULL, NULL };
	while (at < from + URI_MAX && !strchr(VALUE_END "/@,", *at))
		at++;
	return (struct span){ from, *at == '@' ? at : from };
}

/* Finds, in a word, a cluster key or another long hexadecimal number, an AWS
 * access key or a JSON web token. */
static struct span redactor_find_key(struct span word)
{
	size_t len, hex = 0;

	for (const char *at = word.from; at < word.to; at++) {
		hex = isxdigit((unsigned char)*at) ? hex + 1 : 0;
		if (hex == 2 * SECRET_KEY_LEN)
			return word;
		if (*at == 'A' &&
		    (starts_with(at, "AKIA") || starts_with(at, "ASIA")) &&
		    strspn(at, CAPITALS DIGITS) >= 20)
			return word;
	}
	len = (size_t)(word.to - word.from);
	if (len >= 32 && (starts_with(word.from, "eyJ") ||
			  starts_with(word.from, JOIN_TOKEN_PREFIX)))
		return word;
	return (struct span){ NULL, NULL };
}

/* Finds the body of a private key, which may be in a JSON string.  After the
 * END line of a key, this finds at most one word. */
static struct span redactor_find_pem(const char *from)
{
	const char *end = from + strspn(from, BASE64 "\r\n\\");

	return (struct span){ from, span_ends_with((struct span){ from, end },
						   "-----END")
					    ? end - strlen("-----END")
					    : end };
}

static bool is_name_char(char c)
{
	return isalnum((unsigned char)c) || c == '.' || c == '_' || c == '-';
}

static struct span redactor_find_pattern(const struct redactor *,
					 struct span text, const char *at)
{
	const char before = at > text.from ? at[-1] : '\n';
	struct span word = { at, at }, found;
	const char *end;

	if (is_name_char(before) || !is_name_char(*at))
		return word;
	while (is_name_char(*word.to))
		word.to++;
	if (starts_with(word.to, "://"))
		return redactor_find_userinfo(word);
	if (span_is(word, "PRIVATE") && starts_with(word.to, " KEY-----"))
		return redactor_find_pem(word.to + strlen(" KEY-----"));
	if (*word.to == ' ' &&
	    (span_is(word, "Bearer") || span_is(word, "Basic") ||
	     span_is(word, "Negotiate"))) {
		at = word.to + 1;
		end = at + strspn(at, BASE64);
		if (end - at >= 16)
			return (struct span){ at, end };
	}
	found = redactor_find_key(word);
	if (found.from == found.to)
		found = redactor_find_named(word, before);
	return found.from == found.to ? redactor_find_password(word) : found;
}

/* ---- both passes ---- */

/* Secrets may overlap, so the search also covers the text inside one. */
static char *redactor_pass(const struct redactor *r, redactor_find_fn find,
			   const char *text, size_t *len)
{
	const struct span all = { text, text + *len };
	const char *copied = text;
	struct span secret;
	char *result;
	FILE *out = open_memstream(&result, len);

	if (!out)
		abort();
	for (const char *at = text; at < all.to; at++) {
		secret = find(r, all, at);
		if (secret.from == secret.to || secret.to <= copied)
			continue;
		if (secret.from >= copied) {
			fwrite(copied, 1, (size_t)(secret.from - copied), out);
			fputs(REDACTED, out);
		}
		copied = secret.to;
	}
	fwrite(copied, 1, (size_t)(all.to - copied), out);
	if (ferror(out) || fclose(out))
		abort(); /* out of memory */
	return result;
}

char *redactor_apply(const struct redactor *r, const char *text, size_t *len)
{
	char *first = redactor_pass(r, redactor_find_value, text, len);
	char *second = redactor_pass(r, redactor_find_pattern, first, len);

	free(first);
	return second;
}
