/* Implements listing_attrs.h. */
#include "fuse/metadata/listing_attrs.h"

#include <assert.h>
#include <string.h>

#include "runtime/system/proc.h"

enum {
	CREDIT_PER_LOOKUP = 64,
	CREDIT_MAX = 1 << 17, /* fts(3) lists 100,000 entries at a time */
};

/* du lists a large directory before its first lookup could earn any credit. */
enum listing_reader listing_reader_of(pid_t thread)
{
	char name[PROC_NAME_SIZE];

	return proc_name(thread, name) && strcmp(name, "du") == 0
		       ? READER_EXAMINES_ALL
		       : READER_ORDINARY;
}

static size_t listing_credit(const struct listing_attrs *l, uint64_t now_ms)
{
	return now_ms - l->credit_ms < l->ttl_ms ? l->credit : 0;
}

size_t listing_attrs_allowed(const struct listing_attrs *l,
			     enum listing_reader reader, uint64_t now_ms)
{
	return reader == READER_EXAMINES_ALL && l->ttl_ms
		       ? SIZE_MAX
		       : listing_credit(l, now_ms);
}

void listing_attrs_note_answer(struct listing_attrs *l, uint64_t dir, size_t n,
			       size_t allowed, uint64_t now_ms)
{
	struct listing_bare *b = &l->bare[dir % LISTING_ATTRS_DIRS];
	const size_t paid = n < allowed ? n : allowed;

	if (paid && allowed != SIZE_MAX) {
		assert(paid <= l->credit);
		l->credit -= paid;
		l->credit_ms = now_ms;
	}
	if (paid == n)
		return;
	if (b->dir != dir || now_ms - b->at_ms >= l->ttl_ms)
		*b = (struct listing_bare){ .dir = dir };
	b->entries += n - paid;
	b->at_ms = now_ms;
}

void listing_attrs_note_lookup(struct listing_attrs *l, uint64_t dir,
			       uint64_t now_ms)
{
	struct listing_bare *b = &l->bare[dir % LISTING_ATTRS_DIRS];

	if (b->dir != dir || !b->entries || now_ms - b->at_ms >= l->ttl_ms)
		return;
	b->entries--;
	l->credit = listing_credit(l, now_ms) + CREDIT_PER_LOOKUP;
	if (l->credit > CREDIT_MAX)
		l->credit = CREDIT_MAX;
	l->credit_ms = b->at_ms = now_ms;
}
