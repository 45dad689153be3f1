/*
 * Explains "Permission denied" on a local path: which file or directory is in
 * the way, and the command that gives our user access.
 *
 * These functions append to the message in `err` and return `code`.  They
 * change nothing unless `code` is -EACCES and the file's permissions explain
 * it.  They block, and may be called on any thread.
 */
#pragma once

#include "base/err.h"

/* For a file that we must read. */
int permission_explain_file(struct err *err, int code, const char *path);

/* For a directory in which we keep files.  It need not exist yet. */
int permission_explain_dir(struct err *err, int code, const char *path);

/* For `path` in the file:// storage at `root`.  With `write`, we must change
 * the directory that contains `path`; otherwise we must read `path`. */
int permission_explain_storage(struct err *err, int code, const char *root,
			       const char *path, bool write);
