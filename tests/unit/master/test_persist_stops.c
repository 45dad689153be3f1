/* Tests which changes a stopping worker and `fs persist` wait for. */

#include "persist_fixture.h"

#include <sys/stat.h>

#include "core/namespace/links/links.h"
#include "master/state/state.h"

static struct flush_worker_reply flushed;

static void on_flushed(struct rpc_pending *p, int code, const void *reply)
{
	end(p, code);
	if (!code)
		flushed = *(const struct flush_worker_reply *)reply;
}

/* Calls `flush_worker` once as the first worker.  Returns the number of pending
 * changes.  `since` is 0, or that of the previous reply. */
static uint64_t flush_once(uint64_t since)
{
	static const struct rpc_identity worker = { .role = RPC_WORKER,
						    .key = key };
	const struct flush_worker_request req = { .worker = 1, .since = since };
	struct rpc_client *c = rpc_client_new(f.loop, SIM_MASTER_TCP, &worker);

	begin();
	rpc_call(c, RPC_MASTER_METHOD(flush_worker), &f.pending, &req,
		 on_flushed);
	assert_int_equal(await(), 0);
	rpc_client_close(c);
	return flushed.pending;
}

static struct persister *persister(void)
{
	return &f.master.master->term->persister;
}

static void a_stop_persists_a_link_to_a_must_cache_file(void **)
{
	commit(create("a", S_IFREG | 0644, true), 1, 100, FIRST,
	       WRITE_MUST_CACHE);
	hard_link("a", "b");
	assert_int_equal(flush_once(0), 0);
	assert_stored("b", 1, 100);
	assert_false(bucket_has("a"));
}

/* A walk over millions of entries causes a pause of this length. */
static void a_pause_between_walks_delays_no_answer(void **)
{
	const uint64_t began_ms = loop_now_ms(f.loop);

	persister()->flushes.next_walk_ms = loop_now_ms(f.master.loop) + 20000;
	assert_int_equal(flush_once(0), 0);
	assert_in_range(loop_now_ms(f.loop) - began_ms, 0, 1200);
}

/* The probe of the hanging worker outlasts several calls.  The persister also
 * runs between these calls, as it does in a busy cluster. */
static void a_busy_leader_notices_a_hanging_worker(void **)
{
	unsigned calls;

	write_file("a", 1, 100, BOTH);
	fake_ufs_hold(f.bucket, true);
	sim_stop(worker_loop(1));
	for (calls = 0; calls < 4; calls++) {
		assert_int_equal(flush_once(calls ? flushed.since : 0), 1);
		persister_workers_changed(persister());
		run(1);
	}
	assert_int_equal(flushed.files, 1);
	/* The next call does not wait for another probe to time out. */
	assert_int_equal(flush_once(flushed.since), 1);
	assert_int_equal(flushed.files, 1);
	sim_continue(worker_loop(1));
	fake_ufs_hold(f.bucket, false);
	persist("a");
}

static bool waited, waited_done;

static void on_waited(struct persist_wait *, const struct persist_reply *reply)
{
	waited = true;
	waited_done = reply && reply->done;
}

static void a_wait_for_a_link_outlasts_the_other_name(void **)
{
	static struct persist_wait wait = { .all = true, .done = on_waited };
	struct inode_view link;

	create("d", S_IFDIR | 0755, false);
	persist("d");
	write_file("a", 1, 100, FIRST);
	hard_link("a", "d/b");
	assert_int_equal(namespace_next_link(master_namespace(f.master.master),
					     id_of("a"), &link),
			 0);
	wait.ino = link.ino;
	fake_ufs_hold(f.bucket, true);
	persister_wait(persister(), &wait);
	take_away("a", REMOVE_FILE);
	run(2000);
	assert_true(waited);
	assert_false(waited_done);
	fake_ufs_hold(f.bucket, false);
	persist("d/b");
	assert_stored("d/b", 1, 100);
}

TEST_MAIN(FLAT(a_stop_persists_a_link_to_a_must_cache_file),
	  FLAT(a_pause_between_walks_delays_no_answer),
	  FLAT(a_busy_leader_notices_a_hanging_worker),
	  FLAT(a_wait_for_a_link_outlasts_the_other_name))
