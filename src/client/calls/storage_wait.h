/*
 * Waits until a change has been persisted to its storage, as the synchronous
 * write types require.
 *
 * The caller runs the operation from storage_wait_request() and passes the
 * result to storage_wait_check().  It repeats this while that returns
 * -EINPROGRESS.
 */
#pragma once

#include "client/operations.h"

/* Initialize to zero. */
struct storage_wait {
	uint64_t since;
	uint64_t asked_us;         /* when the latest poll began */
	uint64_t failing_since_ms; /* when the storage began to fail, or 0 */
};

/* `id` is the id of any version of the file. */
struct client_operation storage_wait_request(struct storage_wait *w,
					     uint64_t id);

/*
 * `code`, `reply` and `err` are the result of the call.  Returns:
 * 0: the change is persisted, or the file was removed.
 * -EINPROGRESS: poll again.
 * -EEXIST or ERR_CHANGED: another writer has taken the name in the storage.
 * The storage's own error, once it has been failing for the client's `wait_ms`.
 * The cluster then keeps trying to persist the change.
 */
int storage_wait_check(const struct client *c, struct storage_wait *w, int code,
		       const struct persist_reply *reply, struct err *err);
