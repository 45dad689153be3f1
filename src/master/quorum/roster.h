/*
 * The masters of the quorum as one master sees them: their addresses, and
 * whether they respond.
 *
 * The membership comes from the journal (journal_member()), the addresses from
 * the locator (locator.h), and the last contact from the connections (peers.h).
 */
#pragma once

#include "master/journal/journal.h"
#include "master/quorum/peers.h"

struct roster {
	struct journal *journal;
	struct peers *peers;
	struct locator *locator;
};

/* The member's advertised address, and the list of all its addresses.  Both
 * return "" if unknown.  Valid for this loop iteration. */
const char *member_address(const struct roster *r,
			   const struct journal_member *member);
const char *member_addresses(const struct roster *r,
			     const struct journal_member *member);

#define MEMBER_SILENT_MS 2000

/* Whether the member is this master, or sent a message within that time. */
bool member_was_just_heard(const struct roster *r,
			   const struct journal_member *member);
/* The same, with that time multiplied by the timeout scale. */
bool member_responds(const struct roster *r,
		     const struct journal_member *member);

/* Whether this master's own configuration lists it as a voter. */
bool roster_self_votes(const struct roster *r);

/* Whether the quorum has no other member. */
bool roster_is_single(const struct roster *r);
