/*
 * Finds out where the other members of the quorum are.
 *
 * A member is identified by its id, never by an address.  The locator sends a
 * `quorum` call, a probe, to the addresses of each member that it has not found
 * yet.  The probe announces this master's addresses, and the reply gives the id
 * and the addresses of the master that answered.  If a member is not at its own
 * addresses, the locator also probes the seeds, the other members, and the
 * addresses that those report for it.
 *
 * Once all members are found, nothing is sent until locator_doubt() is called.
 * Runs on the master's loop.
 */
#pragma once

#include "master/journal/journal.h"
#include "master/quorum/address_book.h"
#include "rpc/client.h"

struct locator {
	/* Set by the owner, and valid until locator_close(). */
	struct loop *loop;
	const struct rpc_identity *identity;
	raft_id self;
	const char *address, *addresses; /* what this master announces */
	/* Configured addresses of masters, NULL-terminated; or NULL. */
	const char *const *seeds;
	struct address_book book; /* set its public fields */

	/* private */
	struct journal *journal; /* NULL unless the locator is running */
	struct list contacts;    /* the addresses that were probed */
	unsigned rounds;         /* since all members were last found */
	uint64_t next_round_ms;
	struct timer tick;
};

/* Loads the saved addresses. */
void locator_open(struct locator *l);
/* Starts probing for the members of the journal's quorum. */
void locator_start(struct locator *l, struct journal *journal);
/* Returns false while a probe or a save is still in flight; call it again
 * shortly. */
bool locator_stop(struct locator *l);
/* Call after locator_stop() has returned true. */
void locator_close(struct locator *l);

/* Records the addresses that a master has announced for itself. */
void locator_note(struct locator *l, raft_id id, schema_str address,
		  schema_str addresses);
/* Reports that a result of locator_route() did not lead to its member. */
void locator_doubt(struct locator *l, const char *route);

/* For the following functions, `recorded` is the member's address in the Raft
 * configuration.  The results are "" if unknown, and are valid for this loop
 * iteration. */

/* The advertised address, by which operators know the member. */
const char *locator_address(const struct locator *l, raft_id id,
			    const char *recorded);
/* All announced addresses, separated by commas. */
const char *locator_addresses(const struct locator *l, raft_id id);
/* The address, or the list of addresses, to connect to. */
const char *locator_route(const struct locator *l, raft_id id,
			  const char *recorded);
