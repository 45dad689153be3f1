/* Examines and unmounts the folder of `acached mount`.  `folder` is an absolute
 * path without symbolic links.  A mountpoint that hangs blocks no call. */
#pragma once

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

/* A mountpoint that has started. */
struct folder {
	char *path;
	char *state_dir;
	dev_t device; /* It is the same in all mount namespaces. */
};

/* Sets f->device, while the mountpoint is at f->path. */
void folder_identify(struct folder *f);
/* Whether it still is. */
bool folder_is_mounted(const struct folder *f);
/* Whether any process has one of its files open, in whichever namespace. */
bool folder_has_open_files(const struct folder *f);
/* Returns -EBUSY if the mountpoint works and is in use, and names a process if
 * it can.  That is possible even after another program has unmounted it. */
int folder_unmount(const struct folder *f, struct err *err) MUST_CHECK;

/* Records whether the mountpoint is dead only because it has ended after
 * SIGTERM, with all its writes persisted. */
void folder_note_clean_end(const struct folder *f, bool has_ended);
bool folder_has_ended_cleanly(const char *folder);

/* Removes a mountpoint that no process serves.  Fails for any other. */
int folder_clear(char *folder, struct err *err) MUST_CHECK;
