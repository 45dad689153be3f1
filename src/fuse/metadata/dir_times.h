/*
 * Decides whether a GETATTR of a directory with a pending time must wait for a
 * listing (ATTR_TIME_PENDING).
 *
 * The kernel never gets a TTL for such attributes, so each stat sends a
 * GETATTR.  But so does the permission check of each path through the
 * directory, and the requests are alike.  The listing is skipped only if /proc
 * shows that the caller does not read the time.  For an unknown caller, the
 * request waits.
 *
 * A directory that many paths lead through is listed in the background, which
 * ends those requests.  Runs on the event loop's thread.
 */
#pragma once

#include "fuse/view/request.h"

/* In the place of request_call().  Sets r->plus, and r->kind to the flags that
 * the master must settle, possibly none.  Then calls r->ops->ask() again. */
void dir_times_inspect(struct request *r);
