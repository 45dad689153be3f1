/*
 * Tests how the requests of client/operations.h are built and sent.
 */

#include "lib/test.h"

#include <errno.h>

#include "client/operations.h"
#include "fake.h"

static void a_listing_defaults_to_all_entries(void **)
{
	const struct client_operation o =
		client_list(&(struct client_list){ .id = 7 });
	const struct list_request *q = &o.request.list;

	assert_int_equal(q->id, 7);
	assert_int_equal(q->path.len, 0);
	assert_int_equal(q->after, 0);
	assert_false(q->refresh);
	assert_false(q->known);
}

static void a_mount_is_checked_unless_told_not_to(void **)
{
	const struct client_mount checked = { .path = "/a", .uri = "s3://b" };
	const struct client_mount not = { .unchecked = true };

	assert_true(client_mount(&checked).request.mount.check);
	assert_false(client_mount(&not).request.mount.check);
}

static void only_the_first_page_compares_the_store(void **)
{
	assert_true(client_fsck_store(1, 0).request.fsck_store.start);
	assert_false(client_fsck_store(1, 9).request.fsck_store.start);
}

static void on_answer(struct cluster_call *call, int code, const void *reply)
{
	assert_int_equal(code != 0, reply == NULL);
	assert_int_equal(code, call->err.code);
	call->done = NULL;
}

/* Running the same operation twice makes two separate changes. */
static void each_run_of_a_change_has_its_own_origin(void **)
{
	const struct client_operation mount =
		client_mount(&(struct client_mount){ .path = "/a" });
	struct cluster_call call;
	struct fake f;

	fake_init(&f);
	client_run(f.client, &call, mount, on_answer);
	fake_run(&f, 20);
	client_run(f.client, &call, mount, on_answer);
	fake_run(&f, 20);
	assert_int_equal(f.master[0].mounts, 2);
	assert_int_equal(f.master[0].sequence[0], 1);
	assert_int_equal(f.master[0].sequence[1], 2);
	fake_close(&f);
}

static void a_process_is_asked_by_its_address(void **)
{
	const struct rpc_identity me = { .role = RPC_CLIENT };
	struct client_process process = {
		.identity = &me,
		.address = "unix:/w0",
		.answer_ms = 100,
	};
	struct cluster_call call;
	struct fake f;

	fake_init(&f);
	process.loop = f.loop;
	client_run_at(&process, &call, client_metrics(), on_answer);
	fake_run(&f, 50);
	assert_null(call.done);
	assert_int_equal(call.err.code, 0);

	sim_net_part(f.net, f.loop, f.worker[0].loop, true);
	client_run_at(&process, &call, client_metrics(), on_answer);
	fake_run(&f, 99);
	assert_non_null(call.done);
	fake_run(&f, 50);
	assert_null(call.done);
	assert_int_equal(call.err.code, -ETIMEDOUT);
	fake_close(&f);
}

TEST_MAIN(TEST(a_listing_defaults_to_all_entries),
	  TEST(a_mount_is_checked_unless_told_not_to),
	  TEST(only_the_first_page_compares_the_store),
	  TEST(each_run_of_a_change_has_its_own_origin),
	  TEST(a_process_is_asked_by_its_address))
