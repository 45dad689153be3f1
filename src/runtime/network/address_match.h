/* Decides whether two spellings of an address mean the same host, without
 * resolving names. */
#pragma once

/* From the weakest match to the strongest. */
enum address_match {
	ADDRESS_DIFFERENT,
	ADDRESS_SHORT_NAME, /* "node1" and "node1.example.com" */
	ADDRESS_SAME_HOST, /* ignoring case and the spelling of IPv6 literals */
};

/* Each is HOST or HOST:PORT.  Ports are compared only if both have one. */
enum address_match address_match(const char *a, const char *b);
