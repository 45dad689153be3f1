/*
 * Resolves host names without blocking the event loop.
 *
 * Lookups run on threads that do nothing else, one thread per name, so a DNS
 * server that hangs delays neither other names nor disk I/O nor the end of the
 * process.  The last answer for each name is kept: it can be used while a new
 * lookup is running, and if the DNS server fails.
 *
 * Use on one loop only.
 */
#pragma once

#include <netinet/in.h>

#include "runtime/loop/loop.h"

#define RESOLVER_IPS_MAX 16

/* A pseudo-name for the addresses of this host's network interfaces, IPv4
 * first. Loopback, link-local and container bridge addresses are left out. */
#define RESOLVER_INTERFACES ""

/* An IP address with a port.  Unused bytes are zero. */
union ip_address {
	struct sockaddr_in6 v6;
	struct sockaddr_in v4;
	struct sockaddr any;
};

bool ip_address_equal(const union ip_address *a, const union ip_address *b);

struct resolver_answer {
	union ip_address at[RESOLVER_IPS_MAX]; /* with port 0 */
	unsigned n;
	int failure;  /* of the last lookup, for gai_strerror(); or 0 */
	bool pending; /* a lookup is running, and may replace the addresses */
};

/* A wait for a lookup.  Initialize `link`; list_remove() cancels the wait. */
struct resolver_wait {
	struct list link;
	void (*answered)(struct resolver_wait *wait);
};

struct resolver;

struct resolver *resolver_new(struct loop *loop);
/* Does not wait for running lookups.  Cancel all waits before. */
void resolver_free(struct resolver *r);

/*
 * Returns the last answer for `name`, which is empty at first.  It is valid
 * until the loop runs again.  Starts a lookup unless the answer is less than
 * half a second old.  If the answer is `pending` and `wait` is not NULL,
 * wait->answered() is called when the lookup ends.
 */
const struct resolver_answer *resolver_lookup(struct resolver *r,
					      const char *name,
					      struct resolver_wait *wait);

/* If a lookup of `name` has just ended, takes its answer and ends its waits
 * now, and not in the loop's next iteration. */
void resolver_collect(struct resolver *r, const char *name);

/* Resolves `name` on this thread.  Blocks, unless the name is an IP literal. */
void resolver_query(const char *name, struct resolver_answer *out);
