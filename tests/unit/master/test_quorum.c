/* Tests elections, membership changes and catch-up in a quorum of three
 * masters. */

#include "quorum_fixture.h"

#include <errno.h>
#include <string.h>

#include "master/journal/journal_state.h"
#include "rpc/method.h"

static void all_members_have_the_same_tree(void **)
{
	assert_int_equal(leader(), 0);
	assert_true(f.q.at[1].ready && f.q.at[2].ready);
	assert_int_equal(mount_at("/a"), 0);
	sim_run(f.loop, 200);
	assert_int_equal(digest(1), digest(0));
	assert_int_equal(digest(2), digest(0));
}

static void a_crashed_leader_is_replaced(void **)
{
	uint64_t before;

	assert_int_equal(mount_at("/a"), 0);
	before = digest(0);
	sim_master_crash(&f.q.at[0]);
	wait_for_leader();
	assert_int_equal(digest(leader()), before);
	assert_int_equal(mount_at("/b"), 0);
	start(0);
	sim_run(f.loop, ELECT_MS);
	assert_int_not_equal(leader(), 0);
	assert_int_equal(digest(0), digest(leader()));
	assert_int_not_equal(digest(0), before);
}

static uint64_t installs(unsigned i)
{
	struct journal_numbers n;

	journal_numbers(master(i)->journal, &n);
	return n.installs;
}

static void a_follower_far_behind_gets_a_checkpoint(void **)
{
	struct journal_numbers n;

	sim_master_crash(&f.q.at[2]);
	mount_many();
	journal_numbers(master(leader())->journal, &n);
	assert_true(n.checkpoints > 1);
	start(2);
	wait_for_same(2);
	assert_int_equal(installs(2), 1);
	assert_int_equal(mount_at("/b"), 0);
	wait_for_same(2);
	/* After another crash, it recovers all of this from its own disk. */
	sim_master_crash(&f.q.at[2]);
	start(2);
	wait_for_same(2);
}

/* Otherwise the remaining two masters would wait forever for the checkpoint
 * from the crashed leader. */
static void a_download_restarts_at_the_next_leader(void **)
{
	unsigned ms;

	sim_master_crash(&f.q.at[2]);
	mount_many();
	assert_int_equal(leader(), 0);
	start(2);
	for (ms = 0; ms < 1000 && !master(2)->transfer.busy; ms++)
		sim_run(f.loop, 1);
	assert_true(master(2)->transfer.busy);
	sim_master_crash(&f.q.at[0]);
	for (ms = 0; ms < 30000 && !installs(2); ms++)
		sim_run(f.loop, 1);
	assert_int_equal(wait_for_leader(), 1);
	assert_int_equal(mount_at("/after"), 0);
	wait_for_same(2);
}

/* It gets log entries even though a checkpoint was taken meanwhile. */
static void a_follower_slightly_behind_gets_the_log(void **)
{
	struct journal_numbers before, after;

	sim_master_crash(&f.q.at[2]);
	journal_numbers(master(0)->journal, &before);
	assert_int_equal(mount_at("/a"), 0);
	journal_checkpoint(master(0)->journal);
	assert_int_equal(mount_at("/b"), 0);
	sim_run(f.loop, 200);
	journal_numbers(master(0)->journal, &after);
	assert_true(after.checkpoints > before.checkpoints);
	start(2);
	wait_for_same(2);
	assert_int_equal(installs(2), 0);
}

static void a_master_with_an_empty_disk_catches_up(void **)
{
	sim_master_crash(&f.q.at[2]);
	mount_many();
	assert_int_equal(change(2, false), 0);
	sim_disk_free(f.q.at[2].disk);
	f.q.at[2].disk = sim_disk_new();
	start(2);
	assert_int_equal(change(2, true), 0);
	wait_for_same(2);
	sim_run(f.loop, 1000);
	assert_int_equal(voters(2), MASTERS);
}

/* Member 2 has become a voter but does not know that yet, and its vote is
 * needed. */
static void a_member_unaware_of_its_promotion_votes(void **)
{
	unsigned ms, i;

	assert_int_equal(change(2, false), 0);
	assert_int_equal(change(2, true), 0);
	for (ms = 0; ms < CATCH_UP_MS && voters(0) < MASTERS; ms++)
		sim_run(f.loop, 1);
	for (i = 0; i < 2; i++) {
		sim_net_part(f.net, f.q.at[2].loop, f.q.at[i].loop, true);
		sim_net_cut(f.net, f.q.at[2].loop, f.q.at[i].loop);
	}
	sim_run(f.loop, 100);
	assert_int_equal(voters(2), MASTERS - 1);
	sim_master_crash(&f.q.at[0]);
	sim_net_part(f.net, f.q.at[2].loop, f.q.at[1].loop, false);
	assert_int_equal(wait_for_leader(), 1);
}

/* Starts master `i` so that it asks to join through master `through`, as a real
 * process does. */
static void join(unsigned i, unsigned through)
{
	static char address[32];

	snprintf(address, sizeof(address), "%s", sim_address(through + 1));
	f.q.at[i].join[0] = address;
	start(i);
}

static void a_removed_master_is_notified(void **)
{
	struct err err;

	assert_int_equal(master_health(master(2), &err), 0);
	assert_int_equal(change(2, false), 0);
	sim_run(f.loop, ELECT_MS);
	assert_int_equal(master_health(master(2), &err), -EPERM);
	assert_int_equal(change(2, true), 0);
	sim_run(f.loop, ELECT_MS);
	assert_int_equal(master_health(master(2), &err), 0);
}

static void a_master_joins_through_any_member(void **)
{
	assert_int_equal(change(2, false), 0);
	sim_master_crash(&f.q.at[2]);
	sim_disk_free(f.q.at[2].disk);
	f.q.at[2].disk = sim_disk_new();
	join(2, 1); /* master 1 is not the leader */
	sim_run(f.loop, ELECT_MS);
	assert_true(f.q.at[2].ready);
	assert_int_equal(voters(0), MASTERS);
	assert_int_equal(digest(2), digest(0));
}

/* The wiped master has a new id, but the same address. */
static void a_wiped_master_replaces_its_old_member(void **)
{
	sim_master_crash(&f.q.at[2]);
	sim_disk_free(f.q.at[2].disk);
	f.q.at[2].disk = sim_disk_new();
	f.q.at[2].id = 9;
	join(2, 0);
	sim_run(f.loop, ELECT_MS);
	assert_true(f.q.at[2].ready);
	assert_int_equal(voters(0), MASTERS);
	assert_int_equal(digest(2), digest(0));
}

/* The leader's first message has no entries, so it does not name the members.
 */
static void a_joining_master_is_ready_when_it_votes(void **)
{
	unsigned ms;

	sim_master_crash(&f.q.at[2]);
	sim_disk_free(f.q.at[2].disk);
	f.q.at[2].disk = sim_disk_new();
	f.q.at[2].id = 9;
	join(2, 0);
	for (ms = 0; ms < CATCH_UP_MS && !f.q.at[2].ready; ms++)
		sim_run(f.loop, 1);
	assert_true(f.q.at[2].ready);
	assert_int_equal(voters(2), MASTERS);
	assert_int_equal(voters(0), MASTERS);
	assert_int_equal(digest(2), digest(0));
}

/* Member 1 comes first in the configuration.  It lags by so few entries that
 * only its silence shows that it is dead. */
static void a_dead_joiner_does_not_block_the_next(void **)
{
	assert_int_equal(change(1, false), 0);
	assert_int_equal(change(2, false), 0);
	sim_master_crash(&f.q.at[1]);
	assert_int_equal(mount_at("/a"), 0);
	sim_run(f.loop, 1000);
	assert_int_equal(change(1, true), 0);
	assert_int_equal(change(2, true), 0);
	sim_run(f.loop, ELECT_MS);
	assert_int_equal(voters(0), 2);
	start(1);
	sim_run(f.loop, CATCH_UP_MS);
	assert_int_equal(voters(0), MASTERS);
}

static void a_stopping_leader_transfers_leadership(void **)
{
	unsigned ms;

	assert_int_equal(leader(), 0);
	sim_master_end(&f.q.at[0]);
	for (ms = 0; ms < 100 && !master(1)->term && !master(2)->term; ms++)
		sim_run(f.loop, 1);
	assert_true(master(1)->term || master(2)->term);
	sim_master_stop(&f.q.at[0]);
	assert_int_equal(mount_at("/b"), 0);
}

static void a_disk_that_fails_ends_its_master_only(void **)
{
	struct journal_record r = { .type = JOURNAL_mount };
	struct command c = { 0 };

	sim_disk_fail_appends(f.q.at[0].disk, 1);
	r.stamp.client = 6;
	r.stamp.sequence = 1;
	r.mount.path = (schema_str){ "/a", 2 };
	r.mount.uri = (schema_str){ URI, strlen(URI) };
	journal_submit(master(0)->journal, &r, &c.req, on_done);
	sim_run(f.loop, 10);
	assert_true(f.q.at[0].broken);
	assert_int_not_equal(c.code, 0);
	sim_master_crash(&f.q.at[0]);
	wait_for_leader();
	assert_int_equal(mount_at("/b"), 0);
	start(0);
	wait_for_same(0);
}

/* One member lacks entries, so it cannot lead.  It has seen later terms than
 * the member that can lead, which needs its vote. */
static void a_lagging_member_in_a_later_term_votes(void **)
{
	sim_master_crash(&f.q.at[2]);
	assert_int_equal(mount_at("/a"), 0);
	sim_disk_add_terms(f.q.at[2].disk, 5);
	sim_master_crash(&f.q.at[0]);
	start(2);
	sim_run(f.loop, 3 * ELECT_MS);
	assert_int_equal(leader(), 1);
}

/* The leader's message ends before the follower's commit index, but has a
 * higher leader commit index. */
static void committed_entries_stay_committed(void **)
{
	struct journal *j = master(1)->journal;
	struct raft_message m = {
		.type = RAFT_APPEND_ENTRIES,
		.server_id = 1,
		.server_address = sim_address(1),
	};
	raft_index index;

	mount_many();
	sim_run(f.loop, 200);
	index = raft_commit_index(&j->raft);
	m.append_entries.term = journal_term(j);
	m.append_entries.prev_log_index = index - 2;
	m.append_entries.prev_log_term = journal_term(j);
	m.append_entries.leader_commit = index + 5;
	journal_receive(j, &m);
	assert_int_equal(raft_commit_index(&j->raft), index);
}

static void on_led(struct journal_transfer *h, int code)
{
	assert_int_equal(code, 0);
	h->id = 0;
}

static void a_late_learner_can_change_the_membership(void **)
{
	struct journal_transfer leader_transfer = { .id = 2, .done = on_led };

	sim_master_crash(&f.q.at[1]);
	assert_int_equal(mount_at("/a"), 0);
	assert_int_equal(change(MASTERS, true), 0); /* it never starts */
	assert_int_equal(mount_at("/b"), 0);
	start(1);
	wait_for_same(1);
	assert_int_equal(journal_transfer_leadership(master(0)->journal,
						     &leader_transfer),
			 0);
	sim_run(f.loop, 1000);
	assert_int_equal(leader_transfer.id, 0);
	assert_int_equal(leader(), 1);
	assert_int_equal(change(MASTERS, false), 0);
}

static uint64_t index_of(unsigned by, unsigned i)
{
	struct journal_member m;
	unsigned at;

	for (at = 0; journal_member(master(by)->journal, at, &m); at++)
		if (m.id == i + 1)
			return m.index;
	return 0;
}

static void on_transferred(struct journal_transfer *, int)
{
}

static void hand_over(unsigned from, unsigned to)
{
	static struct journal_transfer leader_transfer;
	unsigned ms;

	leader_transfer = (struct journal_transfer){ .id = to + 1,
						     .done = on_transferred };
	assert_int_equal(journal_transfer_leadership(master(from)->journal,
						     &leader_transfer),
			 0);
	for (ms = 0; ms < 1000 && !master(to)->term; ms++)
		sim_run(f.loop, 1);
	assert_non_null(master(to)->term);
	sim_run(f.loop, 100);
}

/* The downloading member replies to a message of an older term.  That reply
 * does not show which entries it has. */
static void a_reelected_leader_does_not_count_a_download(void **)
{
	unsigned ms;

	sim_master_crash(&f.q.at[2]);
	mount_many();
	start(2);
	for (ms = 0; ms < 1000 && !master(2)->transfer.busy; ms++)
		sim_run(f.loop, 1);
	assert_true(master(2)->transfer.busy);
	sim_net_part(f.net, f.q.at[0].loop, f.q.at[2].loop, true);
	sim_run(f.loop, 100);
	hand_over(0, 1);
	hand_over(1, 0);
	sim_net_part(f.net, f.q.at[0].loop, f.q.at[2].loop, false);
	for (ms = 0; ms < 200; ms++) {
		sim_run(f.loop, 1);
		assert_true(index_of(0, 2) <= index_of(2, 2));
	}
	wait_for_same(2);
}

/* libraft keeps a membership change that it could not submit. */
static void a_briefly_full_disk_does_not_prevent_a_join(void **)
{
	unsigned i, ms;

	assert_int_equal(change(2, false), 0);
	assert_int_equal(change(2, true), 0);
	for (i = 0; i < 2; i++)
		f.q.at[i].io->capacity = 0;
	sim_run(f.loop, 100);
	for (i = 0; i < 2; i++)
		f.q.at[i].io->capacity = 32768;
	for (ms = 0; ms < CATCH_UP_MS && voters(0) < MASTERS; ms++)
		sim_run(f.loop, 1);
	assert_int_equal(voters(0), MASTERS);
}

/* Only an entry makes libraft retry the allocation of a log segment, so the
 * barrier must be written although no member reports any capacity. */
static void a_leader_starts_its_term_on_full_disks(void **)
{
	unsigned i;

	for (i = 0; i < MASTERS; i++)
		sim_master_crash(&f.q.at[i]);
	for (i = 0; i < MASTERS; i++) {
		start(i);
		f.q.at[i].io->capacity = 0;
	}
	sim_run(f.loop, ELECT_MS);
	assert_int_not_equal(leader(), MASTERS);
}

/* Leadership is not transferred to a dead master, even while a command is in
 * flight. */
static void leadership_goes_to_a_responsive_master(void **)
{
	static struct journal_transfer leader_transfer = {
		.done = on_transferred
	};
	struct journal_record r = { .type = JOURNAL_mount };
	struct command c = { 0 };
	unsigned ms;

	sim_master_crash(&f.q.at[2]);
	sim_run(f.loop, ELECT_MS);
	assert_int_equal(leader(), 0);
	r.stamp.client = 6;
	r.stamp.sequence = 1;
	r.mount.path = (schema_str){ "/a", 2 };
	r.mount.uri = (schema_str){ URI, strlen(URI) };
	journal_submit(master(0)->journal, &r, &c.req, on_done);
	sim_run(f.loop, 0);
	assert_int_equal(journal_transfer_leadership(master(0)->journal,
						     &leader_transfer),
			 0);
	for (ms = 0; ms < 100 && !master(1)->term; ms++)
		sim_run(f.loop, 1);
	assert_non_null(master(1)->term);
}

static void on_removal(struct rpc_pending *, int, const void *)
{
}

/* The followers cannot catch up in time, so the transfer of leadership fails.
 * Clients retry after ERR_NOT_LEADER. */
static void the_removal_of_a_leader_outlasts_slow_disks(void **)
{
	const struct rpc_identity identity = { .role = RPC_CLIENT, .key = key };
	const struct remove_member_request req = {
		.member = { "0000000000000001", 16 },
	};
	struct rpc_client *client =
		rpc_client_new(f.loop, sim_address(1), &identity);
	struct journal_record r = { .type = JOURNAL_mount };
	struct rpc_pending pending = { .fd = -1 };
	struct command c = { 0 };

	sim_disk_delay(f.q.at[1].disk, 2000);
	sim_disk_delay(f.q.at[2].disk, 2000);
	r.mount.path = (schema_str){ "/a", 2 };
	r.mount.uri = (schema_str){ URI, strlen(URI) };
	journal_submit(master(0)->journal, &r, &c.req, on_done);
	sim_run(f.loop, 10);
	rpc_call(client, RPC_MASTER_METHOD(remove_member), &pending, &req,
		 on_removal);
	sim_run(f.loop, 1500);
	assert_int_equal(pending.err.code, ERR_NOT_LEADER);
	assert_non_null(strstr(pending.err.msg, "no other master has taken"));
	sim_run(f.loop, CATCH_UP_MS);
	rpc_client_close(client);
}

void __real_loop_timer_start(struct loop *l, struct timer *t, uint64_t delay_ms,
			     timer_fn fire);
void __wrap_loop_timer_start(struct loop *l, struct timer *t, uint64_t delay_ms,
			     timer_fn fire);

/* Starting a timer that runs damages the loop's lists, but only now and then
 * with a visible result. */
void __wrap_loop_timer_start(struct loop *l, struct timer *t, uint64_t delay_ms,
			     timer_fn fire)
{
	assert_true(!t->link.next || list_empty(&t->link));
	__real_loop_timer_start(l, t, delay_ms, fire);
}

/* The first term waits for a call that hangs, as on a stuck file system. */
static void a_term_ends_while_an_earlier_one_lingers(void **)
{
	struct term *first = master(0)->term;

	first->calls++;
	for (unsigned i = 0; i < 5; i++) {
		hand_over(0, 1);
		sim_run(f.loop, 100 + i);
		hand_over(1, 0);
		sim_run(f.loop, 100);
	}
	assert_int_equal(mount_at("/a"), 0);
	assert_false(list_empty(&master(0)->past));
	first->calls--;
	sim_run(f.loop, 1000);
	assert_true(list_empty(&master(0)->past));
}

TEST_MAIN(TEST_WITH(all_members_have_the_same_tree),
	  TEST_WITH(a_crashed_leader_is_replaced),
	  TEST_WITH(a_follower_far_behind_gets_a_checkpoint),
	  TEST_WITH(a_download_restarts_at_the_next_leader),
	  TEST_WITH(a_follower_slightly_behind_gets_the_log),
	  TEST_WITH(a_master_with_an_empty_disk_catches_up),
	  TEST_WITH(a_member_unaware_of_its_promotion_votes),
	  TEST_WITH(a_removed_master_is_notified),
	  TEST_WITH(a_master_joins_through_any_member),
	  TEST_WITH(a_wiped_master_replaces_its_old_member),
	  TEST_WITH(a_joining_master_is_ready_when_it_votes),
	  TEST_WITH(a_dead_joiner_does_not_block_the_next),
	  TEST_WITH(a_stopping_leader_transfers_leadership),
	  TEST_WITH(a_disk_that_fails_ends_its_master_only),
	  TEST_WITH(a_lagging_member_in_a_later_term_votes),
	  TEST_WITH(committed_entries_stay_committed),
	  TEST_WITH(a_late_learner_can_change_the_membership),
	  TEST_WITH(a_reelected_leader_does_not_count_a_download),
	  TEST_WITH(a_briefly_full_disk_does_not_prevent_a_join),
	  TEST_WITH(a_leader_starts_its_term_on_full_disks),
	  TEST_WITH(leadership_goes_to_a_responsive_master),
	  TEST_WITH(the_removal_of_a_leader_outlasts_slow_disks),
	  TEST_WITH(a_term_ends_while_an_earlier_one_lingers))
