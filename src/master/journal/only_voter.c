/*
 * Makes the only voter of a quorum start a new Raft term when it elects itself.
 *
 * libraft 0.22.1 lets it lead in its current term (maybeSelfElect(),
 * timeoutFollower()).  But that term may already have a leader: a second member
 * that this one voted for, and then forgot because it crashed before the
 * membership change reached its disk.  Two leaders of one term would write
 * different entries that Raft considers identical.
 */

#include "master/journal/journal_state.h"

static bool is_only_voter(const struct raft_configuration *c, raft_id id)
{
	bool votes = false;
	unsigned i;

	for (i = 0; i < c->n; i++) {
		if (c->servers[i].role != RAFT_VOTER)
			continue;
		if (c->servers[i].id != id)
			return false;
		votes = true;
	}
	return votes;
}

bool only_voter_ignores(const struct journal *j, const struct raft_message *m)
{
	const struct raft_configuration *c = &j->raft.configuration;
	unsigned i;

	if (!is_only_voter(c, j->o.member))
		return false;
	for (i = 0; i < c->n; i++)
		if (c->servers[i].id == m->server_id)
			return false;
	return true;
}

/* Decides by the last configuration in the loaded log or snapshot. */
static bool votes_alone(raft_id id, const struct raft_snapshot *snapshot,
			const struct raft_entry *entries, size_t n)
{
	struct raft_configuration c;
	bool alone;

	while (n > 0 && entries[n - 1].type != RAFT_CHANGE)
		n--;
	if (n == 0)
		return snapshot && is_only_voter(&snapshot->configuration, id);
	raft_configuration_init(&c);
	alone = !raft_configuration_decode(&entries[n - 1].buf, &c) &&
		is_only_voter(&c, id);
	raft_configuration_close(&c);
	return alone;
}

void only_voter_loaded(struct journal *j, raft_term *term, raft_id *voted_for,
		       const struct raft_snapshot *snapshot,
		       const struct raft_entry *entries, size_t n)
{
	struct raft_io *io = j->o.io;

	if (!votes_alone(j->o.member, snapshot, entries, n))
		return;
	*voted_for = j->o.member;
	io->set_term(io, ++*term);
	io->set_vote(io, *voted_for);
}

void only_voter_tick(struct journal *j)
{
	struct raft_io *io = j->o.io;
	struct raft *r = &j->raft;

	if (raft_state(r) != RAFT_FOLLOWER ||
	    !is_only_voter(&r->configuration, j->o.member) ||
	    io->time(io) <
		    r->election_timer_start +
			    r->follower_state.randomized_election_timeout)
		return;
	r->voted_for = j->o.member;
	io->set_term(io, ++r->current_term);
	io->set_vote(io, r->voted_for);
}
