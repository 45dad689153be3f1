/*
 * Removes idle cached files until a job has the space and the inodes to start.
 *
 * A job that has only just started may have inherited the idle files.  So if
 * none is left, the start *asks* the running jobs for space, by a lock on the
 * account's directory, and waits while they shrink.
 *
 * statvfs() does not show a quota, so these calls try to allocate what the job
 * needs.  They need no free space themselves.  They report no error: if nothing
 * idle is left, the start goes on, and names the file that it cannot write.
 */
#pragma once

/* For the files that a run creates until it has a slot.  `cache_dir` may be
 * NULL. */
void headroom_for_slot(const char *cache_dir);
/* Whether the error means that the disk or the quota is full. */
bool headroom_is_full(int code);
/* Repeats headroom_for_slot() after such an error, since nothing reserves the
 * space.  `slot` is NULL, or as for headroom_for_roles().  Returns whether
 * there is room now. */
bool headroom_regain(const char *root, const char *slot);
/* For the roles, and for those of other jobs that are starting.  The caller has
 * locked the slot, and its worker does not run, so its cached files are idle.
 */
void headroom_for_roles(const char *slot, bool has_journal);
/* Whether a start asks for space.  `root` is the account's directory. */
bool headroom_is_asked(int root);
