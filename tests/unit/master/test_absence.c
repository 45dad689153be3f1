/* What missing names cost, and when a new name is seen. */
#include "master_fixture.h"

#include <errno.h>
#include <stdio.h>

#include "master/state/state.h"
#include "master/state/term.h"

enum { TTL_MS = 5000, CROWD = 50 };
enum { LOOKUP = 2 }; /* requests: for the key, and for a sample */

static uint64_t counted;

/* Since the last call. */
static uint64_t requests(void)
{
	const uint64_t before = counted;

	counted = n_lists() + n_stats();
	return counted - before;
}

static uint64_t commands(void)
{
	struct namespace_totals totals;

	namespace_totals(journal_namespace(f.master.master->journal), &totals);
	return totals.change;
}

/* Lists /m/c/DIR/FILE, and lets the listings expire. */
static void prepare(int dirs, int files)
{
	char path[64];

	for (int i = 0; i < dirs * files; i++) {
		snprintf(path, sizeof(path), "c/%d/%05d", i / files, i % files);
		fake_ufs_put(f.bucket, path, 1);
	}
	assert_int_equal(mount("/m"), 0);
	for (int i = 0; i < dirs; i++) {
		snprintf(path, sizeof(path), "/m/c/%d", i);
		assert_int_equal(list(path), 0);
	}
	sim_run(f.loop, 2 * TTL_MS);
	requests();
}

static void prepare_bucket(int dirs, int files)
{
	fake_ufs_set_recursive(f.bucket);
	prepare(dirs, files);
}

static void on_missed(struct rpc_pending *, int code, const void *)
{
	assert_int_equal(code, -ENOENT);
	f.calls++;
}

/* Looks up `n` missing names, spread over `dirs`, and `width` at a time. */
static void miss(int n, int dirs, int width)
{
	struct rpc_pending calls[CROWD];
	char path[64];

	f.calls = 0;
	for (int i = 0; i < n; i++) {
		snprintf(path, sizeof(path), "/m/c/%d/no%d", i % dirs, i);
		calls[i % width] = (struct rpc_pending){ 0 };
		rpc_call(f.client, RPC_MASTER_METHOD(stat), &calls[i % width],
			 &(struct stat_request){ .path = bytes(path) },
			 on_missed);
		for (int ms = 0; (i + 1) % width == 0 && f.calls <= i; ms++) {
			assert_true(ms < TTL_MS);
			sim_run(f.loop, 1);
		}
	}
}

static void misses_share_one_listing(void **)
{
	prepare_bucket(1, 50);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = 30, .max_ms = 30 });
	miss(150, 1, 1);
	assert_int_equal(requests(), 1);
	sim_run(f.loop, TTL_MS);
	miss(150, 1, CROWD);
	assert_int_equal(requests(), 1);
}

static void a_check_changes_no_known_entry(void **)
{
	uint64_t before;

	prepare_bucket(1, 3);
	fake_ufs_remove(f.bucket, "c/0/00000");
	fake_ufs_put(f.bucket, "c/0/00001", 2);
	fake_ufs_put(f.bucket, "c/0/new", 1);
	before = commands();
	miss(10, 1, 1);
	assert_int_equal(requests(), 1);
	assert_int_equal(commands(), before);
	assert_int_equal(stat_path("/m/c/0/new", false), 0);
}

/* Neither a slow reply nor a late miss extends the TTL. */
static void a_new_name_is_seen_within_the_negative_ttl(void **)
{
	uint64_t began_ms;

	prepare_bucket(1, 3);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .list_back_ms = 800 });
	began_ms = loop_now_ms(f.loop);
	miss(1, 1, 1);
	fake_ufs_put(f.bucket, "c/0/new", 1);
	sim_run(f.loop, TTL_MS / 2);
	assert_int_equal(stat_path("/m/c/0/new", false), -ENOENT);
	sim_run(f.loop, began_ms + TTL_MS + 20 - loop_now_ms(f.loop));
	assert_int_equal(stat_path("/m/c/0/new", false), 0);

	fake_ufs_put(f.bucket, "c/0/newer", 1);
	assert_int_equal(stat_path("/m/c/0/newer", true), 0);
}

static void small_directories_are_checked_as_a_tree(void **)
{
	prepare_bucket(40, 2);
	fake_ufs_put(f.bucket, "c/7/new", 1);
	fake_ufs_put(f.bucket, "c/8/new/deep/file", 1);
	miss(200, 40, 1);
	assert_int_equal(requests(), 2);
	assert_int_equal(stat_path("/m/c/7/new", false), 0);
	assert_int_equal(stat_path("/m/c/8/new/deep/file", false), 0);
	sim_run(f.loop, 2 * TTL_MS);
	requests();
	miss(200, 40, CROWD);
	assert_int_equal(requests(), 1);
}

static void a_tree_that_is_too_large_is_given_up(void **)
{
	char path[64];

	for (int i = 0; i < 2000; i++) {
		snprintf(path, sizeof(path), "c/unlisted/%d", i);
		fake_ufs_put(f.bucket, path, 1);
	}
	prepare_bucket(3, 100);
	miss(100, 3, CROWD);
	assert_int_equal(requests(), 3 + 2);
	sim_run(f.loop, TTL_MS);
	miss(100, 3, CROWD);
	assert_int_equal(requests(), 3);
}

static void misses_pay_for_a_large_directory(void **)
{
	prepare_bucket(1, 4500);
	for (int i = 0; i < 3; i++) {
		miss(4, 1, 1);
		sim_run(f.loop, TTL_MS);
	}
	assert_int_equal(requests(), 3 * 4 * LOOKUP);
	miss(100, 1, 1);
	assert_int_equal(requests(), 4 * LOOKUP + 5);
	sim_run(f.loop, TTL_MS);
	for (int i = 0; i < 20; i++)
		miss(1, 1, 1);
	assert_int_equal(requests(), 5);
	sim_run(f.loop, TTL_MS); /* Polling one name has earned no check. */
	miss(1, 1, 1);
	assert_int_equal(requests(), LOOKUP);
}

/* ---- loaders ---- */

enum { TRIP_MS = 65 };

static void set_latency(unsigned ms)
{
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .min_ms = ms, .max_ms = ms });
}

/* Asks for a new name, and returns whether it had to wait for the storage. */
static bool probe(int dirs)
{
	static unsigned n;
	const uint64_t began_ms = loop_now_ms(f.loop);
	char path[64];

	n++;
	snprintf(path, sizeof(path), "/m/c/%u/%u.txt", n % dirs, n);
	assert_int_equal(stat_path(path, false), -ENOENT);
	return loop_now_ms(f.loop) - began_ms >= TRIP_MS;
}

/* Runs a serial loader, and returns the number of its waits. */
static unsigned load(int dirs, unsigned work_ms, unsigned ms)
{
	const uint64_t end_ms = loop_now_ms(f.loop) + ms;
	unsigned waits = 0;

	while (loop_now_ms(f.loop) < end_ms) {
		waits += probe(dirs);
		sim_run(f.loop, work_ms);
	}
	return waits;
}

static void renew_while_misses_pay(int dirs)
{
	prepare_bucket(dirs, 12000 / dirs);
	set_latency(TRIP_MS);
	assert_in_range(load(dirs, 20, TTL_MS), 1, 15);
	requests();
	assert_int_equal(load(dirs, 20, 4 * TTL_MS), 0);
	assert_in_range(requests(), 4 * 12, 7 * 12);

	fake_ufs_put(f.bucket, "c/0/new", 1);
	load(dirs, 20, TTL_MS);
	assert_int_equal(stat_path("/m/c/0/new", false), 0);

	sim_run(f.loop, TTL_MS);
	requests();
	sim_run(f.loop, 10 * TTL_MS);
	assert_int_equal(requests(), 0);
}

static void a_directory_is_renewed_while_misses_pay(void **)
{
	renew_while_misses_pay(1);
}

static void a_tree_is_renewed_while_misses_pay(void **)
{
	renew_while_misses_pay(100);
}

static void a_failed_renewal_extends_nothing(void **)
{
	prepare_bucket(1, 3);
	probe(1);
	fake_ufs_put(f.bucket, "c/0/new", 1);
	fake_ufs_fail(f.bucket, 0, 1, -EACCES);
	load(1, 20, TTL_MS - 200);
	assert_int_equal(requests(), 2);
	sim_run(f.loop, 200);
	assert_int_equal(stat_path("/m/c/0/new", false), 0);
}

/* Its folders are no longer trusted after a minute. */
static void a_writer_pays_for_a_check_of_its_tree(void **)
{
	const struct mount_option writable = { .key = str(WRITABLE_OPTION),
					       .value = str("true") };
	char path[64];

	fake_ufs_set_recursive(f.bucket);
	for (int i = 0; i < 40; i++) {
		snprintf(path, sizeof(path), "c/%d/0", i);
		fake_ufs_put(f.bucket, path, 1);
	}
	assert_int_equal(mount_with("/m", URI, &writable, 1), 0);
	for (int pass = 0; pass < 2; pass++) {
		sim_run(f.loop, LOADER_TRUSTED_MS);
		for (int i = 0; i < 40; i++) {
			snprintf(path, sizeof(path), "/m/c/%d", i);
			assert_int_equal(
				pass ? stat_path(path, false) : list(path), 0);
			loader_note_written(&f.master.master->term->loader,
					    f.id);
		}
	}
	requests();
	miss(200, 40, 1);
	assert_in_range(requests(), 1, 3);
}

/* ---- slow answers ---- */

static void a_slow_listing_ages_from_its_first_page(void **)
{
	prepare_bucket(1, 1);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .list_back_ms = TTL_MS / 2 });
	assert_int_equal(list_after("/m/c/0", 0, 100, true), 0);
	fake_ufs_put(f.bucket, "c/0/new", 1);
	assert_int_equal(stat_path("/m/c/0/new", false), -ENOENT);
	sim_run(f.loop, TTL_MS / 2);
	assert_int_equal(stat_path("/m/c/0/new", false), 0);
}

static void a_slow_lookup_ages_from_its_answer(void **)
{
	prepare(1, 1);
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .stat_back_ms = TTL_MS / 2 });
	assert_int_equal(stat_path("/m/c/0/new", false), -ENOENT);
	fake_ufs_put(f.bucket, "c/0/new", 1);
	sim_run(f.loop, TTL_MS / 2);
	assert_int_equal(stat_path("/m/c/0/new", false), -ENOENT);
	sim_run(f.loop, TTL_MS / 2);
	assert_int_equal(stat_path("/m/c/0/new", false), 0);
}

/* ---- failures ---- */

static void a_failed_check_proves_nothing(void **)
{
	prepare_bucket(1, 3);
	fake_ufs_put(f.bucket, "c/0/new", 1);
	fake_ufs_fail(f.bucket, 0, 1, -EACCES);
	assert_int_equal(stat_path("/m/c/0/new", false), 0);
	assert_int_equal(requests(), 1 + LOOKUP);
}

static void only_object_stores_are_checked(void **)
{
	prepare(1, 3);
	miss(10, 1, 1);
	assert_int_equal(requests(), 10);
}

/* ---- lookups that wait while their directory is first listed ---- */

enum { SLOW_MS = 3 * TTL_MS };

struct waiting_lookup {
	struct rpc_pending call;
	int code; /* 1 until it has ended */
};

static void on_waited(struct rpc_pending *p, int code, const void *)
{
	container_of(p, struct waiting_lookup, call)->code = code;
}

static void look_up(struct waiting_lookup *w, const char *path, bool refresh)
{
	*w = (struct waiting_lookup){ .code = 1 };
	rpc_call(f.client, RPC_MASTER_METHOD(stat), &w->call,
		 &(struct stat_request){ .path = bytes(path),
					 .refresh = refresh },
		 on_waited);
	sim_run(f.loop, 10);
}

/* For the requests that are sent from now on. */
static void set_delays(unsigned list_ms, unsigned stat_ms)
{
	fake_ufs_set(f.bucket,
		     &(struct fake_ufs_faults){ .list_back_ms = list_ms,
						.stat_back_ms = stat_ms });
}

/* The master also stops while the check is running. */
static void lookups_do_not_wait_for_a_stalled_check(void **)
{
	struct waiting_lookup first;

	prepare_bucket(1, 3);
	set_delays(TTL_MS + 100, 0);
	look_up(&first, "/m/c/0/first", false);
	set_delays(0, 0);
	miss(2, 1, 1);
	sim_run(f.loop, 10);
	assert_int_equal(first.code, -ENOENT);
	assert_int_equal(requests(), 1 + 3 * LOOKUP);
}

/* Two lookups start a listing of /m/a.  The first has found no key "x.new" by
 * then, and waits for a slow sample. */
static void start_first_listing(struct waiting_lookup w[2], unsigned list_ms)
{
	fake_ufs_set_recursive(f.bucket);
	put_many(50);
	assert_int_equal(mount("/m"), 0);
	assert_int_equal(stat_path("/m/none", false), -ENOENT);
	assert_int_equal(stat_path("/m/a", false), 0);
	set_delays(SLOW_MS, 0);
	look_up(&w[0], "/m/a/x.new", false);
	set_delays(list_ms, 0);
	look_up(&w[1], "/m/a/y.new", false);
}

static void a_first_listing_answers_waiting_misses(void **)
{
	struct waiting_lookup w[3], refresh;

	start_first_listing(w, 100);
	set_delays(SLOW_MS, 300);
	look_up(&w[2], "/m/a/z.new", false);
	fake_ufs_put(f.bucket, "a/x.new", 1);
	look_up(&refresh, "/m/a/x.new", true);
	sim_run(f.loop, 200);
	assert_int_equal(w[0].code, -ENOENT);
	assert_int_equal(w[1].code, -ENOENT);
	assert_int_equal(w[2].code, 1);
	sim_run(f.loop, 200);
	assert_int_equal(w[2].code, -ENOENT);
	sim_run(f.loop, 3 * SLOW_MS);
	assert_int_equal(refresh.code, 0);
}

static void a_listing_hides_no_key_from_a_waiting_lookup(void **)
{
	struct waiting_lookup w[3];

	start_first_listing(w, 100);
	fake_ufs_put(f.bucket, "a/z.new", 1);
	set_delays(0, 1000);
	look_up(&w[2], "/m/a/z.new", false);
	sim_run(f.loop, 3 * SLOW_MS);
	assert_int_equal(w[2].code, 0);
}

/* The sample finds it at once, and its key is missed after the listing. */
static void a_listing_hides_no_directory_that_was_found(void **)
{
	struct waiting_lookup w[3];

	start_first_listing(w, 100);
	fake_ufs_put(f.bucket, "a/z.new/file", 1);
	set_delays(0, 300);
	look_up(&w[2], "/m/a/z.new", false);
	sim_run(f.loop, 3 * SLOW_MS);
	assert_int_equal(w[2].code, 0);
}

static void a_stalled_listing_answers_no_miss(void **)
{
	struct waiting_lookup w[3];

	start_first_listing(w, TTL_MS + 100);
	sim_run(f.loop, TTL_MS);
	set_delays(1000, 200);
	look_up(&w[2], "/m/a/z.new", false);
	fake_ufs_put(f.bucket, "a/z.new", 1);
	sim_run(f.loop, 3 * SLOW_MS);
	assert_int_equal(w[2].code, 0); /* It was asked for again. */
}

/* The event comes after the listing, and before an older answer for the key. */
static void a_listing_answers_no_miss_after_an_event(void **)
{
	struct waiting_lookup w[3];

	start_first_listing(w, 100);
	set_delays(0, 300);
	look_up(&w[2], "/m/a/z.new", false);
	sim_run(f.loop, 200);
	fake_ufs_put(f.bucket, "a/z.new", 1);
	loader_discard(&f.master.master->term->loader, f.id, bytes("z.new"));
	sim_run(f.loop, 3 * SLOW_MS);
	assert_int_equal(w[2].code, 0);
}

static void a_refused_listing_answers_no_miss(void **)
{
	struct waiting_lookup w[2];

	fake_ufs_set_recursive(f.bucket);
	put_many(50);
	assert_int_equal(mount("/m"), 0);
	assert_int_equal(stat_path("/m/a/000", false), 0);
	set_delays(0, 500);
	fake_ufs_fail(f.bucket, 0, 1, -EACCES);
	look_up(&w[0], "/m/a/001", false);
	fake_ufs_put(f.bucket, "a/z.dir/file", 1);
	set_delays(1000, 0);
	look_up(&w[1], "/m/a/z.dir", false);
	sim_run(f.loop, 5000);
	assert_int_equal(fake_ufs_numbers(f.bucket)->failed, 1);
	assert_int_equal(w[0].code, 0);
	assert_int_equal(w[1].code, 0);
}

static void on_object(struct loader_wait *, int code, const struct err *)
{
	f.code = code;
}

/* The S3 gateway promises the storage's current state. */
static void a_listing_answers_no_check_of_an_object(void **)
{
	struct loader_wait check = { .done = on_object };
	struct ufs_object object = { 0 };
	struct waiting_lookup w[2];

	start_first_listing(w, 100);
	fake_ufs_put(f.bucket, "a/x.new", 1);
	f.code = 1;
	assert_false(loader_stat_object(&f.master.master->term->loader, f.id,
					bytes("x.new"), &object, &check));
	sim_run(f.loop, 3 * SLOW_MS);
	assert_int_equal(f.code, 0);
}

TEST_MAIN(TEST_WITH(a_first_listing_answers_waiting_misses),
	  TEST_WITH(a_listing_hides_no_directory_that_was_found),
	  TEST_WITH(a_stalled_listing_answers_no_miss),
	  TEST_WITH(a_listing_hides_no_key_from_a_waiting_lookup),
	  TEST_WITH(a_listing_answers_no_miss_after_an_event),
	  TEST_WITH(a_refused_listing_answers_no_miss),
	  TEST_WITH(a_listing_answers_no_check_of_an_object),
	  TEST_WITH(misses_share_one_listing),
	  TEST_WITH(a_check_changes_no_known_entry),
	  TEST_WITH(a_new_name_is_seen_within_the_negative_ttl),
	  TEST_WITH(small_directories_are_checked_as_a_tree),
	  TEST_WITH(a_tree_that_is_too_large_is_given_up),
	  TEST_WITH(misses_pay_for_a_large_directory),
	  TEST_WITH(a_directory_is_renewed_while_misses_pay),
	  TEST_WITH(a_tree_is_renewed_while_misses_pay),
	  TEST_WITH(a_failed_renewal_extends_nothing),
	  TEST_WITH(a_writer_pays_for_a_check_of_its_tree),
	  TEST_WITH(a_slow_listing_ages_from_its_first_page),
	  TEST_WITH(a_slow_lookup_ages_from_its_answer),
	  TEST_WITH(a_failed_check_proves_nothing),
	  TEST_WITH(lookups_do_not_wait_for_a_stalled_check),
	  TEST_WITH(only_object_stores_are_checked))
