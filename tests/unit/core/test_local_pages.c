/* Where the pages of a large file go that is not in memory. */

#include "lib/test.h"

#include "core/policy/local_pages.h"

enum { KIB = 1 << 10, MIB = 1 << 20, LENGTH = 64 * MIB };

static struct local_pages p;
static struct local_reader reader;
static struct local_read r;

static bool reopen(void)
{
	r.direct = local_pages_open(&p, &reader);
	return r.direct;
}

static bool open_next(const char *name)
{
	r.id++;
	p = (struct local_pages){ 0 };
	local_pages_assign(&p, name);
	return reopen();
}

static int setup(void **)
{
	reader = (struct local_reader){ { { 1, true, 1 }, { 2, true, 1 } } };
	r = (struct local_read){ .id = 2, .length = LENGTH, .reader = &reader };
	return !open_next("0.tar");
}

static int teardown(void **)
{
	return 0;
}

/* Returns the result of the last read. */
static enum local_drop stream(uint64_t from, uint64_t to, uint64_t piece)
{
	enum local_drop drop = LOCAL_DROP_NONE;

	r.len = piece;
	for (r.offset = from; r.offset < to; r.offset += piece) {
		r.in_order = r.offset > from;
		drop = local_pages_note_read(&p, &r);
	}
	return drop;
}

static void only_long_reads_stay_direct(void **)
{
	stream(0, LENGTH, 32 * KIB);
	assert_true(reopen());
	stream(0, 16 * KIB, 8 * KIB);
	assert_false(reopen());
	stream(0, LENGTH, 32 * KIB); /* the kernel's window for short reads */
	assert_false(reopen());
	stream(0, LENGTH, 128 * KIB);
	assert_true(reopen());
}

static void a_short_random_read_ends_direct_io(void **)
{
	stream(0, LENGTH, MIB);
	assert_true(reopen());
	stream(5 * MIB, 6 * MIB, MIB);
	assert_true(reopen());
	stream(MIB, MIB + 256 * KIB, 256 * KIB);
	assert_false(reopen());
	local_pages_assign(&p, "");
	assert_false(reopen());
}

static void a_header_may_be_read_a_few_times(void **)
{
	for (int i = 1; i <= 8; i++) {
		stream(0, KIB, KIB);
		assert_int_equal(reopen(), i < 8);
	}
}

static void a_mapping_is_not_forgotten(void **)
{
	local_pages_forbid_direct(&p);
	stream(0, LENGTH, MIB);
	assert_false(reopen());
}

static void the_sample_is_in_the_streamed_part(void **)
{
	stream(0, LENGTH, MIB);
	assert_int_equal(local_pages_sample(&p, LENGTH), LENGTH / 4);
	reopen();
	stream(40 * MIB, 50 * MIB, MIB);
	assert_in_range(local_pages_sample(&p, LENGTH), 40 * MIB, 49 * MIB);
}

static void only_replaced_pages_are_dropped(void **)
{
	local_pages_note_loss(&p, LENGTH);
	assert_int_equal(stream(0, LENGTH, MIB), LOCAL_DROP_NONE);
	r.direct = false;
	assert_int_equal(stream(LENGTH - MIB, LENGTH, MIB), LOCAL_DROP_NONE);
	assert_int_equal(stream(0, 8 * MIB, MIB), LOCAL_DROP_BEHIND);
	assert_int_equal(stream(8 * MIB, LENGTH - MIB, MIB), LOCAL_DROP_ALL);
	/* Another process has brought the cache file back into memory. */
	assert_int_equal(stream(0, LENGTH, MIB), LOCAL_DROP_NONE);
	r.from_disk = true;
	assert_int_equal(stream(0, LENGTH, MIB), LOCAL_DROP_ALL);
}

static void a_remote_file_tries_the_pages_again(void **)
{
	for (const char *pass = "pdpddpdddpddddpddddp"; *pass; pass++) {
		for (int opens = 0; opens < 3; opens++) {
			r.direct = local_pages_open(&p, &reader) &&
				   local_pages_were_filled(&p, LENGTH);
			if (r.direct)
				local_pages_note_loss(&p, LENGTH);
		}
		assert_int_equal(r.direct, *pass == 'd');
		stream(0, LENGTH, MIB);
	}
}

static void refilling_a_hole_is_no_random_read(void **)
{
	r.direct = false;
	stream(0, LENGTH, MIB);
	assert_true(local_pages_open(&p, &reader));
	stream(MIB, MIB + 4 * KIB, 4 * KIB);
	assert_true(reopen());
}

static void a_reader_must_have_streamed_two_files(void **)
{
	/* A stream, a header or a record; capitals are opened directly. */
	reader = (struct local_reader){ 0 };
	for (const char *use = "hhhssSHSRsrshsS"; *use; use++) {
		assert_int_equal(open_next("a"), *use < 'a');
		if (*use == 's' || *use == 'S')
			stream(0, LENGTH, MIB);
		else if (*use == 'h' || *use == 'H')
			stream(0, MIB, 128 * KIB);
		else
			stream(MIB, MIB + KIB, KIB);
	}
	assert_false(open_next("b.parquet"));
}

static void a_single_file_needs_three_streams(void **)
{
	reader = (struct local_reader){ 0 };
	for (int i = 0; i < 5; i++) {
		assert_int_equal(reopen(), i >= 3);
		/* The kernel splits a read into an unaligned buffer. */
		stream(0, 2 * KIB, KIB);
		stream(0, LENGTH, MIB);
	}
}

TEST_MAIN(TEST_WITH(a_reader_must_have_streamed_two_files),
	  TEST_WITH(a_single_file_needs_three_streams),
	  TEST_WITH(refilling_a_hole_is_no_random_read),
	  TEST_WITH(a_remote_file_tries_the_pages_again),
	  TEST_WITH(only_long_reads_stay_direct),
	  TEST_WITH(a_short_random_read_ends_direct_io),
	  TEST_WITH(a_header_may_be_read_a_few_times),
	  TEST_WITH(a_mapping_is_not_forgotten),
	  TEST_WITH(the_sample_is_in_the_streamed_part),
	  TEST_WITH(only_replaced_pages_are_dropped))
