/*
 * Aborts a FUSE connection, so that every request on it fails at once.
 *
 * Closing /dev/fuse does that only if no other process has it open.  A helper
 * of the fuse role may (fuse/session/invalidate.h), while it waits for a page
 * whose request nobody will answer any more.  Without the abort, it and the
 * program that owns the request would wait for ever.
 */
#pragma once

/* Opens the abort file of the connection whose mount has the device 0:`minor`.
 * The descriptor stays tied to that connection.  -1 if the fusectl file system
 * is not mounted and we may not mount it. */
int fuse_abort_open(unsigned minor);

/* Aborts the connection and closes `fd`, which may be -1. */
void fuse_abort(int fd);
