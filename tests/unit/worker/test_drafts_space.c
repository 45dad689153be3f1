/*
 * Tests a worker that runs out of space for drafts (the bytes of files being
 * written): writes wait for files to be persisted, fail, or move the draft to a
 * larger cache directory.
 */

#include "drafts_fixture.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"

/* Drafts 1 to 3 leave less free space than one call needs. */
static void fill_with_drafts(void)
{
	f.capacity = 6 * MIB + 400 * KIB;
	node_restart(0);
	assert_false(drafts_are_low_on_space(&f.nodes[0].worker->drafts));
	write_unpersisted(0, 1, 2 * MIB, false);
	write_unpersisted(0, 2, 2 * MIB, false);
	write_unpersisted(0, 3, 2 * MIB, false);
	assert_true(drafts_are_low_on_space(&f.nodes[0].worker->drafts));
	put_file(4, MIB);
}

static void a_writer_waits_until_persisting_frees_space(void **)
{
	const struct draft_write_request req = { .draft = 4, .first = 1 };
	struct draft_test_call a;

	fill_with_drafts();
	write_part_begin(&a, 0, req, 4, 0, WRITE_BYTES);
	run(15000);
	assert_int_equal(a.calls, 0);
	persist(0, 1);
	run(500);
	assert_int_equal(a.calls, 1);
	assert_int_equal(a.code, 0);
	assert_int_equal(in_store(1), 0);
}

static void a_call_that_fits_does_not_wait_for_the_next(void **)
{
	struct draft_write_request req = { .draft = 4 };
	struct draft_test_call a[3];

	fill_with_drafts();
	for (size_t i = 0; i < 3; i++) {
		req.first = i + 1;
		write_part_begin(&a[i], 0, req, 4, i, i < 2 ? 1 : WRITE_BYTES);
	}
	run(100);
	assert_int_equal(a[1].numbers[0], 2);
	assert_int_equal(a[2].calls, 0);
	persist(0, 1);
	run(500);
	assert_int_equal(a[2].numbers[0], 3);
	assert_int_equal(read_draft(0, 4, 3, 4, 0, MIB), WRITE_BYTES + 2);
}

static void on_unreachable(void *owner, bool unreachable)
{
	*(bool *)owner |= unreachable;
}

static void writes_that_wait_hold_up_no_other_call(void **)
{
	enum { FEW = 12, MANY = 140 };
	struct draft_write_request req = { .draft = 4 };
	struct draft_test_call *a = mem_array(MANY, sizeof(*a));
	static bool unreachable;

	fill_with_drafts();
	rpc_client_watch(f.nodes[0].client, 1000, on_unreachable, &unreachable);
	for (req.first = 1; req.first <= FEW; req.first++)
		write_part_begin(&a[req.first - 1], 0, req, 4, 0, WRITE_BYTES);
	assert_int_equal(read_file(2), 2 * MIB);
	/* Exceed what the worker accepts.  It must still appear reachable. */
	for (; req.first <= MANY; req.first++)
		write_part_begin(&a[req.first - 1], 0, req, 4, 0, WRITE_BYTES);
	run(25000);
	assert_false(unreachable);
	assert_int_equal(a[0].code, -ENOSPC);
	assert_int_equal(a[MANY - 1].code, -ENODATA);
	free(a);
}

static void on_uploaded(struct draft_range_read *, int code)
{
	assert_int_equal(code, 0);
}

static void a_writer_is_refused_when_persisting_stalls(void **)
{
	const struct draft_write_request req = { .draft = 4, .first = 1 };
	char byte;
	struct draft_range_read read = { .buf = &byte,
					 .len = 1,
					 .done = on_uploaded };
	struct draft_test_call a;
	unsigned i;

	fill_with_drafts();
	read.from = f.files[1].staged;
	write_part_begin(&a, 0, req, 4, 0, WRITE_BYTES);
	for (i = 0; i < 10; i++) {
		assert_int_equal(a.calls, i > 8);
		read.offset = i < 6 ? i : 0;
		drafts_read_for_upload(&f.nodes[0].worker->drafts, &read);
		run(i < 6 ? 10000 : 4000);
	}
	assert_int_equal(a.code, -ENOSPC);
	assert_non_null(
		strstr(a.pending.err.msg, "persisting has freed no space"));
	write_part_begin(&a, 0, req, 4, 0, WRITE_BYTES);
	run(3000);
	assert_int_equal(a.code, -ENOSPC);
	assert_int_equal(read_file(2), 2 * MIB);
	write_part_begin(&a, 0, req, 4, 0, WRITE_BYTES);
	run(100);
	node_stop(0);
	assert_int_equal(a.calls, 1);
}

static void a_write_that_can_never_fit_fails_at_once(void **)
{
	const struct draft_write_request req = { .draft = 1, .first = 13 };

	f.capacity = 6 * MIB + 400 * KIB;
	node_restart(0);
	write_unpersisted(0, 1, 6 * MIB, false);
	assert_int_equal(write_part(0, req, 1, 6 * MIB, WRITE_BYTES), -ENOSPC);
	assert_int_equal(read_file(1), 6 * MIB);
}

static void a_base_that_cannot_fit_is_not_read(void **)
{
	const struct draft_write_request req = {
		.draft = 9, .base = 1, .base_length = 65 * MIB, .first = 1
	};

	put_file(1, 65 * MIB);
	assert_int_equal(write_part(0, req, 1, 0, 1), -ENOSPC);
	assert_int_equal(numbers()->reads, 0);
}

static void on_first_edits(struct rpc_pending *p, int code, const void *reply)
{
	on_draft_reply(p, code, reply);
	assert_int_equal(code, 0);
	assert_true(((const struct draft_edits_reply *)reply)->edits.n > 0);
}

static void a_draft_moves_to_a_larger_directory(void **)
{
	struct draft_edits_request req = { .draft = 1 };
	struct draft_test_call a = { 0 };

	f.capacity = 3 * MIB;
	f.hdd_capacity = 64 * MIB;
	node_restart(0);
	write_unpersisted(0, 1, 10 * MIB, false);
	node_restart(0);
	assert_int_equal(read_draft(0, 1, 2, 1, 0, 4 * MIB), MIB);
	for (; req.after < 20; req.after++) {
		rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(draft_edits),
			 &a.pending, &req, on_first_edits);
		run(100);
	}
	assert_int_equal(a.calls, 20);
	run(1000);
	assert_int_equal(metric_value(METRIC_drafts), 1);
	assert_in_range(metric_value(METRIC_draft_bytes), 12 * MIB, 13 * MIB);
	persist(0, 1);
	assert_int_equal(read_file(1), 10 * MIB);
	assert_int_equal(numbers()->reads, 0);
	run(1000);
	assert_int_equal(metric_value(METRIC_draft_bytes), 0);
}

TEST_MAIN(TEST_WITH(a_writer_waits_until_persisting_frees_space),
	  TEST_WITH(a_call_that_fits_does_not_wait_for_the_next),
	  TEST_WITH(writes_that_wait_hold_up_no_other_call),
	  TEST_WITH(a_writer_is_refused_when_persisting_stalls),
	  TEST_WITH(a_write_that_can_never_fit_fails_at_once),
	  TEST_WITH(a_base_that_cannot_fit_is_not_read),
	  TEST_WITH(a_draft_moves_to_a_larger_directory))
