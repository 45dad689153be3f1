/* Parses and classifies network addresses (address.h). */
#include "runtime/network/address.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define DIGITS   "0123456789"
#define ZONE_MAX 16

/* Writes the canonical form of an IPv6 literal to a->host. */
static bool address_set_ipv6(struct address *a, const char *text, size_t len)
{
	const char *zone = memchr(text, '%', len);
	const size_t ip_len = zone ? (size_t)(zone - text) : len;
	const size_t zone_len = len - ip_len;
	char literal[INET6_ADDRSTRLEN];
	struct in6_addr ip;

	if (ip_len >= sizeof(literal) || zone_len == 1 || zone_len > ZONE_MAX)
		return false;
	for (size_t i = 1; i < zone_len; i++)
		if (!isalnum((unsigned char)zone[i]) && !strchr("._-", zone[i]))
			return false;
	snprintf(literal, sizeof(literal), "%.*s", (int)ip_len, text);
	if (inet_pton(AF_INET6, literal, &ip) != 1)
		return false;
	inet_ntop(AF_INET6, &ip, literal, sizeof(literal));
	snprintf(a->host, sizeof(a->host), "%s%.*s", literal, (int)zone_len,
		 text + ip_len);
	a->numeric = true;
	return true;
}

/* Accepts a host name or an IPv4 literal. */
static bool address_set_host(struct address *a, const char *text, size_t len)
{
	struct in_addr ip;

	if (!len || len >= sizeof(a->host) || strcspn(text, " \t/=,[]") < len)
		return false;
	snprintf(a->host, sizeof(a->host), "%.*s", (int)len, text);
	a->numeric = inet_pton(AF_INET, a->host, &ip) == 1;
	return true;
}

static bool address_set_port(struct address *a, const char *text)
{
	const unsigned long port = strtoul(text, NULL, 10);

	if (!*text || text[strspn(text, DIGITS)] || port > 65535)
		return false;
	a->port = (int)port;
	return true;
}

static bool address_parse_brackets(struct address *a, const char *text)
{
	const char *end = strchr(text, ']');
	const size_t len = end ? (size_t)(end - text) - 1 : 0;

	if (!end ||
	    (end[1] && (end[1] != ':' || !address_set_port(a, end + 2))))
		return false;
	if (memchr(text, ':', len + 1))
		return address_set_ipv6(a, text + 1, len);
	return address_set_host(a, text + 1, len);
}

/* Without brackets, the last group of an IPv6 literal may be a port. */
static bool address_parse_bare_ipv6(struct address *a, const char *text,
				    const char **why)
{
	static thread_local char phrase[200];
	const char *colon = strrchr(text, ':');
	struct address split = *a;
	const bool has_port =
		address_set_port(&split, colon + 1) &&
		address_set_ipv6(&split, text, (size_t)(colon - text));
	const bool is_whole = address_set_ipv6(a, text, strlen(text));

	if (has_port && is_whole && why) {
		snprintf(phrase, sizeof(phrase),
			 "is ambiguous: write [%.62s]:%d if %d is the port, or "
			 "else [%.62s]",
			 split.host, split.port, split.port, text);
		*why = phrase;
	}
	if (has_port)
		*a = split;
	return has_port != is_whole;
}

int address_parse(struct address *a, const char *text, const char **why)
{
	const char *colon = strchr(text, ':');
	bool valid;

	*a = (struct address){ .port = ADDRESS_NO_PORT };
	if (text[0] == '[')
		valid = address_parse_brackets(a, text);
	else if (!colon) /* a number alone is a port, not a host */
		valid = text[strspn(text, DIGITS)] &&
			address_set_host(a, text, strlen(text));
	else if (strchr(colon + 1, ':'))
		valid = address_parse_bare_ipv6(a, text, why);
	else
		valid = address_set_port(a, colon + 1) &&
			address_set_host(a, text, (size_t)(colon - text));
	return valid ? 0 : -EINVAL;
}

char *address_format(const struct address *a)
{
	const bool v6 = strchr(a->host, ':') != NULL;

	if (a->port == ADDRESS_NO_PORT)
		return mem_printf(v6 ? "[%s]" : "%s", a->host);
	return mem_printf(v6 ? "[%s]:%d" : "%s:%d", a->host, a->port);
}

bool address_is_ipv6(const char *text, size_t len)
{
	struct address a;

	return address_set_ipv6(&a, text, len);
}

bool address_is_unix(const char *text)
{
	return strncmp(text, "unix:", 5) == 0;
}

bool address_is_loopback(const char *text)
{
	struct address a;

	if (address_parse(&a, text, NULL))
		return false;
	return (strncmp(a.host, "127.", 4) == 0 &&
		!a.host[strspn(a.host, DIGITS ".")]) ||
	       strcmp(a.host, "::1") == 0 || strcmp(a.host, "localhost") == 0;
}

bool address_is_wildcard(const char *text)
{
	struct address a;

	return address_parse(&a, text, NULL) == 0 &&
	       (strcmp(a.host, "0.0.0.0") == 0 || strcmp(a.host, "::") == 0);
}

bool address_same_host(const char *a, const char *b)
{
	struct address first, second;

	return address_parse(&first, a, NULL) == 0 &&
	       address_parse(&second, b, NULL) == 0 &&
	       strcasecmp(first.host, second.host) == 0;
}

char *address_list_next(const char **list)
{
	const char *item = *list + strspn(*list, ", \t");
	size_t len = strcspn(item, ",");

	*list = item + len;
	while (len && isblank((unsigned char)item[len - 1]))
		len--;
	return len ? mem_strn(item, len) : NULL;
}

void address_list_add(char *list, size_t size, const char *item)
{
	const size_t used = strlen(list), len = strlen(item);

	for (const char *at = list; (at = strstr(at, item)) && *at; at++)
		if ((at == list || at[-1] == ',') &&
		    (!at[len] || at[len] == ','))
			return;
	if (len && used + 1 + len < size)
		snprintf(list + used, size - used, "%s%s", used ? "," : "",
			 item);
}
