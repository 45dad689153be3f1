/*
 * Tests a worker's reads of files that are not at their path in the storage,
 * because they are not persisted yet or are being renamed.
 */

#include "drafts_fixture.h"

#include <errno.h>
#include <string.h>

static ssize_t read_at(unsigned node, uint64_t id, struct err *err)
{
	struct reading r;

	read_begin(&r, node, id, 0, f.files[id].size);
	run(8000);
	read_end(&r);
	if (err)
		*err = r.pending.err;
	return r.code ? r.code : (ssize_t)r.n;
}

static void an_unpersisted_file_is_read_at_every_worker(void **)
{
	const struct load_request load = { .id = 2 };
	struct load_reply loaded;

	write_unpersisted(0, 2, 5 * MIB, true);
	assert_int_equal(open_file(2).length, 5 * MIB);
	assert_int_equal(read_some(2, 0, 10), 10);
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(load), &load, &loaded,
				     sizeof(loaded)),
			 0);
	assert_int_equal(in_store(2), 5 * MIB);
	node_start(1);
	node_start(2);
	write_unpersisted(1, 1, 9 * MIB, false);
	for (unsigned node = 0; node < 3; node++)
		assert_int_equal(read_at(node, 1, NULL), 9 * MIB);
	assert_int_equal(numbers()->reads, 0);
}

static void a_draft_is_copied_for_readers_only_if_it_stays(void **)
{
	write_unpersisted(0, 1, MIB, false);
	write_unpersisted(0, 2, MIB, false);
	f.files[2].rules.write_type = WRITE_MUST_CACHE;
	assert_int_equal(read_file(1) + read_file(2), 2 * MIB);
	assert_int_equal(in_store(1), 0);
	assert_int_equal(in_store(2), MIB);
	run(30000);
	assert_int_equal(read_file(1), MIB);
	assert_int_equal(in_store(1), MIB);
}

static void a_missing_draft_causes_a_new_lookup(void **)
{
	node_start(1);
	write_unpersisted(1, 1, MIB, false);
	write_unpersisted(1, 2, MIB, false);
	open_file(1);
	open_file(2);
	persist(1, 1);
	assert_int_equal(read_at(0, 1, NULL), MIB);
	assert_int_equal(numbers()->reads, 0);
	f.files[2].rules.never = true;
	persist(1, 2);
	assert_int_equal(read_at(0, 2, NULL), MIB);
	assert_int_equal(numbers()->reads, 1);
}

static void readers_retry_while_the_draft_is_unreachable(void **)
{
	struct err err;

	node_start(1);
	write_unpersisted(1, 1, MIB, false);
	node_stop(1);
	f.epoch++;
	assert_int_equal(read_at(0, 1, &err), -ESHUTDOWN);
	assert_non_null(
		strstr(err.msg, "dir/file-1: the file is not persisted yet"));
	node_start(1);
	assert_int_equal(read_at(0, 1, NULL), MIB);

	put_file(2, 10);
	f.files[2].staged = (struct staged){ 2, 1, { second_worker, 1 } };
	assert_int_equal(read_at(0, 2, &err), -EIO);
	assert_non_null(strstr(err.msg, "lost before it was persisted"));
	assert_int_equal(numbers()->reads, 0);
}

/* The worker has cached "old" as the path of file 1.  That path now holds
 * another file, and the bytes of file 1 are at its usual path. */
static void rename_behind_the_worker(void)
{
	put_file(1, MIB);
	fake_ufs_put(f.ufs, "old", MIB);
	f.files[1].path = "old";
	open_file(1);
}

static void a_renamed_file_is_found_at_its_new_path(void **)
{
	rename_behind_the_worker();
	f.files[1].path = NULL;
	assert_int_equal(read_file(1), MIB);
	assert_int_equal(f.suspected[1], 0);
}

static void a_file_that_is_being_moved_is_not_stale(void **)
{
	rename_behind_the_worker();
	f.files[1].changing = true;
	assert_int_equal(read_file(1), -ESHUTDOWN);
	fake_ufs_put(f.ufs, "replaced", MIB);
	f.files[1].next_path = "replaced";
	assert_int_equal(read_file(1), -ESHUTDOWN);
	f.files[1].next_path = "dir/file-1";
	assert_int_equal(read_file(1), MIB);
	assert_int_equal(f.suspected[1], 0);
}

TEST_MAIN(TEST_WITH(an_unpersisted_file_is_read_at_every_worker),
	  TEST_WITH(a_draft_is_copied_for_readers_only_if_it_stays),
	  TEST_WITH(a_missing_draft_causes_a_new_lookup),
	  TEST_WITH(readers_retry_while_the_draft_is_unreachable),
	  TEST_WITH(a_renamed_file_is_found_at_its_new_path),
	  TEST_WITH(a_file_that_is_being_moved_is_not_stale))
