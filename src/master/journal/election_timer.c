/*
 * Keeps libraft's election timer from mistaking a slow master for a dead one.
 *
 * The timer makes a follower stand for election, a candidate start again, and a
 * leader step down.  Two kinds of time do not count for it:
 *
 * - This master's own pauses, such as the syncs of a term and a vote.  libraft
 *   gets a clock that stops meanwhile (runtime/loop/awake.h).
 * - Time in which an awaited member is *busy*: its host acknowledges our
 *   packets, but its process does not respond.  A killed process or a dead host
 *   is not busy, and so is replaced without this delay.
 *
 * The second is limited by the *patience*, because a process may be frozen for
 * good.  A follower's patience is short, since clients wait meanwhile, and
 * grows if leaders keep exhausting it.  A leader or a candidate gains nothing
 * by giving up early, and has the longest.
 *
 * Both only delay the timer, so no follower votes earlier than the leader's
 * lease assumes.
 */

#include "master/journal/journal_state.h"

#include <limits.h>

#include "base/amount.h"

/* Members are probed once the timer has run for two heartbeats. */
#define PROBE_AFTER_MS 100

#define PATIENCE_MS     timeout_scaled(3000)
#define PATIENCE_MAX_MS (3 * (uint64_t)PATIENCE_MS)
/* How often a follower's patience may run out before it grows. */
#define FREE_GIVE_UPS 2
/* It is short again if no leader has needed more for this long. */
#define FORGET_MS timeout_scaled(60000)

static uint64_t election_timer_patience_ms(const struct election_timer *t,
					   struct raft *r)
{
	const uint64_t steps = 1 + excess(t->give_ups, FREE_GIVE_UPS);

	return raft_state(r) == RAFT_FOLLOWER
		       ? least(steps * PATIENCE_MS, PATIENCE_MAX_MS)
		       : PATIENCE_MAX_MS;
}

/* A follower awaits its leader, and any other master all voters. */
static bool election_timer_finds_busy_member(struct journal *j,
					     uint64_t step_ms)
{
	const struct raft_configuration *c = &j->raft.configuration;
	const char *address;
	raft_id leader = 0;
	bool busy = false;

	if (raft_state(&j->raft) == RAFT_FOLLOWER)
		raft_leader(&j->raft, &leader, &address);
	for (unsigned i = 0; i < c->n; i++) {
		const struct raft_server *s = &c->servers[i];
		uint64_t busy_ms;

		if (s->id == j->o.member || s->role != RAFT_VOTER ||
		    (leader && s->id != leader))
			continue;
		/* Do not wait again for a member that an earlier timer has
		 * given up on. */
		busy_ms = j->o.probe(j->o.owner, s->id, step_ms);
		busy |= busy_ms &&
			busy_ms < j->election.extension_ms + PATIENCE_MS;
	}
	return busy;
}

/* Returns whether the timer was extended by `step_ms`. */
static bool election_timer_extend(struct journal *j, uint64_t now_ms,
				  uint64_t step_ms)
{
	struct election_timer *t = &j->election;
	struct raft *r = &j->raft;

	if (now_ms > t->long_wait_ms + FORGET_MS)
		t->give_ups = 0;
	if (t->start_ms != r->election_timer_start) {
		t->start_ms = r->election_timer_start;
		t->extension_ms = 0;
	}
	if (!t->extension_ms)
		t->patience_ms = election_timer_patience_ms(t, r);
	if (!j->o.probe || j->closing ||
	    now_ms < t->start_ms + PROBE_AFTER_MS ||
	    !election_timer_finds_busy_member(j, step_ms) ||
	    t->extension_ms >= t->patience_ms)
		return false;
	t->extension_ms += step_ms;
	if (t->extension_ms >= PATIENCE_MS)
		t->long_wait_ms = now_ms;
	if (t->extension_ms >= t->patience_ms)
		t->give_ups++;
	return true;
}

static uint64_t election_timeout_ms(struct raft *r)
{
	switch (raft_state(r)) {
	case RAFT_FOLLOWER:
		return r->follower_state.randomized_election_timeout;
	case RAFT_CANDIDATE:
		return r->candidate_state.randomized_election_timeout;
	default:
		return r->election_timeout;
	}
}

/* A leader needs its ticks for heartbeats.  Other masters do not. */
static void election_timer_tick_without_timeout(struct journal *j)
{
	const unsigned timeout_ms = j->raft.election_timeout;

	if (raft_state(&j->raft) != RAFT_LEADER)
		return;
	j->raft.election_timeout = UINT_MAX;
	j->tick(j->o.io);
	j->raft.election_timeout = timeout_ms;
}

void election_timer_init(struct journal *j)
{
	awake_clock_init(&j->election.clock, j->o.loop);
	awake_clock_init(&j->serving_clock, j->o.loop);
	j->election.tick_ms = awake_clock_ms(&j->election.clock);
}

void election_timer_tick(struct journal *j)
{
	struct election_timer *t = &j->election;
	struct raft *r = &j->raft;
	uint64_t now_ms;
	bool expired;

	awake_clock_tick(&t->clock);
	now_ms = awake_clock_ms(&t->clock);
	/* Calls wait while the leader waits for a majority. */
	if (election_timer_extend(j, now_ms, now_ms - t->tick_ms))
		awake_clock_skip(&j->serving_clock);
	else
		awake_clock_tick(&j->serving_clock);
	t->tick_ms = now_ms;

	expired = now_ms >=
		  t->start_ms + election_timeout_ms(r) + t->extension_ms;
	if (t->extension_ms && !expired) {
		election_timer_tick_without_timeout(j);
		return;
	}
	/* libraft would start the next term without a pre-vote.  With slow
	 * disks, two candidates would then split the vote again and again. */
	if (expired && raft_state(r) == RAFT_CANDIDATE)
		r->candidate_state.in_pre_vote = true;
	only_voter_tick(j);
	j->tick(j->o.io);
}

const struct awake_clock *journal_serving_clock(const struct journal *j)
{
	return &j->serving_clock;
}
