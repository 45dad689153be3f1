/*
 * The last stage of a request that has given a file a name exclusively, under a
 * write type that waits for the storage: only the storage knows whether another
 * writer has that name.
 */
#pragma once

#include "fuse/request.h"

/* Waits until the storage has the file `id`.  Then `done` answers the request:
 * `code` is 0, -EEXIST if the name was taken, or another error. */
void confirm_start(struct request *r, uint64_t id,
		   void (*done)(struct request *r, int code));
