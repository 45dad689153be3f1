/*
 * Tests incremental block reports: despite lost reports and overflows, a master
 * ends up with the worker's true list of cached files.
 */

#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "worker/heartbeat/block_report.h"

#define FILES 50000 /* a full list takes three reports */

static struct {
	struct block_report news;
	enum store_change there[FILES + 1]; /* by file id, from 1 */
	enum store_change heard[FILES + 1];
	unsigned fulls;
} f;

void __wrap_store_list_files(struct store *s,
			     void (*fn)(void *owner, uint64_t file,
					enum store_change change),
			     void *owner);

void __wrap_store_list_files(struct store *,
			     void (*fn)(void *owner, uint64_t file,
					enum store_change change),
			     void *owner)
{
	uint64_t i;

	for (i = 1; i <= FILES; i++)
		if (f.there[i] != STORE_REMOVED)
			fn(owner, i, f.there[i]);
}

static void change(uint64_t file, enum store_change what)
{
	f.there[file] = what;
	block_report_add(&f.news, file, what);
}

static void hear(const schema_u64_array *files, enum store_change what)
{
	size_t i;

	for (i = 0; i < files->n; i++)
		f.heard[files->at[i]] = what;
}

/* Sends one report.  With `lost` the master does not receive it.  Without
 * `answered` the worker gets no reply. */
static void tell(bool lost, bool answered)
{
	struct holds_request req = { 0 };
	uint64_t *ids, i;

	block_report_build_full_list(&f.news, NULL);
	ids = block_report_next(&f.news, &req);
	assert_int_equal(req.number, f.news.last + 1);
	if (!lost) {
		f.fulls += req.full;
		for (i = 1; req.full && i <= FILES; i++)
			f.heard[i] = STORE_REMOVED;
		hear(&req.added, STORE_ADDED);
		hear(&req.complete, STORE_COMPLETE);
		hear(&req.removed, STORE_REMOVED);
	}
	free(ids);
	block_report_answered(&f.news, answered);
}

static void tell_the_rest(unsigned reports)
{
	while (block_report_count(&f.news)) {
		assert_true(reports-- > 0);
		tell(false, true);
	}
	assert_memory_equal(f.heard, f.there, sizeof(f.there));
}

static int setup(void **)
{
	uint64_t i;

	memset(&f, 0, sizeof(f));
	for (i = 1; i <= FILES; i++)
		f.there[i] = i % 3 ? STORE_COMPLETE : STORE_ADDED;
	block_report_init(&f.news);
	return 0;
}

static int teardown(void **)
{
	block_report_close(&f.news);
	return 0;
}

static void changes_during_a_full_list_follow_it(void **)
{
	tell(false, true);
	change(1, STORE_REMOVED);
	change(FILES, STORE_REMOVED);
	change(FILES - 1, STORE_REMOVED);
	change(FILES - 1, STORE_ADDED);
	tell_the_rest(3);
	assert_int_equal(f.fulls, 1);
	change(1, STORE_COMPLETE);
	tell_the_rest(1);
}

static void a_lost_report_is_sent_again(void **)
{
	tell(true, false);
	tell(false, false);
	tell(false, true);
	assert_int_equal(f.fulls, 2);
	change(5, STORE_REMOVED);
	tell(true, false);
	tell(false, false);
	tell_the_rest(3);
	change(6, STORE_REMOVED);
	tell(true, false);
	tell_the_rest(1);
	assert_int_equal(f.fulls, 2);
}

static void too_many_changes_cause_a_full_list(void **)
{
	uint64_t i;

	tell(false, true);
	for (i = 0; i <= 1000000; i++)
		block_report_add(&f.news, FILES + 1 + i, STORE_REMOVED);
	assert_int_equal(block_report_count(&f.news), 0);
	tell(false, true);
	assert_int_equal(f.fulls, 2);
	tell_the_rest(2);
}

TEST_MAIN(TEST_WITH(changes_during_a_full_list_follow_it),
	  TEST_WITH(a_lost_report_is_sent_again),
	  TEST_WITH(too_many_changes_cause_a_full_list))
