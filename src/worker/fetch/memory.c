/* Implements memory.h: admission of fetches against the memory budget. */

#include "worker/fetch/memory.h"

#include "runtime/memory/buffer.h"
#include "worker/fetch/fetcher.h"

#define HANG_MS 1000 /* Disks count as hung if no write ends for this long. */

/* An uncached range counts as being read for READING_MS after a read.  Fetches
 * that need its memory wait for at most GRACE_MS. */
#define READING_MS 100
#define GRACE_MS   1000

static bool has_memory(const struct budget *b)
{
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
	return has_memory(fetcher->budget) &&
	       (fetcher->fetches.filling <= disk_write_limit(fetcher->budget) ||
		fetch_memory_disks_hang(fetcher, false));
}

/* Returns whether to keep a range although its memory is needed, because its
 * reader would fetch it again for the next read. */
static bool is_spared(struct fetch *fetch)
{
	const uint64_t now_ms = loop_now_ms(fetch->file->fetcher->loop);

	if (fetch->use.bytes >= fetch->len ||
	    now_ms >= fetch->use.read_ms + READING_MS)
		return false;
	if (!fetch->use.due_ms)
		fetch->use.due_ms = now_ms + GRACE_MS;
	return now_ms < fetch->use.due_ms;
}

/* Discards uncached ranges, oldest first, except those that are still
 * referenced, which would free nothing.  Returns whether a range was spared for
 * its reader, so that memory will be free soon. */
static bool discard_uncached(struct fetcher *fetcher, bool prefetched_too)
{
	struct list *kept = &fetcher->fetches.kept, *l, *next;
	struct fetch *fetch;
	bool spared = false;

	for (l = kept->next; l != kept && !has_memory(fetcher->budget);
	     l = next) {
		next = l->next;
		fetch = list_entry(l, struct fetch, queue);
		if (fetch->refs > 1 || (fetch->file->ahead && !prefetched_too))
			continue;
		if (is_spared(fetch))
			spared = true;
		else
			fetch_forget(fetch);
	}
	return spared;
}

void fetch_memory_reclaim(struct fetcher *fetcher)
{
	if (discard_uncached(fetcher, false) || discard_uncached(fetcher, true))
		return;
	while (!has_memory(fetcher->budget) && streams_end_idle(fetcher))
		continue;
}

bool fetch_send_begin(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	const size_t more = fetch->senders ? 0 : buffer_cost(fetch->len);

	if (fetcher->fetches.sending + more > fetcher->budget->max_held / 4)
		return false;
	fetcher->fetches.sending += more;
	fetch->senders++;
	fetch_get(fetch);
	return true;
}

void fetch_send_end(struct fetch *fetch)
{
	if (--fetch->senders == 0)
		fetch->file->fetcher->fetches.sending -=
			buffer_cost(fetch->len);
	fetch_put(fetch);
}
