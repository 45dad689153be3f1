/* Looks up the addresses and the liveness of the masters of the quorum. */
#include "master/quorum/roster.h"

#include "runtime/loop/timeout.h"

const char *member_address(const struct roster *r,
			   const struct journal_member *member)
{
	return member->self ? r->locator->address
			    : locator_address(r->locator, member->id,
					      member->address);
}

const char *member_addresses(const struct roster *r,
			     const struct journal_member *member)
{
	return member->self ? r->locator->addresses
			    : locator_addresses(r->locator, member->id);
}

bool member_responds(const struct roster *r,
		     const struct journal_member *member)
{
	return member->self || peers_silent_ms(r->peers, member->id) <
				       timeout_scaled(MEMBER_SILENT_MS);
}

bool member_was_just_heard(const struct roster *r,
			   const struct journal_member *member)
{
	return member->self ||
	       peers_silent_ms(r->peers, member->id) < MEMBER_SILENT_MS;
}

bool roster_self_votes(const struct roster *r)
{
	struct journal_member member;

	for (unsigned i = 0; journal_member(r->journal, i, &member); i++)
		if (member.self)
			return member.votes;
	return false;
}

bool roster_is_single(const struct roster *r)
{
	struct journal_member other;

	return !journal_member(r->journal, 1, &other);
}
