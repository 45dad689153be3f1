/* Implements fair_queue.h: a fair queue that limits the bytes in flight. */

#include "worker/common/fair_queue.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/threads/background.h"

struct share {
	struct list link; /* in hungry, while `waiting` is not empty */
	uint64_t party;
	uint64_t bytes; /* under way */
	struct list waiting;
};

void shares_open(struct shares *s, uint64_t max)
{
	*s = (struct shares){ .max = max };
	map_init(&s->by_party);
	list_init(&s->backlogged);
}

void shares_close(struct shares *s)
{
	map_close(&s->by_party);
}

/* One for which nothing waits and nothing is under way is forgotten. */
static void settle(struct shares *s, struct share *h)
{
	if (list_empty(&h->waiting))
		list_remove(&h->link);
	if (!list_empty(&h->waiting) || h->bytes)
		return;
	map_remove(&s->by_party, h->party);
	free(h);
}

static struct share *share_get(struct shares *s, uint64_t party)
{
	struct share *h = map_get(&s->by_party, party);

	if (h)
		return h;
	h = mem_alloc(sizeof(*h));
	h->party = party;
	list_init(&h->link);
	list_init(&h->waiting);
	map_put(&s->by_party, party, h);
	return h;
}

/* Returns whether `w` goes before the queued one, and counts that. */
static bool share_overtake(const struct share_wait *w, struct list *link)
{
	struct share_wait *queued = list_entry(link, struct share_wait, link);

	return !queued->promoted &&
	       (w->promoted || (!w->background && queued->background)) &&
	       queued->overtaken++ < BACKGROUND_OVERTAKEN_MAX;
}

void shares_wait(struct shares *s, struct share_wait *w, uint64_t party,
		 size_t len)
{
	struct share *h = share_get(s, party);
	struct list *before = &h->waiting;

	w->party = party;
	w->len = len;
	w->overtaken = 0;
	w->promoted = false;
	if (list_empty(&h->waiting))
		list_push_back(&s->backlogged, &h->link);
	while (before->prev != &h->waiting && share_overtake(w, before->prev))
		before = before->prev;
	list_push_back(before, &w->link);
}

void shares_promote(struct shares *s, struct share_wait *w)
{
	const struct share *h = share_get(s, w->party);
	struct list *before = w->link.next;

	assert(!list_empty(&w->link));
	w->promoted = true;
	list_remove(&w->link);
	while (before->prev != &h->waiting && share_overtake(w, before->prev))
		before = before->prev;
	list_push_back(before, &w->link);
}

bool shares_party_has_room(struct shares *s, uint64_t party, size_t len)
{
	const struct share *h = map_get(&s->by_party, party);

	return !s->party_max || !h || h->bytes + len <= s->party_max(s, party);
}

static bool share_fits(struct shares *s, const struct share *h,
		       const struct share_wait *w)
{
	if (!s->bytes)
		return true;
	return s->bytes + w->len + w->leaves <= s->max &&
	       (!h->bytes || (h->bytes + w->len <= s->max - s->bytes &&
			      shares_party_has_room(s, h->party, w->len)));
}

bool shares_begin(struct shares *s, struct share_wait *w, uint64_t party,
		  size_t len)
{
	struct share *h = share_get(s, party);

	w->party = party;
	w->len = len;
	if (!list_empty(&h->waiting) || !share_fits(s, h, w)) {
		shares_wait(s, w, party, len);
		return false;
	}
	h->bytes += len;
	s->bytes += len;
	return true;
}

void shares_cancel(struct shares *s, struct share_wait *w)
{
	list_remove(&w->link);
	settle(s, share_get(s, w->party));
}

struct share_wait *shares_next(struct shares *s)
{
	struct share_wait *w;
	struct share *h;
	struct list *l;

	for (l = s->backlogged.next; l != &s->backlogged; l = l->next) {
		h = list_entry(l, struct share, link);
		w = list_entry(h->waiting.next, struct share_wait, link);
		if (!share_fits(s, h, w))
			continue;
		list_remove(&w->link);
		h->bytes += w->len;
		s->bytes += w->len;
		list_remove(&h->link);
		if (!list_empty(&h->waiting))
			list_push_back(&s->backlogged, &h->link);
		return w;
	}
	return NULL;
}

void shares_done(struct shares *s, const struct share_wait *w)
{
	struct share *h = share_get(s, w->party);

	h->bytes -= w->len;
	s->bytes -= w->len;
	settle(s, h);
}

struct share_wait *shares_drop(struct shares *s)
{
	struct share_wait *w;
	struct share *h;

	if (list_empty(&s->backlogged))
		return NULL;
	h = list_entry(s->backlogged.next, struct share, link);
	w = list_entry(h->waiting.next, struct share_wait, link);
	list_remove(&w->link);
	settle(s, h);
	return w;
}
