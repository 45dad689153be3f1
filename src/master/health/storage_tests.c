/*
 * Implements storage_tests.h.
 *
 * A listing cannot be cancelled, so it may outlast the result of its batch.
 */
#include "master/health/storage_tests.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"

/* Listings in flight for one mount.  On a file system that hangs, each of them
 * occupies a thread. */
#define LISTINGS_MAX 3

struct storage_tests {
	struct master *m;
	struct list batches;
	struct map listings; /* their number in place of a pointer, by mount */
};

struct test_batch {
	struct list link;
	struct storage_tests *all;
	storage_tests_fn done; /* NULL once it has been called */
	void *owner;
	struct timer end;
	struct err err;
	size_t listings, n;
	uint32_t uses[];
};

struct test_listing {
	struct storage_req req;
	struct storage *storage;
	struct test_batch *batch;
	uint32_t mount;
	size_t index;
};

static void batch_free_if_over(struct test_batch *b)
{
	if (b->done || b->listings)
		return;
	list_remove(&b->link);
	free(b);
}

static void batch_on_end(struct timer *t)
{
	struct test_batch *b = container_of(t, struct test_batch, end);

	for (size_t i = 0; i < b->n && !b->err.code; i++)
		if (b->uses[i] == STORAGE_USE_UNKNOWN)
			err_set(&b->err, -ETIMEDOUT,
				"the storage does not respond");
	b->done(b->owner, (schema_u32_array){ b->uses, b->n }, b->err.msg);
	b->done = NULL;
	batch_free_if_over(b);
}

static void batch_end_in(struct test_batch *b, uint64_t ms)
{
	loop_timer_stop(&b->end);
	loop_timer_start(b->all->m->o.loop, &b->end, ms, batch_on_end);
}

static void batch_note_failure(struct test_batch *b, size_t index,
			       enum storage_use use, const struct err *err)
{
	b->uses[index] = use;
	if (!b->err.code)
		b->err = *err;
}

static void batch_on_listed(struct storage_req *req)
{
	struct test_listing *l = container_of(req, struct test_listing, req);
	struct test_batch *b = l->batch;
	struct term *t = b->all->m->term;
	const uintptr_t n = (uintptr_t)map_remove(&b->all->listings, l->mount);

	assert(n && b->listings);
	if (n > 1)
		map_put(&b->all->listings, l->mount, (void *)(n - 1));
	if (req->code)
		batch_note_failure(b, l->index,
				   storage_throttling_ms(l->storage)
					   ? STORAGE_USE_UNKNOWN
					   : STORAGE_USE_FAILS,
				   &req->err);
	else
		b->uses[l->index] = req->page.n || req->more
					    ? STORAGE_USE_HAS_NAMES
					    : STORAGE_USE_EMPTY;
	/* An idle storage that always fails too late would stay unknown, and so
	 * prevent every handover. */
	if (req->code && !b->done && t &&
	    map_get(&t->mounts.by_id, l->mount) == l->storage)
		outage_note(&t->loader, l->mount, req);
	storage_req_close(req);
	free(l);
	if (!--b->listings && b->done)
		batch_end_in(b, 0);
	batch_free_if_over(b);
}

static void batch_list(struct test_batch *b, struct mounts *mounts,
		       size_t index, uint32_t mount)
{
	struct test_listing *l;
	struct storage *storage;
	struct err err = { 0 };
	uintptr_t n;

	if (mounts_storage(mounts, journal_namespace(b->all->m->journal), mount,
			   &storage, &err)) {
		batch_note_failure(b, index, STORAGE_USE_FAILS, &err);
		return;
	}
	n = (uintptr_t)map_get(&b->all->listings, mount);
	if (n == LISTINGS_MAX)
		return;
	map_put(&b->all->listings, mount, (void *)(n + 1));
	l = mem_alloc(sizeof(*l));
	l->storage = storage;
	l->batch = b;
	l->mount = mount;
	l->index = index;
	b->listings++;
	storage_list(storage, &l->req, "", 1, batch_on_listed);
}

void storage_tests_run(struct storage_tests *all, schema_u32_array mounts,
		       storage_tests_fn done, void *owner)
{
	struct test_batch *b =
		mem_alloc(sizeof(*b) + mounts.n * sizeof(*b->uses));
	struct master *m = all->m;
	struct mounts own;

	b->all = all;
	b->done = done;
	b->owner = owner;
	b->n = mounts.n;
	list_init(&b->end.link);
	list_push_back(&all->batches, &b->link);
	mounts_init(&own, &m->o.storage, m->identity.key);
	own.credential = m->identity.credential;
	for (size_t i = 0; i < mounts.n; i++)
		batch_list(b, m->term ? &m->term->mounts : &own, i,
			   mounts.at[i]);
	mounts_end(&own);
	batch_end_in(b, b->listings ? STORAGE_TEST_MS : 0);
}

struct storage_tests *storage_tests_new(struct master *m)
{
	struct storage_tests *all = mem_alloc(sizeof(*all));

	all->m = m;
	list_init(&all->batches);
	map_init(&all->listings);
	return all;
}

bool storage_tests_stop(struct storage_tests *all)
{
	for (struct list *l = all->batches.next; l != &all->batches;
	     l = l->next) {
		struct test_batch *b = list_entry(l, struct test_batch, link);

		if (b->done)
			batch_end_in(b, 0);
	}
	return list_empty(&all->batches);
}

void storage_tests_free(struct storage_tests *all)
{
	assert(list_empty(&all->batches));
	map_close(&all->listings);
	free(all);
}
