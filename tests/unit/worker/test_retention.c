/*
 * Tests the garbage collection of a worker's drafts (the bytes of written
 * files), against a master with scripted replies.
 */

#include "worker_fixture.h"

#include <errno.h>
#include <string.h>

#include "worker/state.h"

#define DRAFT 77

static struct {
	unsigned calls, drafts;
	bool needed, holds;
	uint64_t removed; /* a draft whose file is */
	int code;
	struct rpc_call *held;
	const struct keep_request *req;
} master;

static void answer(struct rpc_call *call, const struct keep_request *req)
{
	const struct keep_reply reply = {
		.unneeded = { req->drafts.at,
			      master.needed ? 0 : req->drafts.n },
		.removed = { &master.removed, 1 },
	};

	if (master.code)
		rpc_fail(call, master.code, "as told");
	else
		rpc_reply(call, &reply);
}

static void serve_keep(void *, struct rpc_call *call, const void *request)
{
	master.calls++;
	master.req = request;
	master.drafts += (unsigned)master.req->drafts.n;
	if (master.holds)
		master.held = call;
	else
		answer(call, request);
}

static void answer_held(void)
{
	master.holds = false;
	master.needed = false;
	answer(master.held, master.req);
	master.needed = true;
	run(100);
}

static int begin(void **state)
{
	setup(state);
	memset(&master, 0, sizeof(master));
	f.keep = serve_keep;
	return 0;
}

static void send_edit(uint64_t draft, uint64_t number, bool sync)
{
	const struct edit edit = { EDIT_WRITE, 0, 5, { "bytes", 5 } };
	const struct draft_write_request req = {
		.draft = draft,
		.ino = 5,
		.first = number,
		.edits = { &edit, 1 },
		.seal = sync,
	};
	struct draft_write_reply reply;

	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(draft_write), &req,
				     &reply, sizeof(reply)),
			 0);
}

static void seal(uint64_t draft, uint64_t number)
{
	send_edit(draft, number, true);
}

static void close_draft(uint64_t draft)
{
	const struct draft_use_request req = { .closed = { &draft, 1 } };
	struct draft_use_reply reply;

	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(draft_use), &req,
				     &reply, sizeof(reply)),
			 0);
}

static bool is_here(uint64_t draft)
{
	struct draft_state st;

	return drafts_get(&f.nodes[0].worker->drafts, draft, &st);
}

static void no_call_is_made_without_drafts(void **)
{
	run(60000);
	assert_int_equal(master.calls, 0);
}

static void a_hint_drops_nothing_by_itself(void **)
{
	const uint64_t draft = DRAFT;
	const struct drafts_spare_request req = { { &draft, 1 }, true };
	struct drafts_spare_reply reply;

	master.code = ERR_NOT_LEADER;
	seal(DRAFT, 1);
	close_draft(DRAFT);
	assert_int_equal(call_worker(0, RPC_WORKER_METHOD(drafts_spare), &req,
				     &reply, sizeof(reply)),
			 0);
	run(5000);
	assert_true(is_here(DRAFT));
	master.code = 0;
	run(1500);
	assert_false(is_here(DRAFT));
}

static void a_reply_is_ignored_after_further_edits(void **)
{
	master.holds = true;
	seal(DRAFT, 1);
	close_draft(DRAFT);
	run(100);
	seal(DRAFT, 2);
	close_draft(DRAFT);
	answer_held();
	assert_true(is_here(DRAFT));
}

static void a_reply_is_ignored_if_the_draft_was_open(void **)
{
	master.holds = true;
	seal(DRAFT, 1);
	f.register_again = true;
	for (int i = 0; i < 300 && !master.held; i++)
		run(10);
	close_draft(DRAFT);
	answer_held();
	assert_true(is_here(DRAFT));
}

static void restart_in_cluster(uint8_t family)
{
	node_stop(0);
	f.cluster[15] = family;
	memcpy(f.master_identity.cluster, f.cluster, sizeof(f.cluster));
	node_start(0);
}

static void drafts_outlast_another_cluster(void **)
{
	const uint8_t ours = f.cluster[15];

	master.needed = true;
	seal(DRAFT, 1);
	close_draft(DRAFT);
	restart_in_cluster(ours + 1);
	master.needed = false;
	run(2 * DRAFT_SILENT_MS);
	master.needed = true;
	restart_in_cluster(ours);
	assert_true(is_here(DRAFT));
}

static void on_sealed(struct rpc_pending *, int code, const void *)
{
	assert_int_equal(code, 0);
}

static void many_drafts_are_swept_less_often(void **)
{
	enum { n = 5000 };
	static struct rpc_pending calls[n];
	static uint64_t drafts[n];
	const struct edit edit = { .kind = EDIT_RESIZE };
	struct draft_write_request req = {
		.ino = 5, .first = 1, .edits = { &edit, 1 }, .seal = true
	};

	master.needed = true;
	for (unsigned i = 0; i < n; i++) {
		req.draft = drafts[i] = i + 1;
		rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(draft_write),
			 &calls[i], &req, on_sealed);
		run(2);
	}
	call_worker(0, RPC_WORKER_METHOD(draft_use),
		    &(struct draft_use_request){ .closed = { drafts, n } },
		    &req, 0);
	run(60000);
	master.calls = master.drafts = 0;
	run(100000);
	/* However many drafts there are, the worker asks about fewer than 334
	 * per second. */
	assert_in_range(master.drafts, n, 100 * 334);
	assert_in_range(master.calls, 1, master.drafts / KEEP_DRAFTS_MAX + 1);
}

enum { REMOVED = 1, UNSYNCED, SYNCED, EDITED_AFTER_SYNC };

static void write_and_fall_silent(bool disconnect)
{
	struct node *n = &f.nodes[0];

	master.removed = REMOVED;
	seal(SYNCED, 1);
	seal(EDITED_AFTER_SYNC, 1);
	send_edit(EDITED_AFTER_SYNC, 2, false);
	send_edit(UNSYNCED, 1, false);
	seal(REMOVED, 1);
	if (!disconnect)
		return;
	rpc_client_close(n->client);
	n->client = rpc_client_new(f.loop, n->address, &f.identity);
}

static void a_dead_writer_keeps_only_what_it_may_commit(void **)
{
	write_and_fall_silent(true);
	run(DRAFT_OPEN_MS);
	assert_true(is_here(REMOVED));
	run(8000);
	assert_false(is_here(REMOVED));
	run(90000);
	assert_true(is_here(UNSYNCED));
	run(14000);
	assert_false(is_here(UNSYNCED));
	run(DRAFT_SILENT_MS / 2);
	assert_true(is_here(SYNCED));
	assert_true(is_here(EDITED_AFTER_SYNC));
}

static void a_paused_writer_keeps_everything(void **)
{
	write_and_fall_silent(false);
	run(DRAFT_SILENT_MS - 5000);
	assert_true(is_here(REMOVED) && is_here(UNSYNCED) && is_here(SYNCED));
}

static void an_isolated_worker_blames_no_writer(void **)
{
	write_and_fall_silent(true);
	master_end();
	run(DRAFT_SILENT_MS / 2);
	master_begin();
	run(14000);
	assert_true(is_here(REMOVED) && is_here(UNSYNCED));
}

#define TEST_ASKING(fn) cmocka_unit_test_setup_teardown(fn, begin, teardown)

TEST_MAIN(TEST_ASKING(no_call_is_made_without_drafts),
	  TEST_ASKING(a_hint_drops_nothing_by_itself),
	  TEST_ASKING(a_reply_is_ignored_after_further_edits),
	  TEST_ASKING(a_reply_is_ignored_if_the_draft_was_open),
	  TEST_ASKING(drafts_outlast_another_cluster),
	  TEST_ASKING(a_dead_writer_keeps_only_what_it_may_commit),
	  TEST_ASKING(a_paused_writer_keeps_everything),
	  TEST_ASKING(an_isolated_worker_blames_no_writer),
	  TEST_ASKING(many_drafts_are_swept_less_often))
