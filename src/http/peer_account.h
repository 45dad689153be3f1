/* Finds the account of an HTTP client on this host. */
#pragma once

#include <sys/types.h>

#include "http/http.h"

/* Returns 0 and the owner of the client's socket, or -EACCES if that has no
 * certain owner.  Another code means that the kernel does not show the socket,
 * as for a client on another host.  Only in the handler, before it returns. */
int http_peer_account(const struct http_exchange *ex, uid_t *uid) MUST_CHECK;
