/*
 * Tests a worker's drafts (the bytes of files being written): writing them,
 * basing them on other versions, replicating them, and removing them.
 */

#include "drafts_fixture.h"

#include <errno.h>

static bool has_draft(unsigned node, uint64_t draft)
{
	struct draft_state st;

	return drafts_get(&f.nodes[node].worker->drafts, draft, &st);
}

static struct draft_state state_of(unsigned node, uint64_t draft)
{
	struct draft_state st;

	assert_true(drafts_get(&f.nodes[node].worker->drafts, draft, &st));
	return st;
}

/* ---- writing ---- */

static void the_content_after_each_edit_can_be_read(void **)
{
	write_unpersisted(0, 1, 3 * WRITE_BYTES + 5, false);
	node_restart(0);
	assert_int_equal(read_draft(0, 1, 4, 1, 0, 4 * MIB),
			 3 * WRITE_BYTES + 5);
	assert_int_equal(read_draft(0, 1, 2, 1, 7, 4 * MIB),
			 2 * WRITE_BYTES - 7);
	assert_int_equal(read_draft(0, 1, 5, 1, 0, 1), -ENODATA);
	assert_int_equal(read_draft(0, 2, 1, 1, 0, 1), -ENODATA);
	assert_int_equal(read_draft(0, 1, 4, 1, 0, 5 * MIB), -EINVAL);
	assert_int_equal(state_of(0, 1).sealed, 4);
}

static void edits_are_applied_once_and_without_a_gap(void **)
{
	struct draft_write_request req = { .draft = 1, .first = 2 };
	struct draft_test_call a[3];

	put_file(1, 300);
	assert_int_equal(write_part(0, req, 1, 100, 100), -ENODATA);
	assert_false(has_draft(0, 1));
	for (req.first = 1; req.first <= 3; req.first++)
		write_part_begin(&a[req.first - 1], 0, req, 1,
				 (req.first - 1) * 100, 100);
	run(100);
	assert_int_equal(a[2].numbers[0], 3);
	assert_int_equal(a[2].numbers[1], 300);
	req.first = 1;
	assert_int_equal(write_part(0, req, 1, 1000, 100), 0);
	req.first = 5;
	assert_int_equal(write_part(0, req, 1, 1000, 100), -ENODATA);
	assert_int_equal(read_draft(0, 1, 3, 1, 0, MIB), 300);
	assert_int_equal(state_of(0, 1).sealed, 0);
}

static void queued_calls_are_written_together(void **)
{
	static const struct {
		uint64_t first, mark; /* The mark is 0 after a gap. */
		bool seal;
	} calls[] = {
		{ 1, 1, false }, { 2, 4, false }, { 3, 4, false },
		{ 4, 4, false }, { 5, 5, false }, { 5, 6, false },
		{ 6, 6, false }, { 8, 0, false }, { 7, 7, false },
		{ 8, 8, true },  { 9, 9, false },
	};
	struct draft_write_request req = { .draft = 1 };
	struct draft_test_call a[ARRAY_SIZE(calls)];

	put_file(1, 900);
	for (size_t i = 0; i < ARRAY_SIZE(calls); i++) {
		req.first = calls[i].first;
		req.seal = calls[i].seal;
		write_part_begin(&a[i], 0, req, 1, (req.first - 1) * 100, 100);
	}
	run(100);
	for (size_t i = 0; i < ARRAY_SIZE(calls); i++) {
		assert_int_equal(a[i].code, calls[i].mark ? 0 : -ENODATA);
		assert_int_equal(a[i].numbers[0], calls[i].mark);
	}
	node_restart(0);
	for (uint64_t mark = 1; mark <= 9; mark++)
		assert_int_equal(read_draft(0, 1, mark, 1, 0, MIB), mark * 100);
	assert_int_equal(state_of(0, 1).sealed, 8);
}

static void invalid_edits_are_refused(void **)
{
	struct edit edit = { EDIT_RESIZE, FILE_BYTES_MAX + 1, 0, { 0 } };
	struct draft_write_request req = { .draft = 1,
					   .first = 1,
					   .edits = { &edit, 1 } };

	assert_int_equal(write_call(0, &req), -EFBIG);
	edit = (struct edit){ EDIT_ZERO, 1, UINT64_MAX, { 0 } };
	assert_int_equal(write_call(0, &req), -EFBIG);
	edit = (struct edit){ .kind = 3 };
	assert_int_equal(write_call(0, &req), -EINVAL);
	edit = (struct edit){ .kind = EDIT_RESIZE, .offset = FILE_BYTES_MAX };
	req.first = 0;
	assert_int_equal(write_call(0, &req), -EINVAL);
	req.first = 1;
	assert_int_equal(write_call(0, &req), 0);
}

static void on_edits(struct rpc_pending *p, int code, const void *reply)
{
	const struct draft_edits_reply *r = reply;

	on_draft_reply(p, code, reply);
	assert_int_equal(code, 0);
	assert_int_equal(r->edits.n, 2);
	assert_int_equal(r->edits.at[0].offset, WRITE_BYTES);
	assert_int_equal(r->edits.at[0].len, WRITE_BYTES);
	assert_int_equal(r->edits.at[1].len, 5);
}

static void edits_are_listed_without_their_bytes(void **)
{
	const struct draft_edits_request req = { .draft = 1, .after = 1 };
	struct draft_test_call a = { 0 };

	write_unpersisted(0, 1, 2 * WRITE_BYTES + 5, false);
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(draft_edits), &a.pending,
		 &req, on_edits);
	run(100);
	assert_int_equal(a.calls, 1);
}

static void a_draft_is_open_until_it_is_closed_or_silent(void **)
{
	write_unpersisted(0, 1, 10, false);
	write_unpersisted(0, 2, 10, false);
	write_unpersisted(0, 3, 10, false);
	drafts_drop(&f.nodes[0].worker->drafts, 1, 1, NULL);
	report_draft_use(0, 2, false);
	report_draft_use(0, 3, false);
	report_draft_use(0, 3, true);
	node_restart(0);
	assert_true(state_of(0, 1).open && state_of(0, 3).open);
	assert_false(state_of(0, 2).open);
	run(DRAFT_SILENT_MS / 2);
	report_draft_use(0, 3, true);
	run(DRAFT_SILENT_MS / 2);
	assert_false(state_of(0, 1).open);
	assert_true(state_of(0, 3).open);
}

/* ---- bases and replicas ---- */

static void a_draft_begins_as_a_version_in_the_storage(void **)
{
	struct draft_write_request req = {
		.draft = 9, .base = 1, .base_length = 9 * MIB, .first = 1
	};

	put_file(1, 10 * MIB);
	assert_int_equal(read_some(1, MIB, MIB), MIB);
	assert_int_equal(write_part(0, req, 1, 9 * MIB, 100), 0);
	fake_ufs_remove(f.ufs, "dir/file-1");
	node_restart(0);
	assert_int_equal(read_draft(0, 9, 1, 1, 0, 4 * MIB), 4 * MIB);
	assert_int_equal(read_draft(0, 9, 1, 1, 7 * MIB, 4 * MIB),
			 2 * MIB + 100);
	assert_int_equal(numbers()->bytes, 9 * MIB);
}

static void a_stale_base_leaves_no_draft(void **)
{
	struct draft_write_request req = {
		.draft = 9, .base = 1, .base_length = 9 * MIB, .first = 1
	};
	struct store_totals t;

	put_file(1, 9 * MIB);
	assert_int_equal(read_some(1, 0, 4 * MIB), 4 * MIB);
	fake_ufs_remove(f.ufs, "dir/file-1");
	assert_int_equal(write_part(0, req, 1, 0, 1), -ESTALE);
	req.base = 0;
	req.base_staged = (struct staged){ 5, 1, { first_worker, 1 } };
	assert_int_equal(write_part(0, req, 1, 0, 1), -ESTALE);
	assert_false(has_draft(0, 9));
	run(60000);
	store_totals(f.nodes[0].store, &t);
	assert_true(t.used < MIB);
}

static void a_base_draft_may_be_on_any_worker(void **)
{
	struct draft_write_request req = {
		.draft = 9, .base = 1, .base_length = 5 * MIB, .first = 1
	};

	node_start(1);
	write_unpersisted(1, 1, 6 * MIB, false);
	req.base_staged = f.files[1].staged;
	assert_int_equal(write_part(0, req, 1, 5 * MIB, 7), 0);
	assert_int_equal(write_part(1, req, 1, 5 * MIB, 7), 0);
	persist(1, 1);
	req.draft = 10;
	assert_int_equal(write_part(0, req, 1, 5 * MIB, 7), 0);
	assert_int_equal(read_draft(0, 9, 1, 1, 2 * MIB, 4 * MIB), 3 * MIB + 7);
	assert_int_equal(read_draft(1, 9, 1, 1, 2 * MIB, 4 * MIB), 3 * MIB + 7);
	assert_int_equal(read_draft(0, 10, 1, 1, 0, 4 * MIB), 4 * MIB);
	assert_int_equal(numbers()->reads, 0);
}

static int copy(unsigned node, uint64_t draft, uint64_t mark)
{
	const struct draft_copy_request req = {
		.ino = 7, .from = { draft, mark, { second_worker, 1 } }
	};
	struct draft_copy_reply reply;

	return call_worker(node, RPC_WORKER_METHOD(draft_copy), &req, &reply,
			   sizeof(reply));
}

static void replicas_at_several_edit_numbers_coexist(void **)
{
	const struct draft_write_request req = { .draft = 1, .first = 11 };

	node_start(1);
	write_unpersisted(1, 1, 10 * WRITE_BYTES, false);
	assert_int_equal(copy(0, 1, 11), -ENODATA);
	assert_int_equal(copy(0, 1, 10), 0);
	assert_int_equal(copy(0, 1, 3), 0);
	node_stop(1);
	assert_int_equal(copy(0, 1, 3), 0);
	assert_int_equal(copy(0, 1, 4), -EHOSTUNREACH);
	assert_int_equal(write_part(0, req, 1, 10 * WRITE_BYTES, 1), 0);
	node_restart(0);
	assert_int_equal(state_of(0, 1).sealed, 10);
	assert_int_equal(read_draft(0, 1, 3, 1, 0, 4 * MIB), 3 * WRITE_BYTES);
	assert_int_equal(read_draft(0, 1, 11, 1, 2 * MIB, 4 * MIB),
			 3 * MIB + 1);
	assert_int_equal(read_draft(0, 1, 4, 1, 0, 1), -ENODATA);
	persist(0, 1);
	node_restart(0);
	assert_false(has_draft(0, 1));
}

static void holes_are_not_copied(void **)
{
	const uint64_t far = UINT64_C(1) << 40;
	struct draft_write_request req = { .draft = 1 };

	node_start(1);
	put_file(1, 2 * far);
	for (req.first = 1; req.first <= 40; req.first++)
		assert_int_equal(
			write_part(1, req, 1, far / 40 * req.first, 100), 0);
	assert_int_equal(copy(0, 1, 40), 0);
	assert_int_equal(read_draft(0, 1, 40, 1, far / 40 * 33, 100), 100);
	assert_int_equal(read_draft(0, 1, 40, 1, far / 40 * 40, MIB), 100);
}

/* ---- removal ---- */

static void a_persisted_draft_stays_cached(void **)
{
	static const uint64_t sizes[] = { 100000, 5 * MIB + 3, 5 * MIB + 3 };
	struct store_file_state st;
	uint64_t id;

	for (id = 1; id <= 3; id++) {
		write_unpersisted(0, id, sizes[id - 1], id == 3);
		assert_int_equal(read_some(id, 10, 10), 10);
		persist(0, id);
		assert_false(has_draft(0, id));
		assert_int_equal(store_file_state(f.nodes[0].store, id, &st),
				 0);
		assert_true(st.complete && st.verified);
	}
	node_restart(0);
	for (id = 1; id <= 3; id++) {
		assert_int_equal(read_file(id), sizes[id - 1]);
		assert_true(f.complete[id] > 0);
	}
	assert_int_equal(numbers()->reads, 0);
}

static void a_write_through_draft_is_not_cached(void **)
{
	write_unpersisted(0, 1, MIB, false);
	write_unpersisted(0, 2, MIB, false);
	run(30000);
	assert_int_equal(read_file(1), MIB);
	assert_int_equal(in_store(1), MIB);
	f.files[1].rules.write_type = WRITE_THROUGH;
	f.files[2].rules.never = true;
	persist(0, 1);
	persist(0, 2);
	assert_int_equal(in_store(1) + in_store(2), 0);
}

static void a_draft_that_is_held_stays(void **)
{
	write_unpersisted(0, 1, 10, false);
	assert_true(drafts_hold(&f.nodes[0].worker->drafts, 1));
	assert_false(drafts_hold(&f.nodes[0].worker->drafts, 2));
	persist(0, 1);
	assert_int_equal(read_draft(0, 1, 1, 1, 0, 10), 10);
	drafts_release(&f.nodes[0].worker->drafts, 1);
	run(10);
	assert_int_equal(read_draft(0, 1, 1, 1, 0, 10), -ENODATA);
	assert_int_equal(in_store(1), 10);
}

static void another_clusters_drafts_are_set_aside(void **)
{
	write_unpersisted(0, 1, 10, false);
	f.cluster[15] = 1; /* of another family */
	f.register_again = true;
	run(3000);
	assert_false(has_draft(0, 1));
	f.cluster[15] = 0;
	node_restart(0);
	assert_int_equal(read_draft(0, 1, 1, 1, 0, 10), 10);
}

TEST_MAIN(TEST_WITH(the_content_after_each_edit_can_be_read),
	  TEST_WITH(edits_are_applied_once_and_without_a_gap),
	  TEST_WITH(queued_calls_are_written_together),
	  TEST_WITH(invalid_edits_are_refused),
	  TEST_WITH(edits_are_listed_without_their_bytes),
	  TEST_WITH(a_draft_is_open_until_it_is_closed_or_silent),
	  TEST_WITH(a_draft_begins_as_a_version_in_the_storage),
	  TEST_WITH(a_stale_base_leaves_no_draft),
	  TEST_WITH(a_base_draft_may_be_on_any_worker),
	  TEST_WITH(replicas_at_several_edit_numbers_coexist),
	  TEST_WITH(holes_are_not_copied),
	  TEST_WITH(a_persisted_draft_stays_cached),
	  TEST_WITH(a_write_through_draft_is_not_cached),
	  TEST_WITH(a_draft_that_is_held_stays),
	  TEST_WITH(another_clusters_drafts_are_set_aside))
