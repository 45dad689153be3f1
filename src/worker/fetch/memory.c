/* Implements memory.h: admission of fetches against the memory budget. */

#include "worker/fetch/memory.h"

#include "worker/fetch/fetcher.h"

#define HANG_MS 1000 /* Disks count as hung if no write ends for this long. */

bool fetch_memory_is_free(const struct fetcher *fetcher)
{
	const struct budget *b = fetcher->budget;

	return b->held + FETCH_UNIT <= b->max_held + b->overdrawn;
}

static uint64_t disk_write_limit(const struct budget *b)
{
	return b->max_held / 8 * 3;
}

bool fetch_memory_disks_hang(const struct fetcher *fetcher, bool ordered)
{
	return fetcher->fetches.filling >
		       disk_write_limit(fetcher->budget) * (ordered + 1) &&
	       loop_now_ms(fetcher->loop) >= fetcher->fetches.disk_ms + HANG_MS;
}

bool fetch_memory_admits(const struct fetcher *fetcher)
{
	return fetch_memory_is_free(fetcher) &&
	       (fetcher->fetches.filling <= disk_write_limit(fetcher->budget) ||
		fetch_memory_disks_hang(fetcher, false));
}
