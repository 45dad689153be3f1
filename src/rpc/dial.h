/*
 * Opens a TCP connection to a server that has several addresses or names.
 *
 * The candidates are all IP addresses of all items of a comma-separated list of
 * HOST:PORT.  They are tried in order, 100 ms apart and in parallel, and the
 * first connection wins ("Happy Eyeballs", RFC 8305).  Names are resolved again
 * for each connection.  A candidate that has failed recently is tried last.
 *
 * For transport_real.c, on its loop.
 */
#pragma once

#include "base/map.h"
#include "runtime/network/resolver.h"

/* The state that all dials of a loop share. */
struct dialer {
	struct loop *loop;
	struct resolver *resolver;
	struct map failures; /* candidate -> time of its last failure */
};

/* The candidate that a connection goes to. */
struct dial_result {
	union ip_address remote;
	bool by_name; /* it came from a name, not from a literal */
};

struct dial;

/* `fd` is the connected socket, now the owner's, or a negative code.  The dial
 * has been freed.  Never called before dial_start() returns. */
typedef void (*dial_done_fn)(void *owner, int fd,
			     const struct dial_result *result);

void dialer_init(struct dialer *d, struct loop *loop,
		 struct resolver *resolver);
void dialer_close(struct dialer *d);

struct dial *dial_start(struct dialer *dialer, const char *addresses,
			dial_done_fn done, void *owner);
void dial_cancel(struct dial *d); /* frees it; `done` is not called */
/* After fork(): closes the sockets, and nothing else. */
void dial_abandon(const struct dial *d);

/* Reports that a connection to `remote` has ended before its server proved to
 * be the right one. */
void dialer_note_failure(struct dialer *d, const char *addresses,
			 const union ip_address *remote);
/* Reports that the server at `remote` is the right one. */
void dialer_forget_failure(struct dialer *d, const char *addresses,
			   const union ip_address *remote);
/* Whether a connection can no longer work, because this host has lost its local
 * address or because the server's name now has other addresses.  Starts a
 * lookup, whose answer a later call uses. */
bool dialer_has_moved(struct dialer *d, const char *addresses, int fd,
		      const struct dial_result *result);
