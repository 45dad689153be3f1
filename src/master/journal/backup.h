/*
 * The format of a backup file: a checkpoint of the namespace (checkpoint.h),
 * followed by a trailer that identifies the cluster.  Between them may be an
 * *appendix* with the stored versions that unpersisted changes would destroy.
 *
 * The trailer has a MAC made with the cluster key.  A restore checks it before
 * reading anything else, and so learns whether it can decrypt the storage
 * credentials in the namespace. doc/development/journal-format.md describes the
 * bytes.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/err.h"
#include "runtime/secrets/secret.h"

#define BACKUP_TRAILER_LEN 80 /* bytes */

struct backup {
	uint8_t cluster[16];
	uint64_t index;   /* of the checkpoint */
	uint64_t made_ms; /* creation time, since 1970 */
	uint8_t end[BACKUP_TRAILER_LEN];
};

/* Builds the trailer `b->end` from the other fields. */
void backup_make_trailer(struct backup *b, const uint8_t key[SECRET_KEY_LEN]);

/* Returns NULL if `len` is 0.  The caller frees the result. */
char *backup_make_appendix(const char *versions, size_t len, size_t *total);
/* Returns the versions of an open backup, which the caller frees, or NULL if it
 * has no intact appendix. */
char *backup_read_versions(int fd, size_t *len);

/* Opens a backup and checks its trailer.  Returns a descriptor for
 * image_file_read(), which the caller closes.  Errors:
 * - -EBADMSG: the file is not a backup, or is damaged.
 * - -EPROTONOSUPPORT: a later release made it.
 * - -EACCES: it was made with another cluster key.  `b->end` is set. */
int backup_open(struct backup *b, const char *file,
		const uint8_t key[SECRET_KEY_LEN], struct err *err) MUST_CHECK;
