/*
 * Keeps a client that commits without pause from starving others.
 *
 * A commit fails if its base is no longer the latest version.  Its client then
 * merges, which takes longer than the winner's next commit, so it could lose
 * forever.  After a few losses in a row it gets a turn, during which the
 * commits of other clients to that file wait.  Turns are given in the order of
 * the first loss.
 *
 * This state exists only in the leader's memory, and does not affect
 * correctness.
 */
#pragma once

#include <stdint.h>

enum { COMMIT_TURNS_MAX = 256, COMMIT_TURN_MAX_MS = 10000 };

/* All zeros is empty. */
struct commit_turns {
	unsigned count;
	struct commit_loser {
		uint64_t ino, client;
		uint64_t lost_ms; /* time of its last loss */
		uint64_t turn_ms; /* how long its turn lasts from then */
		unsigned losses;
	} losers[COMMIT_TURNS_MAX];
};

/* A commit has ended.  `lost`: it failed because its base was outdated. */
void commit_turns_note(struct commit_turns *t, uint64_t ino, uint64_t client,
		       bool lost, uint64_t now_ms);

/* Whether it is the turn of another client. */
bool commit_turns_must_wait(const struct commit_turns *t, uint64_t ino,
			    uint64_t client, uint64_t now_ms);
