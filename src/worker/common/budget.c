#include "worker/common/budget.h"

#include "runtime/buffer.h"
#include "runtime/memory.h"
#include "runtime/metrics.h"
#include "worker/state.h"

#define MIB (UINT64_C(1) << 20)

#define READS_LEAST (16 * MIB) /* the longest read */
#define HANG_MS     1000       /* Disks that end no fill for so long hang. */

/* A kept range is being read for so long after a read, and fetches wait for it
 * for SPARE_MS at most. */
#define READING_MS 100
#define SPARE_MS   1000

static uint64_t least(uint64_t a, uint64_t b)
{
	return a < b ? a : b;
}

void budget_open(struct worker *w)
{
	struct worker_options *o = &w->o;
	const uint64_t usual = memory_budget(MEMORY_USUAL, "").worker;
	const uint64_t all = o->memory ? o->memory : usual;
	const uint64_t reads = all / 8 > READS_LEAST ? all / 8 : READS_LEAST;
	const uint64_t fetches = all - reads;
	/* A MiB, and more in proportion where more than the usual is given. */
	const uint64_t unit = all > usual ? all / (usual / MIB) : MIB;

	w->budget.max_held = fetches;
	shares_open(&w->budget.reads, reads);
	if (!o->max_fetching)
		o->max_fetching = least(256 * unit, fetches / 2);
	if (!o->max_kept)
		o->max_kept = least(64 * unit, fetches);
	if (!o->max_filling)
		o->max_filling = 512 * unit;
	if (!o->max_ahead)
		o->max_ahead = least(256 * unit, fetches / 5);
}

void budget_close(struct worker *w)
{
	shares_close(&w->budget.reads);
}

/* ---- buffers of fetches ---- */

static bool has_room(const struct budget *b)
{
	return b->held + FETCH_UNIT <= b->max_held;
}

static uint64_t for_disks(const struct budget *b)
{
	return b->max_held / 8 * 3;
}

bool budget_disks_hang(const struct worker *w, bool ordered)
{
	return w->fetches.filling > for_disks(&w->budget) * (ordered + 1) &&
	       loop_now_ms(w->loop) >= w->budget.disk_ms + HANG_MS;
}

bool budget_admits_fetch(const struct worker *w)
{
	return has_room(&w->budget) &&
	       (w->fetches.filling <= for_disks(&w->budget) ||
		budget_disks_hang(w, false));
}

/* Whether a range stays although its room is wanted, since its reader would
 * have it fetched again for his next piece. */
static bool spare_kept(struct fetch *fetch)
{
	const uint64_t now_ms = loop_now_ms(fetch->file->w->loop);

	if (fetch->use.bytes >= fetch->len ||
	    now_ms >= fetch->use.read_ms + READING_MS)
		return false;
	if (!fetch->use.due_ms)
		fetch->use.due_ms = now_ms + SPARE_MS;
	return now_ms < fetch->use.due_ms;
}

/* The oldest go first.  To forget one that somebody uses would free nothing.
 * Returns whether one was spared, so that there will be room soon. */
static bool forget_kept(struct worker *w, bool prefetched_too)
{
	struct list *kept = &w->fetches.kept, *l, *next;
	struct fetch *fetch;
	bool spared = false;

	for (l = kept->next; l != kept && !has_room(&w->budget); l = next) {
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

void budget_make_room(struct worker *w)
{
	if (!forget_kept(w, false))
		forget_kept(w, true);
}

bool budget_send(struct fetch *fetch)
{
	struct budget *b = &fetch->file->w->budget;
	const size_t more = fetch->senders ? 0 : buffer_cost(fetch->len);

	if (b->sending + more > b->max_held / 4)
		return false;
	b->sending += more;
	fetch->senders++;
	fetch_get(fetch);
	return true;
}

void budget_sent(struct fetch *fetch)
{
	if (--fetch->senders == 0)
		fetch->file->w->budget.sending -= buffer_cost(fetch->len);
	fetch_put(fetch);
}

/* ---- buffers of reads ---- */

bool read_buffer_take(struct worker *w, struct read_buffer *b, uint64_t party,
		      size_t len)
{
	b->len = len;
	if (!shares_begin(&w->budget.reads, &b->turn, party,
			  buffer_cost(len))) {
		metric_add(METRIC_read_waits, 1);
		return false;
	}
	b->at = buffer_get(len);
	return true;
}

void read_buffer_close(struct worker *w, struct read_buffer *b)
{
	struct shares *reads = &w->budget.reads;
	struct share_wait *turn;
	struct read_buffer *next;

	if (!b->len)
		return;
	if (b->at)
		shares_done(reads, &b->turn);
	else
		shares_cancel(reads, &b->turn);
	buffer_put(b->at, b->len);
	if (w->budget.granting)
		return;
	w->budget.granting = true;
	while ((turn = shares_next(reads))) {
		next = container_of(turn, struct read_buffer, turn);
		next->at = buffer_get(next->len);
		next->granted(next);
	}
	w->budget.granting = false;
}
