/*
 * Warns of a token file that every local user can read.
 *
 * Such a file is not refused, because it has always worked.  Its group may read
 * it, as for the cluster key: that is how Kubernetes gives a pod a Secret.
 */
#pragma once

/* If others can read the file, sets `*mode` and returns the fix, a constant.
 * Otherwise returns NULL. */
const char *token_file_fix(const char *file, unsigned *mode);

/* Call when the role whose directory is `dir` starts.  Logs the warning, and
 * records the path for `admin doctor`.  `file` is NULL if the role has none. */
void token_file_note(const char *dir, const char *file);

/* Returns the path that was recorded in `dir`, or NULL.  Free it. */
char *token_file_of_role(const char *dir);
