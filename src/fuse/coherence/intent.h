/*
 * Finds out from /proc which system call caused a FUSE request.
 *
 * The answer serves only to choose an errno, or to avoid ESTALE.  It must never
 * decide which version a call gets, since it is unknown for many callers.  The
 * kernel sends the same request for calls that need different answers:
 *
 * - While the storage is down, a create needs ENOENT from its LOOKUP of a name
 *   that cannot be checked, but a reader is better off with EIO.
 * - The kernel retries a stat after ESTALE from GETATTR, but not an fstat.
 * - A last attempt to open a file for writing needs a node without passthrough,
 *   and a rename needs one without a dentry (view/moved_dirs.h, moved_files.h).
 * - The kernel retries a rename after ESTALE from the LOOKUP of its new name,
 *   but not a mkdir or a link.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

/* A handler gives up after this many INTENT_RUNNING results. */
enum { INTENT_MAX_TRIES = 1000 };

enum intent {
	/* Also if /proc does not show the call: the thread is in another PID
	 * namespace, this process may not trace it, or Linux is before 5.7. */
	INTENT_OTHER,
	/* The thread is blocked in execve, or in a read-only open. */
	INTENT_READING,
	/* The thread is not blocked in its call yet, so ask again. */
	INTENT_RUNNING,
	/* The thread is blocked in an open for writing, or in truncate. */
	INTENT_WRITING,
	/* The thread is blocked in rename. */
	INTENT_RENAMING,
	/* The thread is blocked in mkdir, mknod, symlink, link or bind. */
	INTENT_ADDING_NAME,
	/* Only from intent_of_getattr(): fstat on a descriptor of the file. */
	INTENT_FSTAT,
	/* Only from intent_of_missing(). */
	INTENT_CREATING,
	/* Only from intent_of_link(): readlink, which follows no last link. */
	INTENT_READLINK,
};

enum intent intent_of(pid_t thread);
/* For a READLINK.  Any call that follows the link gives INTENT_READING. */
enum intent intent_of_link(pid_t thread);
enum intent intent_of_getattr(pid_t thread, uint64_t ino);
/* As intent_of(), but a call that may create a name gives INTENT_CREATING. */
enum intent intent_of_missing(pid_t thread);
