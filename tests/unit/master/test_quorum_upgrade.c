/* Tests a quorum in which one master runs an older release: the leader must not
 * journal a record that it cannot apply.  The step to the newest format stands
 * for that of the next release, so the leader must not migrate by itself. */

#include "quorum_fixture.h"

#include <errno.h>

#include "core/namespace/format.h"
#include "master/quorum/peers.h"

typeof(peers_records) __real_peers_records, __wrap_peers_records;

typeof(journal_record_needs) __real_journal_record_needs,
	__wrap_journal_record_needs;

typeof(migration_begin) __wrap_migration_begin;

void __wrap_migration_begin(struct master *m, migration_done *done)
{
	done(m, 0, NULL);
}

enum {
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
static void a_master_that_cannot_read_the_format_gets_no_vote(void **)
{
	assert_no_vote(FORMAT_0_9, RECORDS_0_8_0);
	assert_no_vote(FORMAT_0_10, RECORDS_0_9_0);
}

static void a_new_feature_is_refused_until_finalizing(void **)
{
	const struct journal_record feature = {
		.type = JOURNAL_mount,
		.mount = { .path = { "/n", 2 },
			   .uri = { "s3://n", 6 },
			   .uid = NEW_FEATURE_UID },
	};

	assert_int_equal(finalize_to(FORMAT_0_9), 0);
	assert_int_equal(result_of(feature), ERR_NOT_FINALIZED);
	assert_format(FORMAT_0_9);
	assert_int_equal(finalize_to(FORMAT_NEWEST), 0);
	assert_int_equal(result_of(feature), 0);
	assert_int_equal(finalize_to(FORMAT_0_9), 0);
	assert_format(FORMAT_NEWEST);
}

static void an_older_or_silent_master_prevents_finalizing(void **)
{
	assert_int_equal(finalize_to(FORMAT_0_9), 0);
	old_member = 3;
	old_records = RECORDS_0_9_0;
	assert_int_equal(finalize_to(FORMAT_0_10), -EOPNOTSUPP);
	old_records = 0;
	assert_int_equal(finalize_to(FORMAT_0_10), -EOPNOTSUPP);
	assert_format(FORMAT_0_9);
	old_member = 0;
	assert_int_equal(finalize_to(FORMAT_0_10), 0);
	assert_format(FORMAT_0_10);
}

TEST_MAIN(TEST_OLD(a_new_feature_is_refused_until_finalizing),
	  TEST_OLD(an_older_or_silent_master_prevents_finalizing),
	  TEST_OLD(a_master_that_cannot_read_the_format_gets_no_vote))
