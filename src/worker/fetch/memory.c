/* Implements memory.h: admission of fetches against the memory budget. */

#include "worker/fetch/memory.h"

#include "runtime/buffer.h"
#include "worker/fetch/fetcher.h"

#define HANG_MS 1000 /* Disks that end no fill for so long hang. */

/* A kept range is being read for so long after a read, and fetches wait for it
 * for SPARE_MS at most. */
#define READING_MS 100
#define SPARE_MS   1000

static bool has_room(const struct budget *b)
{
	return b->held + FETCH_UNIT <= b->max_held;
}

static uint64_t for_disks(const struct budget *b)
{
	return b->max_held / 8 * 3;
}

bool budget_disks_hang(const struct fetcher *fetcher, bool ordered)
{
	return fetcher->fetches.filling >
		       for_disks(fetcher->budget) * (ordered + 1) &&
	       loop_now_ms(fetcher->loop) >= fetcher->fetches.disk_ms + HANG_MS;
}

bool budget_admits_fetch(const struct fetcher *fetcher)
{
	return has_room(fetcher->budget) &&
	       (fetcher->fetches.filling <= for_disks(fetcher->budget) ||
		budget_disks_hang(fetcher, false));
}

/* Whether a range stays although its room is wanted, since its reader would
 * have it fetched again for his next piece. */
static bool spare_kept(struct fetch *fetch)
{
	const uint64_t now_ms = loop_now_ms(fetch->file->fetcher->loop);

	if (fetch->use.bytes >= fetch->len ||
	    now_ms >= fetch->use.read_ms + READING_MS)
		return false;
	if (!fetch->use.due_ms)
		fetch->use.due_ms = now_ms + SPARE_MS;
	return now_ms < fetch->use.due_ms;
}

/* The oldest go first.  To forget one that somebody uses would free nothing.
 * Returns whether one was spared, so that there will be room soon. */
static bool forget_kept(struct fetcher *fetcher, bool prefetched_too)
{
	struct list *kept = &fetcher->fetches.kept, *l, *next;
	struct fetch *fetch;
	bool spared = false;

	for (l = kept->next; l != kept && !has_room(fetcher->budget);
	     l = next) {
		next = l->next;
		fetch = list_entry(l, struct fetch, queue);
		if (fetch->refs > 1 || (fetch->file->ahead && !prefetched_too))
			continue;
		if (spare_kept(fetch))
			spared = true;
		else
			fetch_forget(fetch);
	}
	return spared;
}

void budget_make_room(struct fetcher *fetcher)
{
	if (!forget_kept(fetcher, false))
		forget_kept(fetcher, true);
}

bool budget_send(struct fetch *fetch)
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

void budget_sent(struct fetch *fetch)
{
	if (--fetch->senders == 0)
		fetch->file->fetcher->fetches.sending -=
			buffer_cost(fetch->len);
	fetch_put(fetch);
}
