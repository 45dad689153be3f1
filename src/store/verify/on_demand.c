/* Implements on_demand.h. */

#include "store/verify/on_demand.h"

#include <assert.h>
#include <sys/param.h>

#include "store/disk.h"

enum {
	/* Reads must cover one page in this many. */
	COVERAGE = 8,
	/* A header and a footer take up to this many, with their read-ahead. */
	HEADER_PAGES = 24,
	/* A random read counts as this many pages, since each one waits. */
	RANDOM_PAGES = 16,
	RANDOM_REACH_WORDS = 32,
};

static bool on_demand_has_seen(struct entry *e, uint64_t page)
{
	return entry_seen(e)[page / 32] >> page % 32 & 1;
}

uint64_t on_demand_next_page_locked(struct entry *e, uint64_t page)
{
	while (page < entry_pages(e->size) && on_demand_has_seen(e, page))
		page++;
	return page;
}

/* Whether a read has jumped back into an unread part.  A stream does not, and
 * neither does a scan of an archive's headers. */
static bool on_demand_is_random(struct entry *e, uint64_t page)
{
	const uint64_t word = page / 32;
	const uint64_t end =
		MIN(entry_pages(e->size) / 32, word + RANDOM_REACH_WORDS);

	if (e->n_seen <= HEADER_PAGES || !page ||
	    on_demand_has_seen(e, page - 1))
		return false;
	for (uint64_t i = word + 2; i < end; i++)
		if (entry_seen(e)[i])
			return true;
	return false;
}

/* Returns whether the caller must call scrub_kick().  Repeated reads of a few
 * pages suffice once they have cost as much as verifying the file. */
static bool on_demand_queue_locked(struct entry *e)
{
	if (e->check != CHECK_AWAITS_READS ||
	    e->n_seen + e->n_seen_again / COVERAGE <=
		    MAX(entry_pages(e->size) / COVERAGE, HEADER_PAGES))
		return false;
	scrub_want_locked(e);
	return true;
}

void on_demand_note_read(struct entry *e, uint64_t offset, uint64_t len)
{
	const uint64_t end = len ? entry_pages(offset + len) : 0;
	struct store *s = e->dir->store;
	bool is_queued;

	assert(end <= entry_pages(e->size));
	mutex_lock(&s->mutex);
	if (len && on_demand_is_random(e, offset / STORE_PAGE))
		e->n_seen_again += RANDOM_PAGES * COVERAGE;
	for (uint64_t page = offset / STORE_PAGE; page < end; page++) {
		if (on_demand_has_seen(e, page))
			e->n_seen_again++;
		else
			e->n_seen++;
		entry_seen(e)[page / 32] |= UINT32_C(1) << page % 32;
	}
	if (e->n_seen == entry_pages(e->size))
		check_passed_locked(e);
	is_queued = on_demand_queue_locked(e);
	mutex_unlock(&s->mutex);
	if (is_queued)
		scrub_kick(e->dir);
}

bool store_verify_on_demand(struct store *s, uint64_t file)
{
	struct dir *queued_in = NULL;
	struct entry *e;
	bool is_read;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	is_read = e && e->n_seen;
	if (e && !e->verified && e->check == CHECK_UNWANTED) {
		e->check = CHECK_AWAITS_READS;
		if (on_demand_queue_locked(e))
			queued_in = e->dir;
	}
	mutex_unlock(&s->mutex);
	if (queued_in)
		scrub_kick(queued_in);
	return is_read;
}
