/* Compares addresses by name (address_match.h). */
#include "runtime/network/address_match.h"

#include <string.h>
#include <strings.h>

#include "runtime/network/address.h"

static bool address_is_short_for(const struct address *a,
				 const struct address *qualified)
{
	const size_t len = strlen(a->host);

	return !a->numeric && !qualified->numeric &&
	       strncasecmp(a->host, qualified->host, len) == 0 &&
	       qualified->host[len] == '.';
}

enum address_match address_match(const char *a, const char *b)
{
	struct address x, y;

	if (address_parse(&x, a, NULL) || address_parse(&y, b, NULL))
		return ADDRESS_DIFFERENT;
	if (x.port != ADDRESS_NO_PORT && y.port != ADDRESS_NO_PORT &&
	    x.port != y.port)
		return ADDRESS_DIFFERENT;
	if (strcasecmp(x.host, y.host) == 0)
		return ADDRESS_SAME_HOST;
	return address_is_short_for(&x, &y) || address_is_short_for(&y, &x)
		       ? ADDRESS_SHORT_NAME
		       : ADDRESS_DIFFERENT;
}
