/*
 * Refuses formats of libraft's files that acached does not know.
 *
 * The files are private to libraft, but acached validates, repairs and creates
 * them (raft_files.h, raft_meta.h, raft_restore.h).  Doing so to another format
 * could destroy the journal, so these checks come first.  They change nothing
 * in the state directory.
 */
#pragma once

#include "base/err.h"

/* The first u64 of each segment, metadata file and snapshot description. */
#define RAFT_FILES_FORMAT 1

/* Returns -EPROTONOSUPPORT if a file or an entry in `dir` has another format.
 * Missing, unreadable and damaged files are left to raft_files_check(). */
int raft_format_check_files(const char *dir, struct err *err) MUST_CHECK;

/* Returns -EPROTONOSUPPORT if the loaded libraft writes another format.  The
 * library does not export its version, so it is made to write a small log below
 * the directory `scratch`.  If it cannot write there, the check passes. */
int raft_format_check_library(const char *scratch, struct err *err) MUST_CHECK;
