/* Tests the classifier of access patterns. */

#include "lib/test.h"

#include <stdlib.h>

#include "base/amount.h"
#include "core/policy/access_pattern.h"

#define KIB UINT64_C(1024)
#define MIB (KIB * KIB)
#define GIB (KIB * MIB)

static struct access_history history;
static struct access_pattern pattern;

static void open_next(const char *name, uint64_t length)
{
	access_pattern_close(&pattern);
	access_pattern_init(&pattern, &history, name, length, 256 * MIB);
}

static int setup(void **)
{
	srand(1);
	history = (struct access_history){ 0 };
	access_pattern_init(&pattern, &history, "data", 16 * GIB, 256 * MIB);
	return 0;
}

static int teardown(void **)
{
	access_pattern_close(&pattern);
	return 0;
}

static uint64_t below(uint64_t n)
{
	return (uint64_t)rand() % n;
}

static struct access_advice note(uint64_t offset, uint64_t len)
{
	return access_pattern_note_read(&pattern, offset, len,
					(struct read_intent){ 0 });
}

/* Reads one MiB at a time, and returns the advice for the first. */
static struct access_advice record(uint64_t at_mib, uint64_t mib)
{
	const struct access_advice first = note(at_mib * MIB, MIB);

	for (uint64_t i = 1; i < mib; i++)
		note((at_mib + i) * MIB, MIB);
	return first;
}

static void interleaved_readers_each_get_their_kind(void **)
{
	struct access_advice a[4];
	uint64_t member = 3 * GIB + KIB;

	for (uint64_t i = 1; i < 300; i++) {
		member += (50 + below(900)) * KIB;
		a[ACCESS_RANDOM] = note(4 * GIB + below(MIB) * 8 * KIB, KIB);
		a[ACCESS_SEQUENTIAL] = note(i * MIB, MIB);
		a[ACCESS_BACKWARD] = note(2 * GIB - i * MIB, MIB);
		a[ACCESS_GAPS] = note(member, 4 * KIB);
		for (unsigned kind = 0; kind < 4 && i >= 6; kind++) {
			assert_int_equal(a[kind].kind, kind);
			assert_int_equal(a[kind].ahead >= a[kind].span,
					 kind != ACCESS_RANDOM);
		}
	}
}

static void reordered_reads_form_one_run(void **)
{
	struct access_advice a;

	for (uint64_t i = 0; i < 64; i++)
		a = note((100 + (i ^ (i < 8 ? 1 : 3))) * MIB, MIB);
	assert_int_equal(a.kind, ACCESS_SEQUENTIAL);
	assert_in_range(a.span, 60 * MIB, 64 * MIB);
	assert_int_equal(a.edge, 164 * MIB);
}

static void wide_gaps_are_not_fetched(void **)
{
	for (uint64_t i = 0; i < 100; i++)
		assert_int_equal(note(i * 3 * MIB, 64 * KIB).ahead, 0);
}

static void dense_random_reads_stay_random(void **)
{
	uint64_t ahead = 0;

	open_next("data", 128 * MIB);
	for (unsigned i = 0; i < 10000; i++)
		ahead += note(below(127 * KIB) * KIB, 32 * KIB).ahead;
	assert_in_range(ahead, 0, 32 * KIB * 10000 / 20);
}

static void incomplete_records_are_no_precedent(void **)
{
	struct access_advice a;

	for (uint64_t group = 0; group < 6; group++)
		for (uint64_t page = 0; page < 5; page++)
			for (uint64_t column = 1; column <= 6; column++) {
				a = note(group * GIB +
						 (column * 100 + page) * MIB,
					 MIB);
				if (group >= 2 && !page)
					assert_int_equal(a.ahead, 4 * MIB);
			}
}

static void record_lengths_are_learned_and_unlearned(void **)
{
	assert_int_equal(record(900, 7).ahead, 0);
	for (uint64_t i = 8; i > 0; i--) {
		assert_int_equal(note(i * GIB + MIB, 4 * KIB).ahead, 0);
		assert_int_equal(record(i * 100, 7).ahead, 6 * MIB);
	}
	open_next("next", GIB);
	assert_int_equal(record(900, 6).ahead, 6 * MIB);
	assert_int_equal(note(906 * MIB, MIB).ahead, 0);
	assert_int_equal(note(907 * MIB, 4 * KIB).ahead, 0);
	assert_true(note(907 * MIB + 4 * KIB, MIB).ahead >= 8 * MIB);
	for (uint64_t i = 3; i > 0; i--)
		record(i * 100, 2);
	assert_int_equal(record(700, 2).ahead, MIB);
}

static void shards_are_streamed_while_their_siblings_are(void **)
{
	assert_int_equal(record(0, 20).ahead, 3 * MIB);
	open_next("second", 50 * MIB);
	assert_int_equal(record(0, 1).ahead, 49 * MIB);
	open_next("third", 50 * MIB);
	assert_int_equal(record(0, 1).ahead, 3 * MIB);
}

/* Like memcpy() from a mapping, which touches the last page of each piece
 * before the second.  Returns the greatest read-ahead. */
static uint64_t copy_pieces(uint64_t piece, uint64_t page, uint64_t to)
{
	uint64_t ahead = 0;

	for (uint64_t at = 0; at < to; at += piece) {
		ahead = most(ahead, note(at, page).ahead);
		ahead = most(ahead, note(at + piece - page, page).ahead);
		for (uint64_t i = page; i < piece - page; i += page)
			ahead = most(ahead, note(at + i, page).ahead);
	}
	return ahead;
}

static void copies_from_a_mapping_are_a_stream(void **)
{
	for (uint64_t page = 64 * KIB; page <= 256 * KIB; page *= 2)
		for (uint64_t piece = 3 * page; piece <= 2 * MIB; piece += page)
			for (uint64_t mib = 16; mib <= 1024; mib *= 8) {
				history = (struct access_history){ 0 };
				open_next("first", mib * MIB);
				assert_true(copy_pieces(piece, page, 3 * MIB) >=
					    8 * MIB);
				open_next("second", 50 * MIB);
				assert_int_equal(note(0, page).ahead,
						 50 * MIB - page);
			}
}

static void an_old_random_read_is_no_page_fault(void **)
{
	const uint64_t page = 128 * KIB, run = note(0, page).run;

	note(100 * MIB, page);
	for (uint64_t at = page; at < 100 * MIB; at += page)
		note(at, page);
	assert_int_equal(note(100 * MIB, page).run, run);
}

static void footers_and_near_records_keep_the_prediction(void **)
{
	open_next("data.parquet", 16 * MIB);
	note(16 * MIB - 4 * KIB, 4 * KIB);
	for (uint64_t i = 0; i < 3; i++) {
		assert_int_equal(note((1 + 2 * i) * MIB, 4 * KIB).ahead,
				 i ? MIB : 0);
		note((1 + 2 * i) * MIB + 4 * KIB, MIB);
	}
}

static void a_loss_limits_read_ahead(void **)
{
	access_pattern_note_loss(&pattern, record(0, 20).run);
	record(20, 15);
	assert_in_range(note(35 * MIB, MIB).ahead, MIB, 2 * MIB);
}

/* Returns whether the whole of a new shard is wanted after so many tensors. */
static bool load_shard(unsigned tensors)
{
	bool whole = false;

	open_next("model.safetensors", 512 * MIB);
	assert_false(note(0, 128 * KIB).whole);
	for (uint64_t i = 1; i <= tensors; i++)
		for (uint64_t mib = 0; mib < 16; mib++)
			whole = note((i * 7 % 32 * 16 + mib) * MIB, MIB).whole;
	return whole;
}

/* A stage of a pipeline needs one shard, and a few tensors of the next. */
static void each_shard_needs_several_tensors(void **)
{
	for (unsigned tensors = 0; tensors <= 5; tensors++) {
		assert_true(load_shard(32));
		assert_int_equal(load_shard(tensors), tensors >= 4);
	}
}

static void a_first_tensor_predicts_only_its_length(void **)
{
	for (uint64_t mib = 4; mib <= 96; mib++) {
		history = (struct access_history){ 0 };
		open_next("1.safetensors", 96 * MIB);
		record(0, mib);
		open_next("2.safetensors", GIB);
		assert_int_equal(note(0, MIB).ahead,
				 (mib < 48 ? mib * MIB : GIB) - MIB);
	}
}

static void advice_stays_within_the_file(void **)
{
	uint64_t length, at = 0, len;
	struct access_advice a;

	for (unsigned file = 0; file < 200; file++) {
		length = file % 5 ? 1 + below(300 * MIB) : INT64_MAX;
		open_next(file % 2 ? "model.pt" : "data", length);
		for (unsigned i = 0; i < 200; i++, at += len) {
			at = (below(2) ? at : at + below(4 * MIB) - 3 * MIB) %
			     length;
			len = 1 + below(MIB) % (length - at);
			a = below(20)
				    ? note(at, len)
				    : access_pattern_expect(&pattern, at, len);
			assert_true(a.edge <= length);
			assert_true(a.ahead <= (a.kind == ACCESS_BACKWARD
							? a.edge
							: length - a.edge));
		}
	}
}

TEST_MAIN(TEST_WITH(interleaved_readers_each_get_their_kind),
	  TEST_WITH(incomplete_records_are_no_precedent),
	  TEST_WITH(reordered_reads_form_one_run),
	  TEST_WITH(copies_from_a_mapping_are_a_stream),
	  TEST_WITH(an_old_random_read_is_no_page_fault),
	  TEST_WITH(a_first_tensor_predicts_only_its_length),
	  TEST_WITH(wide_gaps_are_not_fetched),
	  TEST_WITH(dense_random_reads_stay_random),
	  TEST_WITH(record_lengths_are_learned_and_unlearned),
	  TEST_WITH(shards_are_streamed_while_their_siblings_are),
	  TEST_WITH(footers_and_near_records_keep_the_prediction),
	  TEST_WITH(each_shard_needs_several_tensors),
	  TEST_WITH(a_loss_limits_read_ahead),
	  TEST_WITH(advice_stays_within_the_file))
