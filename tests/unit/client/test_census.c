/* Searches for held directories that must fail, and the pause after them. */
#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "client/internal.h"
#include "client/leases/census.h"
#include "lib/sim.h"
#include "runtime/system/held_dirs.h"
#include "runtime/system/mountpoint.h"

#define OURS  "61 22 0:51 / /mnt/x ro - fuse.acached h:1:/ ro\n"
#define OTHER "62 22 0:52 / /mnt/y ro - fuse.acached h:1:/ ro\n"

static const char *own_table, *other_table = "\n";
static unsigned searches;

typeof(fopen) __real_fopen, __wrap_fopen;
typeof(workpool_submit) __real_workpool_submit, __wrap_workpool_submit;

FILE *__wrap_fopen(const char *path, const char *mode)
{
	const char *text = strstr(path, "/self/") ? own_table : other_table;
	FILE *file;

	if (!strstr(path, "/mountinfo"))
		return __real_fopen(path, mode);
	file = fmemopen(NULL, strlen(text) + 1, "w+");
	assert_true(fputs(text, file) >= 0);
	assert_int_equal(fseek(file, 0, SEEK_SET), 0);
	return file;
}

void __wrap_workpool_submit(struct workpool *pool, struct loop *loop,
			    struct task *t, task_work_fn work, task_fn done)
{
	searches++;
	__real_workpool_submit(pool, loop, t, work, done);
}

static void a_detached_mountpoint_cannot_answer(void **)
{
	struct held_dirs found = { 0 };
	struct err err = { 0 };

	own_table = OURS OTHER;
	held_dirs_set_mountpoint("/mnt/x");
	assert_int_not_equal(held_dirs_find(&found, &err), -ENODEV);
	own_table = OTHER;
	assert_int_equal(held_dirs_find(&found, &err), -ENODEV);
	held_dirs_close(&found);
}

static void an_overlay_counts_after_pivot_root(void **)
{
	const char *file = "/proc/7/mountinfo";

	other_table = "70 1 0:60 / / ro - overlay none ro,lowerdir=/mnt/x/a\n";
	own_table = OTHER;
	assert_int_equal(mountpoints_each_hold(file, NULL, NULL), 0);
	own_table = OURS;
	assert_int_equal(mountpoints_each_hold(file, NULL, NULL), -EBUSY);
}

static void a_failed_search_pauses_for_a_minute(void **)
{
	struct client c = { .loop = sim_new() };
	struct census_taker *t = census_taker_new(&c);

	own_table = "\n";
	assert_int_equal(workpool_new(&c.disk, "disk", 0), 0);
	for (int second = 0; second < 90; second++) {
		census_taker_ask(t, 1);
		sim_run(c.loop, 1000);
	}
	assert_int_equal(searches, 2);
	census_taker_free(t);
	workpool_close(c.disk);
	sim_free(c.loop);
}

TEST_MAIN(TEST(a_detached_mountpoint_cannot_answer),
	  TEST(an_overlay_counts_after_pivot_root),
	  TEST(a_failed_search_pauses_for_a_minute))
