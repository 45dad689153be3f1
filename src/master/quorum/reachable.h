/* A blocking check that a server accepts TCP connections, for use before the
 * event loop runs. */
#pragma once

/* `address` is "HOST:PORT".  Blocks for name resolution plus at most 2 s. */
bool address_is_reachable(const char *address);
