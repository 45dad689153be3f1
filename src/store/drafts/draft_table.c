/*
 * Maintains the in-memory tables of drafts (the bytes of files being written),
 * and answers the queries about drafts that need no disk I/O.
 */

#include "store/drafts/draft_table.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

/* The records of a sequential draft take less than 1/RECORDS_PART of it. */
#define RECORDS_PART 128

/* Bytes of memory for a draft with one branch and its log, including the
 * worker's own state for the draft. */
#define DRAFT_MEMORY 1024

struct draft_log *draft_log_new(struct draft_folder *folder, uint64_t draft,
				uint64_t seq)
{
	struct draft_log *log = mem_alloc(sizeof(*log));

	log->files.folder = folder;
	log->files.draft = draft;
	log->files.seq = seq;
	log->named = log->files;
	list_init(&log->branches);
	list_init(&log->jobs);
	return log;
}

static struct draft_table *drafts_of(const struct draft_log *log)
{
	return log->named.folder->dir->store->drafts;
}

void draft_log_put(struct draft_log *log)
{
	assert(log->users > 0);
	if (--log->users)
		return;
	assert(list_empty(&log->branches));
	drafts_of(log)->memory -= (uint64_t)log->pieces.n * PIECE_MEMORY;
	draft_log_release(&log->files);
	pieces_close(&log->pieces);
	free(log);
}

struct branch *branch_new(struct draft_log *log, uint64_t draft,
			  const struct run *runs, size_t n_runs)
{
	struct branch *b = mem_alloc(sizeof(*b));

	assert(!log->leaving); /* Its files are being removed. */
	b->log = log;
	b->draft = draft;
	b->runs = n_runs ? mem_copy(runs, n_runs * sizeof(*runs)) : NULL;
	b->n_runs = n_runs;
	list_init(&b->link);
	list_push_back(&log->branches, &b->in_log);
	log->users++;
	drafts_of(log)->memory += DRAFT_MEMORY;
	return b;
}

void branch_free(struct branch *b)
{
	drafts_of(b->log)->memory -= DRAFT_MEMORY;
	list_remove(&b->link);
	list_remove(&b->in_log);
	draft_log_put(b->log);
	free(b->ends.at);
	free(b->runs);
	free(b);
}

void branch_apply(struct branch *b, const struct draft_record *r)
{
	struct pieces *all = &b->log->pieces;
	const uint32_t n = r->head.n_pieces;
	uint32_t i;

	if (n && (!b->n_runs || b->runs[b->n_runs - 1].to != all->n)) {
		b->runs = mem_resize(b->runs, b->n_runs + 1, sizeof(*b->runs));
		b->runs[b->n_runs++] = (struct run){ all->n, all->n };
	}
	for (i = 0; i < n; i++) {
		pieces_add(all, &r->pieces[i]);
		b->runs[b->n_runs - 1].to = all->n;
		if (r->pieces[i].flags & PIECE_LAST)
			piece_numbers_add(&b->ends, all->n);
	}
	drafts_of(b->log)->memory += (uint64_t)n * PIECE_MEMORY;
	b->begun = true;
	b->closed = r->head.flags & RECORD_CLOSES;
	if (r->head.flags & RECORD_REQUESTS_SYNC && b->ends.n)
		b->synced_seq = branch_last_seq(b);
}

uint64_t branch_last_seq(const struct branch *b)
{
	return b->first + b->ends.n - 1;
}

struct view branch_view(const struct branch *b, uint64_t edit_seq)
{
	assert(edit_seq - b->first < b->ends.n);
	return (struct view){ b->runs, b->n_runs,
			      b->ends.at[edit_seq - b->first] };
}

uint64_t branch_length(const struct branch *b, uint64_t edit_seq)
{
	assert(edit_seq - b->first < b->ends.n);
	return b->log->pieces.at[b->ends.at[edit_seq - b->first] - 1].length;
}

struct stored_draft *stored_draft_get(struct store *s, uint64_t id)
{
	struct stored_draft *d = map_get(&s->drafts->by_id, id);

	if (d)
		return d;
	d = mem_alloc(sizeof(*d));
	d->id = id;
	list_init(&d->branches);
	list_init(&d->link);
	map_put(&s->drafts->by_id, id, d);
	return d;
}

struct branch *stored_draft_branch_at(struct store *s, uint64_t id,
				      uint64_t edit_seq)
{
	const struct stored_draft *d = map_get(&s->drafts->by_id, id);
	struct branch *b, *found = NULL;
	struct list *l;

	if (!d)
		return NULL;
	for (l = d->branches.next; l != &d->branches; l = l->next) {
		b = list_entry(l, struct branch, link);
		if (edit_seq >= b->first && edit_seq <= branch_last_seq(b) &&
		    (!found || found->log->damaged))
			found = b;
	}
	return found;
}

struct branch *stored_draft_top(const struct stored_draft *d)
{
	struct branch *b, *top = NULL;
	struct list *l;

	if (!d)
		return NULL;
	for (l = d->branches.next; l != &d->branches; l = l->next) {
		b = list_entry(l, struct branch, link);
		if (!top || branch_last_seq(b) > branch_last_seq(top))
			top = b;
	}
	return top;
}

void stored_draft_free(struct store *s, struct stored_draft *d)
{
	struct list *l;

	if (map_get(&s->drafts->by_id, d->id) == d)
		map_remove(&s->drafts->by_id, d->id);
	while ((l = list_pop_front(&d->branches)))
		branch_free(list_entry(l, struct branch, link));
	if (d->pending)
		branch_free(d->pending);
	list_remove(&d->link);
	free(d);
}

static bool is_memory(const struct dir *d)
{
	return d->in_memory || d->tier == TIER_MEMORY;
}

bool dir_takes_drafts(const struct dir *d)
{
	const struct store *s = d->store;
	unsigned i;

	for (i = 0; is_memory(d) && i < s->n_dirs; i++)
		if (!s->dirs[i].draining && (!is_memory(&s->dirs[i]) ||
					     (d->tier == TIER_MEMORY &&
					      s->dirs[i].tier != TIER_MEMORY)))
			return false;
	return !d->draining;
}

/* ---- queries ---- */

static bool get_state(const struct branch *b, uint64_t edit_seq,
		      struct store_draft_state *out)
{
	const bool lost = dir_is_out_of_service(b->log->named.folder->dir);

	*out = (struct store_draft_state){
		.ino = b->ino,
		.bytes = b->log->bytes,
		.edit_seq = edit_seq,
		.length = branch_length(b, edit_seq),
		.synced_seq = b->synced_seq,
		.closed = b->closed,
		.damaged = b->log->damaged || lost,
	};
	return true;
}

bool store_draft_state(struct store *s, uint64_t draft,
		       struct store_draft_state *out)
{
	const struct stored_draft *d = map_get(&s->drafts->by_id, draft);
	const struct branch *top = stored_draft_top(d), *b;
	const struct list *l;

	if (!top)
		return false;
	get_state(top, branch_last_seq(top), out);
	for (l = d->branches.next; l != &d->branches; l = l->next) {
		b = list_entry(l, struct branch, link);
		out->bytes += b == top ? 0 : b->log->bytes;
		if (b->synced_seq > out->synced_seq)
			out->synced_seq = b->synced_seq;
	}
	return true;
}

bool store_draft_state_at(struct store *s, uint64_t draft, uint64_t edit_seq,
			  struct store_draft_state *out)
{
	const struct branch *b = stored_draft_branch_at(s, draft, edit_seq);

	return b && get_state(b, edit_seq, out);
}

bool store_draft_is_contiguous(struct store *s, uint64_t draft,
			       uint64_t edit_seq)
{
	const struct branch *b = stored_draft_branch_at(s, draft, edit_seq);
	struct view view;
	bool in_data_file;

	if (!b || b->log->damaged ||
	    b->log->branches.next != b->log->branches.prev)
		return false;
	view = branch_view(b, edit_seq);
	return pieces_are_contiguous(&b->log->pieces, &view, &in_data_file,
				     NULL);
}

/* Returns the branch that has the edit following `edit_seq`, or NULL. */
static const struct branch *branch_after(const struct stored_draft *d,
					 uint64_t edit_seq)
{
	const struct branch *b;
	const struct list *l;

	for (l = d->branches.next; l != &d->branches; l = l->next) {
		b = list_entry(l, struct branch, link);
		if (edit_seq >= b->first && edit_seq < branch_last_seq(b))
			return b;
	}
	return NULL;
}

ssize_t store_draft_edits(struct store *s, uint64_t draft, uint64_t after,
			  struct store_edit *out, size_t most)
{
	const struct stored_draft *d = map_get(&s->drafts->by_id, draft);
	const struct branch *top = stored_draft_top(d);
	const struct branch *b = top ? branch_after(d, after) : NULL;
	const struct piece *first, *last;
	size_t n;

	if (!b)
		return top && after == branch_last_seq(top) ? 0 : -ENODATA;
	for (n = 0; n < most && after + n < branch_last_seq(b); n++) {
		last = b->log->pieces.at + b->ends.at[after + n + 1 - b->first];
		for (first = --last; first > b->log->pieces.at &&
				     !(first->flags & PIECE_FIRST);)
			first--;
		out[n] = (struct store_edit){
			.kind = first->kind,
			.offset = first->offset,
		};
		if (first->kind != STORE_RESIZE)
			out[n].len = last->offset + last->len - first->offset;
	}
	return (ssize_t)n;
}

size_t store_list_drafts(struct store *s, uint64_t **drafts)
{
	const struct map *all = &s->drafts->by_id;
	const struct map_slot *slot;
	size_t at = 0, n = 0;

	*drafts = mem_array(all->used + 1, sizeof(**drafts));
	while ((slot = map_next(all, &at)))
		if (stored_draft_top(slot->value))
			(*drafts)[n++] = slot->key;
	return n;
}

/* Returns the bytes available to drafts if all cached files were evicted. */
static uint64_t free_bytes_locked(const struct dir *d)
{
	const uint64_t own = d->disk_bytes && d->disk_bytes < d->capacity
				     ? d->disk_bytes
				     : d->capacity;
	const uint64_t overdraft = free_space_overdraft_locked(d);
	const uint64_t size = own > overdraft ? own : overdraft;
	const uint64_t taken = dir_used_locked(d) - d->entry_bytes + DIR_SLACK;
	const uint64_t left = size > taken ? size - taken : 0;

	return left - left / RECORDS_PART;
}

void store_draft_totals(struct store *s, struct store_draft_totals *out)
{
	const struct draft_table *all = s->drafts;
	uint64_t capacity = 0, percent;
	const struct dir *d;

	*out = (struct store_draft_totals){ .drafts = all->by_id.used };
	mutex_lock(&s->mutex);
	for (d = s->dirs; d < s->dirs + s->n_dirs; d++) {
		out->bytes += d->draft_bytes;
		if (!dir_takes_drafts(d) || d->service == OUT_OF_SERVICE)
			continue;
		capacity += d->capacity;
		out->free += free_bytes_locked(d);
	}
	out->pinned =
		out->free < s->totals.pinned ? out->free : s->totals.pinned;
	out->free -= out->pinned;
	capacity -= capacity < s->totals.pinned ? capacity : s->totals.pinned;
	mutex_unlock(&s->mutex);
	if (all->memory < all->max_memory)
		out->free_drafts = (all->max_memory - all->memory) /
				   (DRAFT_MEMORY + PIECE_MEMORY);
	percent = out->bytes / (capacity / 100 + 1);
	if (percent < all->memory * 100 / all->max_memory)
		percent = all->memory * 100 / all->max_memory;
	out->percent = percent < 100 ? (unsigned)percent : 100;
}
