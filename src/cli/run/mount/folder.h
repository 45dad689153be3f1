/* Examines and unmounts the folder of `acached mount`.  `folder` is an absolute
 * path without symbolic links.  A mountpoint that hangs blocks no call. */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "runtime/system/mountpoint.h"

/* If the folder is this user's mountpoint of a local master, dead or
 * alive, returns its state directory, which the caller frees. */
char *folder_state_dir(const char *folder);
char *folder_state_dir_of(const struct mountpoint *m);
/* Whether any process of that directory's mountpoint is left. */
bool folder_fuse_runs(const char *state_dir);
/* Whether its master, worker and mountpoint are all alive. */
bool folder_has_all_roles(const char *state_dir);

/* Returns -EBUSY if the folder works and is in use, and names a process if it
 * can. */
int folder_unmount(char *folder, struct err *err) MUST_CHECK;
/* Removes a mountpoint that no process serves.  Fails for any other. */
int folder_clear(char *folder, struct err *err) MUST_CHECK;
