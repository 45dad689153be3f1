/* Tests path policies: how workers are notified, the space check for pins, and
 * the expiry of TTLs. */

#include "jobs_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#define MINUTE 60
#define GIB    (UINT64_C(1) << 30)
#define MIB    (UINT64_C(1) << 20)

/* Cache space has some overhead, for files and for cache directories. */
#define assert_near(got, bytes) \
	assert_in_range(got, (bytes) - 3 * MIB, (bytes) + 3 * MIB)

static struct rules told;          /* the policy in the last reply */
static struct set_rule_reply last; /* that reply, without its paths */

static void on_answered(struct rpc_pending *p, int code, const void *reply)
{
	snprintf(f.error, sizeof(f.error), "%s", code ? p->err.msg : "");
	on_any(p, code, reply);
}

static void on_ruled(struct rpc_pending *p, int code, const void *reply)
{
	if (!code) {
		last = *(const struct set_rule_reply *)reply;
		told = last.rules;
	}
	on_answered(p, code, reply);
}

static int say(const char *path, uint32_t given, struct rules rules,
	       uint64_t ttl_ms)
{
	const struct set_rule_request req = {
		.origin = { 9, ++f.sequence },
		.path = bytes(path),
		.given = given,
		.rules = rules,
		.ttl_ms = ttl_ms,
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(set_rule), &f.pending, &req,
		 on_ruled);
	return await();
}

static int pin(const char *path, bool pinned)
{
	return say(path, GIVEN_PIN, (struct rules){ .pinned = pinned }, 0);
}

/* Runs for `seconds` while both workers send heartbeats.  The first heartbeat
 * of worker `n` reports `file`, unless that is 0. */
static void pass(unsigned seconds, int n, uint64_t file)
{
	unsigned i;

	for (i = 0; i < seconds; i++) {
		heartbeat(n, &file, i == 0 && file);
		heartbeat(!n, NULL, 0);
		sim_run(f.loop, SECOND_MS);
	}
}

static bool knows_pin(int n, uint64_t file)
{
	return map_get(&f.workers[n].pinned, file) != NULL;
}

static int free_path(const char *path, bool force)
{
	const struct free_request req = { bytes(path), force };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(free), &f.pending, &req,
		 on_answered);
	return await();
}

static void a_holder_is_notified_of_a_change(void **)
{
	uint64_t file = stat_path("/data/0/0/f", false);
	uint64_t other = stat_path("/data/1/1/f", false);

	worker_register(0);
	worker_register(1);
	pass(1, 0, file);
	pass(1, 1, other);
	assert_int_equal(f.workers[0].heeded + f.workers[1].heeded, 0);
	assert_int_equal(pin("/data/0", true), 0);
	assert_true(told.pinned);
	sim_run(f.loop, 100);
	assert_true(knows_pin(0, file));
	assert_int_equal(f.workers[1].heeded, 0);
	assert_int_equal(pin("/data/0", false), 0);
	sim_run(f.loop, 100);
	assert_false(knows_pin(0, file));
}

static void a_later_holder_is_notified_too(void **)
{
	uint64_t file = stat_path("/data/0/0/f", false);

	worker_register(0);
	worker_register(1);
	assert_int_equal(pin("/data", true), 0);
	pass(2, 0, file);
	assert_true(knows_pin(0, file));
}

static void register_life(int n, uint64_t life, uint64_t policy_version)
{
	const schema_str address = str(f.workers[n].address);
	const struct register_worker_request req = {
		.uuid = { "0123456789abcdef", 16 },
		.addresses = { &address, 1 },
		.host = str("elsewhere"),
		.capacity = 1 << 30,
		.life = life,
		.policy_version = policy_version,
	};

	begin(&f.pending);
	rpc_call(f.workers[n].master, RPC_MASTER_METHOD(register_worker),
		 &f.pending, &req, on_any);
	assert_int_equal(await(), 0);
}

static void a_returning_worker_gets_all_its_policies(void **)
{
	uint64_t file = stat_path("/data/0/0/f", false);
	const struct heartbeat_request req = {
		.worker = 1,
		.capacity = 1 << 30,
		.added = { &file, 1 },
		.life = 7,
		.number = 1,
		.full = true,
	};

	register_life(0, 7, 0);
	begin(&f.pending);
	rpc_call(f.workers[0].master, RPC_MASTER_METHOD(heartbeat), &f.pending,
		 &req, on_any);
	assert_int_equal(await(), 0);
	sim_run(f.loop, 20 * SECOND_MS); /* the worker counts as lost */
	assert_int_equal(pin("/data", true), 0);
	sim_run(f.loop, SECOND_MS);
	assert_false(knows_pin(0, file));
	register_life(0, 7, 0);
	sim_run(f.loop, 100);
	assert_true(knows_pin(0, file));
}

static uint64_t policy_version;

static void on_version(struct rpc_pending *p, int code, const void *reply)
{
	if (!code)
		policy_version =
			((const struct heartbeat_reply *)reply)->policy_version;
	on_any(p, code, reply);
}

/* Worker 0 sends a full report, and then `seconds` of heartbeats. */
static void report_life(uint64_t file, unsigned seconds)
{
	for (unsigned i = 0; i <= seconds; i++) {
		const struct heartbeat_request req = {
			.worker = 1,
			.capacity = 1 << 30,
			.added = { &file, i == 0 },
			.life = 7,
			.number = i + 1,
			.full = i == 0,
		};

		begin(&f.pending);
		rpc_call(f.workers[0].master, RPC_MASTER_METHOD(heartbeat),
			 &f.pending, &req, on_version);
		assert_int_equal(await(), 0);
		sim_run(f.loop, SECOND_MS);
	}
}

static void restart_master(void)
{
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
}

static void current_policies_are_not_sent_again(void **)
{
	const uint64_t file = stat_path("/data/0/0/f", false);
	uint64_t before;

	register_life(0, 7, 0);
	assert_int_equal(pin("/data", true), 0);
	report_life(file, 2);
	assert_int_equal(policy_version, 0); /* the change is recent */
	report_life(file, MINUTE);
	assert_int_not_equal(policy_version, 0);

	before = f.workers[0].heeded + f.workers[0].others;
	restart_master();
	register_life(0, 7, policy_version);
	report_life(file, 2);
	assert_int_equal(f.workers[0].heeded + f.workers[0].others, before);

	/* The worker misses a change. */
	restart_master();
	assert_int_equal(pin("/data", false), 0);
	sim_run(f.loop, 2 * MINUTE * SECOND_MS);
	register_life(0, 7, policy_version);
	report_life(file, 0);
	assert_false(knows_pin(0, file));
}

static void make_writable(void)
{
	const struct mount_option writable = { .key = str(WRITABLE_OPTION),
					       .value = str("true") };
	const struct mount_request req = {
		.origin = { 9, ++f.sequence },
		.path = str("/data"),
		.uri = str(URI),
		.options = { &writable, 1 },
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(mount), &f.pending, &req, on_any);
	assert_int_equal(await(), 0);
}

static void move(const char *from, const char *to)
{
	const struct rename_request req = {
		.origin = { 9, ++f.sequence },
		.from = { NAMESPACE_ROOT, bytes(from) },
		.to = { NAMESPACE_ROOT, bytes(to) },
	};

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(rename), &f.pending, &req, on_any);
	assert_int_equal(await(), 0);
}

static void a_rename_is_notified_after_a_failover(void **)
{
	const uint64_t file = stat_path("/data/0/0/f", false);

	make_writable();
	register_life(0, 7, 0);
	assert_int_equal(pin("/data/0", true), 0);
	report_life(file, MINUTE + 2);
	assert_true(knows_pin(0, file));
	assert_int_not_equal(policy_version, 0);

	f.workers[0].deaf = true;
	move("/data/0/0/f", "/data/1/f");
	restart_master();
	sim_run(f.loop, 2 * MINUTE * SECOND_MS);
	f.workers[0].deaf = false;
	f.workers[0].others = 0;
	register_life(0, 7, policy_version);
	report_life(file, 0);
	assert_false(knows_pin(0, file));
	assert_int_not_equal(f.workers[0].others, 0);
}

static void pinned_data_is_freed_only_by_force(void **)
{
	uint64_t file = stat_path("/data/0/0/f", false);

	worker_register(0);
	worker_register(1);
	map_put(&f.workers[0].has, file, &f);
	pass(1, 0, file);
	assert_int_equal(pin("/data/0/0", true), 0);
	assert_int_equal(free_path("/data", false), -EBUSY);
	assert_non_null(strstr(f.error, "/data/0/0 is pinned"));
	assert_int_equal(free_path("/data/0/0/f", false), -EBUSY);
	assert_int_equal(f.workers[0].drops, 0);
	assert_int_equal(free_path("/data/1", false), 0);
	assert_int_equal(free_path("/data", true), 0);
	assert_int_equal(f.workers[0].drops, 1);
}

/* Returns the bytes that a pin keeps, which must be partial. */
static uint64_t pin_part(const char *path)
{
	assert_int_equal(pin(path, true), 0);
	assert_true(told.partial && !told.pinned);
	return last.keeps;
}

static void pin_whole(const char *path)
{
	assert_int_equal(pin(path, true), 0);
	assert_true(told.pinned && !told.partial);
}

/* 300 files of 10 bytes, and two workers of 1 GiB.  1.5 GiB are pinned. */
static void pin_most_of_the_cache(void)
{
	fake_ufs_put(f.bucket, "large/a", GIB);
	fake_ufs_put(f.bucket, "large/b", GIB / 2);
	fake_ufs_put(f.bucket, "more/c", GIB);
	worker_register(0);
	worker_register(1);
	pin_whole("/data/large");
}

static void a_pin_that_does_not_fit_keeps_a_part(void **)
{
	pin_most_of_the_cache();
	pin_part("/data/more");
	assert_near(last.keeps, GIB / 2);
	assert_near(last.needs, GIB);
	assert_int_equal(free_path("/data/more", false), -EBUSY);
	pin_whole("/data/large"); /* A partial pin yields. */
	assert_int_equal(pin("/data/large/a", false), 0);
	pin_whole("/data/more");

	assert_int_equal(pin("/data/more", false), 0);
	assert_int_equal(pin("/data/large", false), 0);
	assert_int_equal(pin_part("/data"), 2 * GIB / 3 * 2);
	assert_int_equal(last.sharing + last.n_exceptions, 0);
	assert_int_equal(say("/data/large", GIVEN_QUOTA,
			     (struct rules){ .quota = 7 }, 0),
			 0);
	pin_part("/data");
	assert_near(last.keeps, GIB);
	assert_int_equal(pin("/data/more", false), 0);
	pin_whole("/data"); /* An exclusion needs no space. */
	assert_int_equal(last.n_exceptions, 1);
}

static void on_pinned_beside(struct rpc_pending *, int code, const void *reply)
{
	assert_int_equal(code, 0);
	last = *(const struct set_rule_reply *)reply;
}

/* The nodes of a job may all set the same pin at once. */
static void a_pin_is_measured_across_a_change(void **)
{
	const struct set_rule_request req = { .origin = { 10, 1 },
					      .path = bytes("/data/more"),
					      .given = GIVEN_PIN,
					      .rules.pinned = true };
	struct rpc_pending pending = { .fd = -1 };

	pin_most_of_the_cache();
	pin_part("/data/more");
	fake_ufs_put(f.bucket, "more/new/d", GIB);
	stat_path("/data/more/new", true);
	fake_ufs_hold(f.bucket, true);
	rpc_call(f.client, RPC_MASTER_METHOD(set_rule), &pending, &req,
		 on_pinned_beside);
	sim_run(f.loop, 100);
	assert_int_equal(pin("/data/more", false), 0);
	assert_int_equal(last.needs, 0);
	fake_ufs_hold(f.bucket, false);
	sim_run(f.loop, SECOND_MS);
	assert_near(last.needs, 2 * GIB);
}

static void a_failed_listing_leaves_the_pin_as_it_was(void **)
{
	pin_most_of_the_cache();
	pin_part("/data/more");
	fake_ufs_put(f.bucket, "more/new/d", 1);
	stat_path("/data/more/new", true);
	assert_int_equal(pin("/data/large", false), 0);
	fake_ufs_fail(f.bucket, 0, 1000, -EACCES);
	assert_int_equal(pin("/data/more", true), -EACCES);
	assert_non_null(strstr(f.error, "can be listed: /data/more/new: "));
	assert_int_equal(say("/data/more", GIVEN_MIN, (struct rules){}, 0), 0);
	assert_true(told.partial);
}

static void a_pin_without_workers_needs_no_listing(void **)
{
	stat_path("/data/0", false);
	fake_ufs_fail(f.bucket, 0, 1000, -EACCES);
	pin_whole("/data/0");
}

static void a_directory_that_is_gone_does_not_fail_a_pin(void **)
{
	worker_register(0);
	fake_ufs_put(f.bucket, "set/a", 1);
	fake_ufs_put(f.bucket, "set/gone/b", 1);
	stat_path("/data/set/gone", false);
	fake_ufs_remove(f.bucket, "set/gone/b");
	pin_whole("/data/set");
}

static struct stat_reply seen; /* without its strings */

static void on_stat(struct rpc_pending *p, int code, const void *reply)
{
	if (!code)
		seen = *(const struct stat_reply *)reply;
	on_any(p, code, reply);
}

static enum pin_count stat_pin(const char *path)
{
	const struct stat_request req = { .path = bytes(path) };

	begin(&f.pending);
	rpc_call(f.client, RPC_MASTER_METHOD(stat), &f.pending, &req, on_stat);
	assert_int_equal(await(), 0);
	return seen.pin_count;
}

static void stat_says_what_a_partial_pin_keeps_now(void **)
{
	fake_ufs_put(f.bucket, "third", GIB);
	pin_most_of_the_cache();
	assert_int_equal(stat_pin("/data/large"), PIN_UNCOUNTED);
	pin_part("/data/more");
	restart_master();
	assert_int_equal(stat_pin("/data/more"), PIN_UNCOUNTED);
	worker_register(0);
	worker_register(1);
	assert_int_equal(stat_pin("/data/more/c"), PIN_COUNTED);
	assert_int_equal(seen.pin_keeps, last.keeps);
	assert_int_equal(seen.pin_sharing, 0);

	pin_part("/data/third");
	assert_int_equal(pin("/data/large", false), 0);
	stat_pin("/data/more");
	assert_int_equal(seen.pin_keeps, 2 * GIB / 3 * 2);
	assert_int_equal(seen.pin_sharing, 1);
	assert_int_equal(
		say("/data/more", GIVEN_QUOTA, (struct rules){ .quota = 7 }, 0),
		0);
	stat_pin("/data/more");
	assert_int_equal(seen.pin_keeps, 7);
}

static void a_ttl_ends_within_a_minute(void **)
{
	uint64_t file = stat_path("/data/0/0/f", false);
	uint64_t kept = stat_path("/data/0/3/f", false);
	const uint64_t both[] = { file, kept };

	worker_register(0);
	worker_register(1);
	heartbeat(0, both, 2);
	assert_int_equal(say("/data/0", GIVEN_TTL | GIVEN_PIN,
			     (struct rules){ .pinned = true }, 30000),
			 0);
	assert_int_equal(pin("/data/0/3", true), 0);
	pass(25, 0, 0);
	assert_int_equal(f.workers[0].drops, 0);
	pass(MINUTE, 0, 0);
	assert_int_equal(f.workers[0].drops, 1);
	assert_false(knows_pin(0, file));
	assert_true(knows_pin(0, kept));
	assert_int_equal(pin("/data/0", false), 0);
	assert_int_equal(told.ttl_end_ms, 0);
	assert_int_equal(stat_path("/data/0/0/f", false), file);
}

static void a_ttl_that_ended_without_masters_is_ended_by_the_next(void **)
{
	uint64_t file = stat_path("/data/0/0/f", false);

	worker_register(0);
	worker_register(1);
	pass(1, 0, file);
	assert_int_equal(
		say("/data/0/0/f", GIVEN_TTL, (struct rules){ 0 }, 5000), 0);
	sim_master_crash(&f.master);
	sim_run(f.loop, 10000);
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	worker_register(0);
	worker_register(1);
	pass(MINUTE, 0, file);
	assert_int_equal(f.workers[0].drops, 1);
}

static void contradictions_are_refused_with_the_numbers(void **)
{
	assert_int_equal(say("/data", GIVEN_MAX, (struct rules){ .max = 2 }, 0),
			 0);
	assert_int_equal(
		say("/data/0", GIVEN_MIN, (struct rules){ .min = 3 }, 0),
		-EINVAL);
	assert_string_equal(f.error,
			    "the minimum number of replicas, 3, exceeds the "
			    "maximum, 2");
	assert_int_equal(pin("/data/no", true), -ENOENT);
	assert_int_equal(say("/data/0/0/f", GIVEN_QUOTA,
			     (struct rules){ .quota = 5 }, 0),
			 -ENOTDIR);
	assert_int_equal(
		say("/data", GIVEN_TTL, (struct rules){ 0 }, UINT64_MAX / 2),
		-EINVAL);
}

/* The first worker has a file, and knows that it is pinned. */
static uint64_t pinned_file(void)
{
	const uint64_t file = stat_path("/data/0/0/f", false);

	worker_register(0);
	worker_register(1);
	assert_int_equal(pin("/data", true), 0);
	pass(1, 0, file);
	assert_true(knows_pin(0, file));
	return file;
}

static void come_back_with(uint64_t file)
{
	worker_register(0);
	heartbeat(0, &file, 1);
	sim_run(f.loop, 50);
}

static void a_restarted_worker_is_notified_at_once(void **)
{
	const uint64_t file = pinned_file();

	f.workers[0].deaf = true;
	assert_int_equal(pin("/data", false), 0);
	sim_run(f.loop, 2500);
	f.workers[0].deaf = false;
	come_back_with(file);
	assert_false(knows_pin(0, file));
}

static void notifications_survive_hours_and_elections(void **)
{
	const uint64_t file = pinned_file();

	sim_run(f.loop, 20 * SECOND_MS); /* the worker counts as lost */
	assert_int_equal(pin("/data", false), 0);
	sim_master_crash(&f.master);
	sim_run(f.loop, 120 * MINUTE * SECOND_MS);
	sim_master_start(&f.master);
	sim_run(f.loop, 2000);
	come_back_with(file);
	assert_false(knows_pin(0, file));
}

static void a_worker_without_the_files_is_notified(void **)
{
	worker_register(0);
	sim_run(f.loop, 100);
	assert_int_equal(f.workers[0].others, 0);
	assert_int_equal(pin("/data", true), 0);
	worker_register(1);
	pass(3, 0, 0);
	assert_int_equal(f.workers[0].others, 1);
	assert_int_equal(f.workers[1].others, 1);
}

static void a_ttl_ends_for_a_worker_that_was_away(void **)
{
	const uint64_t files[] = { stat_path("/data/0/0/f", false),
				   stat_path("/data/0/3/f", false),
				   stat_path("/data/1/1/f", false) };

	worker_register(0);
	heartbeat(0, files, 3);
	assert_int_equal(pin("/data/0/3", true), 0);
	assert_int_equal(say("/data/0", GIVEN_TTL, (struct rules){ 0 }, 20000),
			 0);
	sim_run(f.loop, MINUTE * SECOND_MS);
	worker_register(0);
	worker_register(1);
	heartbeat(0, files, 3);
	pass(MINUTE, 1, files[0]); /* worker 1 has read it since */
	assert_int_equal(f.workers[0].drops, 1);
	assert_int_equal(f.workers[1].drops, 0);
}

static void restarts_do_not_postpone_a_ttl_forever(void **)
{
	const uint64_t file = stat_path("/data/0/0/f", false);

	worker_register(0);
	worker_register(1);
	pass(1, 0, file);
	assert_int_equal(say("/data/0", GIVEN_TTL, (struct rules){ 0 }, 5000),
			 0);
	for (int i = 0; i < 15; i++) {
		worker_register(1);
		pass(5, 0, 0);
	}
	assert_int_equal(f.workers[0].drops, 1);
}

/* A pinned file grows, which only a walk of that pin can notice. */
static void pin_files_and_grow_one(unsigned files)
{
	char name[32];

	for (unsigned i = 0; i < files; i++) {
		snprintf(name, sizeof(name), "grows/%u", i);
		fake_ufs_put(f.bucket, name, 1);
	}
	worker_register(0);
	worker_register(1);
	assert_int_equal(pin("/data/grows", true), 0);
	fake_ufs_put(f.bucket, "grows/0", UINT64_C(1) << 31);
	stat_path("/data/grows/0", true);
}

static void small_pins_are_always_measured(void **)
{
	pin_files_and_grow_one(1);
	assert_int_equal(pin_part("/data/0"), 0);
}

static void a_pin_that_clearly_fits_walks_no_large_one(void **)
{
	pin_files_and_grow_one(10001);
	pin_whole("/data/0");
	sim_run(f.loop, 61 * MINUTE * SECOND_MS);
	worker_register(0);
	worker_register(1);
	assert_int_equal(pin_part("/data/1"), 0);
}

static void a_large_pin_is_counted_in_the_background(void **)
{
	pin_files_and_grow_one(10001);
	sim_run(f.loop, 61 * MINUTE * SECOND_MS); /* The estimate expires. */
	worker_register(0);
	worker_register(1);
	pin_part("/data/0");
	assert_int_equal(stat_pin("/data/0"), PIN_COUNTING);
	sim_run(f.loop, 100);
	assert_int_equal(stat_pin("/data/0"), PIN_COUNTED);
	assert_int_equal(seen.pin_keeps, 0);

	/* The master stops during the next count. */
	pin_part("/data/1");
	assert_int_equal(stat_pin("/data/0"), PIN_COUNTING);
	assert_int_equal(seen.pin_keeps, 0);
}

TEST_MAIN(TEST_WITH(restarts_do_not_postpone_a_ttl_forever),
	  TEST_WITH(small_pins_are_always_measured),
	  TEST_WITH(a_pin_that_clearly_fits_walks_no_large_one),
	  TEST_WITH(current_policies_are_not_sent_again),
	  TEST_WITH(a_rename_is_notified_after_a_failover),
	  TEST_WITH(a_holder_is_notified_of_a_change),
	  TEST_WITH(a_later_holder_is_notified_too),
	  TEST_WITH(a_returning_worker_gets_all_its_policies),
	  TEST_WITH(pinned_data_is_freed_only_by_force),
	  TEST_WITH(a_pin_that_does_not_fit_keeps_a_part),
	  TEST_WITH(a_pin_is_measured_across_a_change),
	  TEST_WITH(a_failed_listing_leaves_the_pin_as_it_was),
	  TEST_WITH(a_pin_without_workers_needs_no_listing),
	  TEST_WITH(a_directory_that_is_gone_does_not_fail_a_pin),
	  TEST_WITH(stat_says_what_a_partial_pin_keeps_now),
	  TEST_WITH(a_large_pin_is_counted_in_the_background),
	  TEST_WITH(a_ttl_ends_within_a_minute),
	  TEST_WITH(a_ttl_that_ended_without_masters_is_ended_by_the_next),
	  TEST_WITH(contradictions_are_refused_with_the_numbers),
	  TEST_WITH(a_restarted_worker_is_notified_at_once),
	  TEST_WITH(notifications_survive_hours_and_elections),
	  TEST_WITH(a_worker_without_the_files_is_notified),
	  TEST_WITH(a_ttl_ends_for_a_worker_that_was_away))
