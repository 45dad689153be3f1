/*
 * Which close(2) commits.  The kernel tells of each, and not whether it is the
 * last.  Two kinds would show other hosts a file that is half written, and are
 * left out:
 *
 * - that of a process which has written none of what is uncommitted, as a child
 *   closes what it has inherited;
 * - that of a shell which has emptied the file for `command > file`, and keeps
 *   it open under another number.
 *
 * Where the process cannot be looked at, the close commits.  So does each one
 * after a close whose commit has not succeeded yet.
 */
#pragma once

#include "fuse/fs.h"

/* The thread `pid` is about to change the content of the node. */
void closing_note_author(struct fs *fs, fuse_ino_t node, pid_t pid);

/* It closes a descriptor for writing; as fs_commit(). */
void closing_commit(struct fs *fs, fuse_ino_t node, pid_t pid, fs_done_fn done,
		    void *arg);
