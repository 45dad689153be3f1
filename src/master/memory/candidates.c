/* Approximates a least-recently-used order of directories (candidates.h). */

#include "master/memory/candidates.h"

#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/changes/forget_ids.h"

enum { WINDOW = 4096 };

struct candidate {
	uint64_t dir;
	uint32_t used;        /* as last_use_second() */
	uint64_t complete_ms; /* decides among equals */
};

struct recalled {
	struct list link;
	uint64_t dir, at_ms;
	uint32_t entries, returns;
};

static struct namespace *tree(const struct candidates *c)
{
	return journal_namespace(c->needed->loader->o.journal);
}

static uint64_t now_ms(const struct candidates *c)
{
	return loop_now_ms(c->needed->loader->o.loop);
}

void candidates_init(struct candidates *c, const struct needed *needed)
{
	*c = (struct candidates){ .needed = needed, .from_start = true };
	c->window = mem_array(WINDOW, sizeof(*c->window));
	list_init(&c->recalled);
}

void candidates_close(struct candidates *c)
{
	struct list *link;

	while ((link = list_pop_front(&c->recalled)))
		free(list_entry(link, struct recalled, link));
	free(c->window);
}

void candidates_add_recalled(struct candidates *c, uint64_t dir)
{
	struct recalled *r = mem_alloc(sizeof(*r));

	r->dir = dir;
	r->returns = c->returns + 1;
	r->at_ms = now_ms(c);
	r->entries = namespace_count_children(tree(c), dir);
	c->recalled_entries += r->entries;
	list_push_back(&c->recalled, &r->link);
}

/* The recall counts as a use, whose time is known to the second. */
static bool take_recalled(struct candidates *c, uint64_t *dir)
{
	struct recalled *r;

	if (list_empty(&c->recalled))
		return false;
	r = list_entry(c->recalled.next, struct recalled, link);
	if (now_ms(c) - r->at_ms <= NEEDED_IDLE_MS + 1000 &&
	    needed_is_busy(c->needed, r->dir))
		return false;
	*dir = r->dir;
	c->returns = r->returns;
	c->recalled_entries -= r->entries;
	list_pop_front(&c->recalled);
	free(r);
	return true;
}

static int compare_oldest_first(const void *a, const void *b)
{
	const struct candidate *x = a, *y = b;

	if (x->used != y->used)
		return x->used < y->used ? -1 : 1;
	if (x->complete_ms != y->complete_ms)
		return x->complete_ms < y->complete_ms ? -1 : 1;
	return ((uint32_t)x->dir > (uint32_t)y->dir) -
	       ((uint32_t)x->dir < (uint32_t)y->dir);
}

/* Returns true when the window is full, or the scan is at its end. */
static bool fill_window(struct candidates *c, uint32_t *budget)
{
	struct inode_view v;

	while (*budget && c->n < WINDOW) {
		const uint64_t dir =
			namespace_scan_directories(tree(c), &c->place, budget);

		if (!c->place)
			return true;
		if (dir && !needed_is_busy(c->needed, dir) &&
		    !namespace_get(tree(c), dir, &v))
			c->window[c->n++] = (struct candidate){
				.dir = dir,
				.used = last_use_second(&c->needed->loader->use,
							dir),
				.complete_ms = v.complete_ms,
			};
	}
	return c->n == WINDOW;
}

static void sort_window(struct candidates *c)
{
	qsort(c->window, c->n, sizeof(*c->window), compare_oldest_first);
	if (c->place || !c->from_start)
		c->n = (c->n + 1) / 2;
	c->sorted = true;
}

enum candidate_result candidates_next(struct candidates *c,
				      uint64_t recalled_max, uint32_t *budget,
				      uint64_t *dir)
{
	if (take_recalled(c, dir))
		return CANDIDATE_FOUND;
	c->returns = 0;
	if (c->recalled_entries >= recalled_max)
		return CANDIDATE_NONE;
	if (!c->sorted && !fill_window(c, budget))
		return CANDIDATE_SEARCHING;
	if (!c->sorted)
		sort_window(c);
	while (c->taken < c->n) {
		const struct candidate *next = &c->window[c->taken++];

		/* It may have been used since the window was sorted. */
		if (last_use_second(&c->needed->loader->use, next->dir) ==
		    next->used) {
			*dir = next->dir;
			return CANDIDATE_FOUND;
		}
	}
	c->sorted = false;
	c->n = c->taken = 0;
	c->from_start = !c->place;
	return c->place ? CANDIDATE_SEARCHING : CANDIDATE_NONE;
}
