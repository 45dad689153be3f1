/*
 * Tests the linearizability checker (lib/history.h) with valid and invalid
 * histories of a counter that supports set, add and get.
 */

#include "lib/test.h"

#include <string.h>

#include "lib/history.h"

enum { SET, ADD, GET };

static bool count(struct history_state *s, const struct history_op *op)
{
	if (op->what == SET)
		s->at[0] = op->given[0];
	else if (op->what == ADD)
		s->at[0] += op->given[0];
	else if (op->answered != HISTORY_OPEN)
		return op->got[0] == s->at[0];
	return true;
}

#define DID(from, to, kind, value)    \
	{                             \
		.called = (from),     \
		.answered = (to),     \
		.what = (kind),       \
		.given = { (value) }, \
		.got = { (value) },   \
	}

static enum history_verdict check(const struct history_op *ops, size_t n,
				  size_t *stuck)
{
	struct history_op copy[16];

	memcpy(copy, ops, n * sizeof(*ops));
	return history_check(copy, n, count, stuck);
}

static void concurrent_operations_may_have_any_order(void **)
{
	const struct history_op ops[] = {
		DID(1, 2, SET, 1),   DID(3, 10, SET, 2), DID(4, 5, GET, 2),
		DID(6, 12, SET, 3),  DID(7, 8, GET, 2),  DID(9, 11, GET, 3),
		DID(13, 14, GET, 3),
	};
	size_t stuck;

	assert_int_equal(check(ops, ARRAY_SIZE(ops), &stuck), HISTORY_GOOD);
}

static void a_lost_write_is_found(void **)
{
	const struct history_op ops[] = {
		DID(1, 2, SET, 1),
		DID(3, 4, SET, 2), /* acknowledged */
		DID(5, 6, GET, 1),
	};
	size_t stuck;

	assert_int_equal(check(ops, ARRAY_SIZE(ops), &stuck), HISTORY_BAD);
	assert_int_equal(stuck, 2);
}

static void a_stale_read_is_found(void **)
{
	const struct history_op ops[] = {
		DID(1, 2, SET, 1),
		DID(3, 20, SET, 2),
		DID(4, 6, GET, 2), /* sees the new value */
		DID(7, 9, GET, 1), /* starts later, but sees the old one */
	};
	size_t stuck;

	assert_int_equal(check(ops, ARRAY_SIZE(ops), &stuck), HISTORY_BAD);
	assert_int_equal(stuck, 3);
}

static void a_double_apply_is_found(void **)
{
	const struct history_op ops[] = {
		DID(1, 2, SET, 1),
		DID(3, 4, ADD, 5),
		DID(5, 6, GET, 11),
	};
	size_t stuck;

	assert_int_equal(check(ops, ARRAY_SIZE(ops), &stuck), HISTORY_BAD);
}

static void an_unanswered_operation_may_take_effect(void **)
{
	const struct history_op late[] = {
		DID(1, 2, SET, 1),
		DID(3, HISTORY_OPEN, SET, 2),
		DID(4, 5, GET, 1),
		DID(6, 7, GET, 2),
	};
	const struct history_op never[] = {
		DID(1, 2, SET, 1),
		DID(3, HISTORY_OPEN, SET, 2),
		DID(4, 5, GET, 1),
	};
	const struct history_op twice[] = {
		DID(1, 2, SET, 1), DID(3, HISTORY_OPEN, SET, 2),
		DID(4, 5, GET, 2), DID(6, 7, SET, 3),
		DID(8, 9, GET, 2),
	};
	size_t stuck;

	assert_int_equal(check(late, ARRAY_SIZE(late), &stuck), HISTORY_GOOD);
	assert_int_equal(check(never, ARRAY_SIZE(never), &stuck), HISTORY_GOOD);
	assert_int_equal(check(twice, ARRAY_SIZE(twice), &stuck), HISTORY_BAD);
}

TEST_MAIN(TEST(concurrent_operations_may_have_any_order),
	  TEST(a_lost_write_is_found), TEST(a_stale_read_is_found),
	  TEST(a_double_apply_is_found),
	  TEST(an_unanswered_operation_may_take_effect))
