/*
 * Sends the long uploads of an HTTP client on the loops of a pool, so that
 * copying and encrypting them does not occupy the client's own loop.
 *
 * Only a single attempt moves.  Signing, retries and all of a driver's state
 * stay where they are, and so do the request's callbacks, except may_publish().
 *
 * For http_client.c.  Call all functions on the client's loop.
 */
#pragma once

#include "ufs/http/http_client.h"

struct http_uploaders;

/* `c` is the client's configuration, with `loops` and `slots`. */
struct http_uploaders *http_uploaders_new(const struct http_config *c);
/* No request may be in flight, and the pool must still be running. */
void http_uploaders_free(struct http_uploaders *all);

/* Returns false if the client should send the request itself.  Otherwise
 * r->handover is set until done(). */
bool http_uploaders_take(struct http_uploaders *all,
			 struct http_req *r) MUST_CHECK;
/* Call it once, after setting r->cancelled. */
void http_uploaders_cancel(struct http_req *r);
