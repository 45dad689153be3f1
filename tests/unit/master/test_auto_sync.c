/*
 * Tests the default refreshes of a mount, and bounds their requests.  The test
 * plays a client, which holds a lease on each directory in `held`.
 */

#include "master_fixture.h"

#include <stdio.h>
#include <string.h>

#include "core/namespace/tree/restored.h"
#include "master/metadata/listing.h"
#include "master/metadata/own_options.h"
#include "master/metadata/resolve.h"
#include "master/metadata/sync_budget.h"
#include "master/state/state.h"

enum { MINUTE = 60000 };

static struct {
	struct map held;
	bool is_idle, has_open_files, has_share;
	uint64_t offers[4096];
	size_t n_offers;
	struct sync_kept kept;
} client;

static struct term *term(void)
{
	return f.master.master->term;
}

static struct syncer *auto_sync(void)
{
	return &term()->syncer;
}

static bool is_held(void *, uint64_t dir)
{
	return map_get(&client.held, dir) != NULL;
}

static unsigned recall(void *owner, uint64_t dir)
{
	if (is_held(owner, dir) && client.is_idle)
		client.offers[client.n_offers++] = dir;
	return is_held(owner, dir);
}

static bool is_shared(void *owner, uint64_t dir)
{
	return client.has_share && is_held(owner, dir);
}

static void end_share(void *, uint64_t)
{
	client.has_share = false;
}

static uint64_t requests(void)
{
	return n_lists() + n_stats();
}

/* Returns the number of requests to the storage. */
static uint64_t run(uint64_t ms)
{
	const uint64_t before = requests();

	for (uint64_t i = 0; i < ms; i += 1000) {
		sim_run(f.loop, 1000);
		while (client.n_offers) {
			const uint64_t dir = client.offers[--client.n_offers];

			syncer_note_offer(auto_sync(), dir,
					  client.has_open_files ? &client.kept
								: NULL);
			if (!client.has_open_files && !client.has_share)
				map_remove(&client.held, dir);
		}
	}
	return requests() - before;
}

static int setup_client(void **state)
{
	memset(&client, 0, sizeof(client));
	map_init(&client.held);
	setup(state);
	term()->o.syncs_new_mounts = true;
	auto_sync()->holders =
		(struct lease_holders){ is_held, recall, is_shared, end_share,
					NULL };
	fake_ufs_set_recursive(f.bucket);
	return 0;
}

static int teardown_client(void **state)
{
	teardown(state);
	map_close(&client.held);
	return 0;
}

static struct inode_view known(const char *path)
{
	struct inode_view v;

	assert_int_equal(resolve_known(&term()->loader, path, strlen(path), &v),
			 0);
	return v;
}

static void hold(const char *path)
{
	map_put(&client.held, known(path).id, &client);
	syncer_note_lease(auto_sync(), known(path).id, true);
}

static void put_dirs(const char *stem, int dirs, int files)
{
	char path[64];

	for (int i = 0; i < dirs * files; i++) {
		snprintf(path, sizeof(path), "%s%03d/%05d", stem, i / files,
			 i % files);
		fake_ufs_put(f.bucket, path, 1);
	}
}

static void use_dirs(const char *stem, int dirs)
{
	char path[64];

	for (int i = 0; i < dirs; i++) {
		snprintf(path, sizeof(path), "/data/%s%03d", stem, i);
		assert_int_equal(list(path), 0);
		hold(path);
	}
}

static void use_tree(int dirs, int files)
{
	put_dirs("c", dirs, files);
	assert_int_equal(mount("/data"), 0);
	use_dirs("c", dirs);
}

static uint64_t late_s(void)
{
	return syncer_numbers(&term()->syncer).late_ms / 1000;
}

static void on_report(struct rpc_pending *p, int code, const void *reply)
{
	const struct report_reply *r = reply;

	end(p, code);
	f.text[0] = '\0';
	for (size_t i = 0; !code && i < r->warnings.n; i++)
		if (memmem(r->warnings.at[i].ptr, r->warnings.at[i].len,
			   "budget", 6))
			snprintf(f.text, sizeof(f.text), "%.*s",
				 (int)r->warnings.at[i].len,
				 r->warnings.at[i].ptr);
}

static const char *budget_warning(void)
{
	const struct report_request req = { 0 };

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(report), &f.pending, &req,
		 on_report);
	assert_int_equal(await(), 0);
	return f.text;
}

static uint64_t length_of(const char *path)
{
	assert_int_equal(stat_path(path, false), 0);
	return f.length;
}

static void used_directories_are_refreshed(void **)
{
	use_tree(10, 3);
	assert_int_equal(run(45000), 0);
	fake_ufs_put(f.bucket, "c009/00000", 2);
	assert_int_equal(run(15000), 10);
	assert_int_equal(known("/data/c009/00000").length, 2);
	assert_in_range(run(10 * MINUTE), 100, 120);
	assert_int_equal(late_s(), 0);
}

/* As in ImageNet, a class takes two requests. */
static void a_data_set_stays_within_the_budget(void **)
{
	use_tree(60, 1100);
	assert_in_range(run(2 * MINUTE), 100, 60 + 70);
	assert_in_range(run(2 * MINUTE), 110, 124);
}

static void small_directories_go_first(void **)
{
	put_dirs("small", 5, 3);
	use_tree(300, 20);
	use_dirs("small", 5);
	for (uint64_t length = 2; length < 8; length++) {
		fake_ufs_put(f.bucket, "small004/00000", length);
		assert_in_range(run(MINUTE), 1, 70);
		assert_int_equal(known("/data/small004/00000").length, length);
	}
}

static void large_directories_get_their_turn(void **)
{
	put_dirs("large", 1, 3000);
	use_tree(100, 1);
	use_dirs("large", 1);
	fake_ufs_put(f.bucket, "large000/00000", 2);
	assert_in_range(run(3 * MINUTE), 1, 60 + 130);
	assert_int_equal(known("/data/large000/00000").length, 2);
}

static void beyond_the_budget_nothing_waits(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 900, .max_ms = 900 };
	uint64_t began_ms;
	char path[32];

	use_tree(300, 1);
	fake_ufs_set(f.bucket, &slow);
	run(2 * MINUTE);
	for (int i = 0; i < 300; i++) {
		snprintf(path, sizeof(path), "/data/c%03d/00000", i);
		began_ms = loop_now_ms(f.loop);
		assert_int_equal(length_of(path), 1);
		assert_in_range(loop_now_ms(f.loop) - began_ms, 0, 100);
		sim_run(f.loop, 50);
	}
	assert_in_range(late_s(), 60, 90);
	assert_non_null(strstr(budget_warning(), "/data exceed its refresh"));

	client.is_idle = true;
	run(30000);
	assert_int_equal(run(10 * MINUTE), 0);
	assert_string_equal(budget_warning(), "");
}

/* The client has returned each lease by the time that it is recalled.  Pauses
 * shorter and longer than the interval let the first directories of each pass
 * take the budget. */
static void repeated_passes_reach_every_directory(void **)
{
	enum { DIRS = 200 };
	char path[32];

	use_tree(DIRS, 1);
	client.is_idle = true;
	for (uint64_t length = 2, pause_ms = 20000; pause_ms < 10 * MINUTE;
	     length++, pause_ms *= 4) {
		int stale = DIRS;

		for (int i = 0; i < DIRS; i++) {
			snprintf(path, sizeof(path), "c%03d/00000", i);
			fake_ufs_put(f.bucket, path, length);
		}
		for (int pass = 0; stale && pass < 20; pass++) {
			assert_in_range(run(pause_ms), 0, 40);
			stale = 0;
			for (int i = 0; i < DIRS; i++) {
				snprintf(path, sizeof(path),
					 "/data/c%03d/00000", i);
				stale += length_of(path) != length;
			}
			if (stale && pause_ms > MINUTE)
				assert_true(late_s() >= pause_ms / 1000 - 60);
		}
		assert_int_equal(stale, 0);
	}
}

static void an_idle_mount_sends_nothing(void **)
{
	use_tree(300, 1);
	client.is_idle = true;
	assert_int_equal(run(70000), 0);
	assert_int_equal(client.held.used, 0);
	assert_int_equal(run(10 * MINUTE), 0);
	assert_int_equal(auto_sync()->dirs.used, 0);

	fake_ufs_put(f.bucket, "c007/00000", 2);
	assert_int_equal(length_of("/data/c007/00000"), 2);
	fake_ufs_put(f.bucket, "c008/new", 2);
	assert_int_equal(list("/data/c008"), 0);
	assert_int_equal(f.n, 2);
}

static void an_open_file_is_no_use(void **)
{
	use_tree(2, 1);
	client.is_idle = client.has_open_files = true;
	assert_int_equal(run(59000), 0);
	assert_true(syncer_has_parked(auto_sync(), &client.kept));
	assert_int_equal(run(10 * MINUTE), 0);
	syncer_wake(auto_sync(), &client.kept);
	assert_int_equal(run(1000), 2);
	assert_false(syncer_has_parked(auto_sync(), &client.kept));
}

static void open_files_of_another_mount_wake_nothing(void **)
{
	struct sync_kept other = { 0 };

	use_tree(1, 1);
	client.is_idle = client.has_open_files = true;
	assert_int_equal(run(2 * MINUTE), 0);
	assert_int_equal(mount("/busy"), 0);
	hold("/busy");
	run(1000);
	syncer_note_offer(auto_sync(), known("/busy").id, &other);
	assert_false(syncer_has_parked(auto_sync(), &other));
	syncer_wake(auto_sync(), &other);
	assert_int_equal(run(5000), 0);
	assert_true(syncer_has_parked(auto_sync(), &client.kept));
}

static void a_share_ends_only_when_it_is_idle(void **)
{
	use_tree(3, 1);
	client.has_share = true;
	assert_in_range(run(5 * MINUTE), 15, 18);
	assert_true(client.has_share);
	client.is_idle = true;
	run(MINUTE);
	assert_false(client.has_share);
	assert_int_equal(run(5 * MINUTE), 0);
}

static void names_without_a_listing_are_looked_up(void **)
{
	put_dirs("c", 1, 3000);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(length_of("/data/c000/02999"), 1);
	assert_int_equal(known("/data/c000").complete_ms, 0);
	hold("/data/c000");
	fake_ufs_put(f.bucket, "c000/02999", 2);
	assert_in_range(run(MINUTE), 1, 60);
	assert_int_equal(known("/data/c000/02999").length, 2);
}

/* A listing that is given up leaves 1,000 names of the directory. */
static void know_a_part(void)
{
	put_dirs("c", 1, 3000);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(length_of("/data/c000/02999"), 1);
	listing_begin(&term()->loader, known("/data/c000").id, 2);
	run(1000);
	assert_int_equal(known("/data/c000/00900").length, 1);
	assert_int_equal(known("/data/c000").complete_ms, 0);
}

static void a_use_checks_its_name_in_a_huge_directory(void **)
{
	know_a_part();
	hold("/data/c000");
	assert_in_range(run(5 * MINUTE), 30, 5 * 60);
	fake_ufs_put(f.bucket, "c000/00900", 2);
	assert_int_equal(length_of("/data/c000/00900"), 2);
	assert_in_range(late_s(), 3 * 60, 5 * 60);
}

static void a_new_leader_trusts_no_old_lookup(void **)
{
	put_dirs("c", 1, 3000);
	assert_int_equal(mount("/data"), 0);
	assert_int_equal(length_of("/data/c000/02999"), 1);
	fake_ufs_put(f.bucket, "c000/02999", 2);
	run(2 * MINUTE);
	sim_master_crash(&f.master);
	sim_master_start(&f.master);
	sim_run(f.loop, 5000);
	assert_int_equal(length_of("/data/c000/02999"), 2);
}

/* Each name of such a listing takes a request. */
static void listings_with_heads_cost_more(void **)
{
	const struct mount_view web = { .uri = str("https://host/data") };
	struct sync_budget b;

	sync_budget_init(&b, 0, sync_pricing_of(NULL, &web));
	assert_true(sync_budget_lasts(&b, sync_budget_listing(&b, 59)));
	assert_false(sync_budget_lasts(&b, sync_budget_listing(&b, 60)));
}

static void a_past_outage_does_not_outlast_a_pause(void **)
{
	const struct fake_ufs_faults slow = { .min_ms = 50, .max_ms = 50 };
	const struct fake_ufs_faults failing = { .fail_per_million = 1000000 };

	use_tree(1, 1);
	client.is_idle = true;
	run(2 * MINUTE);
	fake_ufs_set(f.bucket, &failing);
	assert_int_equal(length_of("/data/c000/00000"), 1);
	run(2 * MINUTE);
	fake_ufs_set(f.bucket, &slow);
	fake_ufs_put(f.bucket, "c000/00000", 2);
	assert_int_equal(length_of("/data/c000/00000"), 2);
}

/* The budget does not limit the checks of a backup's names. */
static void restored_names_wait_beyond_the_budget(void **)
{
	struct namespace *ns = journal_namespace(term()->o.journal);
	uint64_t dir;

	use_tree(300, 2);
	dir = known("/data/c299").id;
	run(2 * MINUTE);
	restored_mark_all(ns);
	run(10000);
	assert_true(late_s() && restored_has(ns, dir));
	fake_ufs_put(f.bucket, "c299/00001", 2);
	assert_int_equal(length_of("/data/c299/00001"), 2);
	run(10 * MINUTE);
	assert_false(restored_has(ns, dir));
}

static void directories_need_no_lookup_until_they_are_gone(void **)
{
	struct inode_view v;

	put_dirs("a/c", 3, 1);
	assert_int_equal(mount("/data"), 0);
	use_dirs("a/c", 3);
	hold("/data");
	assert_int_equal(known("/data").complete_ms, 0);
	assert_int_equal(run(MINUTE), 3);
	fake_ufs_remove(f.bucket, "a/c001/00000");
	run(MINUTE);
	assert_int_not_equal(
		resolve_known(&term()->loader, "/data/a/c001/00000", 18, &v),
		0);
}

static void only_one_use_waits_for_a_silent_storage(void **)
{
	uint64_t began_ms;

	use_tree(2, 1);
	client.is_idle = true;
	run(2 * MINUTE);
	fake_ufs_hold(f.bucket, true);
	began_ms = loop_now_ms(f.loop);
	assert_int_equal(length_of("/data/c000/00000"), 1);
	assert_int_equal(length_of("/data/c000/00000"), 1);
	assert_int_equal(length_of("/data/c001/00000"), 1);
	assert_in_range(loop_now_ms(f.loop) - began_ms, 2000, 2100);
	fake_ufs_hold(f.bucket, false);
}

static bool is_auto(const char *path, const char *interval)
{
	const struct mount_option o = { .key = str("acached.sync.interval"),
					.value = str(interval) };

	assert_int_equal(mount_with(path, URI, &o, *interval != '\0'), 0);
	return own_options_of(journal_namespace(term()->o.journal),
			      known(path).mount)
		.sync_is_auto;
}

static void a_mount_keeps_its_default(void **)
{
	term()->o.syncs_new_mounts = false;
	assert_false(is_auto("/old", ""));
	term()->o.syncs_new_mounts = true;
	assert_false(is_auto("/old", ""));
	assert_true(is_auto("/old", "auto"));
	assert_false(is_auto("/old", ""));

	assert_false(is_auto("/new", "never"));
	assert_true(is_auto("/new", ""));
	assert_false(is_auto("/new", "1m"));
}

static void an_unmount_ends_the_refreshes(void **)
{
	use_tree(100, 1);
	run(MINUTE);
	assert_int_equal(unmount("/data"), 0);
	assert_int_equal(run(2 * MINUTE), 0);
	assert_int_equal(auto_sync()->dirs.used, 0);
}

/* 100 stat calls a second, and a directory that takes more than a burst. */
static void a_huge_directory_is_saved_for(void **)
{
	struct sync_budget b;
	int64_t cost;

	sync_budget_init(&b, 0, PRICED_BY_STAT);
	cost = sync_budget_listing(&b, 29999);
	sync_budget_earn(&b, 239000, cost);
	assert_false(sync_budget_spend(&b, cost, true));
	assert_true(sync_budget_lasts(&b, sync_budget_listing(&b, 5999)));
	assert_false(sync_budget_lasts(&b, sync_budget_listing(&b, 6000)));
	sync_budget_earn(&b, 240000, cost);
	assert_true(sync_budget_spend(&b, cost, true));
	assert_int_equal(b.credit + b.saved, 0);
}

#define CLIENT(t) \
	cmocka_unit_test_setup_teardown(t, setup_client, teardown_client)

TEST_MAIN(CLIENT(used_directories_are_refreshed),
	  CLIENT(a_data_set_stays_within_the_budget),
	  CLIENT(small_directories_go_first),
	  CLIENT(large_directories_get_their_turn),
	  CLIENT(beyond_the_budget_nothing_waits),
	  CLIENT(repeated_passes_reach_every_directory),
	  CLIENT(an_idle_mount_sends_nothing), CLIENT(an_open_file_is_no_use),
	  CLIENT(open_files_of_another_mount_wake_nothing),
	  CLIENT(a_share_ends_only_when_it_is_idle),
	  CLIENT(names_without_a_listing_are_looked_up),
	  CLIENT(a_use_checks_its_name_in_a_huge_directory),
	  CLIENT(a_new_leader_trusts_no_old_lookup),
	  CLIENT(listings_with_heads_cost_more),
	  CLIENT(a_past_outage_does_not_outlast_a_pause),
	  CLIENT(restored_names_wait_beyond_the_budget),
	  CLIENT(directories_need_no_lookup_until_they_are_gone),
	  CLIENT(only_one_use_waits_for_a_silent_storage),
	  CLIENT(a_mount_keeps_its_default),
	  CLIENT(an_unmount_ends_the_refreshes),
	  CLIENT(a_huge_directory_is_saved_for))
