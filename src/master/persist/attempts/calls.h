/*
 * Sends attempts to workers (the call `carry_out`), and manages the fencing
 * leases under which workers write to the storage.
 *
 * Normally the worker replies with the operation's result or an error, and does
 * no more work for it.
 *
 * If the worker dies or its connection breaks, the call ends without a reply.
 * The operation may still be running there, or may not have arrived yet.  So:
 * 1. The worker's fencing token is incremented, and the lease of that call is
 *    never renewed.  Other workers are preferred for a while.
 * 2. The attempt counts as failed.  The operation backs off at least until the
 *    last renewal has expired and all requests sent under it have taken effect:
 *    FENCING_LEASE_MS and LANDING_MS (wire/persist.h).  It need not wait for
 *    that if the worker never received the token.
 * 3. It is then tried again, with `again` in its request.  The next worker
 *    discards what the earlier attempt has left, and recognizes the object if
 *    that attempt has stored it.
 * 4. A move, a removal or a staged upload can run on any worker.  Another
 *    upload needs a live worker with a replica of its draft.  Without one, the
 *    file is LOST until such a worker returns.  The upload then waits, or is
 *    abandoned and claimed again later (core/policy/attempt.c).  Its step holds
 *    the changes that depend on the file, such as removals, until the file is
 *    back or written again, or a recovery gives it up (steps/stranded.c).
 */
#pragma once

#include "master/persist/ops/op.h"

/* Returns the least busy live worker that has the draft, or the least busy of
 * a few if there is no draft.  Returns NULL if none is live. */
struct known_worker *calls_choose(struct persister *p,
				  const struct staged *staged, uint32_t mount);
/* Makes calls_choose() prefer other workers for a while. */
void calls_avoid(struct persister *p, uint32_t worker);
/* Sends `req` to the worker, and takes over the list of the operations that it
 * describes.  Sets the request's fencing token, and turns the operation number
 * in `req->tag` into a cluster-specific tag. */
void calls_begin(struct known_worker *k, struct list *ops,
		 const struct attempt *attempt, struct carry_out_request *req);
void calls_cancel_all(struct persister *p);
void calls_close(struct persister *p);

/* As persister_renew_lease(). */
uint64_t *calls_renew_lease(struct persister *p,
			    const struct permit_request *req,
			    struct permit_reply *reply);
/* Returns NULL unless the reporting worker executes the operation. */
struct scheduled_op *calls_find_op(const struct persister *p,
				   const struct moved_request *req);
