/*
 * Tests the byte-range lock table, partly against a model that stores a lock
 * type for each byte.
 */
#include "lib/test.h"

#include <string.h>

#include "core/lock_table.h"

enum { OWNERS = 3, BYTES = 12, ROOM = OWNERS * BYTES + 2 };

static struct held_lock table[ROOM];
static size_t n;

static int setup(void **)
{
	n = 0;
	return 0;
}

static int teardown(void **)
{
	return 0;
}

static struct held_lock lock_of(uint64_t owner, enum lock_type type,
				uint64_t first, uint64_t last)
{
	return (struct held_lock){ .range = { 1, first, last, type, false },
				   .owner = owner };
}

static void set(struct held_lock want)
{
	struct held_lock out[ROOM];

	n = lock_table_set(table, n, &want, out);
	memcpy(table, out, n * sizeof(*out));
}

static bool blocked(struct held_lock want)
{
	return lock_table_conflict(table, n, &want) != NULL;
}

static bool covered(struct held_lock want)
{
	return lock_table_covers(table, n, &want);
}

static void ranges_are_split_and_merged(void **)
{
	set(lock_of(1, LOCK_EXCLUSIVE, 0, UINT64_MAX));
	assert_true(covered(lock_of(1, LOCK_SHARED, 0, UINT64_MAX)));
	set(lock_of(1, LOCK_SHARED, 10, 19));
	assert_int_equal(n, 3);
	assert_true(covered(lock_of(1, LOCK_SHARED, 0, UINT64_MAX)));
	assert_false(blocked(lock_of(2, LOCK_SHARED, 10, 19)));
	assert_true(blocked(lock_of(2, LOCK_SHARED, 10, 20)));
	set(lock_of(1, LOCK_EXCLUSIVE, 10, 19));
	assert_int_equal(n, 1);
	set(lock_of(1, LOCK_NONE, 0, UINT64_MAX));
	assert_int_equal(n, 0);
}

static void other_files_and_flock_do_not_conflict(void **)
{
	struct held_lock other = lock_of(2, LOCK_EXCLUSIVE, 0, 9);

	set(lock_of(1, LOCK_EXCLUSIVE, 0, 9));
	assert_true(blocked(other));
	other.range.flock = true;
	assert_false(blocked(other));
	other.range = (struct range_lock){ 2, 0, 9, LOCK_EXCLUSIVE, false };
	assert_false(blocked(other));
}

static unsigned below(unsigned limit)
{
	static uint64_t x = 1;

	x = x * 6364136223846793005u + 1442695040888963407u;
	return (unsigned)(x >> 33) % limit;
}

static void same_as(uint32_t model[OWNERS][BYTES])
{
	uint32_t has[OWNERS][BYTES] = { 0 };
	size_t i, runs = 0;
	uint64_t b;

	for (i = 0; i < n; i++)
		for (b = table[i].range.first; b <= table[i].range.last; b++)
			has[table[i].owner][b] = table[i].range.type;
	assert_memory_equal(has, model, sizeof(has));
	for (i = 0; i < OWNERS; i++)
		for (b = 0; b < BYTES; b++)
			runs += has[i][b] && (!b || has[i][b - 1] != has[i][b]);
	assert_int_equal(n, runs);
}

static void the_table_matches_the_model(void **)
{
	uint32_t model[OWNERS][BYTES] = { 0 };
	unsigned round, owner, first, last, type, o, b;
	bool in_the_way, has_all;

	for (round = 0; round < 50000; round++) {
		owner = below(OWNERS);
		first = below(BYTES);
		last = first + below(BYTES - first);
		type = below(3);
		in_the_way = false;
		has_all = true;
		for (b = first; b <= last; b++) {
			has_all &= model[owner][b] >= type;
			for (o = 0; o < OWNERS; o++)
				in_the_way |=
					o != owner && model[o][b] + type > 2;
		}
		assert_int_equal(blocked(lock_of(owner, type, first, last)),
				 in_the_way);
		assert_int_equal(covered(lock_of(owner, type, first, last)),
				 has_all);
		if (in_the_way)
			continue;
		set(lock_of(owner, type, first, last));
		for (b = first; b <= last; b++)
			model[owner][b] = type;
		same_as(model);
	}
}

TEST_MAIN(TEST_WITH(ranges_are_split_and_merged),
	  TEST_WITH(other_files_and_flock_do_not_conflict),
	  TEST_WITH(the_table_matches_the_model))
