/*
 * Keeps the namespace below its memory limit (master/metadata/memory_limit.h)
 * by forgetting directory listings.
 *
 * The leader takes the directories that candidates.h chooses.  It journals the
 * ids of all their entries that the storage can give back and that nothing
 * needs (needed.h).  If clients have a lease on such a directory, it first
 * recalls the lease, and comes back when the directory is idle again.
 *
 * A visited directory may be a program's working directory.  Once it has no
 * known entries, and neither it nor its parent is leased, a program can enter
 * it only by asking the leader.  It is then *released*, and is forgotten after
 * a later census in which no mountpoint has reported it (wire/leases.h).
 *
 * One record is in flight at a time.  Requests for its directories wait until
 * it is applied, so nobody learns an id that is about to become stale.  Runs on
 * the master's loop.
 */
#pragma once

#include "base/path.h"
#include "core/namespace/changes/forget_ids.h"
#include "master/leases/sessions.h"
#include "master/memory/candidates.h"

enum forgetter_state {
	FORGETTER_RESTING,    /* there is enough memory */
	FORGETTER_SEARCHING,  /* `timer` starts the next slice of work */
	FORGETTER_JOURNALING, /* `record` is in flight */
};

struct forgetter {
	struct loader *loader;
	struct sessions *sessions;
	struct needed needed;
	uint64_t forgotten; /* entries, in this term */
	/* The second in which a directory was last released, or 0.  From then
	 * on, pages must have `transient_dirs`. */
	uint32_t released;

	/* private */
	enum forgetter_state state;
	bool stopped;
	bool takes_dirs; /* until it rests again */
	uint32_t census; /* covers the releases up to this second */
	struct timer timer;
	struct candidates candidates;
	struct list deferred; /* calls that wait for `record` */

	/* The directory that is being walked, or 0, and the last name seen. */
	uint64_t dir;
	bool dir_is_recalled, dir_awaits_census;
	size_t after_len;
	char after[PATH_NAME_MAX];

	/* The next record, and the directories that have USE_FORGETTING. */
	struct journal_req record;
	uint64_t ids[FORGET_IDS_MAX], marked[2 * FORGET_IDS_MAX];
	size_t n_ids, n_marked;
};

struct forgetter_options {
	struct loader *loader;
	struct sessions *sessions;
	struct workers *workers;
	const struct lock_keeper *locks;
};

void forgetter_init(struct forgetter *f, const struct forgetter_options *o);
/* Submits no further record; one may still be in flight. */
void forgetter_stop(struct forgetter *f);
bool forgetter_idle(const struct forgetter *f);
void forgetter_close(struct forgetter *f); /* stopped and idle */

/* Call for each record that was applied with success. */
void forgetter_applied(struct forgetter *f, const struct journal_record *record,
		       const struct namespace_result *res);

/* The caller keeps the id of `dir`.  `session` is that of its request. */
void forgetter_note_visit(struct forgetter *f, uint64_t dir,
			  const struct rpc_call *call, uint64_t session);

/* A call, and the arguments for running its handler again. */
struct deferred_call {
	rpc_handler handler;
	void *role;
	struct rpc_call *call;
	const void *request;
};

/*
 * Call before a reply gives out the ids of entries of `dir`.  Records the use,
 * and returns true if the call has to wait.  Its handler is then run again.
 */
bool forgetter_defers(struct forgetter *f, uint64_t dir,
		      struct deferred_call call) MUST_CHECK;
