/* Tests the listings that workers make for the leader, with a real master and
 * up to 30 real workers. */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>

#include "master/metadata/tree_walk.h"
#include "master/state/state.h"
#include "master/state/term.h"
#include "runtime/metrics.h"

enum { LATENCY_MS = 10 };

static struct tree_walk walk;
static size_t files;  /* that the walk has found */
static unsigned most; /* listings that it had in flight */
static bool ended;
static uint64_t by_leader, by_workers; /* pages before the walk */

static struct term *term(void)
{
	return f.master.master->term;
}

static uint64_t pages_by_leader(void)
{
	return metric_value(METRIC_pages_by_leader) - by_leader;
}

static uint64_t pages_by_workers(void)
{
	return metric_value(METRIC_pages_by_workers) - by_workers;
}

static void reset_pages(void)
{
	by_leader = metric_value(METRIC_pages_by_leader);
	by_workers = metric_value(METRIC_pages_by_workers);
}

static void set_page(unsigned entries)
{
	const struct fake_ufs_faults faults = { .min_ms = LATENCY_MS,
						.max_ms = LATENCY_MS,
						.page = entries };

	fake_ufs_set(f.bucket, &faults);
}

/* Puts `each` files into `dirs` directories, of which ten share a parent. */
static void put_tree(struct fake_ufs *bucket, unsigned dirs, unsigned each)
{
	char name[64];

	for (unsigned i = 0; i < dirs * each; i++) {
		snprintf(name, sizeof(name), "%03u/%u/f%u", i / each / 10,
			 i / each % 10, i % each);
		fake_ufs_put(bucket, name, 1);
	}
	set_page(0);
}

static void on_progress(struct tree_walk *w ATTR_UNUSED)
{
}

static void walk_begin(void)
{
	walk = (struct tree_walk){ .loader = &term()->loader,
				   .refresh = true,
				   .recursive = true,
				   .go_on = on_progress };
	tree_walk_start(&walk, id_of(""));
	files = most = 0;
	ended = false;
	reset_pages();
}

static void walk_step(void)
{
	struct inode_view v;
	int rv;

	while ((rv = tree_walk_next(&walk, &v)) == 1)
		files += v.length;
	if (walk.listing > most)
		most = walk.listing;
	ended = rv == 0;
	if (!ended)
		assert_int_equal(rv, -EAGAIN);
	run(1);
}

/* Returns the number of files. */
static size_t walk_end(void)
{
	while (!ended)
		walk_step();
	tree_walk_close(&walk);
	return files;
}

static size_t walk_all(void)
{
	walk_begin();
	return walk_end();
}

/* Makes the workers listers, by walking a first time. */
static void begin_sharing(unsigned dirs, unsigned each)
{
	fake_ufs_set_distant(f.bucket);
	put_tree(f.bucket, dirs, each);
	assert_int_equal(walk_all(), dirs * each);
	assert_int_not_equal(pages_by_workers(), 0);
}

static void mount_with_option(const char *name, const char *value)
{
	const struct mount_option o = { .key = str(name), .value = str(value) };

	assert_int_equal(mount_with("/m", URI, &o, 1), 0);
}

static void ten_times_the_workers_list_ten_times_as_much(
	void **state ATTR_UNUSED)
{
	add_workers(1);
	begin_sharing(600, 1);
	assert_in_range(most, 3 * 8, 3 * 8 + 1);
	add_workers(27);
	assert_int_equal(walk_all(), 600);
	assert_int_equal(walk_all(), 600);
	assert_in_range(most, 30 * 8, 30 * 8 + 1);
	assert_int_equal(pages_by_leader(), 0);
	assert_int_equal(pages_by_workers(), 661);
}

/* Returns the most listings that the sync has in flight within two rounds. */
static size_t most_listings_of_sync(void)
{
	size_t peak = 0;

	for (unsigned ms = 0; ms < 2 * 5000; ms += LATENCY_MS / 2) {
		run(LATENCY_MS / 2);
		if (term()->loader.listings.used > peak)
			peak = term()->loader.listings.used;
	}
	return peak;
}

static void the_sync_grows_with_the_workers(void **state ATTR_UNUSED)
{
	add_workers(1);
	begin_sharing(200, 1);
	mount_with_option("acached.sync.interval", "5s");
	assert_in_range(most_listings_of_sync(), 3 * 2, 3 * 2 + 1);
	add_workers(27);
	assert_in_range(most_listings_of_sync(), 30 * 2, 30 * 2 + 1);
}

/* Makes the bucket appear to have this many more listers. */
static void pretend_listers(unsigned n)
{
	const struct namespace *ns = journal_namespace(term()->o.journal);
	struct storage *storage;
	struct inode_view root;

	assert_int_equal(namespace_get(ns, id_of(""), &root), 0);
	assert_int_equal(
		mounts_storage(&term()->mounts, ns, root.mount, &storage, NULL),
		0);
	storage_bulk(storage)->workers += n;
}

static void the_sync_has_a_default_ceiling(void **state ATTR_UNUSED)
{
	begin_sharing(200, 1);
	mount_with_option("acached.sync.interval", "5s");
	pretend_listers(1000);
	assert_in_range(most_listings_of_sync(), 64, 65);
}

static void a_mount_can_limit_its_listings(void **state ATTR_UNUSED)
{
	mount_with_option("acached.background-requests", "5");
	begin_sharing(200, 1);
	assert_in_range(most, 5, 6);
}

static void a_file_system_is_listed_by_the_leader(void **state ATTR_UNUSED)
{
	put_tree(f.bucket, 200, 1);
	assert_int_equal(walk_all(), 200);
	assert_int_equal(pages_by_workers(), 0);
	assert_in_range(most, 16, 17);
}

static void workers_with_another_view_list_nothing(void **state ATTR_UNUSED)
{
	struct fake_ufs *other = fake_ufs_new("fake://other", 2);

	put_tree(other, 200, 2);
	worker_blind(0);
	worker_misdirect(1, "fake://other");
	fake_ufs_set_distant(other);
	fake_ufs_set_distant(f.bucket);
	put_tree(f.bucket, 200, 1);
	assert_int_equal(walk_all(), 200);
	assert_int_equal(pages_by_workers(), 0);
	assert_int_equal(fake_ufs_numbers(other)->lists, 1);
	worker_crash(1);
	fake_ufs_free(other);
}

/* The worker's storage is a replica, which passes the check and then lags. */
static void a_worker_cannot_make_names_vanish(void **state ATTR_UNUSED)
{
	struct fake_ufs *replica = fake_ufs_new("fake://replica", 1);
	uint64_t id;

	put_tree(replica, 200, 2);
	fake_ufs_set_distant(replica);
	worker_misdirect(0, "fake://replica");
	worker_misdirect(1, "fake://replica");
	begin_sharing(200, 2);
	id = id_of("010/1/f0");
	fake_ufs_remove(replica, "010/1/f0");
	fake_ufs_remove(replica, "010/2/f0");
	fake_ufs_remove(replica, "010/2/f1");
	fake_ufs_remove(replica, "010/3/f0");
	fake_ufs_remove(f.bucket, "010/3/f0");
	assert_int_equal(walk_all(), 399);
	assert_int_equal(getattr(id), 0);
	assert_int_equal(pages_by_leader(), 4);
	worker_crash(0);
	worker_crash(1);
	fake_ufs_free(replica);
}

static void a_worker_cannot_bring_back_an_old_version(void **state ATTR_UNUSED)
{
	struct fake_ufs *replica = fake_ufs_new("fake://replica", 1);

	put_tree(replica, 200, 1);
	fake_ufs_set_distant(replica);
	worker_misdirect(0, "fake://replica");
	worker_misdirect(1, "fake://replica");
	begin_sharing(200, 1);
	fake_ufs_put(replica, "010/1/f0", 50);
	fake_ufs_put(replica, "010/2/f0", 2);
	fake_ufs_put(f.bucket, "010/2/f0", 2);
	assert_int_equal(walk_all(), 201);
	assert_int_equal(walk.found.changed, 1);
	assert_int_equal(pages_by_leader(), 2);
	worker_crash(0);
	worker_crash(1);
	fake_ufs_free(replica);
}

static void a_worker_cannot_bring_back_a_name(void **state ATTR_UNUSED)
{
	struct fake_ufs *replica = fake_ufs_new("fake://replica", 1);

	put_tree(replica, 200, 2);
	fake_ufs_set_distant(replica);
	worker_misdirect(0, "fake://replica");
	worker_misdirect(1, "fake://replica");
	begin_sharing(200, 2);
	fake_ufs_put(replica, "010/1/removed", 1);
	fake_ufs_put(replica, "011/removed/f", 1);
	fake_ufs_put(replica, "012/1/new", 1);
	fake_ufs_put(f.bucket, "012/1/new", 1);
	assert_int_equal(walk_all(), 401);
	assert_int_equal(walk.found.new, 1);
	assert_int_equal(pages_by_leader(), 3);
	worker_crash(0);
	worker_crash(1);
	fake_ufs_free(replica);
}

static unsigned listed;

static void on_listed(struct loader_wait *w ATTR_UNUSED, int code,
		      const struct err *err ATTR_UNUSED)
{
	assert_int_equal(code, 0);
	listed++;
}

/* After 2 s, the client would be served cached metadata of any age. */
static void a_client_does_not_wait_for_a_silent_worker(void **state ATTR_UNUSED)
{
	struct loader_wait bulk[2], client[2];
	uint64_t dirs[2];

	begin_sharing(100, 1);
	dirs[0] = id_of("001/1");
	dirs[1] = id_of("001/2");
	listed = 0;
	for (unsigned i = 0; i < N_WORKERS; i++)
		sim_net_part(f.net, worker_loop(i), f.master.loop, true);
	for (unsigned i = 0; i < 2; i++)
		loader_list_bulk(&term()->loader, dirs[i], true, &bulk[i],
				 on_listed);
	run(1000);
	assert_int_equal(listed, 0);
	for (unsigned i = 0; i < 2; i++)
		loader_list(&term()->loader, dirs[i], i, &client[i], on_listed);
	run(1000);
	assert_int_equal(listed, 4);
	for (unsigned i = 0; i < N_WORKERS; i++)
		sim_net_part(f.net, worker_loop(i), f.master.loop, false);
}

/* Walks directories of three pages, until some are half listed. */
static void walk_partly(void)
{
	begin_sharing(100, 3);
	set_page(1);
	walk_begin();
	while (pages_by_workers() < 150)
		walk_step();
}

static void the_leader_takes_over_from_workers(void **state ATTR_UNUSED)
{
	walk_partly();
	worker_crash(0);
	sim_net_part(f.net, worker_loop(1), f.master.loop, true);
	assert_int_equal(walk_end(), 300);
	assert_int_equal(walk.found.gone, 0);
	assert_int_not_equal(pages_by_leader(), 0);
	sim_net_part(f.net, worker_loop(1), f.master.loop, false);
}

static void the_leader_can_stop_while_workers_list(void **state ATTR_UNUSED)
{
	begin_sharing(100, 1);
	mount_with_option("acached.sync.interval", "1s");
	reset_pages();
	while (pages_by_workers() < 10)
		run(1);
	fake_ufs_hold(f.bucket, true);
	run(100);
	master_again();
}

TEST_MAIN(FLAT(ten_times_the_workers_list_ten_times_as_much),
	  FLAT(the_sync_grows_with_the_workers),
	  FLAT(the_sync_has_a_default_ceiling),
	  FLAT(a_mount_can_limit_its_listings),
	  FLAT(a_file_system_is_listed_by_the_leader),
	  FLAT(workers_with_another_view_list_nothing),
	  FLAT(a_worker_cannot_make_names_vanish),
	  FLAT(a_worker_cannot_bring_back_an_old_version),
	  FLAT(a_worker_cannot_bring_back_a_name),
	  FLAT(a_client_does_not_wait_for_a_silent_worker),
	  FLAT(the_leader_takes_over_from_workers),
	  FLAT(the_leader_can_stop_while_workers_list))
