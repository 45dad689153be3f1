/*
 * The temporary names under which files are written in the namespace, so that
 * a file appears under its final name only when it is complete.
 *
 * Every writer creates the temporary file, writes and commits it, and renames
 * it.  After an error it removes the file.  Writers differ in what happens to
 * the file if they crash:
 *
 *   .acached-upload-RANDOM  A gateway upload.  Gateways hide it, and a listing
 *                           removes it after a day (api/files/files_list.c).
 *   .copying-RANDOM         A copy by the command line.  It stays, visibly.
 *   .copying-JOB-INODE      A copy job of the master.  The next leader derives
 *                           the same name and continues with the file.
 *
 * Released versions have left such names in namespaces, so the formats must not
 * change.  For temporary names in a storage, see ufs/ufs_temporary.h.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

/* Gateways hide names with this prefix, and refuse them in requests. */
#define TEMP_NAME_RESERVED_PREFIX ".acached-"
#define TEMP_NAME_UPLOAD_PREFIX   TEMP_NAME_RESERVED_PREFIX "upload-"
#define TEMP_NAME_UPLOAD_SIZE     (sizeof(TEMP_NAME_UPLOAD_PREFIX) + 16)

/* Writes the name for an upload; `random` makes it unique. */
void temp_name_for_upload(char name[TEMP_NAME_UPLOAD_SIZE], uint64_t random);

/* Each returns a temporary path in the directory of `path`, which may be
 * relative.  The caller frees it.  `inode` is that of the job's source file. */
char *temp_name_for_copy(const char *path, uint64_t random) MUST_CHECK;
char *temp_name_for_job(const char *path, uint64_t job,
			uint64_t inode) MUST_CHECK;

/* `name` is one component of a path, and need not end with a NUL. */
bool temp_name_is_reserved(const void *name, size_t len);
bool temp_name_is_upload(const void *name, size_t len);
bool temp_name_is_upload_or_copy(const void *name, size_t len);
/* Those test only the prefix.  This requires the whole form of such a name. */
bool temp_name_is_generated(const void *name, size_t len);
