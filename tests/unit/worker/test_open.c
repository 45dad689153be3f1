/*
 * Tests a worker's open, release and drop calls, including grants (descriptors
 * of cached files that the worker passes to a client for short-circuit reads).
 */

#include "serve_fixture.h"

#include <errno.h>
#include <unistd.h>

struct opening {
	struct rpc_pending pending;
	struct open_reply reply;
	int calls, code, fd;
};

static void on_opened(struct rpc_pending *p, int code, const void *reply)
{
	struct opening *o = container_of(p, struct opening, pending);

	o->calls++;
	o->code = code;
	o->fd = code ? -1 : p->fd;
	if (reply)
		o->reply = *(const struct open_reply *)reply;
}

static struct opening grant(uint64_t id)
{
	const struct open_request req = { .id = id, .grant = true };
	struct opening o = { .fd = -1 };

	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(open), &o.pending, &req,
		 on_opened);
	run(100);
	assert_int_equal(o.calls, 1);
	return o;
}

static bool is_granted(uint64_t id)
{
	struct store_file_state st = { 0 };

	store_file_state(f.nodes[0].store, id, &st);
	return st.granted;
}

static void release(uint64_t id)
{
	const struct release_request req = { .ids = { &id, 1 } };
	struct release_reply reply;

	assert_int_equal(CALL(release, &req, &reply), 0);
}

static void an_open_reports_length_and_completeness(void **)
{
	struct open_reply reply;

	put_file(1, 100 * KIB);
	reply = open_file(1);
	assert_int_equal(reply.length, 100 * KIB);
	assert_false(reply.complete);
	assert_int_equal(fake_ufs_numbers(f.ufs)->reads, 0);
	read_file(1);
	/* The read reuses the metadata that the open fetched. */
	assert_int_equal(f.files_asked, 1);
	reply = open_file(1);
	assert_int_equal(reply.length, 100 * KIB);
	assert_true(reply.complete);
	assert_false(reply.granted);
}

static void opening_a_removed_version_fails_as_stale(void **)
{
	const struct open_request req = { .id = 9 };
	struct open_reply reply;

	assert_int_equal(CALL(open, &req, &reply), -ESTALE);
	f.file_code = -ENOENT;
	assert_int_equal(CALL(open, &req, &reply), -ESTALE);
}

static void an_open_prefetches_metadata_of_the_next_files(void **)
{
	uint64_t id, old;

	f.tells_next = true;
	for (id = 1; id <= 20; id++)
		put_file(id, id * KIB);
	assert_int_equal(open_file(1).length, KIB);
	for (id = 2; id <= 17; id++) {
		assert_int_equal(open_file(id).length, id * KIB);
		assert_int_equal(read_file(id), id * KIB);
	}
	assert_int_equal(f.files_asked, 1);
	/* A file that is replaced afterwards is not served. */
	open_file(18);
	assert_int_equal(f.files_asked, 2);
	old = f.files[20].content;
	put_file(20, 20 * KIB);
	f.files[20].content = old;
	assert_int_equal(read_some(20, 0, 10), -ESTALE);
	assert_int_equal(f.suspected[20], 1);
}

/* The worker must then ask for each file which peers have it cached. */
static void with_two_workers_each_open_asks_the_master(void **)
{
	f.tells_next = true;
	node_start(1);
	run(1000);
	put_file(1, KIB);
	put_file(2, KIB);
	open_file(1);
	open_file(2);
	assert_int_equal(f.files_asked, 2);
}

static void a_complete_file_is_granted(void **)
{
	struct opening o;
	char buf[1000];

	put_file(1, 100 * KIB);
	o = grant(1);
	assert_int_equal(o.fd, -1);
	read_file(1);
	o = grant(1);
	assert_true(o.fd >= 0 && o.reply.granted && o.reply.complete);
	assert_int_equal(pread(o.fd, buf, sizeof(buf), 5000), sizeof(buf));
	assert_int_equal(
		fake_ufs_compare(f.files[1].content, 5000, buf, sizeof(buf)),
		sizeof(buf));
	close(o.fd);
	assert_true(is_granted(1));
	release(1);
	assert_false(is_granted(1));
}

/* The files are too large to be verified synchronously. */
static void after_a_restart_a_file_is_verified_and_granted(void **)
{
	struct opening o;

	put_file(1, 300 * KIB);
	put_file(2, 2 * MIB);
	read_file(1);
	read_file(2);
	run(100);
	node_stop(0);
	node_start(0);
	o = grant(1);
	assert_true(o.fd >= 0 && o.reply.granted && o.reply.complete);
	assert_int_equal(o.reply.length, 300 * KIB);
	close(o.fd);
	assert_true(is_granted(1));
	o = grant(2); /* too large to verify synchronously */
	assert_true(o.fd < 0 && !o.reply.granted && o.reply.complete);
	assert_int_equal(grant(2).fd, -1);
	read_file(2);
	close(grant(2).fd);
	assert_true(is_granted(2));
}

/* With passthrough, the new worker sees no read of a file that stays open. */
static void a_file_that_stayed_open_is_verified_unread(void **)
{
	const struct open_request req = { .id = 1,
					  .grant = true,
					  .again = true };
	struct opening o = { .fd = -1 };

	put_file(1, 2 * MIB);
	read_file(1);
	run(100);
	node_stop(0);
	node_start(0);
	open_file(1); /* the client reconnects */
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(open), &o.pending, &req,
		 on_opened);
	run(100);
	close(grant(1).fd);
	assert_true(is_granted(1));
}

static void a_cancelled_open_gets_no_grant(void **)
{
	const struct open_request req = { .id = 1, .grant = true };
	struct opening o = { .fd = -1 };

	put_file(1, 300 * KIB);
	read_file(1);
	run(100);
	node_stop(0);
	node_start(0);
	open_file(1); /* the client reconnects */
	rpc_call(f.nodes[0].client, RPC_WORKER_METHOD(open), &o.pending, &req,
		 on_opened);
	rpc_cancel(&o.pending);
	run(100);
	assert_int_equal(o.calls, 1);
	assert_int_equal(o.code, -ECANCELED);
	assert_int_equal(o.fd, -1);
	assert_false(is_granted(1));
}

static uint64_t touched(void)
{
	struct store_totals t;
	uint64_t n = 0;
	enum tier i;

	store_totals(f.nodes[0].store, &t);
	for (i = TIER_FASTEST; i < N_TIERS; i++)
		n += t.tiers[i].touched;
	return n;
}

static void opens_of_granted_files_count_as_accesses(void **)
{
	uint64_t id = 1, before;
	const struct release_request req = { .opened = { &id, 1 } };
	struct release_reply reply;

	put_file(1, 100 * KIB);
	read_file(1);
	close(grant(1).fd);
	before = touched();
	assert_int_equal(CALL(release, &req, &reply), 0);
	assert_int_equal(reply.released, 0);
	assert_int_equal(touched(), before + 1);
	assert_true(is_granted(1));
}

static void a_session_holds_a_file_once(void **)
{
	put_file(1, 100 * KIB);
	read_file(1);
	close(grant(1).fd);
	close(grant(1).fd);
	release(1);
	assert_false(is_granted(1));
	release(1); /* the client has no such grant */
}

static void a_lost_session_releases_its_grants(void **)
{
	put_file(1, 100 * KIB);
	read_file(1);
	close(grant(1).fd);
	assert_true(is_granted(1));
	sim_net_cut(f.net, f.loop, f.nodes[0].loop);
	run(1000);
	assert_false(is_granted(1));
}

static void dropping_a_file_recalls_its_grants(void **)
{
	uint64_t id = 1;
	const struct drop_request req = { .ids = { &id, 1 } };
	struct drop_reply reply;

	put_file(1, 100 * KIB);
	read_file(1);
	close(grant(1).fd);
	assert_int_equal(CALL(drop, &req, &reply), 0);
	assert_int_equal(reply.files, 1);
	assert_in_range(reply.bytes, 100 * KIB, 110 * KIB);
	assert_int_equal(f.n_let_go, 1);
	assert_int_equal(f.let_go[0], 1);
	release(1);
	assert_int_equal(read_file(1), 100 * KIB);
	assert_int_equal(fake_ufs_numbers(f.ufs)->reads, 2);
	assert_true(open_file(1).complete);
}

static void a_file_dropped_during_a_fetch_is_not_cached(void **)
{
	uint64_t id = 1;
	const struct drop_request req = { .ids = { &id, 1 } };
	struct drop_reply reply;
	struct reading r;

	put_file(1, 100 * KIB);
	fake_ufs_hold(f.ufs, true);
	read_begin(&r, 0, 1, 0, 100 * KIB);
	run(100);
	assert_int_equal(CALL(drop, &req, &reply), 0);
	fake_ufs_hold(f.ufs, false);
	run(100);
	read_end(&r);
	assert_int_equal(r.n, 100 * KIB);
	assert_false(open_file(1).complete);
}

TEST_MAIN(TEST_WITH(an_open_reports_length_and_completeness),
	  TEST_WITH(opening_a_removed_version_fails_as_stale),
	  TEST_WITH(an_open_prefetches_metadata_of_the_next_files),
	  TEST_WITH(with_two_workers_each_open_asks_the_master),
	  TEST_WITH(a_complete_file_is_granted),
	  TEST_WITH(a_file_that_stayed_open_is_verified_unread),
	  TEST_WITH(after_a_restart_a_file_is_verified_and_granted),
	  TEST_WITH(a_cancelled_open_gets_no_grant),
	  TEST_WITH(opens_of_granted_files_count_as_accesses),
	  TEST_WITH(a_session_holds_a_file_once),
	  TEST_WITH(a_lost_session_releases_its_grants),
	  TEST_WITH(dropping_a_file_recalls_its_grants),
	  TEST_WITH(a_file_dropped_during_a_fetch_is_not_cached))
