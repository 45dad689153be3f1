/*
 * Tests how a worker treats cached versions of files that have been replaced or
 * deleted: they stay while they are in use, and are otherwise evicted first.
 */

#include "serve_fixture.h"

#include <errno.h>

/* Reports, as the master would, that a version no longer exists. */
static void report_stale(uint64_t id)
{
	const struct drop_request req = { .ids = { &id, 1 }, .stale = true };
	struct drop_reply reply;

	assert_int_equal(CALL(drop, &req, &reply), 0);
	f.file_code = -ESTALE;
}

/* Reports, as a mountpoint would, that a program has the file open. */
static void report_in_use(uint64_t id)
{
	const struct release_request req = { .in_use = { &id, 1 } };
	struct release_reply reply;

	assert_int_equal(CALL(release, &req, &reply), 0);
}

static void a_stale_version_stays_while_it_is_in_use(void **)
{
	const struct open_request open = { .id = 1 };
	struct open_reply reply;
	int i;

	put_file(1, 100 * KIB);
	put_file(2, 100 * KIB);
	read_file(1);
	read_file(2);
	report_stale(1);
	report_stale(2);
	assert_int_equal(CALL(open, &open, &reply), -ESTALE); /* too late */
	for (i = 0; i < 40; i++) {
		assert_int_equal(read_file(1), 100 * KIB);
		report_in_use(1);
		run(3000);
	}
	assert_int_equal(in_store(2), 0); /* it was not open */
	assert_int_equal(fake_ufs_numbers(f.ufs)->reads, 2);
	run(60000);
	assert_int_equal(in_store(1), 0);
}

/* Like a dataset mountpoint, the client asks the worker which versions are
 * stale, and then reports those that it still uses. */
static void a_stale_version_stays_for_a_polling_client(void **)
{
	const uint64_t id = 1;
	const struct stale_request call_explain = { 0 },
				   keep = { .in_use = { &id, 1 } };
	struct stale_reply reply;
	int i;

	put_file(id, 100 * KIB);
	read_file(id);
	report_stale(id);
	for (i = 0; i < 40; i++) {
		assert_int_equal(CALL(stale, &call_explain, &reply), 0);
		if (reply.ids.n)
			assert_int_equal(CALL(stale, &keep, &reply), 0);
		assert_int_equal(reply.ids.n, 0);
		run(3000);
	}
	assert_int_equal(read_file(id), 100 * KIB);
	run(60000);
	assert_int_equal(in_store(id), 0);
}

static void a_stale_version_in_use_is_not_evicted(void **)
{
	uint64_t id;

	put_file(1, 10 * MIB);
	read_file(1);
	report_in_use(1);
	report_stale(1);
	f.file_code = 0;
	for (id = 2; id <= 20; id++) {
		put_file(id, 10 * MIB);
		assert_int_equal(read_file(id), 10 * MIB);
	}
	assert_int_equal(in_store(1), 10 * MIB);
	assert_int_equal(in_store(20), 10 * MIB); /* others still fit */
	assert_int_equal(read_file(1), 10 * MIB);
}

/* The cache is full, and its policy evicts no valid file for a plain read. */
static void new_versions_evict_stale_ones_first(void **)
{
	const struct load_request load = { .id = 23 };
	struct load_reply reply;
	uint64_t id;

	restart_with_retain();
	for (id = 1; id <= 7; id++) {
		put_file(id, 10 * MIB);
		read_file(id);
	}
	assert_int_equal(in_store(6), 10 * MIB);
	assert_int_equal(in_store(7), 0);
	report_in_use(6);
	for (id = 3; id <= 6; id++)
		report_stale(id);
	f.file_code = 0;
	for (id = 21; id <= 23; id++)
		put_file(id, 10 * MIB);
	read_file(21);
	read_file(22);
	assert_int_equal(in_store(21), 10 * MIB);
	assert_int_equal(in_store(22), 10 * MIB);
	assert_int_equal(CALL(load, &load, &reply), 0);
	assert_true(reply.complete);
	for (id = 1; id <= 2; id++)
		assert_int_equal(in_store(id), 10 * MIB); /* still valid */
	for (id = 3; id <= 5; id++)
		assert_int_equal(in_store(id), 0);
	assert_int_equal(in_store(6), 10 * MIB); /* still in use */
}

static int try_open(uint64_t id)
{
	const struct open_request open = { .id = id };
	struct open_reply reply;

	return CALL(open, &open, &reply);
}

/* Part of the file is cached, and the storage rejects reads of the rest.  The
 * master does not confirm that the version is stale. */
static void suspect_without_confirmation(uint64_t id)
{
	uint64_t old;

	put_file(id, 20 * MIB);
	assert_int_equal(read_some(id, 0, 10), 10);
	old = f.files[id].content;
	put_file(id, 20 * MIB);
	f.files[id].content = old;
	report_in_use(id);
	assert_int_equal(read_some(id, 15 * MIB, 10), -ESTALE);
	run(10000);
	assert_int_equal(try_open(id), 0);
	assert_int_equal(read_some(id, 0, 10), 10);
}

static void a_version_not_confirmed_stale_can_be_opened(void **)
{
	f.same = true;
	suspect_without_confirmation(1);
	assert_int_equal(f.suspected[1], 1);
	assert_int_equal(read_some(1, 15 * MIB, 10), -ESTALE);
	assert_int_equal(f.suspected[1], 2);
	f.same = false;
	assert_int_equal(read_some(1, 15 * MIB, 10), -ESTALE);
	assert_int_equal(f.suspected[1], 3);
	assert_int_equal(try_open(1), -ESTALE);

	f.suspect_code = -EIO;
	suspect_without_confirmation(2);
	/* An earlier report that the version is stale still applies. */
	report_stale(2);
	assert_int_equal(read_some(2, 15 * MIB, 10), -ESTALE);
	assert_int_equal(try_open(2), -ESTALE);
}

TEST_MAIN(TEST_WITH(a_stale_version_stays_while_it_is_in_use),
	  TEST_WITH(a_stale_version_stays_for_a_polling_client),
	  TEST_WITH(a_stale_version_in_use_is_not_evicted),
	  TEST_WITH(new_versions_evict_stale_ones_first),
	  TEST_WITH(a_version_not_confirmed_stale_can_be_opened))
