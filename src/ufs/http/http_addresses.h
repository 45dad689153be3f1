/*
 * Spreads new connections over the addresses of a host name.
 *
 * Curl always starts with a name's first address, and does not reveal the
 * others.  So each of its lookups is repeated here, which makes both answers
 * expire together, and the address of each new socket is replaced.  Curl still
 * chooses between IPv4 and IPv6, and decides when to try another address.
 * Without a current answer its address stays, so nothing waits for this module.
 *
 * Use on one loop only.
 */
#pragma once

#include <sys/socket.h>

#include "runtime/loop/loop.h"

struct http_addresses;

/* The attempts to make one connection.  Zero it before the first. */
struct http_dial {
	struct http_host *host; /* NULL: curl chooses the addresses */
	unsigned attempts;
	unsigned turn;
	uint32_t tried; /* a bit for each of the host's addresses */
};

struct http_addresses *http_addresses_new(struct loop *loop);
void http_addresses_free(struct http_addresses *all);

/* Call it when curl starts to look up the host of `url`. */
void http_addresses_refresh(struct http_addresses *all, const char *url);

/* May replace `address`, which curl is about to try for `url`, by one of the
 * same family.  Returns after how many ms of silence the attempt should end, or
 * 0 if no untried address remains. */
unsigned http_addresses_choose(struct http_addresses *all, const char *url,
			       struct http_dial *dial,
			       struct sockaddr *address);

/* No attempt has succeeded.  Their addresses are avoided for a while. */
void http_addresses_fail(struct http_addresses *all,
			 const struct http_dial *dial);
