/* Implements succession.h. */
#include "core/succession.h"

#include <assert.h>

#include "base/amount.h"

enum {
	PAUSE_MIN_MS = 300,
	PAUSE_CPU_SHARE = 10,
	TURN_MS = 100, /* the usual period of a CPU quota */
	WINDOW_MS = 30000,
	WINDOW_PAUSES = 4,
	WINDOW_PAUSED_MS = WINDOW_MS / 5,
	RECENT_MS = 10000,
	/* A leader that pauses has paused this many times as long as its
	 * successor.  On an overloaded host, all masters pause alike. */
	BETTER_BY = 4,
};

static_assert(WINDOW_PAUSED_MS / PAUSE_MIN_MS <= PAUSES_KEPT,
	      "the shortest pauses can reach the limit");

/* ---- pauses ---- */

void pause_meter_sample(struct pause_meter *p, uint64_t now_ms,
			const struct thread_use *use, unsigned scale)
{
	const uint64_t gap_ms = p->sample_ms ? now_ms - p->sample_ms : 0;
	const uint64_t turns = 1 + use->preemptions - p->sample.preemptions;
	const uint64_t queued_ms =
		least(excess(use->queued_ms, p->sample.queued_ms),
		      turns * scale * TURN_MS);
	const uint64_t late_ms = excess(gap_ms, PAUSE_SAMPLE_MS + queued_ms);

	if (late_ms >= (uint64_t)scale * PAUSE_MIN_MS &&
	    (use->cpu_ms - p->sample.cpu_ms) * PAUSE_CPU_SHARE <= gap_ms) {
		p->last[p->n % PAUSES_KEPT].end_ms = now_ms;
		p->last[p->n++ % PAUSES_KEPT].ms = late_ms;
	}
	p->sample_ms = now_ms;
	p->sample = *use;
}

struct pauses pause_meter_read(const struct pause_meter *p, uint64_t now_ms,
			       unsigned scale)
{
	const uint64_t from_ms = excess(now_ms, (uint64_t)scale * WINDOW_MS);
	uint64_t sum_ms = 0, n = 0, last_ms = 0;

	for (size_t i = 0; i < least(p->n, PAUSES_KEPT); i++) {
		if (p->last[i].end_ms <= from_ms)
			continue;
		sum_ms += least(p->last[i].ms, p->last[i].end_ms - from_ms);
		last_ms = most(last_ms, p->last[i].end_ms);
		n++;
	}
	return (struct pauses){
		.ms = sum_ms,
		.keep_coming = n >= WINDOW_PAUSES &&
			       sum_ms >= (uint64_t)scale * WINDOW_PAUSED_MS &&
			       now_ms < last_ms + (uint64_t)scale * RECENT_MS,
	};
}

/* ---- the hold ---- */

/* Without the id, each exchange would extend a hold by the network's delay. */
void succession_hold_merge(struct succession_hold *own,
			   const struct succession_hold *heard)
{
	if (heard->id != own->id && heard->until_ms > own->until_ms)
		*own = *heard;
}

/* ---- the decision ---- */

/* Below, a cause is the index of a failing mount, or `n_failing` for pauses. */

static uint32_t succession_followers_best(const struct succession_facts *facts,
					  size_t i)
{
	uint32_t best = STORAGE_USE_UNKNOWN;

	for (size_t k = 0; k < facts->n_followers; k++)
		if (facts->followers[k].can_lead &&
		    facts->followers[k].uses[i] > best)
			best = facts->followers[k].uses[i];
	return best;
}

static bool succession_can_use(const struct succession_facts *facts,
			       const struct succession_master *m, size_t i)
{
	return m->uses[i] >= STORAGE_USE_EMPTY &&
	       m->uses[i] >= facts->leader.uses[i] &&
	       m->uses[i] >= succession_followers_best(facts, i);
}

/* Whether the follower can use all storages that the leader can. */
static bool succession_loses_nothing(const struct succession_facts *facts,
				     const struct succession_master *m)
{
	for (size_t i = 0; i < facts->n_mounts; i++) {
		/* The leader's pauses may have delayed its own test. */
		const bool is_needed =
			succession_can_use(facts, &facts->leader, i) ||
			(i >= facts->n_failing &&
			 facts->leader.uses[i] == STORAGE_USE_UNKNOWN);

		if (is_needed && !succession_can_use(facts, m, i))
			return false;
	}
	return true;
}

static bool succession_leader_has(const struct succession_facts *facts,
				  size_t cause)
{
	return cause < facts->n_failing
		       ? !succession_can_use(facts, &facts->leader, cause)
		       : facts->leader.pauses.keep_coming;
}

static bool succession_is_better(const struct succession_facts *facts,
				 const struct succession_master *m,
				 size_t cause)
{
	const struct pauses *own = &facts->leader.pauses;

	if (!m->can_lead || !succession_loses_nothing(facts, m))
		return false;
	if (cause < facts->n_failing)
		return succession_can_use(facts, m, cause) &&
		       (!m->pauses.keep_coming || own->keep_coming);
	return !m->pauses.keep_coming && m->pauses.ms <= own->ms / BETTER_BY;
}

/* Returns the better follower that has paused least, or 0. */
static uint64_t succession_choose(const struct succession_facts *facts,
				  size_t cause)
{
	const struct succession_master *best = NULL;

	for (size_t k = 0; k < facts->n_followers; k++) {
		const struct succession_master *m = &facts->followers[k];

		if (succession_is_better(facts, m, cause) &&
		    (!best || m->pauses.ms < best->pauses.ms))
			best = m;
	}
	return best ? best->id : 0;
}

static struct succession succession_for(const struct succession_facts *facts,
					size_t cause)
{
	const bool is_held = facts->now_ms < facts->hold.until_ms;
	struct succession s = {
		.mount = cause < facts->n_failing ? facts->mounts[cause] : 0,
	};

	if (!succession_leader_has(facts, cause))
		return s;
	if (is_held && facts->hold.successor == facts->leader.id &&
	    facts->hold.mount == s.mount) {
		s.verdict = SUCCESSION_NO_BETTER;
		return s;
	}
	s.successor = succession_choose(facts, cause);
	if (s.successor)
		s.verdict = is_held ? SUCCESSION_HELD : SUCCESSION_HAND_OVER;
	else if (!s.mount ||
		 succession_followers_best(facts, cause) >= STORAGE_USE_EMPTY)
		s.verdict = SUCCESSION_NO_CANDIDATE;
	return s;
}

struct succession succession_decide(const struct succession_facts *facts)
{
	struct succession found = { .verdict = SUCCESSION_STAY };

	assert(facts->n_failing <= facts->n_mounts);
	for (size_t cause = 0; cause <= facts->n_failing; cause++) {
		const struct succession s = succession_for(facts, cause);

		if (s.verdict == SUCCESSION_HAND_OVER ||
		    s.verdict == SUCCESSION_NO_BETTER)
			return s;
		if (s.verdict > found.verdict)
			found = s;
	}
	return found;
}
