/*
 * Matches URLs against a list in the style of the variable no_proxy.  Curl's
 * own matching differs between its versions, and knows no ports or wildcards.
 */
#pragma once

/*
 * Entries are separated by commas, semicolons or white space.  Each is a
 * domain, which includes its subdomains, an address, a network in CIDR
 * notation, or a pattern with `*`.  It may have a port.  Names are not
 * resolved.
 */
bool no_proxy_matches(const char *list, const char *url);
