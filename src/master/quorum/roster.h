/*
 * The masters of the quorum as one master sees them: their addresses, and
 * whether they respond.
 *
 * The membership comes from the journal (journal_member()), and the contact
 * information from the connections to the peers (peers.h).
 */
#pragma once

#include "master/journal/journal.h"
#include "master/quorum/peers.h"

struct roster {
	struct journal *journal;
	struct peers *peers;
	const char *own_address; /* "" if this master has only a Unix socket */
};

/* Returns "" if the address is unknown.  Valid for this loop iteration. */
const char *member_address(const struct roster *r,
			   const struct journal_member *member);

/* Whether the member is this master, or sent a message in the last 2 s. */
bool member_responds(const struct roster *r,
		     const struct journal_member *member);

/* Whether the quorum has no other member. */
bool roster_is_single(const struct roster *r);
