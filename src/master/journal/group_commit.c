/* Decides how long a journal entry waits for more commands (group commit). */

#include "master/journal/group_commit.h"

#define WAIT_MAX_MS 5
#define SKIP_MAX    64

/* Adjusts the backoff after a wait.  The wait was useful if at least three
 * quarters of the missing commands arrived. */
static void judge(struct gather *g, unsigned n)
{
	const uint64_t missed = g->expected - g->had, came = n - g->had;

	if (4 * came >= 3 * missed)
		g->skipped = 0;
	else if (g->skipped < SKIP_MAX)
		g->skipped = g->skipped ? 2 * g->skipped : 1;
	g->skip = g->skipped;
	g->had = 0;
}

bool gather_enough(const struct gather *g, unsigned n)
{
	return n >= g->expected;
}

uint64_t gather_wait(struct gather *g, unsigned n, uint64_t now_ms)
{
	if (!gather_enough(g, n) && now_ms < g->until_ms && !g->skip) {
		if (!g->had)
			g->had = n;
		return g->until_ms - now_ms;
	}
	if (g->had)
		judge(g, n);
	else if (g->skip)
		g->skip--;
	g->began_ms = now_ms;
	return 0;
}

void gather_committed(struct gather *g, unsigned n, unsigned waiting,
		      uint64_t now_ms)
{
	const uint64_t half_ms = (now_ms - g->began_ms) / 2;

	g->expected = n + waiting;
	g->until_ms = now_ms + (half_ms < WAIT_MAX_MS ? half_ms : WAIT_MAX_MS);
}
