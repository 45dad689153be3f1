/* Finds out whether an HTTP client on this host runs under our own account. */
#pragma once

#include "http/http.h"

/* Returns 0 if so, -EACCES if not, or another code if the kernel does not tell.
 * Only for IPv4, and only in the handler, before it returns. */
int http_check_peer_account(const struct http_exchange *ex) MUST_CHECK;
