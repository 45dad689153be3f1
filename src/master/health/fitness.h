/*
 * Makes a leader hand over if it keeps pausing, or cannot use a storage.
 * core/succession.h has the rules.
 *
 * Each master measures its own pauses.  A leader in trouble surveys the
 * followers with the `fitness` call, and only that call makes a follower send
 * requests to a storage.  The call also carries the hold on handovers, so the
 * hold lasts while any master that has heard of it keeps running.
 *
 * Runs on the master's loop.
 */
#pragma once

#include "core/succession.h"
#include "master/state/state.h"

/* A storage fails if it has answered none of the leader's requests for this
 * long. */
#define STORAGE_SILENT_MS 15000

/* For struct master_options: measures the calling thread. */
struct thread_use fitness_thread_use(void);

struct fitness *fitness_new(struct master *m);
/* Returns false while a call or a test is still in flight; call it again
 * shortly. */
bool fitness_stop(struct fitness *f);
/* Call after fitness_stop() has returned true, and the journal is closed. */
void fitness_free(struct fitness *f);

/* Serves a `fitness` call.  The caller must have been verified to be a master.
 */
void fitness_answer(struct fitness *f, struct rpc_call *call,
		    const struct fitness_request *req);
/* Serves a `probe` call that names a follower. */
void fitness_probe_follower(struct fitness *f, struct rpc_call *call,
			    const struct probe_request *req);

/* For health: why this leader stays in spite of a trouble; or NULL. */
const char *fitness_complaint(const struct fitness *f);
