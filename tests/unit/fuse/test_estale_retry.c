/* Tests when a missing name ends the system call that was refused. */
#include "lib/test.h"

#include "fuse/coherence/estale_retry.h"
#include "lib/sim.h"

enum : uint8_t { THREAD = 1, PARENT = 2, OLD = 3, NEW = 4 };

static struct retries retries;

static int setup(void **)
{
	retries_init(&retries, sim_new());
	assert_true(retry_refuse(&retries, THREAD, OLD));
	return 0;
}

static int teardown(void **)
{
	retry_end(&retries, THREAD);
	map_close(&retries.by_thread);
	map_close(&retries.by_node);
	sim_free(retries.loop);
	return 0;
}

static void miss(const char *name)
{
	retry_note_name(&retries, THREAD, name, false);
	retry_note_lookup(&retries, THREAD, PARENT, 0, (schema_bytes){});
}

/* Returns whether an open of the name may be answered with ESTALE. */
static bool open_may_be_refused(const char *name)
{
	retry_note_name(&retries, THREAD, name, true);
	retry_end_if_missed(&retries, THREAD);
	retry_note_lookup(&retries, THREAD, PARENT, NEW, (schema_bytes){});
	return retry_refuse(&retries, THREAD, NEW);
}

static void a_name_that_comes_back_continues_the_last_attempt(void **)
{
	miss("file");
	assert_false(open_may_be_refused("file"));
}

static void another_name_begins_a_new_call(void **)
{
	miss("gone");
	assert_true(open_may_be_refused("file"));
}

TEST_MAIN(TEST_WITH(a_name_that_comes_back_continues_the_last_attempt),
	  TEST_WITH(another_name_begins_a_new_call))
