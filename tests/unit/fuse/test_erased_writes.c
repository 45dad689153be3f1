/* Tests which writes through the page cache are refused after a new size. */
#include "lib/test.h"

#include <string.h>
#include <unistd.h>

#include "fuse/coherence/erased_writes.h"
#include "lib/sim.h"

enum { SIZE = 100, LEN = 300, READER = 1, WRITER = 2, UNKNOWN = 0 };

static struct loop *loop;
static struct erased_writes e;
static const char zeros[LEN];
static char text[LEN];
static uint64_t page, invalidated;
static bool busy;

static bool is_busy(struct erased_writes *)
{
	return busy;
}

static void invalidate(struct erased_writes *, uint64_t offset)
{
	invalidated = offset;
}

static int setup(void **)
{
	static const struct erased_writes_ops ops = { is_busy, invalidate };

	loop = sim_new();
	erased_writes_init(&e, loop, &ops);
	memset(text, 'y', LEN);
	page = (uint64_t)getpagesize();
	invalidated = 0;
	busy = false;
	return 0;
}

static int teardown(void **)
{
	erased_writes_close(&e);
	sim_free(loop);
	return 0;
}

static bool append(const char *bytes)
{
	return erased_writes_admit(&e, WRITER, SIZE, bytes, LEN);
}

static void each_new_size_refuses_one_attempt(void **)
{
	erased_writes_note_size(&e, 1, SIZE, READER, page);
	erased_writes_note_size(&e, 2, SIZE, READER, page);
	assert_true(append(text));
	assert_false(append(zeros));
	assert_false(append(zeros));
	erased_writes_note_size(&e, 2, SIZE, READER, page);
	assert_true(append(zeros));
	assert_false(append(zeros)); /* This is another write. */
}

static void a_partly_erased_write_is_refused(void **)
{
	erased_writes_note_size(&e, 1, SIZE, READER, page);
	memset(text + 128 - SIZE, 0, 63);
	assert_true(append(text));
	memset(text + 128 - SIZE, 0, 64);
	assert_false(append(text));
}

static void zeros_elsewhere_are_admitted(void **)
{
	erased_writes_note_size(&e, 1, SIZE, READER, 2 * page);
	erased_writes_note_size(&e, 2, page, READER, 2 * page);
	assert_true(erased_writes_admit(&e, WRITER, 0, zeros, SIZE));
	assert_true(erased_writes_admit(&e, WRITER, page, zeros, LEN));
}

static void only_a_valid_page_can_be_erased(void **)
{
	erased_writes_note_size(&e, 1, SIZE, READER, 0);
	erased_writes_note_filled(&e, 1, 2 * page);
	assert_true(append(zeros));
	erased_writes_note_filled(&e, 0, page);
	assert_false(append(zeros));
}

static void only_another_thread_can_erase(void **)
{
	erased_writes_note_size(&e, 1, SIZE, WRITER, page);
	assert_true(append(zeros));
	erased_writes_note_size(&e, 1, SIZE, READER, page);
	erased_writes_note_size(&e, 1, SIZE, WRITER, page);
	assert_false(append(zeros));
}

static void unknown_threads_may_differ(void **)
{
	erased_writes_note_size(&e, 1, SIZE, UNKNOWN, page);
	assert_false(erased_writes_admit(&e, UNKNOWN, SIZE, zeros, LEN));
	memset(text + 1, 0, LEN - 1);
	assert_true(erased_writes_admit(&e, UNKNOWN, SIZE, text, LEN));
}

static void a_size_expires_while_the_node_is_idle(void **)
{
	erased_writes_note_size(&e, 1, SIZE, READER, page);
	busy = true;
	sim_run(loop, 10 * ERASED_WRITES_MS);
	assert_false(append(zeros));
	assert_true(append(zeros));
	assert_int_equal(invalidated, 0);
	busy = false;
	sim_run(loop, 2 * ERASED_WRITES_MS);
	assert_int_equal(invalidated, SIZE);
	assert_true(append(zeros));
}

TEST_MAIN(TEST_WITH(each_new_size_refuses_one_attempt),
	  TEST_WITH(a_partly_erased_write_is_refused),
	  TEST_WITH(zeros_elsewhere_are_admitted),
	  TEST_WITH(only_a_valid_page_can_be_erased),
	  TEST_WITH(only_another_thread_can_erase),
	  TEST_WITH(unknown_threads_may_differ),
	  TEST_WITH(a_size_expires_while_the_node_is_idle))
