/*
 * Waiting until a storage has a change, for the write types that do.
 *
 * The caller runs storage_wait_ask() and gives the result to
 * storage_wait_judge(), until that says something else than -EINPROGRESS.
 */
#pragma once

#include "client/operations.h"

/* Zeroed at first. */
struct storage_wait {
	uint64_t since;
	uint64_t troubled_ms; /* since when the storage fails; 0: it does not */
};

/* `id`: any id of the file. */
struct client_operation storage_wait_ask(const struct storage_wait *w,
					 uint64_t id);

/*
 * 0: the storage has it, or the file was removed.  -EINPROGRESS: ask again.
 * -EEXIST or ERR_CHANGED: another writer has the name in the storage.  A
 * storage that has failed for as long as a missing role is waited for gives its
 * own error, and persisting goes on.  `err` is that of the call.
 */
int storage_wait_judge(const struct client *c, struct storage_wait *w, int code,
		       const struct persist_reply *reply, struct err *err);
