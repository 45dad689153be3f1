/*
 * Finds the edits that make up a byte range of a file being written (pieces.h).
 *
 * Each region of the file has a list of the pieces (edited ranges) that touch
 * it.  A lookup walks that list backwards, starting at the last piece of the
 * requested edit, until the range is covered.  So an edit costs one list entry,
 * and keeping the content as of earlier edits readable costs nothing.
 */

#include "store/drafts/pieces.h"

#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/mem.h"

/* The first pieces are not indexed by region, so small files need no map. */
#define UNINDEXED_PIECES 16
/* A hole that spans more regions than this is not indexed by region either. */
#define WIDE_REGIONS 8
/* pieces_hole_end() probes this many regions before it scans the whole map. */
#define PROBED_REGIONS 4096

void piece_numbers_add(struct piece_numbers *list, uint32_t number)
{
	if (list->n == list->allocated) {
		list->allocated += list->allocated / 2 + 4;
		list->at = mem_resize(list->at, list->allocated,
				      sizeof(*list->at));
	}
	list->at[list->n++] = number;
}

void pieces_add(struct pieces *p, const struct piece *piece)
{
	const uint64_t last = (piece->offset + piece->len - 1) / REGION;
	uint64_t region = piece->offset / REGION;
	const uint32_t number = p->n;
	struct piece_numbers *list;

	if (p->n == p->allocated) {
		p->allocated += p->allocated / 2 + 2;
		p->at = mem_resize(p->at, p->allocated, sizeof(*p->at));
	}
	p->at[p->n++] = *piece;
	if (!piece->len)
		return;
	if (number < UNINDEXED_PIECES || last - region >= WIDE_REGIONS) {
		piece_numbers_add(&p->wide, number);
		return;
	}
	for (; region <= last; region++) {
		list = map_get(&p->regions, region);
		if (!list) {
			list = mem_alloc(sizeof(*list));
			map_put(&p->regions, region, list);
		}
		piece_numbers_add(list, number);
	}
}

void pieces_close(struct pieces *p)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&p->regions, &at))) {
		free(((struct piece_numbers *)slot->value)->at);
		free(slot->value);
	}
	map_close(&p->regions);
	free(p->wide.at);
	free(p->at);
}

/* ---- finding a range ---- */

/* The byte ranges that no piece has covered yet, in ascending order. */
struct gaps {
	struct gap {
		uint64_t from, to;
	} *at;
	size_t n, allocated;
};

/* Removes a range from the gaps.  Returns whether it overlapped any gap. */
static bool gaps_cover(struct gaps *g, uint64_t from, uint64_t to)
{
	size_t first = 0, last = g->n, middle, n = 0;
	struct gap rest[2];

	while (first < last) {
		middle = (first + last) / 2;
		if (g->at[middle].to <= from)
			first = middle + 1;
		else
			last = middle;
	}
	while (last < g->n && g->at[last].from < to)
		last++;
	if (first == last)
		return false;
	if (g->at[first].from < from)
		rest[n++] = (struct gap){ g->at[first].from, from };
	if (g->at[last - 1].to > to)
		rest[n++] = (struct gap){ to, g->at[last - 1].to };
	if (g->n == g->allocated) {
		g->allocated *= 2;
		g->at = mem_resize(g->at, g->allocated, sizeof(*g->at));
	}
	memmove(g->at + first + n, g->at + last,
		(g->n - last) * sizeof(*g->at));
	memcpy(g->at + first, rest, n * sizeof(*rest));
	g->n = g->n + n - (last - first);
	return true;
}

/* Returns how many numbers in the list are below `end`. */
static uint32_t count_before(const struct piece_numbers *list, uint32_t end)
{
	uint32_t low = 0, high = list ? list->n : 0, middle;

	while (low < high) {
		middle = low + (high - low) / 2;
		if (list->at[middle] < end)
			low = middle + 1;
		else
			high = middle;
	}
	return low;
}

/* A hole is clipped to `range`, because it may extend into other regions. */
static void layers_add(struct layers *out, const struct piece *piece,
		       struct gap range)
{
	struct piece *layer;

	if (out->n == out->allocated) {
		out->allocated = out->allocated * 2 + 8;
		out->at = mem_resize(out->at, out->allocated, sizeof(*out->at));
	}
	layer = &out->at[out->n++];
	*layer = *piece;
	if (piece->kind == STORE_WRITE) {
		if (piece->offset / REGION < range.from / REGION)
			layer->flags |= PIECE_CLIPPED;
		return;
	}
	layer->offset = most(piece->offset, range.from);
	layer->len =
		least(piece->offset + piece->len, range.to) - layer->offset;
}

/* Adds the layers of a range that is within one region, newest first. */
static void find_in_region(const struct pieces *p, const struct view *view,
			   struct gap range, struct gaps *gaps,
			   struct layers *out)
{
	const struct piece_numbers *near =
		map_get(&p->regions, range.from / REGION);
	uint32_t n_near = count_before(near, view->end);
	uint32_t n_wide = count_before(&p->wide, view->end);
	size_t run = view->n_runs;
	const struct piece *piece;
	uint32_t number;

	gaps->at[0] = range;
	gaps->n = 1;
	while (gaps->n && (n_near || n_wide)) {
		if (n_near &&
		    (!n_wide || near->at[n_near - 1] > p->wide.at[n_wide - 1]))
			number = near->at[--n_near];
		else
			number = p->wide.at[--n_wide];
		while (run && view->runs[run - 1].from > number)
			run--;
		if (!run || number >= view->runs[run - 1].to)
			continue;
		piece = &p->at[number];
		if (gaps_cover(gaps, piece->offset, piece->offset + piece->len))
			layers_add(out, piece, range);
	}
	out->has_gaps |= gaps->n > 0;
}

void pieces_find(const struct pieces *p, const struct view *view,
		 uint64_t offset, uint64_t len, struct layers *out)
{
	struct gaps gaps = { .at = mem_array(8, sizeof(*gaps.at)),
			     .allocated = 8 };
	struct gap range = { .from = offset + len };
	struct piece swapped;
	size_t i;

	*out = (struct layers){ 0 };
	while (range.from > offset) {
		range.to = range.from;
		range.from = most((range.to - 1) / REGION * REGION, offset);
		find_in_region(p, view, range, &gaps, out);
	}
	free(gaps.at);
	for (i = 0; i < out->n / 2; i++) {
		swapped = out->at[i];
		out->at[i] = out->at[out->n - 1 - i];
		out->at[out->n - 1 - i] = swapped;
	}
}

uint64_t pieces_hole_end(const struct pieces *p, uint64_t offset)
{
	const uint64_t region = offset / REGION;
	const struct map_slot *slot;
	const struct piece *piece;
	uint64_t end = UINT64_MAX;
	size_t i, at = 0;

	for (i = 0; i < least(p->n, UNINDEXED_PIECES); i++) {
		piece = &p->at[i];
		if (piece->kind == STORE_WRITE &&
		    piece->offset + piece->len > offset)
			end = least(end, piece->offset);
	}
	for (i = 0; p->regions.used > PROBED_REGIONS && i < PROBED_REGIONS; i++)
		if (map_get(&p->regions, region + i))
			return most(least(end, (region + i) * REGION), offset);
	while (end > offset && (slot = map_next(&p->regions, &at)))
		if (slot->key >= region)
			end = least(end, slot->key * REGION);
	return most(end, offset);
}

uint64_t pieces_max_bytes(const struct pieces *p)
{
	return p->regions.used * REGION + UNINDEXED_PIECES * STORE_PAGE;
}

bool pieces_are_contiguous(const struct pieces *p, const struct view *view,
			   bool *in_data_file, uint32_t *sums)
{
	const struct piece *piece;
	const struct run *run;
	uint64_t written = 0;
	uint32_t i, sum = 0;

	for (run = view->runs; run < view->runs + view->n_runs; run++) {
		for (i = run->from; i < run->to && i < view->end; i++) {
			piece = &p->at[i];
			if (!piece->len || (piece->kind != STORE_WRITE &&
					    piece->offset >= written))
				continue;
			if (!written)
				*in_data_file =
					piece->flags & PIECE_IN_DATA_FILE;
			if (piece->kind != STORE_WRITE || piece->link ||
			    piece->offset != written || piece->at != written ||
			    *in_data_file !=
				    (bool)(piece->flags & PIECE_IN_DATA_FILE) ||
			    piece->seed != (written % STORE_PAGE ? sum : 0) ||
			    written + piece->len > p->at[view->end - 1].length)
				return false;
			sum = piece->sum;
			if (sums)
				sums[written / STORE_PAGE] = sum;
			written += piece->len;
		}
	}
	return written && written == p->at[view->end - 1].length;
}
