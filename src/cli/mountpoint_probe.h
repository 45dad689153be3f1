/* Tests a mountpoint from the outside, without access to its process. */
#pragma once

/*
 * Sends the mountpoint a request, and blocks for at most 3 s.  Returns 0 if it
 * has answered, or else:
 *
 *     -ENOTCONN   it is dead
 *     -ETIMEDOUT  it does not respond
 *     -EACCES     it belongs to another user, so the kernel sent no request
 *
 * Other codes are possible.
 */
int mountpoint_probe(const char *point);
/* The same with another request, which runs in a child process and returns 0 or
 * an errno. */
int mountpoint_probe_with(const char *point, int (*request)(const char *point));
