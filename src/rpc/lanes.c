/* Measures a client's throughput to decide how many connections it opens. */

#include "rpc/lanes.h"

unsigned lanes_wanted(struct lanes_meter *m, uint64_t now_ms, size_t bytes,
		      unsigned n, unsigned max)
{
	if (max > LANES_MAX)
		max = LANES_MAX;
	if (now_ms - m->since_ms >= LANES_WINDOW_MS) {
		/* These bytes were in flight before the new window began. */
		*m = (struct lanes_meter){ .since_ms = now_ms };
		return n;
	}
	m->bytes += bytes;
	if (n >= max || m->bytes < n * LANES_BYTES)
		return n;
	return 2 * n < max ? 2 * n : max;
}
