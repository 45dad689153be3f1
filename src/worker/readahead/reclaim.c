/* Implements reclaim.h. */

#include "worker/readahead/reclaim.h"

#include "worker/readahead/state.h"

/* An uncached range counts as being read for READING_MS after a read.  Fetches
 * that need its memory wait for at most GRACE_MS. */
#define READING_MS 100
#define GRACE_MS   1000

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

	for (l = kept->next; l != kept && !fetch_memory_is_free(fetcher);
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
	while (!fetch_memory_is_free(fetcher) && streams_end_idle(fetcher))
		continue;
}
