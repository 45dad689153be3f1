/*
 * Logs the first symbolic link that leads a job out of its mountpoints, so that
 * `acached run` can warn of it.  Such a link dangles, or bypasses the cache.
 *
 * The kernel sends the same READLINK whether a program follows a link or only
 * shows it, so a thread asks /proc while the reply waits.  The kernel caches
 * the reply.  A link that was only shown is therefore invalidated again.  After
 * many links without a warning, only samples are checked.
 *
 * Nothing here changes a reply.  Use it on the event loop's thread.
 */
#pragma once

#include "fuse/view/view.h"

/* Without this call, no link is checked. */
void outside_links_watch(void);

/* Answers the READLINK of `node`, at once or within a second. */
void outside_links_reply(fuse_req_t req, fuse_ino_t node, schema_bytes target);
