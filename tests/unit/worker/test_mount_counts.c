/* Tests which counts of mounts a heartbeat carries. */

#include "lib/test.h"

#include "worker/common/mount_counts.h"

static void busy_mounts_take_turns_and_lose_nothing(void **)
{
	enum { MOUNTS = 500, BEATS = MOUNTS / MOUNT_SAMPLES_MAX + 1 };
	uint64_t hits[MOUNTS + 1] = { 0 };
	struct mount_counts c = { 0 };
	schema_mount_sample_array got;
	struct mount_samples room;

	for (int beat = 0; beat < 2 * BEATS; beat++) {
		for (uint32_t m = 1; m <= MOUNTS; m++)
			if (beat < BEATS)
				mount_counts_add_read(&c, m, false, 1);
			else
				assert_true(hits[m] > 0);
		got = mount_counts_take(&c, &room);
		for (size_t i = 0; i < got.n; i++)
			hits[got.at[i].mount] +=
				got.at[i].counts.at[MOUNT_HITS];
	}
	for (uint32_t m = 1; m <= MOUNTS; m++)
		assert_int_equal(hits[m], BEATS);
	mount_counts_close(&c);
}

static void an_idle_mount_is_sent_only_on_demand(void **)
{
	struct mount_counts c = { 0 };
	struct mount_samples room;

	mount_counts_add_read(&c, 7, true, 1);
	mount_counts_set_cached(&c, 7, 100);
	mount_counts_set_cached(&c, 0, 100);
	assert_int_equal(mount_counts_take(&c, &room).n, 1);
	mount_counts_set_cached(&c, 7, 100);
	assert_int_equal(mount_counts_take(&c, &room).n, 0);
	mount_counts_resend(&c);
	assert_int_equal(mount_counts_take(&c, &room).n, 1);
	assert_int_equal(room.at[0].cached_bytes, 100);
	assert_int_equal(room.at[0].counts.at[MOUNT_MISSES], 0);
	mount_counts_close(&c);
}

TEST_MAIN(TEST(busy_mounts_take_turns_and_lose_nothing),
	  TEST(an_idle_mount_is_sent_only_on_demand))
