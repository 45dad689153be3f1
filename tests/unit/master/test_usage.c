/* Tests the walks with which the leader sums the files below directories. */

#include "jobs_fixture.h"

#include <errno.h>
#include <string.h>

static struct usage_step last;
static char cursor[USAGE_CURSOR_MAX + 1];

static void on_steps(struct rpc_pending *p, int code, const void *reply)
{
	const struct usage_reply *r = reply;

	if (!code) {
		last = r->steps.at[0];
		memset(cursor, 0, sizeof(cursor));
		if (last.cursor.len)
			memcpy(cursor, last.cursor.ptr, last.cursor.len);
	}
	on_any(p, code, reply);
}

/* Continues the walk of the root at `cursor`, in a call of `n` walks. */
static int step(size_t n)
{
	static struct usage_step walks[USAGE_WALKS_MAX + 1];

	for (size_t i = 0; i < n; i++)
		walks[i] = (struct usage_step){ .root = 1,
						.cursor = bytes(cursor) };
	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(usage), &f.pending,
		 &(struct usage_request){ { walks, n } }, on_steps);
	return await();
}

static void a_walk_in_steps_counts_each_file_once(void **)
{
	uint64_t files = 0, steps = 0;

	cursor[0] = '\0';
	assert_int_equal(step(1), 0);
	assert_int_equal(last.files, 0);
	assert_int_equal(last.unlisted, 1);

	wait_for(submit("loadMetadata", "/", true));
	do {
		assert_int_equal(step(USAGE_WALKS_MAX), 0);
		assert_int_equal(last.unlisted, 0);
		files += last.files;
		steps++;
	} while (cursor[0]);
	assert_int_equal(files, FILES);
	assert_true(steps > 1);
}

static void a_walk_continues_after_a_missing_directory(void **)
{
	wait_for(submit("loadMetadata", "/", true));
	strcpy(cursor, "!gone/deeper/file");
	assert_int_equal(step(1), 0);
	assert_int_equal(last.files, FILES);
	strcpy(cursor, "~gone//");
	assert_int_equal(step(1), 0);
	assert_int_equal(last.files, 0);
	assert_int_equal(step(USAGE_WALKS_MAX + 1), -EINVAL);
}

#define CASE(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
TEST_MAIN(CASE(a_walk_in_steps_counts_each_file_once),
	  CASE(a_walk_continues_after_a_missing_directory))
