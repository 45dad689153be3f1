/* Tests the listings of tree walks, with a real master and real workers. */

#include "persist_fixture.h"

#include <errno.h>
#include <stdio.h>

#include "master/metadata/tree_walk.h"
#include "master/state/state.h"
#include "master/state/term.h"

enum { LATENCY_MS = 10 };

static struct tree_walk walk;
static size_t files;  /* that the walk has found */
static unsigned most; /* listings that it had in flight */
static bool ended;

static struct term *term(void)
{
	return f.master.master->term;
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

static void mount_with_option(const char *name, const char *value)
{
	const struct mount_option o = { .key = str(name), .value = str(value) };

	assert_int_equal(mount_with("/m", URI, &o, 1), 0);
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

static void the_sync_hurries_only_if_it_is_slow(void **state ATTR_UNUSED)
{
	fake_ufs_set_distant(f.bucket);
	put_tree(f.bucket, 600, 1);
	assert_int_equal(walk_all(), 600);
	mount_with_option("acached.sync.interval", "1h");
	assert_in_range(most_listings_of_sync(), 4, 5);
	mount_with_option("acached.sync.interval", "2s");
	assert_in_range(most_listings_of_sync(), 48, 49);
}

static void listings_in_flight_are_limited(void **state ATTR_UNUSED)
{
	put_tree(f.bucket, 200, 1);
	assert_int_equal(walk_all(), 200);
	assert_in_range(most, 16, 17);
	fake_ufs_set_distant(f.bucket);
	assert_int_equal(walk_all(), 200);
	assert_in_range(most, 48, 49);
	mount_with_option("acached.background-requests", "5");
	assert_int_equal(walk_all(), 200);
	assert_in_range(most, 5, 6);
}

TEST_MAIN(FLAT(the_sync_hurries_only_if_it_is_slow),
	  FLAT(listings_in_flight_are_limited))
