#include "worker/heartbeat/block_report.h"

#include <stdlib.h>

#include "base/mem.h"

#define MAX_IDS     20000   /* of a report */
#define CHANGES_MAX 1000000 /* more are as much as all */

/* What is to be reported of a file: the last change of it, and whether a report
 * with that is on its way. */
enum { IS_REPORTED = 1, CHANGE_SHIFT = 1 };

static void *value_of(enum store_change what, unsigned flags)
{
	return (void *)(uintptr_t)(((unsigned)what + 1) << CHANGE_SHIFT |
				   flags);
}

static enum store_change change_of(const void *value)
{
	return (enum store_change)(((uintptr_t)value >> CHANGE_SHIFT) - 1);
}

void news_init(struct news *n)
{
	*n = (struct news){ .all_due = true };
	map_init(&n->changes);
}

static void forget_list(struct news *n)
{
	free(n->list);
	n->list = NULL;
	n->n_list = n->room = n->n_told = n->n_telling = 0;
}

static void forget_changes(struct news *n)
{
	map_close(&n->changes); /* it was large, perhaps */
	map_init(&n->changes);
}

void news_close(struct news *n)
{
	forget_list(n);
	forget_changes(n);
	free(n->reported);
}

static void begin_anew(struct news *n)
{
	forget_list(n);
	forget_changes(n);
	n->all_due = true;
	n->full = false; /* until all is listed */
}

void news_add(struct news *n, uint64_t file, enum store_change what)
{
	if (n->all_due || what == STORE_DAMAGED) /* no news for a master */
		return;
	map_put(&n->changes, file, value_of(what, 0));
	if (n->changes.used > CHANGES_MAX)
		begin_anew(n);
}

static void on_file(void *owner, uint64_t file, enum store_change what)
{
	struct news *n = owner;

	if (n->n_list == n->room) {
		n->room = n->room ? 2 * n->room : 64;
		n->list = mem_resize(n->list, n->room, sizeof(*n->list));
	}
	n->list[n->n_list++] =
		(struct held_file){ file, what == STORE_COMPLETE };
}

void news_list_all(struct news *n, struct store *s)
{
	if (!n->all_due)
		return;
	n->all_due = false;
	n->full = true;
	store_list_files(s, on_file, n);
}

bool news_lists(const struct news *n)
{
	return n->list != NULL;
}

size_t news_count(const struct news *n)
{
	return n->n_list - n->n_told + n->changes.used;
}

static void report_list(struct news *n, struct holds_request *req,
			uint64_t *added, uint64_t *complete)
{
	const struct held_file *f = &n->list[n->n_told];

	for (; n->n_telling < MAX_IDS && n->n_told + n->n_telling < n->n_list;
	     n->n_telling++, f++)
		if (f->complete)
			complete[req->complete.n++] = f->file;
		else
			added[req->added.n++] = f->file;
}

static void report_changes(struct news *n, struct holds_request *req,
			   uint64_t *added, uint64_t *complete,
			   uint64_t *removed)
{
	struct map_slot *slot;
	size_t at = 0;

	if (!n->reported)
		n->reported = mem_array(MAX_IDS, sizeof(*n->reported));
	while (n->n_reported < MAX_IDS && (slot = map_next(&n->changes, &at))) {
		switch (change_of(slot->value)) {
		case STORE_ADDED:
			added[req->added.n++] = slot->key;
			break;
		case STORE_COMPLETE:
			complete[req->complete.n++] = slot->key;
			break;
		case STORE_REMOVED:
			removed[req->removed.n++] = slot->key;
			break;
		case STORE_DAMAGED:
			break;
		}
		slot->value = value_of(change_of(slot->value), IS_REPORTED);
		n->reported[n->n_reported++] = slot->key;
	}
}

uint64_t *news_report(struct news *n, struct holds_request *req)
{
	uint64_t *added, *complete, *removed;

	req->number = n->last + 1;
	req->full = n->full;
	if (!news_count(n))
		return NULL;
	added = mem_array((size_t)3 * MAX_IDS, sizeof(*added));
	complete = added + MAX_IDS;
	removed = complete + MAX_IDS;
	req->added.at = added;
	req->complete.at = complete;
	req->removed.at = removed;
	if (n->list)
		report_list(n, req, added, complete);
	else
		report_changes(n, req, added, complete, removed);
	return added;
}

/* What has changed since it was reported is news all the same. */
static void changes_answered(struct news *n, bool taken)
{
	void *value;
	uint64_t id;

	while (n->n_reported) {
		id = n->reported[--n->n_reported];
		value = map_get(&n->changes, id);
		if (!((uintptr_t)value & IS_REPORTED))
			continue;
		if (taken)
			map_remove(&n->changes, id);
		else
			map_put(&n->changes, id, value_of(change_of(value), 0));
	}
	if (n->changes.used)
		return;
	forget_changes(n);
	free(n->reported);
	n->reported = NULL;
}

void news_answered(struct news *n, bool taken)
{
	if (taken) {
		n->last++;
		n->full = false;
		n->n_told += n->n_telling;
	}
	n->n_telling = 0;
	if (n->n_told == n->n_list)
		forget_list(n);
	changes_answered(n, taken);
}

void news_go_on(struct news *n, uint64_t heard)
{
	if (!heard || (heard != n->last && heard != n->last + 1))
		begin_anew(n);
	n->last = heard;
}
