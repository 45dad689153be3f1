/*
 * Remembers the files whose deferred commit (deferred.h) has failed, since
 * their close(2) has already returned 0.  Likewise for the writes to a mapping
 * (mappings.h), since munmap(2) reports nothing.
 *
 * An error ends when a retry of that commit succeeds.  It becomes final when
 * the write handle is closed without one, and then lasts until the file is
 * removed or overwritten.  The table survives a restart of the fuse process.
 */
#pragma once

#include "fuse/write/writes.h"
#include "wire/deferred_status.h"

/* Returns 0 or -errno. */
int late_errors_init(struct fs_writes *writes) MUST_CHECK;
unsigned late_errors_count(const struct fs_writes *writes);
/* Whether no commit of any file has succeeded since the last late error. */
bool late_errors_are_recent(const struct fs_writes *writes);

/* Logs, counts and records an error.  The caller sees to it that there are at
 * most LATE_ERRORS_MAX. */
void late_errors_add(struct fs_writes *writes, const struct node *n, int code,
		     bool is_final);

/* The same for writes to a mapping.  It logs each file once. */
void late_errors_add_mapped(struct fs_writes *writes, const struct node *n,
			    int code, bool is_final);

/* The events that change an error.  `version` is the file's until then. */
void late_errors_note_commit(struct fs_writes *writes, uint64_t version,
			     uint64_t next);
void late_errors_note_truncation(struct fs_writes *writes, uint64_t version);
void late_errors_note_removal(struct fs_writes *writes, uint64_t version);
/* The write handle is being closed.  `lost`: it has uncommitted edits. */
void late_errors_note_close(struct fs_writes *writes, uint64_t version,
			    bool lost);

/* A set of files.  Fields that are 0 add nothing to it. */
struct late_scope {
	uint64_t ino, version; /* one file, and a recent version of it */
	uint64_t dirs[2];      /* everything below these directories */
};

/* Calls `done` with the error of a file in the scope, or with 0; perhaps before
 * it returns.  It asks the master only if there are errors and directories. */
void late_errors_check(struct fs_writes *writes, const struct late_scope *scope,
		       fs_done_fn done, void *arg);

/* A change of a name.  Fields that do not apply are 0. */
struct name_change {
	uint64_t dir;     /* that gets a new name */
	uint64_t removed; /* the inode number of a file whose only name goes */
};

bool late_errors_have_mapped(const struct fs_writes *writes);
/* Like late_errors_check(), for the errors of mappings that fail the change:
 * those below its `dir`, and those that have not failed any change yet.  The
 * file that it removes does not count. */
void late_errors_check_name(struct fs_writes *writes, struct name_change change,
			    fs_done_fn done, void *arg);

/* Fills in the errors of `out`. */
void late_errors_list(struct fs_writes *writes, struct deferred_status *out);
