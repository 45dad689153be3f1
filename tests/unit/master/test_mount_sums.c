/* Tests the leader's sums of the statistics of mounts. */

#include "lib/test.h"

#include "master/workers/mount_sums.h"

/* One hit. */
static void report(struct mount_sums *s, uint32_t worker, uint64_t life,
		   uint32_t mount, uint64_t cached)
{
	const uint64_t hits = 1;
	const struct mount_sample sample = { mount, { &hits, 1 }, cached };
	const struct heartbeat_request req = {
		.worker = worker, .life = life, .mount_samples = { &sample, 1 }
	};

	mount_sums_add(s, &req);
}

static void sums_follow_workers_and_mounts(void **)
{
	struct mount_sums s = { 0 };

	for (uint32_t mount = 1; mount <= 300; mount++) {
		mount_sums_add_mount(&s, mount, 0);
		for (uint32_t worker = 1; worker <= 1000; worker++)
			report(&s, worker, 1, mount, 10);
	}
	mount_sums_remove_mount(&s, 1);
	report(&s, 1, 1, 1, 99);
	assert_int_equal(s.at[0].id, 2);
	assert_int_equal(s.at[0].cached_bytes, 10000);
	mount_sums_set_live(&s, 1, false);
	assert_int_equal(s.at[0].cached_bytes, 9990);
	report(&s, 1, 1, 2, 4); /* It returns. */
	assert_int_equal(s.at[0].cached_bytes, 9994);
	assert_int_equal(s.at[1].cached_bytes, 10000);
	report(&s, 1, 2, 2, 0); /* It restarts without its cache. */
	assert_int_equal(s.at[0].cached_bytes, 9990);
	assert_int_equal(s.at[1].cached_bytes, 9990);
	assert_int_equal(s.at[0].total[MOUNT_HITS], 1002);
	mount_sums_close(&s);
}

static void recent_counts_expire(void **)
{
	struct mount_sums s = { 0 };

	mount_sums_add_mount(&s, 1, 0);
	for (uint64_t minute = 0; minute < 20; minute++) {
		mount_sums_advance(&s, minute * 60000);
		report(&s, 1, 1, 1, 0);
	}
	assert_int_equal(s.at[0].recent[MOUNT_HITS], MOUNT_RECENT_MINUTES);
	mount_sums_advance(&s, UINT64_C(1) << 50);
	assert_int_equal(s.at[0].recent[MOUNT_HITS], 0);
	assert_int_equal(s.at[0].total[MOUNT_HITS], 20);
	mount_sums_close(&s);
}

TEST_MAIN(TEST(sums_follow_workers_and_mounts), TEST(recent_counts_expire))
