/*
 * Matches the host and port of a URL against a no_proxy list.
 */
#include "ufs/http/no_proxy.h"

#include <arpa/inet.h>
#include <fnmatch.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"
#include "codec/url.h"

#define SEPARATORS ",; \t\r\n"

struct host {
	const char *name;
	unsigned long port; /* 0: any */
	unsigned bits;      /* of `address`; 0 if the host is a name */
	uint8_t address[16];
};

/* Splits HOST[:PORT] in place.  An IPv6 address needs brackets only before a
 * port. */
static struct host host_parse(char *text)
{
	char *end = text[0] == '[' ? strchr(text, ']') : NULL;
	char *colon = strchr(end ? end : text, ':');
	struct host h = { .name = end ? text + 1 : text };

	if (colon && !strchr(colon + 1, ':')) {
		h.port = strtoul(colon + 1, NULL, 10);
		*colon = '\0';
	}
	if (end)
		*end = '\0';
	else if (text[0] && text[strlen(text) - 1] == '.')
		text[strlen(text) - 1] = '\0';
	if (inet_pton(AF_INET, h.name, h.address) == 1)
		h.bits = 32;
	else if (inet_pton(AF_INET6, h.name, h.address) == 1)
		h.bits = 128;
	return h;
}

static bool host_is_in_network(const struct host *h, const struct host *network,
			       const char *length)
{
	unsigned long bits = network->bits;
	char *end = NULL;

	if (length && length[0])
		bits = strtoul(length, &end, 10);
	if ((end && *end) || h->bits != network->bits || bits > h->bits)
		return false;
	for (unsigned i = 0; i < bits; i++)
		if ((h->address[i / 8] ^ network->address[i / 8]) &
		    (0x80 >> i % 8))
			return false;
	return true;
}

static bool host_is_in_domain(const struct host *h, const char *domain)
{
	const size_t len = strlen(h->name), n = strlen(domain);

	return !h->bits && n && len >= n &&
	       strcasecmp(h->name + len - n, domain) == 0 &&
	       (len == n || h->name[len - n - 1] == '.');
}

static bool host_matches(const struct host *h, char *entry)
{
	char *scheme_end = strstr(entry, "://");
	char *rest = scheme_end ? scheme_end + 3 : entry;
	const struct host e = host_parse(strsep(&rest, "/"));

	if (e.port && e.port != h->port)
		return false;
	if (e.bits)
		return host_is_in_network(h, &e, rest);
	return host_is_in_domain(h, e.name + strspn(e.name, "*.")) ||
	       (strchr(e.name, '*') &&
		fnmatch(e.name, h->name, FNM_CASEFOLD) == 0);
}

bool no_proxy_matches(const char *list, const char *url)
{
	const char *from = url_host(url);
	char *server = mem_strn(from, (size_t)(url_path(url) - from));
	char *entries = mem_str(list), *rest = entries;
	struct host h = host_parse(server);
	bool found = false;

	if (!h.port)
		h.port = url_is_https(url) ? 443 : 80;
	while (rest && !found)
		found = host_matches(&h, strsep(&rest, SEPARATORS));
	free(entries);
	free(server);
	return found;
}
