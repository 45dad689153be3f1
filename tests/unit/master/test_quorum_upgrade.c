/* Tests a quorum in which one master runs an older release: the leader must not
 * journal a record that it cannot apply. */

#include "quorum_fixture.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/format.h"
#include "master/quorum/peers.h"

__typeof__(peers_records) __real_peers_records, __wrap_peers_records;

static raft_id of_release_0_2_0; /* 0: no member */

uint32_t __wrap_peers_records(const struct peers *p, raft_id id)
{
	return id == of_release_0_2_0 ? JOURNAL_token
				      : __real_peers_records(p, id);
}

static void on_told(struct rpc_pending *p ATTR_UNUSED, int code ATTR_UNUSED,
		    const void *reply ATTR_UNUSED)
{
}

/* Member 2 reports that it supports only the records up to those for mounts. */
static void a_command_that_a_master_does_not_know_is_refused(
	void **state ATTR_UNUSED)
{
	const struct rpc_identity identity = { .role = RPC_MASTER, .key = key };
	const struct raft_request req = { .from = 3,
					  .to = 1,
					  .piece = { "?", 1 },
					  .records = JOURNAL_mount };
	struct rpc_client *old =
		rpc_client_new(f.loop, sim_address(1), &identity);
	const struct create_request create = {
		.at = { 1, { "/d", 2 } },
		.mode = S_IFDIR | 0755,
	};
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};
	struct journal_record writes = {
		.type = JOURNAL_mount,
		.mount = { .path = { "/w", 2 },
			   .uri = { "s3://w", 6 },
			   .options = { &writable, 1 } },
	};
	struct journal_record r = { .type = JOURNAL_worker };
	struct journal_numbers before, after;
	struct rpc_pending pending = { .fd = -1 };
	struct command c = { 0 };

	sim_master_crash(&f.q.at[2]);
	rpc_call(old, RPC_MASTER_METHOD(raft), &pending, &req, on_told);
	sim_run(f.loop, 100);
	r.worker.uuid = (schema_bytes){ key, 16 };
	journal_submit(master(0)->journal, &r, &c.req, on_done);
	sim_run(f.loop, 100);
	assert_int_equal(c.code, -EOPNOTSUPP);
	pending = (struct rpc_pending){ .fd = -1 };
	rpc_call(old, RPC_MASTER_METHOD(create), &pending, &create, on_told);
	sim_run(f.loop, 100);
	assert_non_null(strstr(pending.err.msg, "too old"));
	assert_int_equal(mount_at("/a"), 0);
	journal_submit(master(0)->journal, &writes, &c.req, on_done);
	sim_run(f.loop, 100);
	assert_int_equal(c.code, -EOPNOTSUPP);
	start(2);
	sim_run(f.loop, 1000);
	journal_submit(master(0)->journal, &r, &c.req, on_done);
	sim_run(f.loop, 100);
	assert_int_equal(c.code, 0);

	/* The write is preceded by a record that makes an old master stop. */
	journal_numbers(master(0)->journal, &before);
	journal_submit(master(0)->journal, &writes, &c.req, on_done);
	sim_run(f.loop, 100);
	assert_int_equal(c.code, 0);
	journal_numbers(master(0)->journal, &after);
	assert_int_equal(after.records, before.records + 2);
	assert_true(
		namespace_is_upgraded(journal_namespace(master(0)->journal)));
	rpc_client_close(old);
}

/* Member 2 reports that it runs release 0.2.0. */
static void the_format_stays_while_a_master_is_older(void **state ATTR_UNUSED)
{
	const struct rpc_identity identity = { .role = RPC_MASTER, .key = key };
	const struct raft_request req = { .from = 3,
					  .to = 1,
					  .piece = { "?", 1 },
					  .records = JOURNAL_token };
	struct rpc_client *old =
		rpc_client_new(f.loop, sim_address(1), &identity);
	const struct mount_option writable = {
		.key = { WRITABLE_OPTION, strlen(WRITABLE_OPTION) },
		.value = { "true", 4 },
	};
	struct journal_record mount = {
		.type = JOURNAL_mount,
		.mount = { .path = { "/w", 2 },
			   .uri = { "s3://w", 6 },
			   .options = { &writable, 1 } },
	};
	struct journal_record upgrade = { .type = JOURNAL_upgrade };
	struct journal *leader = master(0)->journal;
	struct rpc_pending pending = { .fd = -1 };
	struct command c = { 0 };

	sim_master_crash(&f.q.at[2]);
	rpc_call(old, RPC_MASTER_METHOD(raft), &pending, &req, on_told);
	sim_run(f.loop, 100);
	journal_submit(leader, &upgrade, &c.req, on_done);
	sim_run(f.loop, 100);
	assert_int_equal(c.code, -EOPNOTSUPP);
	journal_submit(leader, &mount, &c.req, on_done);
	sim_run(f.loop, 100);
	assert_int_equal(c.code, 0);
	assert_false(namespace_is_upgraded(journal_namespace(leader)));

	/* Neither upgrading all masters nor adding a mount changes the format.
	 */
	start(2);
	sim_run(f.loop, 1000);
	mount.mount.path = (schema_str){ "/x", 2 };
	mount.mount.uri = (schema_str){ "s3://x", 6 };
	journal_submit(leader, &mount, &c.req, on_done);
	sim_run(f.loop, 100);
	assert_int_equal(c.code, 0);
	assert_false(namespace_is_upgraded(journal_namespace(leader)));

	journal_submit(leader, &upgrade, &c.req, on_done);
	sim_run(f.loop, 1000);
	assert_int_equal(c.code, 0);
	for (unsigned i = 0; i < 3; i++)
		assert_true(namespace_is_upgraded(
			journal_namespace(master(i)->journal)));
	rpc_client_close(old);
}

/* Member 2 reports that it supports writing, but not users. */
static void users_need_support_by_all_masters(void **state ATTR_UNUSED)
{
	const struct rpc_identity identity = { .role = RPC_MASTER, .key = key };
	const struct raft_request req = { .from = 3,
					  .to = 1,
					  .piece = { "?", 1 },
					  .records = JOURNAL_settle };
	struct rpc_client *old =
		rpc_client_new(f.loop, sim_address(1), &identity);
	struct journal_record r = {
		.type = JOURNAL_user,
		.user = { USER_ADD,
			  USER_GIVEN_KEYS,
			  { .name = { "ann", 3 },
			    .access_key = { "KEY", 3 },
			    .sealed = { "?", 1 } } },
	};
	struct rpc_pending pending = { .fd = -1 };
	struct command c = { 0 };

	sim_master_crash(&f.q.at[2]);
	rpc_call(old, RPC_MASTER_METHOD(raft), &pending, &req, on_told);
	sim_run(f.loop, 100);
	journal_submit(master(0)->journal, &r, &c.req, on_done);
	sim_run(f.loop, 100);
	assert_int_equal(c.code, -EOPNOTSUPP);
	start(2);
	sim_run(f.loop, 1000);
	journal_submit(master(0)->journal, &r, &c.req, on_done);
	sim_run(f.loop, 100);
	assert_int_equal(c.code, 0);
	rpc_client_close(old);
}

/* As a voter, it could cost the quorum its majority when it exits. */
static void a_master_that_cannot_read_the_format_gets_no_vote(
	void **state ATTR_UNUSED)
{
	struct journal_record upgrade = { .type = JOURNAL_upgrade };
	struct command c = { 0 };

	journal_submit(master(0)->journal, &upgrade, &c.req, on_done);
	sim_run(f.loop, 1000);
	assert_int_equal(c.code, 0);
	assert_int_equal(sim_quorum_change(&f.q, 2, false), 0);
	of_release_0_2_0 = 3;
	assert_int_equal(sim_quorum_change(&f.q, 2, true), 0);
	sim_run(f.loop, 5000);
	assert_int_equal(sim_quorum_voters(&f.q, 0), 2);

	/* Nor does it hold up the records that it cannot apply anyway. */
	c = (struct command){ 0 };
	journal_submit(master(0)->journal, &upgrade, &c.req, on_done);
	sim_run(f.loop, 1000);
	assert_int_equal(c.calls, 1);
	assert_int_equal(c.code, 0);
	of_release_0_2_0 = 0;
	sim_run(f.loop, 5000);
	assert_int_equal(sim_quorum_voters(&f.q, 0), 3);
}

TEST_MAIN(TEST_WITH(a_command_that_a_master_does_not_know_is_refused),
	  TEST_WITH(the_format_stays_while_a_master_is_older),
	  TEST_WITH(a_master_that_cannot_read_the_format_gets_no_vote),
	  TEST_WITH(users_need_support_by_all_masters))
