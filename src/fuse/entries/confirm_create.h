/*
 * Confirms with the storage that a link or an exclusive rename got its new
 * name. This is the last step of such a request under a write type that waits
 * for the storage, because only the storage knows whether another writer has
 * the name.
 */
#pragma once

#include "fuse/view/request.h"

/* Waits until the file `id` is persisted.  Then `done` must reply:
 * `code` is 0, -EEXIST if the name was taken, or another error. */
void confirm_start(struct request *r, uint64_t id,
		   void (*done)(struct request *r, int code));
