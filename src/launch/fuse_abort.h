/*
 * Aborts a FUSE connection, so that every request on it fails at once.
 *
 * Closing /dev/fuse has this effect only if no other process has it open.  But
 * a helper of the fuse process (fuse/session/invalidate.h) may hold it while it
 * waits for a page whose read request will never be answered.  Without the
 * abort, the helper and the reading program would hang forever.
 */
#pragma once

/* Opens the abort file of the connection whose mount has the device 0:`minor`.
 * The descriptor stays tied to that connection.  Returns -1 if the fusectl file
 * system is not mounted and this process may not mount it. */
int fuse_abort_open(unsigned minor);

/* Aborts the connection and closes `fd`, which may be -1. */
void fuse_abort(int fd);
