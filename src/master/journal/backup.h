/*
 * Backups: the bytes of a checkpoint (checkpoint.h), and behind them an end
 * that says of which cluster it is.
 *
 * The end has a code made with the cluster key: who restores learns from it,
 * before anything else is read, whether the storage keys in the tree can be
 * opened.  doc/development/journal-format.md describes the bytes.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "runtime/secret.h"

#define BACKUP_END 80 /* bytes */

struct backup {
	uint8_t cluster[16];
	uint64_t index;   /* of the checkpoint */
	uint64_t made_ms; /* since 1970 */
	uint8_t end[BACKUP_END];
};

/* Sets b->end by the rest. */
void backup_seal(struct backup *b, const uint8_t key[SECRET_KEY_LEN]);

/* Opens a backup and reads its end: a descriptor to be closed, which
 * image_file_read() takes.  -EBADMSG: it is none, or damaged; -EPROTONOSUPPORT:
 * a later version made it; -EACCES: another key. */
int backup_open(struct backup *b, const char *file,
		const uint8_t key[SECRET_KEY_LEN], struct err *err) MUST_CHECK;
