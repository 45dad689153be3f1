/* Tests the ordering of persist operations whose paths overlap. */

#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/persist/ops/order.h"

struct test_op {
	struct order_entry e;
	uint32_t mount;
	char paths[2][32];
	unsigned n_paths;
	bool present;
	unsigned freed, seen;
};

static struct order order;

static schema_bytes bytes(const char *s)
{
	return (schema_bytes){ s, strlen(s) };
}

/* `to` may be NULL. */
static void add(struct test_op *s, uint32_t mount, const char *path,
		const char *to)
{
	const schema_bytes paths[] = { bytes(path), bytes(to ? to : "") };

	*s = (struct test_op){ .mount = mount, .n_paths = to ? 2 : 1 };
	s->present = true;
	snprintf(s->paths[0], sizeof(s->paths[0]), "%s", path);
	snprintf(s->paths[1], sizeof(s->paths[1]), "%s", to ? to : "");
	order_add(&order, &s->e, mount, paths, s->n_paths);
}

static void on_freed(void *, struct order_entry *e)
{
	container_of(e, struct test_op, e)->freed++;
}

static void on_seen(void *, struct order_entry *e)
{
	container_of(e, struct test_op, e)->seen++;
}

static void drop(struct test_op *s)
{
	if (s->present)
		order_remove(&order, &s->e, on_freed, NULL);
	s->present = false;
}

static void drop_all(struct test_op *ops, size_t n)
{
	while (n)
		drop(&ops[--n]);
	assert_int_equal(order.queues.used, 0);
	order_close(&order);
	order = (struct order){ 0 };
}

static void ops_on_other_paths_or_mounts_run_in_parallel(void **)
{
	struct test_op s[4];
	unsigned i;

	add(&s[0], 1, "d/a", NULL);
	add(&s[1], 1, "d/ab", NULL);
	add(&s[2], 2, "d/a", NULL);
	add(&s[3], 1, "d/x", "d/y");
	for (i = 0; i < 4; i++) {
		assert_int_equal(s[i].e.blocked, 0);
		assert_false(order_blocks_others(&s[i].e));
	}
	drop_all(s, 4);
}

static void a_move_waits_for_descendants_and_blocks_both_paths(void **)
{
	struct test_op s[4];

	add(&s[0], 1, "d/e/f", NULL);
	add(&s[1], 1, "d", "x/y");
	add(&s[2], 1, "x/y/g", NULL);
	add(&s[3], 1, "d/h", NULL);
	assert_true(order_blocks_others(&s[0].e));
	assert_true(s[1].e.blocked && s[2].e.blocked && s[3].e.blocked);
	drop(&s[0]);
	assert_int_equal(s[1].freed, 1);
	assert_true(s[2].e.blocked && s[3].e.blocked);
	drop(&s[1]);
	assert_int_equal(s[2].freed + s[3].freed, 2);
	assert_true(order_has_below(&order, 1, bytes("x")));
	assert_false(order_has_below(&order, 1, bytes("d/e")));
	drop_all(s, 4);
}

/* A direct implementation of the rule in core/namespace/persist/persist_ops.h.
 */

static bool is_at_or_below(const char *path, const char *dir)
{
	const size_t n = strlen(dir);

	return !n || (!strncmp(path, dir, n) && (!path[n] || path[n] == '/'));
}

static bool overlaps_path(const struct test_op *s, uint32_t mount,
			  const char *path)
{
	unsigned i;

	for (i = 0; s->present && s->mount == mount && i < s->n_paths; i++)
		if (is_at_or_below(s->paths[i], path) ||
		    is_at_or_below(path, s->paths[i]))
			return true;
	return false;
}

static bool overlap(const struct test_op *a, const struct test_op *b)
{
	return b->present &&
	       (overlaps_path(a, b->mount, b->paths[0]) ||
		(b->n_paths == 2 && overlaps_path(a, b->mount, b->paths[1])));
}

static void any_path(char *path, unsigned *seed)
{
	int depth = rand_r(seed) % 50 ? 1 + rand_r(seed) % 3 : 0;

	for (*path = 0; depth--; path += strlen(path))
		sprintf(path, "%c%s", 'a' + rand_r(seed) % 4, depth ? "/" : "");
}

static void check_against_the_rule(struct test_op *s, size_t n,
				   const char *path)
{
	bool blocked, holds_up;
	size_t i, k;

	order_each(&order, 1, bytes(path), on_seen, NULL);
	for (i = 0; i < n; i++) {
		blocked = holds_up = false;
		for (k = 0; k < n; k++) {
			blocked |= k < i && overlap(&s[k], &s[i]);
			holds_up |= k > i && overlap(&s[k], &s[i]);
		}
		assert_int_equal(s[i].seen > 0, overlaps_path(&s[i], 1, path));
		s[i].seen = 0;
		if (!s[i].present)
			continue;
		assert_int_equal(s[i].e.blocked > 0, blocked);
		assert_int_equal(s[i].freed, !blocked);
		if (!blocked)
			assert_int_equal(order_blocks_others(&s[i].e),
					 holds_up);
	}
}

static void random_ops_follow_the_overlap_rule(void **)
{
	struct test_op s[40];
	char path[32], to[32];
	unsigned seed, r;
	size_t n;

	for (seed = 0; seed < 100; seed++) {
		for (r = seed, n = 0; n < ARRAY_SIZE(s); n++) {
			any_path(path, &r);
			any_path(to, &r);
			add(&s[n], 1 + (rand_r(&r) % 8 == 0), path,
			    rand_r(&r) % 4 ? NULL : to);
			s[n].freed = !s[n].e.blocked;
			drop(&s[(size_t)rand_r(&r) % (n + 1)]);
			check_against_the_rule(s, n + 1, to);
		}
		drop_all(s, n);
	}
}

/* This would take minutes if each operation took time proportional to the
 * number of others. */
static void many_ops_behind_a_move_are_unblocked_once_each(void **)
{
	const size_t n = 200001;
	struct test_op *s = mem_array(n, sizeof(*s));
	char path[32];
	size_t i;

	for (i = 0; i < n; i++) {
		snprintf(path, sizeof(path), "d/%zu", i);
		add(&s[i], 1, i == n / 2 ? "d" : path, i == n / 2 ? "e" : NULL);
	}
	for (i = 0; i < n; i++) {
		assert_int_equal(s[i].e.blocked, 0);
		assert_int_equal(s[i].freed, i >= n / 2);
		drop(&s[i]);
	}
	drop_all(s, n);
	free(s);
}

TEST_MAIN(TEST(ops_on_other_paths_or_mounts_run_in_parallel),
	  TEST(a_move_waits_for_descendants_and_blocks_both_paths),
	  TEST(random_ops_follow_the_overlap_rule),
	  TEST(many_ops_behind_a_move_are_unblocked_once_each))
