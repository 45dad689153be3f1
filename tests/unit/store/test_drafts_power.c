/*
 * Simulates a power cut at many system calls while files are being written to
 * the store.  Synced edits must survive, any other surviving data must be
 * correct, and the writers must be able to continue.
 */

#include "draft_fixture.h"
#include "powercut.h"

#include <stdlib.h>
#include <sys/statfs.h>

#include "base/mem.h"
#include "lib/sim.h"
#include "lib/tempdir.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/report/log.h"

enum { STEPS = 40, SEEDS = 4, POINTS = 50 };

/* Reports an unknown file system type, because powercut.h simulates one that
 * guarantees no more than POSIX does. */
int __wrap_fstatfs(int fd, struct statfs *st);
int __wrap_fstatfs(int, struct statfs *st)
{
	*st = (struct statfs){ 0 };
	return 0;
}

static void begin(unsigned threads)
{
	static const uint8_t cluster[] = "cluster of tests";

	f = (struct fixture){ .capacity = 256 * MIB,
			      .evictor = "lru",
			      .cluster = cluster,
			      .threads = threads };
	f.loop = threads ? loop_uv_new() : sim_new();
	f.parent = tempdir_make();
	f.dir = mem_printf("%s/cache", f.parent);
}

/* Runs the script.  ended[i] is the count of system calls after step i. */
static void play(size_t *ended)
{
	begin(1);
	powercut_begin(f.dir);
	store_start();
	for (unsigned i = 0; i < STEPS; i++) {
		if (i == STEPS / 2) {
			store_stop();
			store_start();
		}
		assert_int_equal(script_step(i), 0);
		ended[i] = powercut_calls();
	}
	powercut_end();
	store_stop();
	loop_uv_free(f.loop);
	free(f.dir);
	tempdir_remove(f.parent);
}

static void cut_at(size_t calls, const size_t *ended, uint64_t seed)
{
	unsigned steps = 0, i;

	while (steps < STEPS && ended[steps] <= calls)
		steps++;
	begin(0);
	powercut_build(f.dir, calls, seed);
	store_start();
	script_check(steps, SCRIPT_SYNCED);
	script_repeat_drops(steps);
	for (i = 0; seed % 4 == 0 && i < STEPS; i++)
		assert_int_equal(script_step(i), 0);
	store_stop();
	store_start();
	if (seed % 4 == 0)
		script_check(STEPS, SCRIPT_ACKNOWLEDGED);
	script_drop_all();
	teardown(NULL);
}

static void synced_edits_survive_a_power_cut(void **)
{
	const unsigned points = workload_share(POINTS);
	size_t ended[STEPS];
	uint64_t seed, i;

	workload_use_memory();
	log_set_level(LOG_LEVEL_ERROR);
	for (seed = 0; seed < SEEDS; seed++) {
		script_make(seed, STEPS, 700 * KIB);
		play(ended);
		/* Cut at arbitrary calls, and right after completed steps. */
		for (i = 0; i < points; i++)
			cut_at(i % 2 ? ended[STEPS - 1] * i / points
				     : ended[STEPS * i / points],
			       ended, seed * points + i);
		powercut_free();
		script_free();
	}
	print_message("power cut at %u points\n", points * SEEDS);
}

TEST_MAIN(TEST(synced_edits_survive_a_power_cut))
