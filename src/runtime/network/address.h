/*
 * Network addresses as text: parses what users type, and classifies the result.
 *
 * The canonical forms are "HOST:PORT", "[IPV6]:PORT" and "unix:PATH".  Only the
 * configuration and the command line see other forms.  Nothing here resolves a
 * name; see resolver.h.
 */
#pragma once

#include <stddef.h>

#include "base/defs.h"

#define ADDRESS_MASTER_PORT 7000 /* for addresses typed without a port */
#define ADDRESS_WORKER_PORT 7001
#define ADDRESS_NO_PORT     (-1)

struct address {
	char host[256]; /* an IPv6 literal is canonical, and has no brackets */
	int port;       /* or ADDRESS_NO_PORT */
	bool numeric;   /* `host` is an IP address */
};

/*
 * Parses HOST or HOST:PORT.  An IPv6 literal needs brackets only if its last
 * group could be a port.  Returns -EINVAL for anything else, including
 * "unix:PATH".  If `why` is not NULL, it may then be set to a phrase such as
 * "is ambiguous: ...", which is valid until the thread's next call.
 */
int address_parse(struct address *a, const char *text,
		  const char **why) MUST_CHECK;
/* Returns the canonical form, which the caller frees. */
char *address_format(const struct address *a);

/* Whether the text is an IPv6 literal without brackets, with or without a zone.
 */
bool address_is_ipv6(const char *text, size_t len);
bool address_is_unix(const char *text);
/* Whether it is in 127/8, or is ::1 or "localhost". */
bool address_is_loopback(const char *text);
/* Whether it is 0.0.0.0 or ::. */
bool address_is_wildcard(const char *text);
/* Compares the hosts as text, ignoring case and ports. */
bool address_same_host(const char *a, const char *b);

/* Returns a copy of the next item of a comma-separated list, without blanks,
 * and advances *list.  Returns NULL at the end. */
char *address_list_next(const char **list);
/* Appends an item to the list in the buffer, unless the list has it already or
 * it does not fit. */
void address_list_add(char *list, size_t size, const char *item);
