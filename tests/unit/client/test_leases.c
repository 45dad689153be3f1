/*
 * Tests directory leases: a client caches metadata while another client changes
 * it.  Three real masters run on the simulated network.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "client/leases/leases.h"
#include "client/operations.h"
#include "lib/fake_ufs.h"
#include "lib/sim.h"
#include "lib/sim_quorum.h"
#include "master/state/state.h"
#include "runtime/report/metrics.h"
#include "sim/call_cost.h"

#define URI "fake://bucket"

enum { MASTERS = 3, LOAN_MS = 1000, AT_ONCE_MS = 60 };

static const uint8_t key[32] = "the key of a simulated cluster";

/* A lookup result that the lease holder has cached. */
struct kept {
	uint64_t dir, id, key;
	struct lease_stamp stamp;
};

static struct fixture {
	struct sim_net *net;
	struct fake_ufs *bucket;
	struct sim_quorum masters;
	struct loop *loop, *holder_loop;
	struct client *writer, *holder;
	struct leases *leases;
	uint64_t data;     /* the directory at which the bucket is mounted */
	uint64_t told;     /* the last entry invalidated at the holder */
	uint64_t relisted; /* the last directory invalidated */
	uint64_t open; /* the ino of a file that the holder has open, or 0 */

	struct cluster_call call;
	bool done;
	int code;
	struct kept kept;
	unsigned in_burst; /* calls that have no answer yet */
} f;

static struct client *client_on(struct loop *loop)
{
	const char *const all[] = { sim_address(1), sim_address(2),
				    sim_address(3), NULL };
	const struct client_options o = {
		.masters = all,
		.identity = { .role = RPC_CLIENT, .key = key },
	};

	return client_new(loop, &o);
}

static bool on_changed(void *, uint64_t id)
{
	f.told = id;
	return true;
}

static void on_relisted(void *, uint64_t dir)
{
	f.relisted = dir;
}

static size_t list_open(void *, uint64_t *inos, size_t)
{
	inos[0] = f.open;
	return f.open != 0;
}

static void start_holder(bool successor)
{
	struct leases_options o = {
		.session = 7,
		.kernel_ttl_ms = LOAN_MS,
		.successor = successor,
		.changed = on_changed,
		.relisted = on_relisted,
		.list_open = list_open,
	};

	sim_net_join(f.net, f.holder_loop);
	o.client = f.holder = client_on(f.holder_loop);
	f.leases = leases_new(f.holder_loop, &o);
	sim_run(f.loop, 100);
}

static void on_closed(void *)
{
	f.leases = NULL;
}

static void stop_holder(void)
{
	leases_close(f.leases, true, on_closed);
	sim_run(f.loop, 210);
	assert_null(f.leases);
	client_close(f.holder);
	sim_run(f.loop, 10);
	sim_net_leave(f.net, f.holder_loop);
}

static void on_done(struct cluster_call *, int code, const void *)
{
	f.done = true;
	f.code = code;
}

/* Waits for the call, and returns how long that took. */
static uint64_t await(void)
{
	uint64_t ms;

	for (ms = 0; !f.done; ms++) {
		assert_true(ms < 40000);
		sim_run(f.loop, 1);
	}
	f.done = false;
	assert_int_equal(f.code, 0);
	return ms;
}

static uint64_t command(struct client_operation operation)
{
	client_run(f.writer, &f.call, operation, on_done);
	return await();
}

static void on_lookup(struct cluster_call *call, int code, const void *reply)
{
	const struct lookup_reply *r = reply;
	struct kept *k = &f.kept;

	on_done(call, code, reply);
	assert_int_equal(code, 0);
	k->id = r->attr.id;
	k->key = k->id ? k->id : lease_listing(k->dir);
	k->stamp = leases_stamp_entry(f.leases, k->dir, &r->attr, r->leased,
				      r->change != 0);
}

static struct kept look_up(uint64_t dir, const char *name)
{
	f.kept.dir = dir;
	client_run(f.holder, &f.call,
		   client_lookup(dir, name, strlen(name), 0, 7), on_lookup);
	await();
	return f.kept;
}

static bool holds(struct kept k)
{
	return leases_is_valid(f.leases, k.key, k.stamp);
}

static void begin_replace(const char *name)
{
	char path[64];

	fake_ufs_put(f.bucket, name, 5);
	snprintf(path, sizeof(path), "/data/%s", name);
	client_run(f.writer, &f.call, client_stat(path, true), on_done);
}

/* Uploads an object and has the masters refresh it.  Returns the time taken. */
static uint64_t replace(const char *name)
{
	begin_replace(name);
	return await();
}

static void cut_off_holder(bool parted)
{
	unsigned i;

	for (i = 0; i < MASTERS; i++)
		if (f.masters.at[i].loop)
			sim_net_part(f.net, f.holder_loop, f.masters.at[i].loop,
				     parted);
}

static unsigned kill_leader(void)
{
	const unsigned leader = sim_quorum_elect(&f.masters);

	sim_master_crash(&f.masters.at[leader]);
	return leader;
}

static int setup(void **)
{
	f = (struct fixture){ 0 };
	f.loop = sim_new();
	f.holder_loop = sim_new_beside(f.loop);
	f.net = sim_net_new(1);
	sim_net_join(f.net, f.loop);
	f.bucket = fake_ufs_new(URI, 1);
	sim_quorum_init(&f.masters, MASTERS, f.loop, f.net, key);
	f.writer = client_on(f.loop);
	command(client_mount(
		&(struct client_mount){ .path = "/data", .uri = URI }));
	replace("a");
	replace("b");
	replace("other/c");
	start_holder(false);
	f.data = look_up(1, "data").id;
	return 0;
}

static int teardown(void **)
{
	const unsigned leader = sim_quorum_elect(&f.masters);

	namespace_check(master_namespace(f.masters.at[leader].master));
	if (f.leases)
		stop_holder();
	client_close(f.writer);
	sim_run(f.loop, 100);
	sim_quorum_close(&f.masters);
	fake_ufs_free(f.bucket);
	sim_net_leave(f.net, f.loop);
	sim_net_free(f.net);
	sim_free(f.holder_loop);
	sim_free(f.loop);
	return 0;
}

static void a_reply_is_valid_until_its_entry_changes(void **)
{
	const struct kept a = look_up(f.data, "a"), b = look_up(f.data, "b");

	sim_run(f.loop, 60000);
	assert_true(holds(a));
	assert_true(replace("a") < AT_ONCE_MS);
	assert_false(holds(a));
	assert_true(holds(b));
	assert_true(holds(look_up(f.data, "a")));
}

static void a_negative_reply_is_valid_until_the_name_exists(void **)
{
	struct kept none = look_up(f.data, "new");

	assert_int_equal(none.id, 0);
	assert_true(holds(none));
	assert_true(replace("new") < AT_ONCE_MS);
	assert_int_equal(f.relisted, f.data);
	assert_false(holds(none));
	none = look_up(f.data,
		       "unseen"); /* it may appear in the storage at any time */
	sim_run(f.loop, LOAN_MS);
	assert_false(holds(none));
}

/* As in the first walk of a tree, where each directory was just listed. */
static void an_earlier_change_leaves_a_reply_valid(void **)
{
	const struct client_create make = { .at = { 1, "x/y" },
					    .mode = S_IFREG,
					    .parents = true };
	const struct client_set_attr own = { .at = make.at,
					     .given = GIVEN_UID,
					     .uid = 5 };
	struct kept y;

	look_up(f.data, "a");
	command(client_create(&make));
	command(client_set_attr(&own));
	y = look_up(look_up(1, "x").id, "y");
	replace("a"); /* this also reports the earlier change */
	assert_true(holds(y));
}

static void a_change_waits_for_the_kernel_ttl(void **)
{
	const struct kept a = look_up(f.data, "a");

	assert_int_equal(leases_issue_ttl(f.leases, a.key, a.stamp), LOAN_MS);
	begin_replace("a");
	sim_run(f.loop, AT_ONCE_MS);
	assert_int_not_equal(f.told, 0);
	assert_int_equal(leases_issue_ttl(f.leases, a.key, a.stamp), 0);
	assert_in_range(await(), LOAN_MS - AT_ONCE_MS, LOAN_MS + 200);
}

static void an_attribute_ttl_delays_no_change(void **)
{
	const struct kept a = look_up(f.data, "a");

	assert_int_equal(leases_issue_attr_ttl(f.leases, a.key, a.stamp),
			 LOAN_MS);
	assert_false(leases_ttl_is_running(f.leases, a.key));
	assert_false(leases_dir_is_contended(f.leases, f.data));
	assert_true(replace("a") < AT_ONCE_MS);
	assert_true(leases_dir_is_contended(f.leases, f.data));
	sim_run(f.loop, 11000);
	assert_false(leases_dir_is_contended(f.leases, f.data));
}

static void on_own_create(struct cluster_call *call, int code,
			  const void *reply)
{
	on_done(call, code, reply);
	assert_int_equal(code, 0);
	leases_apply_own(f.leases,
			 &((const struct create_reply *)reply)->applied);
}

static struct client_operation make_directory(const char *name)
{
	return client_create(&(struct client_create){ .at = { 1, name },
						      .mode = S_IFDIR | 0755 });
}

/* Nor do they delay the renewal, however many there are. */
static void own_changes_are_not_reported_back(void **)
{
	const struct kept missing = look_up(1, "never"),
			  a = look_up(f.data, "a");
	struct lease_stamp lasting = missing.stamp;
	char name[16];
	int i;

	lasting.lasting = true;
	f.relisted = 0;
	for (i = 0; i < 4 * LEASE_MS / 500; i++) {
		snprintf(name, sizeof(name), "own%d", i);
		client_run(f.holder, &f.call,
			   client_change_as(make_directory(name), 7,
					    (struct origin){ 0 }),
			   on_own_create);
		assert_true(await() < AT_ONCE_MS);
		sim_run(f.loop, 500);
		assert_true(holds(a));
	}
	replace("b");
	assert_int_equal(f.relisted, f.data);
	assert_false(leases_is_valid(f.leases, missing.key, lasting));
	assert_true(
		leases_is_valid_ignoring_own(f.leases, missing.key, lasting));
	command(make_directory("theirs"));
	assert_false(
		leases_is_valid_ignoring_own(f.leases, missing.key, lasting));
}

static void a_partitioned_client_is_waited_for_once(void **)
{
	const struct kept a = look_up(f.data, "a"), b = look_up(f.data, "b");

	cut_off_holder(true);
	assert_true(replace("other/c") < AT_ONCE_MS);
	assert_in_range(replace("a"), LEASE_MS / 2, LEASE_MS);
	assert_false(holds(a));
	assert_true(replace("b") < AT_ONCE_MS);
	cut_off_holder(false);
	sim_run(f.loop, 3000);
	assert_false(holds(b));
	assert_true(holds(look_up(f.data, "b")));
}

static void leases_outlive_their_leader(void **)
{
	const struct kept a = look_up(f.data, "a"), b = look_up(f.data, "b");

	kill_leader();
	sim_quorum_elect(&f.masters);
	assert_true(replace("other/c") < 2 * AT_ONCE_MS);
	sim_run(f.loop, 2 * LEASE_MS);
	assert_true(holds(a));
	assert_true(replace("a") < AT_ONCE_MS);
	assert_false(holds(a));
	assert_true(holds(b));
	cut_off_holder(true); /* it has reported its leases */
	assert_true(replace("other/c") < AT_ONCE_MS);
}

static void a_new_leader_waits_for_a_partitioned_client(void **)
{
	const struct kept a = look_up(f.data, "a");

	cut_off_holder(true);
	kill_leader();
	assert_true(replace("a") > LEASE_MS / 2);
	assert_false(holds(a));
}

static void a_closed_session_delays_no_change(void **)
{
	look_up(f.data, "a");
	stop_holder();
	assert_true(replace("a") < AT_ONCE_MS);
	kill_leader();
	assert_true(replace("a") < LEASE_MS / 2);
}

static void a_successor_honours_earlier_ttls(void **)
{
	look_up(f.data, "a");
	sim_net_crash(f.net, f.holder_loop);
	stop_holder();
	start_holder(true);
	assert_in_range(replace("a"), LOAN_MS - 100, LOAN_MS + 200);
}

static void an_unmount_invalidates_everything_below(void **)
{
	const struct kept c = look_up(look_up(f.data, "other").id, "c");

	assert_true(holds(c));
	command(client_unmount("/data"));
	assert_false(holds(c));
}

static void more_changes_than_the_log_has_are_not_missed(void **)
{
	const struct kept a = look_up(f.data, "a");
	const struct client_list again = { .path = "/data/other",
					   .entries =
						   CLIENT_ENTRIES_REFRESHED };
	char name[32];
	unsigned i, round;

	for (round = 0; round < 2; round++) {
		for (i = 0; i <= CHANGE_LOG_SIZE; i++) {
			snprintf(name, sizeof(name), "other/%05u", i);
			fake_ufs_put(f.bucket, name, 1);
		}
		if (round == 0)
			command(client_list(&again));
	}
	cut_off_holder(true);
	sim_run(f.loop, 1100); /* its pending renewal returns without changes */
	begin_replace("a");
	sim_run(f.loop, AT_ONCE_MS);
	client_cancel(&f.call);
	sim_run(f.loop, 1);
	f.done = false;
	client_run(f.writer, &f.call, client_list(&again), on_done);
	sim_run(f.loop, 1000);
	assert_true(holds(a));
	cut_off_holder(false);
	await();
	assert_false(holds(a));
}

/* ---- whom a change concerns ---- */

static void make(const char *path, uint32_t type)
{
	command(client_create(&(struct client_create){
		.at = { 1, path }, .mode = type | 0755, .parents = true }));
}

/* How many sessions the creation of a file concerns. */
static uint64_t concerned_by(const char *path)
{
	const uint64_t before = metric_value(METRIC_invalidations);

	make(path, S_IFREG);
	sim_run(f.loop, 10);
	return metric_value(METRIC_invalidations) - before;
}

static void on_page(struct cluster_call *call, int code, const void *reply)
{
	const struct list_reply *r = reply;

	on_done(call, code, reply);
	assert_int_equal(code, 0);
	f.kept.key = lease_listing(r->id);
	f.kept.stamp = leases_stamp(f.leases, r->id, r->leased, true);
}

static struct kept list(uint64_t dir)
{
	client_run(
		f.holder, &f.call,
		client_list(&(struct client_list){ .id = dir, .session = 7 }),
		on_page);
	await();
	return f.kept;
}

static uint64_t id_of(const char *path)
{
	struct master *m = f.masters.at[sim_quorum_elect(&f.masters)].master;
	struct inode_view v;
	size_t rest;

	assert_int_equal(namespace_find(master_namespace(m), path, strlen(path),
					&v, &rest),
			 0);
	return v.id;
}

static struct sessions *sessions(void)
{
	return &f.masters.at[sim_quorum_elect(&f.masters)]
			.master->term->sessions;
}

static void users_of_siblings_are_not_concerned(void **)
{
	struct kept mine;
	uint64_t out;

	make("out/a", S_IFDIR);
	make("out/b/f", S_IFREG);
	out = look_up(1, "out").id;
	look_up(out, "missing");
	mine = look_up(look_up(out, "b").id, "f");
	assert_int_equal(concerned_by("out/a/1"), 0);
	kill_leader();
	sim_quorum_elect(&f.masters);
	sim_run(f.loop, 1000);
	assert_int_equal(concerned_by("out/a/2"), 0);
	assert_true(holds(mine));
	assert_int_equal(concerned_by("out/b/1"), 1);
}

static void a_directory_time_is_invalidated_once_per_use(void **)
{
	struct kept out, page;

	make("out", S_IFDIR);
	out = look_up(1, "out");
	assert_int_equal(concerned_by("out/1"), 1);
	assert_false(holds(out));
	assert_int_equal(concerned_by("out/2"), 0);
	out = look_up(1, "out");
	assert_int_equal(concerned_by("out/3"), 1);
	assert_false(holds(out));

	page = list(1);
	page.key = out.id;
	assert_true(holds(page));
	assert_int_equal(concerned_by("out/4"), 1);
	assert_false(holds(page));
	assert_int_equal(concerned_by("out/5"), 0);
}

static void a_listing_is_invalidated_once_per_use(void **)
{
	struct kept page;

	make("out", S_IFDIR);
	page = list(id_of("/out"));
	assert_int_equal(concerned_by("out/1"), 1);
	assert_false(holds(page));
	assert_int_equal(concerned_by("out/2"), 0);
	page = list(id_of("/out"));
	assert_int_equal(concerned_by("out/3"), 1);
	assert_false(holds(page));
}

/* The removed name has a TTL, which delays the acknowledgement. */
static void a_lease_that_is_granted_again_outlasts_the_acknowledgement(void **)
{
	struct cluster_call rename;
	struct kept file, out, page;

	make("out/f", S_IFREG);
	out = look_up(1, "out");
	list(out.id);
	file = look_up(out.id, "f");
	leases_issue_ttl(f.leases, file.key, file.stamp);
	client_run(f.writer, &rename,
		   client_rename((struct client_at){ 1, "out/f" },
				 (struct client_at){ 1, "out/g" },
				 CLIENT_RENAME_OVER),
		   on_done);
	sim_run(f.loop, AT_ONCE_MS);
	page = list(out.id);
	out = look_up(1, "out");
	assert_true(await() > AT_ONCE_MS);
	assert_true(holds(page) && holds(out));
	make("out/h", S_IFREG);
	assert_false(holds(page));
	assert_false(holds(out));
}

static void a_removed_tree_concerns_only_its_users(void **)
{
	const struct kept a = look_up(f.data, "a");
	struct kept deep;

	make("x/theirs/f", S_IFREG);
	make("x/old/d/e/f", S_IFREG);
	make("y/new", S_IFDIR);
	deep = look_up(id_of("/x/old/d/e"), "f");
	command(client_remove((struct client_at){ 1, "x/theirs" }, REMOVE_ALL));
	command(client_rename((struct client_at){ 1, "x/old/d" },
			      (struct client_at){ 1, "y/new/d" },
			      CLIENT_RENAME_OVER));
	assert_true(holds(a) && holds(deep));
	command(client_remove((struct client_at){ 1, "y/new" }, REMOVE_ALL));
	assert_false(holds(deep));
}

/* It needs a filter first, and then two batches. */
static void many_leases_are_reported_to_a_new_leader(void **)
{
	struct kept last;
	char name[32];

	for (unsigned i = 0; i < LEASE_BATCH + 10; i++) {
		snprintf(name, sizeof(name), "many/%u/f", i);
		fake_ufs_put(f.bucket, name, 1);
	}
	replace("many/0/f");
	command(client_list(&(struct client_list){ .path = "/data/many" }));
	for (unsigned i = 0; i < LEASE_BATCH + 10; i++) {
		snprintf(name, sizeof(name), "%u", i);
		last = look_up(id_of("/data/many"), name);
	}
	last = look_up(last.id, "f");
	kill_leader();
	while (holder_set_next(&sessions()->table.filtered, 0) < 0)
		sim_run(f.loop, 1);
	assert_true(sessions_dir_is_leased(sessions(), last.dir));
	sim_run(f.loop, 3000);
	assert_int_equal(holder_set_next(&sessions()->table.filtered, 0), -1);
	assert_true(sessions_dir_is_leased(sessions(), last.dir));
	assert_false(sessions_dir_is_leased(sessions(), id_of("/data/other")));
	assert_true(holds(last));
	snprintf(name, sizeof(name), "many/%u/f", LEASE_BATCH + 9);
	replace(name);
	assert_false(holds(last));
}

/* ---- the end of leases ---- */

static bool is_leased_after_recall(uint64_t dir)
{
	sessions_recall(sessions(), dir);
	sim_run(f.loop, 3000);
	return sessions_dir_is_leased(sessions(), dir);
}

static void a_recall_ends_a_lease_that_is_not_in_use(void **)
{
	const struct kept other = look_up(f.data, "other"),
			  a = look_up(f.data, "a");
	struct kept c = look_up(other.id, "c");

	assert_true(is_leased_after_recall(other.id));
	sim_run(f.loop, 10000);
	f.open = c.id;
	assert_true(is_leased_after_recall(other.id));
	sim_run(f.loop, 10000);
	f.open = 0;
	assert_false(is_leased_after_recall(other.id));
	assert_false(holds(c));
	assert_false(holds(other));
	assert_true(holds(a));

	/* The new lease has the index of the old one. */
	assert_true(holds(look_up(other.id, "c")));
	assert_false(holds(c));
	c = f.kept;
	replace("other/c");
	assert_false(holds(c));
}

static void a_change_ends_an_idle_lease(void **)
{
	const struct kept b = look_up(f.data, "b");

	sim_run(f.loop, 62000);
	replace("a");
	sim_run(f.loop, 1000);
	assert_false(sessions_dir_is_leased(sessions(), f.data));
	assert_false(holds(b));
}

/* Under any fault: once a change is acknowledged, the old reply is invalid and
 * its kernel TTL has expired. */
static void no_fault_lets_an_old_answer_outlive_a_change(void **)
{
	unsigned seed = 1, round, ms, part_ms, heal_ms, kill_ms, dead, held = 0;
	uint64_t lent_until_ms = 0, kernel_ttl_ms;
	struct kept a;

	for (round = 0; round < 200; round++) {
		sim_run(f.loop, (unsigned)rand_r(&seed) % 2000);
		a = look_up(f.data, "a");
		held += holds(a);
		part_ms = (unsigned)rand_r(&seed) % 16;
		heal_ms = (unsigned)rand_r(&seed) % 8000;
		kill_ms = (unsigned)rand_r(&seed) % (round % 2 ? 16 : 4000);
		dead = MASTERS;
		begin_replace("a");
		for (ms = 0; !f.done; ms++) {
			kernel_ttl_ms =
				round % 3 ? leases_issue_ttl(f.leases, a.key,
							     a.stamp)
					  : 0;
			if (kernel_ttl_ms)
				lent_until_ms =
					loop_now_ms(f.loop) + kernel_ttl_ms;
			if (ms == part_ms || ms == heal_ms)
				cut_off_holder(ms == part_ms);
			if (ms == kill_ms)
				dead = kill_leader();
			sim_run(f.loop, 1);
		}
		await();
		assert_false(holds(a));
		assert_true(lent_until_ms <= loop_now_ms(f.loop));
		cut_off_holder(false);
		if (dead < MASTERS)
			sim_quorum_start(&f.masters, dead);
		sim_run(f.loop, 1000);
		assert_false(holds(a));
	}
	assert_true(held > 150);
}

static void on_burst_done(struct cluster_call *, int code, const void *)
{
	assert_int_equal(code, 0);
	f.in_burst--;
}

/* Renewals overtake the calls that the leader has queued, among them the
 * holder's lookups and the change. */
static void a_slow_leader_lets_no_old_answer_outlive_a_change(void **)
{
	enum { BURST = 100 };
	static struct cluster_call burst[BURST];
	unsigned seed = 1, held = 0;

	for (unsigned round = 0; round < 40; round++) {
		const struct kept a = look_up(f.data, "a");

		held += holds(a);
		call_cost_set((unsigned)rand_r(&seed) % 40, 0);
		f.in_burst = BURST;
		for (unsigned i = 0; i < BURST; i++)
			client_run(
				i % 4 ? f.writer : f.holder, &burst[i],
				client_lookup(f.data, "b", 1, 0, i % 4 ? 0 : 7),
				on_burst_done);
		sim_run(f.loop, (unsigned)rand_r(&seed) % 1000);
		replace("a");
		assert_false(holds(a));
		call_cost_set(0, 0);
		sim_run(f.loop, 1000);
		assert_int_equal(f.in_burst, 0);
		assert_false(holds(a));
	}
	assert_int_equal(held, 40);
}

/* 20 s of calls wait on the holder's connection. */
static void a_lease_outlasts_a_burst(void **)
{
	enum { BURST = 2000 };
	static struct cluster_call burst[BURST];
	const struct kept a = look_up(f.data, "a");

	call_cost_set(10, 0);
	f.in_burst = BURST;
	for (unsigned i = 0; i < BURST; i++)
		client_run(f.holder, &burst[i],
			   client_lookup(f.data, "b", 1, 0, 7), on_burst_done);
	for (unsigned ms = 0; f.in_burst; ms += 10) {
		assert_true(ms < 30000);
		sim_run(f.loop, 10);
		assert_true(holds(a));
	}
	call_cost_set(0, 0);
}

static void on_abandoned(struct cluster_call *, int, const void *)
{
	f.in_burst--;
}

/* Its successor may have made later changes by the time of its turn. */
static void a_queued_change_ends_with_its_client(void **)
{
	enum { BURST = 100 };
	static struct cluster_call burst[BURST + 1];
	struct loop *loop = sim_new_beside(f.loop);
	struct client *client;

	sim_net_join(f.net, loop);
	client = client_on(loop);
	call_cost_set(10, 0);
	f.in_burst = BURST + 1;
	for (unsigned i = 0; i < BURST; i++)
		client_run(client, &burst[i], client_stat("/data/b", false),
			   on_abandoned);
	client_run(client, &burst[BURST], client_unmount("/data"),
		   on_abandoned);
	sim_run(f.loop, 300);
	assert_in_range(f.in_burst, 2, BURST);
	sim_net_crash(f.net, loop);
	client_close(client);
	sim_run(f.loop, 3000);
	call_cost_set(0, 0);
	command(client_stat("/data/b", false));
	sim_net_leave(f.net, loop);
	sim_free(loop);
}

/* Returns whether a change in `dir` outdates the shared pages of `dir`. */
static bool outdates_pages(struct leases *l, uint64_t dir, struct attr *attr)
{
	struct change c = { .dir = dir, .id = dir + 1, .position = 1 };
	const struct applied a = { .changes = { &c, 1 },
				   .attrs = { attr, attr != NULL } };

	leases_apply_own(l, &a);
	return leases_pages_changed(l, dir);
}

static void on_sharer_closed(void *owner)
{
	*(bool *)owner = true;
}

/* Directories share slots, so a job's results would outdate its data set. */
static void only_scratch_entries_outdate_pages(void **)
{
	const char *const all[] = { sim_address(1), sim_address(2),
				    sim_address(3), NULL };
	const struct client_options as_mountpoint = {
		.masters = all,
		.identity = { .role = RPC_FUSE, .key = key },
	};
	struct client *client = client_new(f.holder_loop, &as_mountpoint);
	struct attr result = { .flags = ATTR_WRITABLE };
	struct attr scratch = { .flags = ATTR_WRITABLE | ATTR_SCRATCH_MOUNT };
	bool by_result, by_scratch, by_unknown, closed = false;
	struct leases *sharers[2];

	for (int i = 0; i < 2; i++)
		sharers[i] = leases_new(
			f.holder_loop,
			&(struct leases_options){ .client = client,
						  .session = 8 + (uint64_t)i,
						  .changed = on_changed,
						  .relisted = on_relisted,
						  .list_open = list_open,
						  .owner = &closed });
	sim_run(f.loop, LEASE_MS);
	by_result = outdates_pages(sharers[0], 100, &result);
	by_scratch = outdates_pages(sharers[0], 200, &scratch);
	by_unknown = outdates_pages(sharers[0], 300, NULL);
	for (int i = 0; i < 2; i++)
		leases_close(sharers[i], true, on_sharer_closed);
	sim_run(f.loop, 210);
	client_close(client);
	assert_true(closed);
	assert_false(by_result);
	assert_true(by_scratch && by_unknown);
}

TEST_MAIN(TEST_WITH(a_reply_is_valid_until_its_entry_changes),
	  TEST_WITH(a_negative_reply_is_valid_until_the_name_exists),
	  TEST_WITH(an_earlier_change_leaves_a_reply_valid),
	  TEST_WITH(a_change_waits_for_the_kernel_ttl),
	  TEST_WITH(an_attribute_ttl_delays_no_change),
	  TEST_WITH(own_changes_are_not_reported_back),
	  TEST_WITH(only_scratch_entries_outdate_pages),
	  TEST_WITH(a_partitioned_client_is_waited_for_once),
	  TEST_WITH(leases_outlive_their_leader),
	  TEST_WITH(a_new_leader_waits_for_a_partitioned_client),
	  TEST_WITH(a_closed_session_delays_no_change),
	  TEST_WITH(a_successor_honours_earlier_ttls),
	  TEST_WITH(an_unmount_invalidates_everything_below),
	  TEST_WITH(more_changes_than_the_log_has_are_not_missed),
	  TEST_WITH(users_of_siblings_are_not_concerned),
	  TEST_WITH(a_directory_time_is_invalidated_once_per_use),
	  TEST_WITH(a_listing_is_invalidated_once_per_use),
	  TEST_WITH(a_lease_that_is_granted_again_outlasts_the_acknowledgement),
	  TEST_WITH(a_removed_tree_concerns_only_its_users),
	  TEST_WITH(many_leases_are_reported_to_a_new_leader),
	  TEST_WITH(a_recall_ends_a_lease_that_is_not_in_use),
	  TEST_WITH(a_change_ends_an_idle_lease),
	  TEST_WITH(a_slow_leader_lets_no_old_answer_outlive_a_change),
	  TEST_WITH(a_lease_outlasts_a_burst),
	  TEST_WITH(a_queued_change_ends_with_its_client),
	  TEST_WITH(no_fault_lets_an_old_answer_outlive_a_change))
