/*
 * Reads a file that is cached on this host through the mountpoint, for a
 * program that cannot reach the worker's unix socket, as in a container.
 *
 * Such a program must not get a descriptor of the cache file: it may be root or
 * have the worker's uid, and could then reopen the file for writing.  Through
 * the mountpoint it has just the rights of its volume, and still gets
 * passthrough and the shared page cache.
 *
 * The mountpoint may show another version than the master, or edits that are
 * not committed.  So it is asked after each read which version it has shown.
 * After any failure the caller reads from the worker instead.
 *
 * All functions block.  Any number of threads may read one file at once, and a
 * forked child may go on using it.
 */
#pragma once

#include "library/engine.h"

struct mountpoint_file;

/* Whether the mountpoint is faster for this file than TCP to a worker on the
 * same host.  It does not block. */
bool mountpoint_file_is_faster(const struct engine *e, const struct attr *a);

/* `e` has its certificate from a mountpoint, and `path` is a path of the
 * namespace without links.  Returns NULL on failure, if the mountpoint shows
 * another version than `a`, or if engine_max_descriptors() files are open. */
struct mountpoint_file *mountpoint_file_open(const struct engine *e,
					     const char *path,
					     const struct attr *a);
/* Returns whether `buf` now has these bytes of the version `a`.  After one
 * failure all reads fail. */
bool mountpoint_file_read(struct mountpoint_file *f, void *buf, size_t len,
			  uint64_t offset);
void mountpoint_file_close(struct mountpoint_file *f); /* accepts NULL */

/* Reads all a->length bytes of a file.  If it was replaced a moment ago, they
 * may be the whole new version. */
bool mountpoint_file_read_whole(const struct engine *e, const char *path,
				const struct attr *a, void *buf);
