/*
 * Tells whoever stops a mountpoint with -o async_close or --owned whether its
 * closed files were committed.
 *
 * The fuse process keeps a status file in its role directory `folder`, and
 * removes it only once they are.  So the file also remains if that process
 * hangs or is killed.  It names the command (node.h) to which it applies.
 */
#pragma once

#include <sys/types.h>

#include "base/err.h"

#define CLOSED_FILES_UNKNOWN (-1)

/* For the fuse process: `left` files are not committed.  0 removes the file. */
void closed_files_note(const char *folder, int left);

/* Whether a stop has committed files within the last seconds. */
bool closed_files_make_progress(const char *folder);

/* Call it after the fuse process of the command `pid` has ended.  Returns -EIO
 * if closed files are or may be lost. */
int closed_files_check(const char *folder, pid_t pid, const char *point,
		       struct err *err) MUST_CHECK;
