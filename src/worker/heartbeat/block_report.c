/* Implements block_report.h: the queue of cache changes for one master. */

#include "worker/heartbeat/block_report.h"

#include <stdlib.h>

#include "base/mem.h"

#define MAX_IDS     20000   /* per report */
#define CHANGES_MAX 1000000 /* Beyond this, a full list is sent instead. */

/* A value in `changes` encodes the file's last change, and whether a report of
 * it is in flight. */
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

void block_report_init(struct block_report *n)
{
	*n = (struct block_report){ .full_list_due = true };
	map_init(&n->changes);
}

static void forget_list(struct block_report *n)
{
	free(n->list);
	n->list = NULL;
	n->n_list = n->capacity = n->n_acked = n->n_in_flight = 0;
}

static void forget_changes(struct block_report *n)
{
	map_close(&n->changes); /* releases the memory of a large table */
	map_init(&n->changes);
}

void block_report_close(struct block_report *n)
{
	forget_list(n);
	forget_changes(n);
	free(n->reported);
}

static void restart_with_full_list(struct block_report *n)
{
	forget_list(n);
	forget_changes(n);
	n->full_list_due = true;
	n->full = false; /* until the list is built */
}

void block_report_add(struct block_report *n, uint64_t file,
		      enum store_change what)
{
	/* Masters are not informed of damage. */
	if (n->full_list_due || what == STORE_DAMAGED)
		return;
	map_put(&n->changes, file, value_of(what, 0));
	if (n->changes.used > CHANGES_MAX)
		restart_with_full_list(n);
}

static void on_file(void *owner, uint64_t file, enum store_change what)
{
	struct block_report *n = owner;

	if (n->n_list == n->capacity) {
		n->capacity = n->capacity ? 2 * n->capacity : 64;
		n->list = mem_resize(n->list, n->capacity, sizeof(*n->list));
	}
	n->list[n->n_list++] =
		(struct held_file){ file, what == STORE_COMPLETE };
}

void block_report_build_full_list(struct block_report *n, struct store *s)
{
	if (!n->full_list_due)
		return;
	n->full_list_due = false;
	n->full = true;
	store_list_files(s, on_file, n);
}

bool block_report_has_full_list(const struct block_report *n)
{
	return n->list != NULL;
}

size_t block_report_count(const struct block_report *n)
{
	return n->n_list - n->n_acked + n->changes.used;
}

static void report_list(struct block_report *n, struct holds_request *req,
			uint64_t *added, uint64_t *complete)
{
	const struct held_file *f = &n->list[n->n_acked];

	for (; n->n_in_flight < MAX_IDS &&
	       n->n_acked + n->n_in_flight < n->n_list;
	     n->n_in_flight++, f++)
		if (f->complete)
			complete[req->complete.n++] = f->file;
		else
			added[req->added.n++] = f->file;
}

static void report_changes(struct block_report *n, struct holds_request *req,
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

uint64_t *block_report_next(struct block_report *n, struct holds_request *req)
{
	uint64_t *added, *complete, *removed;

	req->number = n->last + 1;
	req->full = n->full;
	if (!block_report_count(n))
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

/* A file that has changed again since the report stays queued. */
static void changes_answered(struct block_report *n, bool taken)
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

void block_report_answered(struct block_report *n, bool taken)
{
	if (taken) {
		n->last++;
		n->full = false;
		n->n_acked += n->n_in_flight;
	}
	n->n_in_flight = 0;
	if (n->n_acked == n->n_list)
		forget_list(n);
	changes_answered(n, taken);
}

void block_report_resume(struct block_report *n, uint64_t heard)
{
	if (!heard || (heard != n->last && heard != n->last + 1))
		restart_with_full_list(n);
	n->last = heard;
}
