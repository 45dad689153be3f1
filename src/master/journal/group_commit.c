/* Decides how long a journal entry waits for more commands (group commit). */

#include "master/journal/group_commit.h"

#define WAIT_MAX_MS 5
#define SKIP_MAX    64

/* Adjusts the backoff after a wait.  The wait was useful if at least three
 * quarters of the missing commands arrived. */
static void update_backoff(struct group_commit *g, unsigned n)
{
	const uint64_t missing = g->expected - g->had, arrived = n - g->had;

	if (4 * arrived >= 3 * missing)
		g->skipped = 0;
	else if (g->skipped < SKIP_MAX)
		g->skipped = g->skipped ? 2 * g->skipped : 1;
	g->skip = g->skipped;
	g->had = 0;
}

bool group_commit_is_full(const struct group_commit *g, unsigned n)
{
	return n >= g->expected;
}

uint64_t group_commit_delay(struct group_commit *g, unsigned n, uint64_t now_ms)
{
	if (!group_commit_is_full(g, n) && now_ms < g->until_ms && !g->skip) {
		if (!g->had)
			g->had = n;
		return g->until_ms - now_ms;
	}
	if (g->had)
		update_backoff(g, n);
	else if (g->skip)
		g->skip--;
	g->began_ms = now_ms;
	return 0;
}

void group_commit_done(struct group_commit *g, unsigned n, unsigned waiting,
		       uint64_t now_ms)
{
	const uint64_t half_ms = (now_ms - g->began_ms) / 2;

	g->expected = n + waiting;
	g->until_ms = now_ms + (half_ms < WAIT_MAX_MS ? half_ms : WAIT_MAX_MS);
}
