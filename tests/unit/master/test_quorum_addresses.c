/* Tests that masters find each other again after their addresses have changed.
 * Simulated masters save no addresses, so a restarted one knows only those with
 * which the members joined. */

#include "quorum_fixture.h"

#include <errno.h>
#include <string.h>

#include "rpc/method.h"

#define FIND_MS 10000

static void crash_all(void)
{
	unsigned i;

	for (i = 0; i < MASTERS; i++)
		sim_master_crash(&f.q.at[i]);
}

static void start_at(unsigned i, unsigned place, const char *const *seeds)
{
	f.q.at[i].place = place;
	f.q.at[i].seeds = seeds;
	start(i);
}

/* All running masters must get a new command. */
static void assert_quorum_works(const char *path)
{
	unsigned i;

	sim_run(f.loop, FIND_MS);
	assert_int_not_equal(leader(), MASTERS);
	assert_int_equal(mount_at(path), 0);
	for (i = 0; i < MASTERS; i++)
		if (f.q.at[i].loop)
			wait_for_same(i);
}

static void all_masters_move_and_meet_at_the_seeds(void **)
{
	static const char *const seeds[] = { "master11:1", "master12:1",
					     "master13:1", NULL };

	crash_all();
	start_at(2, 11, seeds);
	sim_run(f.loop, FIND_MS);
	start_at(1, 13, seeds);
	assert_quorum_works("/a");
	start_at(0, 12, seeds);
	assert_quorum_works("/b");
}

static void masters_that_swap_addresses_need_no_seeds(void **)
{
	crash_all();
	start_at(0, 2, NULL);
	start_at(1, 1, NULL);
	assert_quorum_works("/a");
	sim_master_crash(&f.q.at[1]);
	start_at(2, 1, NULL);
	start_at(1, 3, NULL);
	assert_quorum_works("/b");
}

/* Followers exchange no Raft messages while there is a leader. */
static void followers_find_each_other_before_they_need_to(void **)
{
	static const char *const seeds[] = { "master11:1", NULL };

	crash_all();
	start_at(0, 11, NULL);
	start_at(1, 12, seeds);
	start_at(2, 13, seeds);
	assert_quorum_works("/a");
	sim_master_crash(&f.q.at[0]);
	assert_quorum_works("/b");
}

static void a_moved_master_downloads_a_checkpoint(void **)
{
	sim_master_crash(&f.q.at[2]);
	mount_many();
	sim_master_crash(&f.q.at[0]);
	start_at(0, 3, NULL);
	start_at(2, 1, NULL);
	assert_quorum_works("/a");
}

/* The Raft configuration still has that address for the master that moved. */
static void a_new_master_joins_at_a_vacated_address(void **)
{
	assert_int_equal(change(2, false), 0);
	sim_master_crash(&f.q.at[2]);
	sim_master_crash(&f.q.at[1]);
	start_at(1, 12, NULL);
	assert_quorum_works("/a");
	sim_disk_free(f.q.at[2].disk);
	f.q.at[2].disk = sim_disk_new();
	f.q.at[2].id = 9;
	f.q.at[2].join[0] = "master1:1";
	start_at(2, 2, NULL);
	assert_quorum_works("/b");
	assert_int_equal(voters(0), MASTERS);
}

/* ---- single calls from another master ---- */

struct answer {
	struct rpc_pending pending;
	int code;
};

static void on_answer(struct rpc_pending *p, int code, const void *)
{
	container_of(p, struct answer, pending)->code = code;
}

static int call_leader(const struct rpc_method *method, const void *request)
{
	const struct rpc_identity me = { .role = RPC_MASTER, .key = key };
	struct rpc_client *rpc =
		rpc_client_new(f.loop, sim_address(leader() + 1), &me);
	struct answer a = { .pending.fd = -1, .code = 1 };

	rpc_call(rpc, method, &a.pending, request, on_answer);
	sim_run(f.loop, 200);
	rpc_client_close(rpc);
	sim_run(f.loop, 10);
	return a.code;
}

static void calls_for_another_member_are_refused(void **)
{
	struct raft_request raft = { .from = 2, .to = 3 };
	const struct checkpoint_request checkpoint = { .member = 3, .len = 1 };

	assert_int_equal(leader(), 0);
	assert_int_equal(call_leader(RPC_MASTER_METHOD(raft), &raft), -ENXIO);
	raft.from = 77; /* -EPERM would tell it that it has been removed */
	assert_int_equal(call_leader(RPC_MASTER_METHOD(raft), &raft), -ENXIO);
	assert_int_equal(
		call_leader(RPC_MASTER_METHOD(checkpoint), &checkpoint),
		-ENXIO);
}

static bool is_member(raft_id id)
{
	struct journal_member m;
	unsigned i;

	for (i = 0; journal_member(master(leader())->journal, i, &m); i++)
		if (m.id == id)
			return true;
	return false;
}

static void only_a_silent_member_is_replaced(void **)
{
	const char *name = "Master3.example.com:1";
	const struct join_request join = { .id = 9,
					   .address = { name, strlen(name) } };

	assert_int_equal(call_leader(RPC_MASTER_METHOD(join), &join),
			 -EADDRINUSE);
	assert_true(is_member(3) && !is_member(9));
	sim_master_crash(&f.q.at[2]);
	sim_run(f.loop, JOURNAL_ELECTION_MS);
	assert_int_equal(call_leader(RPC_MASTER_METHOD(join), &join), 0);
	assert_true(!is_member(3) && is_member(9));
}

/* The leader refuses a reply that was in flight during the removal.  The member
 * is back before its election timeout, so it never sees the leader change. */
static void a_member_that_is_added_again_at_once_is_healthy(void **)
{
	struct err err;

	sim_run(f.loop, ELECT_MS);
	master(2)->removed = true;
	sim_run(f.loop, ELECT_MS);
	assert_int_equal(master_health(master(2), &err), 0);
}

TEST_MAIN(TEST_WITH(all_masters_move_and_meet_at_the_seeds),
	  TEST_WITH(masters_that_swap_addresses_need_no_seeds),
	  TEST_WITH(followers_find_each_other_before_they_need_to),
	  TEST_WITH(a_moved_master_downloads_a_checkpoint),
	  TEST_WITH(a_new_master_joins_at_a_vacated_address),
	  TEST_WITH(calls_for_another_member_are_refused),
	  TEST_WITH(only_a_silent_member_is_replaced),
	  TEST_WITH(a_member_that_is_added_again_at_once_is_healthy))
