/* A fixed-size table of samples that maps command numbers to times. */

#include "master/journal/command_times.h"

enum {
	SAMPLE_MS = 1000,
	FINEST_PART = 64, /* the smallest gap after thinning is age / 64 */
};

/* Drops each sample whose neighbors are closer together than its age divided by
 * `part`. */
static void samples_thin(struct command_times *t, unsigned part)
{
	const uint64_t now_ms = t->at[t->n - 1].wall_ms;
	unsigned from, to = 1;

	for (from = 1; from + 1 < t->n; from++)
		if (t->at[from + 1].wall_ms - t->at[to - 1].wall_ms >
		    (now_ms - t->at[from].wall_ms) / part)
			t->at[to++] = t->at[from];
	t->at[to++] = t->at[t->n - 1];
	t->n = to;
}

void command_times_add(struct command_times *t, uint64_t applied,
		       uint64_t wall_ms)
{
	unsigned part;

	/* The clock was set back, or the new leader's clock is behind. */
	while (t->n && t->at[t->n - 1].wall_ms > wall_ms)
		t->n--;
	if (t->n && wall_ms < t->at[t->n - 1].wall_ms + SAMPLE_MS) {
		t->at[t->n - 1].applied = applied;
		return;
	}
	if (t->n == COMMAND_SAMPLES)
		for (part = FINEST_PART; part && t->n > COMMAND_SAMPLES * 3 / 4;
		     part /= 2)
			samples_thin(t, part);
	t->at[t->n++] = (struct command_sample){ applied, wall_ms };
}

uint64_t command_time(const struct command_times *t, uint64_t applied)
{
	unsigned low = 0, high = t->n, middle;

	while (low < high) {
		middle = (low + high) / 2;
		if (t->at[middle].applied < applied)
			low = middle + 1;
		else
			high = middle;
	}
	return low < t->n ? t->at[low].wall_ms : UINT64_MAX;
}
