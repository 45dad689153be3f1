/*
 * Inspects the scheme, origin and path of absolute URLs.
 */
#include "codec/url.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/mem.h"

bool url_is_https(const char *url)
{
	return strncasecmp(url, "https://", 8) == 0;
}

bool url_is_web(const char *url)
{
	return url_is_https(url) || strncasecmp(url, "http://", 7) == 0;
}

const char *url_path(const char *url)
{
	const char *at = url + strcspn(url, ":/?#");

	if (strncmp(at, "://", 3) != 0)
		return url;
	return at + 3 + strcspn(at + 3, "/?#");
}

const char *url_host(const char *url)
{
	const char *at = url_path(url);

	while (at > url && at[-1] != '/' && at[-1] != '@')
		at--;
	return at;
}

/* Returns the length of "scheme://host:port", without a default port. */
static size_t origin_length(const char *url)
{
	const char *port = url_is_https(url) ? ":443" : ":80";
	size_t len = (size_t)(url_path(url) - url), n = strlen(port);

	return len > n && memcmp(url + len - n, port, n) == 0 ? len - n : len;
}

bool url_same_origin(const char *a, const char *b)
{
	size_t len = origin_length(a);

	return len && len == origin_length(b) && strncasecmp(a, b, len) == 0;
}

bool url_is_private(const char *url)
{
	const char *at, *dot;
	struct in_addr address;
	char *host;
	bool local;

	if (url_is_https(url))
		return true;
	if (!url_is_web(url) || strchr(url, '@'))
		return false;
	at = url + strlen("http://");
	host = mem_strn(at, strcspn(at, ":/?#"));
	dot = strrchr(host, '.');
	local = strcmp(dot ? dot + 1 : host, "localhost") == 0 ||
		strncmp(at, "[::1]", strlen("[::1]")) == 0 ||
		(inet_pton(AF_INET, host, &address) == 1 &&
		 ntohl(address.s_addr) >> 24 == IN_LOOPBACKNET);
	free(host);
	return local;
}
