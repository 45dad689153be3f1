/* Tests a quorum in which one master runs an older release: the leader must not
 * journal a record that it cannot apply. */

#include "quorum_fixture.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/format.h"
#include "master/quorum/peers.h"

__typeof__(peers_records) __real_peers_records, __wrap_peers_records;

__typeof__(journal_record_needs) __real_journal_record_needs,
	__wrap_journal_record_needs;

enum {
	RECORDS_0_2_0 = JOURNAL_token,
	RECORDS_0_3_0 = JOURNAL_job_paths,
	RECORDS_0_4_0 = JOURNAL_recover,
	RECORDS_0_5_0 = JOURNAL_reset,
	RECORDS_0_6_0 = JOURNAL_finalize_0_6,
	RECORDS_0_8_0 = JOURNAL_finalize_0_7,
	RECORDS_0_9_0 = JOURNAL_finalize_0_9,
};

static raft_id old_member;   /* 0: none */
static uint32_t old_records; /* that it reports; 0: it has been silent */

uint32_t __wrap_peers_records(const struct peers *p, raft_id id)
{
	return id == old_member ? old_records : __real_peers_records(p, id);
}

/* A mount with this uid stands for any record that needs the newest format. */
#define NEW_FEATURE_UID 4711

enum journal_type __wrap_journal_record_needs(const struct journal_record *r)
{
	return r->type == JOURNAL_mount && r->mount.uid == NEW_FEATURE_UID
		       ? format_last_step(FORMAT_NEWEST)->record
		       : __real_journal_record_needs(r);
}

static int result_of(struct journal_record record)
{
	struct command c = { 0 };

	journal_submit(master(0)->journal, &record, &c.req, on_done);
	sim_run(f.loop, 1000);
	assert_int_equal(c.calls, 1);
	return c.code;
}

static int finalize_to(uint32_t format)
{
	return result_of(format_step_record(format_last_step(format),
					    (schema_str){ "test", 4 }));
}

static void assert_format(uint32_t format)
{
	for (unsigned i = 0; i < 3; i++)
		assert_int_equal(
			namespace_format(journal_namespace(master(i)->journal)),
			format);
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
	assert_true(namespace_has_format(journal_namespace(master(0)->journal),
					 FORMAT_0_3));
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
	assert_false(
		namespace_has_format(journal_namespace(leader), FORMAT_0_3));

	/* Neither upgrading all masters nor adding a mount changes the format.
	 */
	start(2);
	sim_run(f.loop, 1000);
	mount.mount.path = (schema_str){ "/x", 2 };
	mount.mount.uri = (schema_str){ "s3://x", 6 };
	journal_submit(leader, &mount, &c.req, on_done);
	sim_run(f.loop, 100);
	assert_int_equal(c.code, 0);
	assert_false(
		namespace_has_format(journal_namespace(leader), FORMAT_0_3));

	journal_submit(leader, &upgrade, &c.req, on_done);
	sim_run(f.loop, 1000);
	assert_int_equal(c.code, 0);
	for (unsigned i = 0; i < 3; i++)
		assert_true(namespace_has_format(
			journal_namespace(master(i)->journal), FORMAT_0_3));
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

static void assert_no_vote(uint32_t format, uint32_t records)
{
	assert_int_equal(finalize_to(format), 0);
	assert_int_equal(sim_quorum_change(&f.q, 2, false), 0);
	old_member = 3;
	old_records = records;
	assert_int_equal(sim_quorum_change(&f.q, 2, true), 0);
	sim_run(f.loop, 5000);
	assert_int_equal(sim_quorum_voters(&f.q, 0), 2);

	/* Nor does it hold up the records that it cannot apply anyway. */
	assert_int_equal(finalize_to(format), 0);
	old_member = 0;
	sim_run(f.loop, 5000);
	assert_int_equal(sim_quorum_voters(&f.q, 0), 3);
}

/* As a voter, it could cost the quorum its majority when it exits. */
static void a_master_that_cannot_read_the_format_gets_no_vote(
	void **state ATTR_UNUSED)
{
	assert_no_vote(FORMAT_0_3, RECORDS_0_2_0);
	assert_no_vote(FORMAT_0_4, RECORDS_0_3_0);
	assert_no_vote(FORMAT_0_5, RECORDS_0_4_0);
	assert_no_vote(FORMAT_0_6, RECORDS_0_5_0);
	assert_no_vote(FORMAT_0_7, RECORDS_0_6_0);
	assert_no_vote(FORMAT_0_9, RECORDS_0_8_0);
	assert_no_vote(FORMAT_0_10, RECORDS_0_9_0);
}

static void a_new_feature_is_refused_until_finalizing(void **state ATTR_UNUSED)
{
	const struct journal_record feature = {
		.type = JOURNAL_mount,
		.mount = { .path = { "/n", 2 },
			   .uri = { "s3://n", 6 },
			   .uid = NEW_FEATURE_UID },
	};
	const struct journal_record automatic = { .type = JOURNAL_tls_policy };

	assert_int_equal(result_of(feature), ERR_NOT_FINALIZED);
	assert_int_equal(result_of(automatic), 0);
	assert_int_equal(result_of(feature), ERR_NOT_FINALIZED);
	assert_format(FORMAT_0_3);
	assert_int_equal(finalize_to(FORMAT_0_4), 0);
	assert_int_equal(result_of(feature), ERR_NOT_FINALIZED);
	assert_format(FORMAT_0_4);
	assert_int_equal(finalize_to(FORMAT_NEWEST), 0);
	assert_int_equal(result_of(feature), 0);
	assert_int_equal(finalize_to(FORMAT_0_3), 0);
	assert_format(FORMAT_NEWEST);
}

static void an_older_or_silent_master_prevents_finalizing(
	void **state ATTR_UNUSED)
{
	old_member = 3;
	old_records = RECORDS_0_3_0;
	assert_int_equal(finalize_to(FORMAT_0_3), 0);
	assert_int_equal(finalize_to(FORMAT_0_4), -EOPNOTSUPP);
	old_records = 0;
	assert_int_equal(finalize_to(FORMAT_0_4), -EOPNOTSUPP);
	assert_format(FORMAT_0_3);
	old_records = RECORDS_0_4_0;
	assert_int_equal(finalize_to(FORMAT_0_5), -EOPNOTSUPP);
	assert_format(FORMAT_0_3);
	old_records = RECORDS_0_5_0;
	assert_int_equal(finalize_to(FORMAT_0_5), 0);
	assert_int_equal(finalize_to(FORMAT_0_6), -EOPNOTSUPP);
	assert_format(FORMAT_0_5);
	old_records = RECORDS_0_6_0;
	assert_int_equal(finalize_to(FORMAT_0_6), 0);
	assert_int_equal(finalize_to(FORMAT_0_7), -EOPNOTSUPP);
	assert_format(FORMAT_0_6);
	old_records = RECORDS_0_8_0;
	assert_int_equal(finalize_to(FORMAT_0_7), 0);
	assert_int_equal(finalize_to(FORMAT_0_9), -EOPNOTSUPP);
	assert_format(FORMAT_0_7);
	old_records = RECORDS_0_9_0;
	assert_int_equal(finalize_to(FORMAT_0_9), 0);
	assert_int_equal(finalize_to(FORMAT_0_10), -EOPNOTSUPP);
	assert_format(FORMAT_0_9);
	old_member = 0;
	assert_int_equal(finalize_to(FORMAT_0_10), 0);
	assert_format(FORMAT_0_10);
}

TEST_MAIN(TEST_OLD(a_command_that_a_master_does_not_know_is_refused),
	  TEST_OLD(a_new_feature_is_refused_until_finalizing),
	  TEST_OLD(an_older_or_silent_master_prevents_finalizing),
	  TEST_OLD(the_format_stays_while_a_master_is_older),
	  TEST_OLD(a_master_that_cannot_read_the_format_gets_no_vote),
	  TEST_OLD(users_need_support_by_all_masters))
