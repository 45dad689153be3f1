/*
 * Resolves a write conflict: another host has committed a file while this
 * writer was changing it.  A merge replays the edits that the writer has made
 * since its last commit on top of the current version, in a new draft.
 *
 * If all edits were appends, the data is appended to the current version.
 * Otherwise the edits keep their offsets, so hosts that write different ranges
 * of one file lose nothing.  The writer's own draft is not changed.
 *
 * Call all functions on the client's loop.
 */
#pragma once

#include "client/write/draft.h"

struct merge;

/*
 * `code` is one of:
 * 0: `onto` is synced, and can be committed with `onto->s.version` as its base.
 *    But if `onto->s.hollow` is set, that version could not be read.
 * -ESTALE: the file was removed.
 * ERR_CHANGED: the file was replaced directly in its storage.
 * Any other error, described in `err`.
 */
typedef void (*merge_done_fn)(void *owner, int code, const struct draft *onto,
			      const struct err *err);

/* `from` must be synced, and must not change until `done` is called.  `done` is
 * called once, and never before this function returns. */
struct merge *merge_start(struct draft *from, merge_done_fn done, void *owner);
/* Call during or after `done`.  `undecided` is true if a commit of the merged
 * draft may still reach the master. */
void merge_free(struct merge *m, bool undecided);
