/*
 * Tracks the clients whose commits keep failing because another client
 * committed first, and gives each a period in which only it may commit (a
 * "turn", see commit_turns.h).
 */
#include "master/leases/commit_turns.h"

#include <stddef.h>

enum { LOSSES_FOR_TURN = 3, TURN_MIN_MS = 1000, FORGET_MS = 60000 };

/* The time between two losses is about the time that the client needs to merge.
 */
static void note_loss(struct commit_loser *l, uint64_t now_ms)
{
	l->turn_ms = TURN_MIN_MS + 2 * (now_ms - l->lost_ms);
	if (l->turn_ms > COMMIT_TURN_MAX_MS)
		l->turn_ms = COMMIT_TURN_MAX_MS;
	l->lost_ms = now_ms;
	l->losses++;
}

/* If the table is full, a client is recorded at a later loss. */
void commit_turns_note(struct commit_turns *t, uint64_t ino, uint64_t client,
		       bool lost, uint64_t now_ms)
{
	struct commit_loser *own = NULL;
	unsigned kept = 0;

	for (unsigned i = 0; i < t->count; i++) {
		const struct commit_loser l = t->losers[i];
		const bool is_own = l.ino == ino && l.client == client;

		if ((is_own && !lost) || now_ms - l.lost_ms > FORGET_MS)
			continue;
		if (is_own)
			own = &t->losers[kept];
		t->losers[kept++] = l;
	}
	if (lost && !own && kept < COMMIT_TURNS_MAX) {
		own = &t->losers[kept++];
		*own = (struct commit_loser){ .ino = ino,
					      .client = client,
					      .lost_ms = now_ms };
	}
	t->count = kept;
	if (own)
		note_loss(own, now_ms);
}

bool commit_turns_must_wait(const struct commit_turns *t, uint64_t ino,
			    uint64_t client, uint64_t now_ms)
{
	for (unsigned i = 0; i < t->count; i++) {
		const struct commit_loser *l = &t->losers[i];

		if (l->ino == ino && l->losses >= LOSSES_FOR_TURN &&
		    now_ms - l->lost_ms < l->turn_ms)
			return l->client != client;
	}
	return false;
}
