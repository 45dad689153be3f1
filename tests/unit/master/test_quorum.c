/* Tests elections, membership changes and catch-up in a quorum of three
 * masters, each a simulated process with its own disk. */

#include "lib/test.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/format.h"
#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "lib/sim_quorum.h"
#include "master/journal/journal_state.h"
#include "master/serve/serve.h"
#include "runtime/metrics.h"

#define MASTERS     3
#define URI         "fake://bucket"
#define ELECT_MS    3000
#define CATCH_UP_MS 5000

static const uint8_t key[32] = "the key of the simulated cluster";

static struct fixture {
	struct loop *loop;
	struct sim_net *net;
	struct fake_ufs *bucket;
	struct sim_quorum q;
	uint64_t sequence;
} f;

static struct master *master(unsigned i)
{
	return f.q.at[i].master;
}

/* MASTERS: nobody. */
static unsigned leader(void)
{
	return sim_quorum_leader(&f.q);
}

static unsigned wait_for_leader(void)
{
	return sim_quorum_elect(&f.q);
}

static void start(unsigned i)
{
	sim_quorum_start(&f.q, i);
}

static int change(unsigned i, bool there)
{
	return sim_quorum_change(&f.q, i, there);
}

static unsigned voters(unsigned i)
{
	return sim_quorum_voters(&f.q, i);
}

static int setup(void **state ATTR_UNUSED)
{
	f = (struct fixture){ 0 };
	f.loop = sim_new();
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.loop);
	f.bucket = fake_ufs_new(URI, 1);
	sim_quorum_init(&f.q, MASTERS, f.loop, f.net, key);
	return 0;
}

static int teardown(void **state ATTR_UNUSED)
{
	sim_quorum_close(&f.q);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.loop);
	return 0;
}

struct command {
	struct journal_req req;
	int calls, code;
};

static void on_done(struct journal_req *req, const struct namespace_result *res)
{
	struct command *c = container_of(req, struct command, req);

	c->calls++;
	c->code = res->code;
}

/* A mount by a leader; its code. */
static int mount_by(unsigned i, const char *path)
{
	struct journal_record r = { .type = JOURNAL_mount };
	struct command c = { 0 };
	unsigned ms;

	r.stamp.client = 5;
	r.stamp.sequence = ++f.sequence;
	r.mount.path = (schema_str){ path, strlen(path) };
	r.mount.uri = (schema_str){ URI, strlen(URI) };
	journal_submit(master(i)->journal, &r, &c.req, on_done);
	for (ms = 0; ms < 1000 && !c.calls; ms++)
		sim_run(f.loop, 1);
	assert_int_equal(c.calls, 1);
	return c.code;
}

static int mount_at(const char *path)
{
	return mount_by(leader(), path);
}

static uint64_t digest(unsigned i)
{
	return namespace_digest(master_namespace(master(i)));
}

static void all_members_have_the_same_tree(void **state ATTR_UNUSED)
{
	assert_int_equal(leader(), 0);
	assert_true(f.q.at[1].ready && f.q.at[2].ready);
	assert_int_equal(mount_at("/a"), 0);
	sim_run(f.loop, 200);
	assert_int_equal(digest(1), digest(0));
	assert_int_equal(digest(2), digest(0));
}

static void a_crashed_leader_is_replaced(void **state ATTR_UNUSED)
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

/* So many that the log is cut, several times. */
static void mount_many(void)
{
	char path[16];
	unsigned i;

	for (i = 0; i < 100; i++) {
		snprintf(path, sizeof(path), "/m%u", i);
		assert_int_equal(mount_at(path), 0);
	}
}

static void wait_for_same(unsigned i)
{
	unsigned ms;

	for (ms = 0; ms < CATCH_UP_MS && digest(i) != digest(leader()); ms++)
		sim_run(f.loop, 1);
	assert_int_equal(digest(i), digest(leader()));
}

static uint64_t installs(unsigned i)
{
	struct journal_numbers n;

	journal_numbers(master(i)->journal, &n);
	return n.installs;
}

static void a_follower_far_behind_gets_a_checkpoint(void **state ATTR_UNUSED)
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
	/* Its own disk has all that. */
	sim_master_crash(&f.q.at[2]);
	start(2);
	wait_for_same(2);
}

/* Else the two that are left would wait for it for ever. */
static void a_download_restarts_at_the_next_leader(void **state ATTR_UNUSED)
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

/* Though a checkpoint was taken meanwhile. */
static void a_follower_slightly_behind_gets_the_log(void **state ATTR_UNUSED)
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

static void a_master_with_an_empty_disk_catches_up(void **state ATTR_UNUSED)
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

/* Member 2 votes, does not know it yet, and is needed. */
static void a_member_unaware_of_its_promotion_votes(void **state ATTR_UNUSED)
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

/* By its own wish, as a process does. */
static void join(unsigned i, unsigned through)
{
	static char address[32];

	snprintf(address, sizeof(address), "%s", sim_address(through + 1));
	f.q.at[i].join[0] = address;
	start(i);
	f.q.at[i].join[0] = NULL;
}

static void a_removed_master_is_notified(void **state ATTR_UNUSED)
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

static void a_master_joins_through_any_member(void **state ATTR_UNUSED)
{
	assert_int_equal(change(2, false), 0);
	sim_master_crash(&f.q.at[2]);
	sim_disk_free(f.q.at[2].disk);
	f.q.at[2].disk = sim_disk_new();
	join(2, 1); /* which does not lead */
	sim_run(f.loop, ELECT_MS);
	assert_true(f.q.at[2].ready);
	assert_int_equal(voters(0), MASTERS);
	assert_int_equal(digest(2), digest(0));
}

/* It is another one, in the same place. */
static void a_wiped_master_replaces_its_old_member(void **state ATTR_UNUSED)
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

static void a_stopping_leader_transfers_leadership(void **state ATTR_UNUSED)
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

static void a_disk_that_fails_ends_its_master_only(void **state ATTR_UNUSED)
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

static void on_told(struct rpc_pending *p ATTR_UNUSED, int code ATTR_UNUSED,
		    const void *reply ATTR_UNUSED)
{
}

/* Member 2 says that it knows no more than mounts. */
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

	/* A record at which an old master stops comes first. */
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

/* Member 2 says that it is of release 0.2.0. */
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

	/* New masters alone do not change the format, nor does another mount.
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

/* Member 2 says that it knows writing, and no users. */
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

/* Who asks a master for its mounts, again and again. */
struct reader {
	struct rpc_pending pending;
	struct rpc_client *rpc;
	uint64_t begun_ms;   /* 0: it does not ask */
	uint64_t written_ms; /* there is a mount since then; 0: there is none */
	unsigned answers, stale;
};

static void on_mounts(struct rpc_pending *p, int code, const void *reply)
{
	struct reader *r = container_of(p, struct reader, pending);
	const struct mounts_reply *m = reply;

	if (!code && r->written_ms && r->begun_ms > r->written_ms)
		r->stale += m->mounts.n == 0;
	r->answers += !code;
	r->begun_ms = 0;
}

static void run_reader(struct reader *r)
{
	const struct mounts_request req = { 0 };

	if (!r->begun_ms) {
		r->begun_ms = loop_now_ms(f.loop);
		r->pending = (struct rpc_pending){ .fd = -1 };
		rpc_call(r->rpc, RPC_MASTER_METHOD(mounts), &r->pending, &req,
			 on_mounts);
	}
	sim_run(f.loop, 1);
}

/* Between masters 0 and the others. */
static void part(bool parted)
{
	sim_net_part(f.net, f.q.at[0].loop, f.q.at[1].loop, parted);
	sim_net_part(f.net, f.q.at[0].loop, f.q.at[2].loop, parted);
}

/* Another master leads and has a new mount, of which master 0 does not know. */
static void lead_elsewhere(struct reader *r)
{
	unsigned ms, next = 0;

	for (ms = 0; ms < ELECT_MS && !next; ms++) {
		run_reader(r);
		next = master(1)->term ? 1 : master(2)->term ? 2 : 0;
	}
	assert_int_not_equal(next, 0);
	assert_int_equal(mount_by(next, "/new"), 0);
	r->written_ms = loop_now_ms(f.loop);
}

static void begin_to_read(struct reader *r)
{
	static const struct rpc_identity identity = { .role = RPC_CLIENT,
						      .key = key };
	unsigned ms;

	r->rpc = rpc_client_new(f.loop, sim_address(1), &identity);
	for (ms = 0; ms < 100; ms++)
		run_reader(r);
	assert_true(r->answers > 10);
}

static void end_reading(struct reader *r)
{
	unsigned ms;

	for (ms = 0; ms < ELECT_MS; ms++)
		run_reader(r);
	assert_int_equal(r->stale, 0);
	rpc_client_close(r->rpc);
	part(false);
	sim_run(f.loop, ELECT_MS);
	assert_int_equal(digest(0), digest(leader()));
}

/* It lacks entries, so it cannot lead, and has seen later terms than the one
 * that can, which needs its vote. */
static void a_lagging_member_in_a_later_term_votes(void **state ATTR_UNUSED)
{
	sim_master_crash(&f.q.at[2]);
	assert_int_equal(mount_at("/a"), 0);
	sim_disk_add_terms(f.q.at[2].disk, 5);
	sim_master_crash(&f.q.at[0]);
	start(2);
	sim_run(f.loop, 3 * ELECT_MS);
	assert_int_equal(leader(), 1);
}

static void a_partitioned_leader_serves_no_stale_reads(void **state ATTR_UNUSED)
{
	struct reader r = { 0 };

	begin_to_read(&r);
	part(true);
	lead_elsewhere(&r);
	end_reading(&r);
}

/* SIGSTOP, and what others have said meanwhile has not been read. */
static void a_paused_leader_serves_no_stale_reads(void **state ATTR_UNUSED)
{
	struct reader r = { 0 };

	begin_to_read(&r);
	sim_stop(f.q.at[0].loop);
	lead_elsewhere(&r);
	run_reader(&r);
	part(true);
	sim_continue(f.q.at[0].loop);
	end_reading(&r);
}

/* A message of the leader that ends early, and says that all is committed. */
static void committed_entries_stay_committed(void **state ATTR_UNUSED)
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

static void on_led(struct journal_heir *h, int code)
{
	assert_int_equal(code, 0);
	h->id = 0;
}

static void a_late_learner_can_change_the_membership(void **state ATTR_UNUSED)
{
	struct journal_heir heir = { .id = 2, .done = on_led };

	sim_master_crash(&f.q.at[1]);
	assert_int_equal(mount_at("/a"), 0);
	assert_int_equal(change(MASTERS, true), 0); /* who never comes */
	assert_int_equal(mount_at("/b"), 0);
	start(1);
	wait_for_same(1);
	assert_int_equal(journal_hand_over(master(0)->journal, &heir), 0);
	sim_run(f.loop, 1000);
	assert_int_equal(heir.id, 0);
	assert_int_equal(leader(), 1);
	assert_int_equal(change(MASTERS, false), 0);
}

/* A round of comparing; how many have another tree. */
static unsigned odd_ones(void)
{
	struct compare *c = &master(leader())->compare;
	unsigned ms;

	compare_now(c);
	assert_int_not_equal(c->round, 0);
	for (ms = 0; ms < 5000 && c->round; ms++)
		sim_run(f.loop, 1);
	assert_int_equal(c->n_compared, MASTERS);
	assert_int_equal(metric_value(METRIC_masters_differ), c->n_diverged);
	return c->n_diverged;
}

/* Something that went by the journal. */
static void plant_difference(unsigned i)
{
	const struct journal_record r = { .type = JOURNAL_worker,
					  .worker.uuid = { "a worker's uuid.",
							   16 } };
	struct namespace_result res;

	namespace_apply(master_namespace(master(i)), &r, &res);
	assert_int_equal(res.code, 0);
}

static void equal_trees_raise_no_alarm(void **state ATTR_UNUSED)
{
	uint64_t before;

	assert_int_equal(mount_at("/a"), 0);
	before = digest(leader());
	assert_int_equal(odd_ones(), 0);
	assert_int_equal(digest(leader()), before); /* it changes nothing */
	/* Nor does one that came as a checkpoint. */
	sim_master_crash(&f.q.at[2]);
	mount_many();
	start(2);
	wait_for_same(2);
	assert_int_equal(odd_ones(), 0);
}

static void a_diverged_follower_is_reported(void **state ATTR_UNUSED)
{
	char texts[MASTERS][QUORUM_WARNING];
	struct master *m = master(leader());

	plant_difference(2);
	assert_int_equal(odd_ones(), 1);
	assert_int_equal(m->compare.diverged[0], 3);
	assert_int_equal(quorum_warnings(m, texts, MASTERS), 1);
	assert_non_null(strstr(texts[0], "another tree"));
	assert_non_null(strstr(texts[0], sim_address(3)));
}

static void a_diverged_leader_is_reported(void **state ATTR_UNUSED)
{
	plant_difference(leader());
	assert_int_equal(odd_ones(), 1);
	assert_int_equal(master(leader())->compare.diverged[0], leader() + 1);
}

static void namespaces_are_compared_periodically(void **state ATTR_UNUSED)
{
	struct compare *c = &master(leader())->compare;

	plant_difference(1);
	sim_run(f.loop, 61000);
	assert_int_equal(c->n_diverged, 1);
	assert_true(compare_has_diverged(c, 2));
	/* Who has died meanwhile is not waited for. */
	sim_master_crash(&f.q.at[1]);
	sim_run(f.loop, 3000);
	compare_now(c);
	sim_run(f.loop, 1000);
	assert_int_equal(c->round, 0);
	assert_int_equal(c->n_compared, MASTERS - 1);
	assert_int_equal(c->n_diverged, 0);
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

static void on_heir(struct journal_heir *h ATTR_UNUSED, int code ATTR_UNUSED)
{
}

static void hand_over(unsigned from, unsigned to)
{
	static struct journal_heir heir;
	unsigned ms;

	heir = (struct journal_heir){ .id = to + 1, .done = on_heir };
	assert_int_equal(journal_hand_over(master(from)->journal, &heir), 0);
	for (ms = 0; ms < 1000 && !master(to)->term; ms++)
		sim_run(f.loop, 1);
	assert_non_null(master(to)->term);
	sim_run(f.loop, 100);
}

/* It answers a message of an older term: what it has is not told by that. */
static void a_reelected_leader_does_not_count_a_download(
	void **state ATTR_UNUSED)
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

/* libraft keeps a change that it could not submit. */
static void a_briefly_full_disk_does_not_prevent_a_join(
	void **state ATTR_UNUSED)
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

/* A dead one is not asked to lead, though a command is in flight. */
static void leadership_goes_to_a_responsive_master(void **state ATTR_UNUSED)
{
	static struct journal_heir heir = { .done = on_heir };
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
	assert_int_equal(journal_hand_over(master(0)->journal, &heir), 0);
	for (ms = 0; ms < 100 && !master(1)->term; ms++)
		sim_run(f.loop, 1);
	assert_non_null(master(1)->term);
}

TEST_MAIN(TEST_WITH(equal_trees_raise_no_alarm),
	  TEST_WITH(a_diverged_follower_is_reported),
	  TEST_WITH(a_diverged_leader_is_reported),
	  TEST_WITH(namespaces_are_compared_periodically),
	  TEST_WITH(all_members_have_the_same_tree),
	  TEST_WITH(a_crashed_leader_is_replaced),
	  TEST_WITH(a_follower_far_behind_gets_a_checkpoint),
	  TEST_WITH(a_download_restarts_at_the_next_leader),
	  TEST_WITH(a_follower_slightly_behind_gets_the_log),
	  TEST_WITH(a_master_with_an_empty_disk_catches_up),
	  TEST_WITH(a_member_unaware_of_its_promotion_votes),
	  TEST_WITH(a_removed_master_is_notified),
	  TEST_WITH(a_master_joins_through_any_member),
	  TEST_WITH(a_wiped_master_replaces_its_old_member),
	  TEST_WITH(a_stopping_leader_transfers_leadership),
	  TEST_WITH(a_disk_that_fails_ends_its_master_only),
	  TEST_WITH(a_command_that_a_master_does_not_know_is_refused),
	  TEST_WITH(users_need_support_by_all_masters),
	  TEST_WITH(the_format_stays_while_a_master_is_older),
	  TEST_WITH(a_lagging_member_in_a_later_term_votes),
	  TEST_WITH(a_partitioned_leader_serves_no_stale_reads),
	  TEST_WITH(a_reelected_leader_does_not_count_a_download),
	  TEST_WITH(a_briefly_full_disk_does_not_prevent_a_join),
	  TEST_WITH(leadership_goes_to_a_responsive_master),
	  TEST_WITH(a_paused_leader_serves_no_stale_reads),
	  TEST_WITH(committed_entries_stay_committed),
	  TEST_WITH(a_late_learner_can_change_the_membership))
