/*
 * Tests path policies (pin, TTL, quota, replication): inheritance, renames and
 * removals, expiry, and survival in checkpoints.
 */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "core/namespace/policy/rules.h"
#include "core/namespace/tree/subtree.h"
#include "lib/cpu_time.h"
#include "lib/tree.h"

/* Record initializers list only the fields that matter. */
#pragma GCC diagnostic ignored "-Wmissing-field-initializers"

static struct tree t;

static int setup(void **)
{
	tree_open(&t, UINT64_C(1) << 30);
	tree_mount(&t, "/s3", "s3://bucket", 0);
	tree_learn(&t, "/s3", true, true, 0, "a/", "b/", "top");
	tree_learn(&t, "/s3/a", true, true, 0, "c/", "file");
	tree_learn(&t, "/s3/a/c", true, true, 0, "deep");
	return 0;
}

static int teardown(void **)
{
	namespace_check(t.ns);
	tree_close(&t);
	return 0;
}

static void say(const char *path, uint32_t given, struct rules rules, int want)
{
	struct journal_record r = {
		.type = JOURNAL_rule,
		.rule = { { path, strlen(path) }, given, rules },
	};

	tree_apply(&t, &r, want);
}

static void pin(const char *path, bool pinned)
{
	say(path, GIVEN_PIN, (struct rules){ .pinned = pinned }, 0);
}

static struct rules rules_of(const char *path)
{
	struct rules rules;
	int rv = namespace_rules(t.ns, tree_id(&t, path), &rules);

	assert_int_equal(rv, 0);
	return rules;
}

static bool is_pinned(const char *path)
{
	return rules_of(path).pinned;
}

static void create(const char *path, bool dir)
{
	struct journal_record r = {
		.type = JOURNAL_create,
		.create = { { NAMESPACE_ROOT, { path, strlen(path) } },
			    dir ? S_IFDIR | 0755 : S_IFREG | 0644 },
	};

	tree_apply(&t, &r, 0);
}

static void a_policy_covers_current_and_future_descendants(void **)
{
	pin("/s3/a", true);
	assert_true(is_pinned("/s3/a"));
	assert_true(is_pinned("/s3/a/c/deep"));
	assert_false(is_pinned("/s3/b"));
	assert_false(is_pinned("/s3"));
	tree_learn(&t, "/s3/a/c", false, false, 0, "new");
	assert_true(is_pinned("/s3/a/c/new"));
}

static void the_most_specific_policy_wins(void **)
{
	pin("/s3", true);
	pin("/s3/a", false);
	say("/s3/a/c", GIVEN_MIN, (struct rules){ .min = 2 }, 0);
	assert_true(is_pinned("/s3/top"));
	assert_false(is_pinned("/s3/a/c/deep"));
	assert_int_equal(rules_of("/s3/a/c/deep").min, 2);
	pin("/s3/a/c/deep", true);
	assert_true(is_pinned("/s3/a/c/deep"));
	assert_false(is_pinned("/s3/a/c"));
}

enum { UNSET, PINNED, EXCLUDED };

static const struct {
	const char *path;
	int up;
} nodes[] = { { "/s3", -1 },         { "/s3/a", 0 },      { "/s3/a/c", 1 },
	      { "/s3/a/c/deep", 2 }, { "/s3/a/file", 1 }, { "/s3/b", 0 } };

static bool model_pins(const int *set, int i)
{
	while (i >= 0 && !set[i])
		i = nodes[i].up;
	return i >= 0 && set[i] == PINNED;
}

static bool is_below(int i, int top)
{
	while ((i = nodes[i].up) >= 0 && i != top)
		continue;
	return i == top;
}

/* Compares random pins and unpins with a model. */
static void compare_pins(bool removes_exclusions)
{
	const int n = ARRAY_SIZE(nodes);
	int set[ARRAY_SIZE(nodes)] = { UNSET };
	uint64_t random = 1;

	for (unsigned step = 0; step < 2000; step++) {
		const int at = (int)((random >> 33) % (unsigned)n);
		const schema_bytes path = { nodes[at].path,
					    strlen(nodes[at].path) };
		const bool pins = (random >> 50) % 5 < 2;
		uint32_t exceptions = 0;

		pin(nodes[at].path, pins);
		set[at] = model_pins(set, nodes[at].up) ? EXCLUDED : UNSET;
		set[at] = pins ? PINNED : set[at];
		for (int i = 0; i < n; i++) {
			if (removes_exclusions && !pins && is_below(i, at) &&
			    set[i] == EXCLUDED && !model_pins(set, nodes[i].up))
				set[i] = UNSET;
			exceptions += is_below(i, at) &&
				      set[i] == (pins ? EXCLUDED : PINNED);
			assert_int_equal(is_pinned(nodes[i].path),
					 model_pins(set, i));
		}
		assert_int_equal(
			namespace_pins_below(t.ns, &path, !pins, NULL, 0),
			exceptions);
		random = random * 6364136223846793005 + 1442695040888963407;
	}
}

static void an_unpin_removes_uncovered_exclusions(void **)
{
	compare_pins(true);
}

static void exclusions_stay_in_the_previous_format(void **)
{
	tree_finalize(&t, FORMAT_0_9);
	compare_pins(false);
}

static void an_expired_pin_leaves_no_exclusion(void **)
{
	struct journal_record r = { .type = JOURNAL_expire,
				    .expire = { { "/s3", 3 }, 5 } };

	say("/s3", GIVEN_PIN | GIVEN_TTL,
	    (struct rules){ .partial = true, .ttl_end_ms = 5 }, 0);
	pin("/s3/a/c", false);
	assert_true(rules_of("/s3/a").partial);
	assert_false(rules_of("/s3/a/c").partial);
	tree_apply(&t, &r, 0);
	pin("/s3", true);
	assert_true(is_pinned("/s3/a/c/deep"));
}

static void a_cleared_policy_leaves_no_trace(void **)
{
	const uint64_t before = namespace_digest(t.ns);
	struct namespace_totals totals;

	say("/s3/a/c/deep", GIVEN_PIN | GIVEN_MIN | GIVEN_MAX | GIVEN_TTL,
	    (struct rules){ .pinned = true,
			    .tiers = IN_SSD,
			    .min = 1,
			    .max = 3,
			    .ttl_end_ms = 99,
			    .ttl_delete = true },
	    0);
	assert_true(namespace_digest(t.ns) != before);
	say("/s3/a/c/deep", GIVEN_PIN | GIVEN_MIN | GIVEN_MAX | GIVEN_TTL,
	    (struct rules){ 0 }, 0);
	namespace_totals(t.ns, &totals);
	assert_int_equal(rules_of("/s3/a/c/deep").max, 0);
	assert_int_equal(rules_of("/s3/a/c/deep").ttl_end_ms, 0);
	namespace_check(t.ns);
}

static void a_policy_reports_its_source(void **)
{
	uint64_t by[RULE_KINDS];

	pin("/s3", true);
	say("/s3/a", GIVEN_QUOTA, (struct rules){ .quota = 1000 }, 0);
	assert_int_equal(
		namespace_ruled_by(t.ns, tree_id(&t, "/s3/a/c/deep"), by), 0);
	assert_int_equal(by[RULE_PIN], tree_id(&t, "/s3"));
	assert_int_equal(by[RULE_QUOTA], tree_id(&t, "/s3/a"));
	assert_int_equal(by[RULE_TTL], 0);
	assert_int_equal(rules_of("/s3/a/file").quota, 1000);
	assert_int_equal(rules_of("/s3/a/file").quota_dir,
			 tree_id(&t, "/s3/a"));
}

static void a_policy_survives_a_file_that_vanishes(void **)
{
	pin("/s3/a", true);
	pin("/s3/a/file", false);
	tree_forget(&t, "/s3", "a", 0);
	assert_int_equal(tree_id(&t, "/s3/a"), 0);
	namespace_check(t.ns);
	tree_learn(&t, "/s3", false, false, 0, "a/");
	tree_learn(&t, "/s3/a", false, false, 0, "file=2", "other");
	assert_true(is_pinned("/s3/a/other"));
	assert_false(is_pinned("/s3/a/file"));
}

static void a_policy_on_a_missing_path_can_be_cleared(void **)
{
	pin("/s3/a/file", true);
	tree_forget(&t, "/s3", "a", 0);
	pin("/s3/a/file", false);
	say("/s3/a/file", GIVEN_PIN, (struct rules){ 0 }, -ENOENT);
}

static void policies_follow_renames_and_removals(void **)
{
	struct journal_record r = {
		.type = JOURNAL_rename,
		.rename = { .from = { NAMESPACE_ROOT, { "/x", 2 } },
			    .to = { NAMESPACE_ROOT, { "/d/y", 4 } } },
	};
	struct journal_record gone = {
		.type = JOURNAL_remove,
		.remove = { { NAMESPACE_ROOT, { "/d", 2 } }, REMOVE_ALL },
	};

	create("/d", true);
	create("/x", true);
	create("/x/file", false);
	pin("/x", true);
	say("/x/file", GIVEN_MAX, (struct rules){ .never = true }, 0);
	tree_apply(&t, &r, 0);
	assert_true(is_pinned("/d/y/file"));
	assert_true(rules_of("/d/y/file").never);
	namespace_check(t.ns);
	create("/x", true);
	assert_false(is_pinned("/x"));
	tree_apply(&t, &gone, 0);
	create("/d", true);
	create("/d/y", true);
	assert_false(is_pinned("/d/y"));
}

static void an_unmount_ends_the_rules_below(void **)
{
	pin("/s3", true);
	pin("/s3/a/c", false);
	tree_unmount(&t, "/s3", 0);
	namespace_check(t.ns);
	tree_mount(&t, "/s3", "s3://bucket", 0);
	assert_false(is_pinned("/s3"));
}

static void contradictory_policies_are_refused(void **)
{
	say("/s3/a", GIVEN_MAX, (struct rules){ .max = 2 }, 0);
	say("/s3/a", GIVEN_MIN, (struct rules){ .min = 3 }, -ERANGE);
	say("/s3/a/c", GIVEN_MIN, (struct rules){ .min = 3 }, -ERANGE);
	say("/s3/a/c", GIVEN_MIN | GIVEN_MAX,
	    (struct rules){ .min = 1, .never = true }, -ERANGE);
	say("/s3/no", GIVEN_PIN, (struct rules){ .pinned = true }, -ENOENT);
	say("/s3/top", GIVEN_QUOTA, (struct rules){ .quota = 1 }, -ENOTDIR);
	say("/s3/a", 0, (struct rules){ 0 }, -EINVAL);
	say("/s3/a", 1 << 20, (struct rules){ 0 }, -EINVAL);
	say("/s3/a", GIVEN_PIN, (struct rules){ .pinned = true, .tiers = 1 },
	    -EINVAL);
	say("s3", GIVEN_PIN, (struct rules){ .pinned = true }, -EINVAL);
	assert_int_equal(rules_of("/s3/a/c").max, 2);
	assert_int_equal(rules_of("/s3/a/c").min, 0);
}

static void expire(const char *path, uint64_t end_ms, int want)
{
	struct journal_record r = {
		.type = JOURNAL_expire,
		.expire = { { path, strlen(path) }, end_ms },
	};

	tree_apply(&t, &r, want);
}

/* Collects the paths whose TTL has expired by that time. */
static unsigned ended(uint64_t now_ms, struct ruled_path *last)
{
	struct ruled_path one;
	uint64_t at = 0;
	unsigned n = 0;

	do {
		if (!namespace_next_ruled(t.ns, &at, &one) || !one.ttl_end_ms ||
		    one.ttl_end_ms > now_ms)
			continue;
		*last = one;
		n++;
		expire(one.path, one.ttl_end_ms, 0);
	} while (at);
	return n;
}

static void a_ttl_ends_with_the_pin_of_its_path(void **)
{
	struct ruled_path e;

	say("/s3/a", GIVEN_TTL | GIVEN_PIN,
	    (struct rules){ .pinned = true, .ttl_end_ms = 1000 }, 0);
	say("/s3/b", GIVEN_TTL, (struct rules){ .ttl_end_ms = 2000 }, 0);
	assert_int_equal(ended(999, &e), 0);
	assert_int_equal(ended(1000, &e), 1);
	assert_string_equal(e.path, "/s3/a");
	assert_int_equal(e.ttl_end_ms, 1000);
	assert_false(is_pinned("/s3/a"));
	assert_int_equal(rules_of("/s3/a/file").ttl_end_ms, 0);
	assert_int_equal(rules_of("/s3/b").ttl_end_ms, 2000);
	expire("/s3/b", 1000, -ENOENT);
	expire("/s3/a", 1000, -ENOENT);
}

static void a_deleting_ttl_removes_cache_only_entries(void **)
{
	const struct rules r = { .ttl_end_ms = 5, .ttl_delete = true };

	create("/d", true);
	create("/d/e", true);
	create("/d/e/file", false);
	say("/d", GIVEN_TTL, r, 0);
	expire("/d", 5, 0);
	assert_int_equal(tree_id(&t, "/d"), 0);
	say("/s3/a", GIVEN_TTL, r, 0);
	expire("/s3/a", 5, 0);
	assert_int_not_equal(tree_id(&t, "/s3/a/file"), 0);
	create("/d", true);
	say("/", GIVEN_TTL, r, 0);
	expire("/", 5, 0);
	assert_int_equal(tree_id(&t, "/d"), 0);
	assert_int_not_equal(tree_id(&t, "/s3/a/file"), 0);
	create("/d", true);
	create("/d/kept", false);
	say("/d/kept", GIVEN_TTL, (struct rules){ .ttl_end_ms = 9 }, 0);
	say("/d", GIVEN_TTL, r, 0);
	expire("/d", 5, 0);
	assert_int_not_equal(tree_id(&t, "/d/kept"), 0);
}

static void a_pin_is_found_above_and_below(void **)
{
	char path[100];

	assert_false(namespace_has_pin(t.ns, NAMESPACE_ROOT, path, 100));
	pin("/s3/a/c", true);
	say("/s3/b", GIVEN_MIN, (struct rules){ .min = 2 }, 0);
	assert_true(namespace_has_pin(t.ns, NAMESPACE_ROOT, path, 100));
	assert_string_equal(path, "/s3/a/c");
	assert_true(namespace_has_pin(t.ns, tree_id(&t, "/s3/a/c/deep"), path,
				      100));
	assert_string_equal(path, "/s3/a/c");
	assert_false(namespace_has_pin(t.ns, tree_id(&t, "/s3/b"), path, 100));
	assert_false(
		namespace_has_pin(t.ns, tree_id(&t, "/s3/a/file"), path, 100));
}

static void rules_are_in_the_image(void **)
{
	pin("/", true);
	say("/s3/a", GIVEN_TTL, (struct rules){ .ttl_end_ms = 77 }, 0);
	tree_reopen(&t, TREE_ARENA);
	assert_true(is_pinned("/s3/b"));
	assert_int_equal(rules_of("/s3/a/c/deep").ttl_end_ms, 77);
	pin("/", false);
	assert_false(is_pinned("/s3/b"));
}

static void thousands_of_files_can_have_a_policy(void **)
{
	char path[64];
	int i;

	create("/many", true);
	for (i = 0; i < 30000; i++) {
		snprintf(path, sizeof(path), "/many/%d", i);
		create(path, false);
		pin(path, true);
	}
	assert_true(is_pinned("/many/29999"));
	namespace_check(t.ns);
	for (i = 0; i < 30000; i++) {
		snprintf(path, sizeof(path), "/many/%d", i);
		pin(path, false);
	}
	assert_false(is_pinned("/many/29999"));
}

#define MANY  1000000
#define SLICE 2000

static void learn_many(const char *dir)
{
	static char names[500][16];
	struct found found[500];
	struct journal_record r = { .type = JOURNAL_learn };
	unsigned i, n;

	r.learn.dir = tree_id(&t, dir);
	r.learn.found.at = found;
	r.learn.found.n = 500;
	for (n = 0; n < MANY; n += 500) {
		for (i = 0; i < 500; i++) {
			snprintf(names[i], sizeof(names[i]), "f%07u", n + i);
			found[i] = (struct found){
				.name = { names[i], 8 },
				.mode = S_IFREG | 0644,
				.length = 1,
			};
		}
		tree_apply(&t, &r, 0);
	}
}

/* Walks the files as the leader does when it sends policies to workers.
 * Returns the CPU time of the slowest slice. */
static uint64_t walk_in_slices(void)
{
	uint64_t began, took, longest = 0, pinned = 0, files = 0;
	struct subtree walk = { 0 };
	struct inode_view v;
	struct rules rules;
	bool more = true;
	unsigned i;

	subtree_start(&walk, tree_id(&t, "/s3"));
	while (more) {
		began = cpu_time_us(CLOCK_THREAD_CPUTIME_ID);
		for (i = 0; i < SLICE && more; i++) {
			more = subtree_next(&walk, t.ns, &v);
			if (!more || namespace_rules(t.ns, v.id, &rules))
				continue;
			pinned += rules.pinned;
			files++;
		}
		took = cpu_time_us(CLOCK_THREAD_CPUTIME_ID) - began;
		if (took > longest)
			longest = took;
	}
	subtree_end(&walk);
	assert_int_equal(files, MANY + 7);
	assert_int_equal(pinned, MANY + 4);
	print_message("the longest slice took %u us\n", (unsigned)longest);
	return longest;
}

static void no_slice_of_a_million_files_takes_long(void **)
{
	learn_many("/s3/a/c");
	pin("/s3/a", true);
	assert_true(measures_below(10000, walk_in_slices));
}

TEST_MAIN(TEST_WITH(a_policy_covers_current_and_future_descendants),
	  TEST_WITH(the_most_specific_policy_wins),
	  TEST_WITH(an_unpin_removes_uncovered_exclusions),
	  TEST_OLD(exclusions_stay_in_the_previous_format),
	  TEST_WITH(an_expired_pin_leaves_no_exclusion),
	  TEST_WITH(a_cleared_policy_leaves_no_trace),
	  TEST_WITH(a_policy_reports_its_source),
	  TEST_WITH(a_policy_survives_a_file_that_vanishes),
	  TEST_WITH(a_policy_on_a_missing_path_can_be_cleared),
	  TEST_WITH(policies_follow_renames_and_removals),
	  TEST_WITH(an_unmount_ends_the_rules_below),
	  TEST_WITH(contradictory_policies_are_refused),
	  TEST_WITH(a_ttl_ends_with_the_pin_of_its_path),
	  TEST_WITH(a_deleting_ttl_removes_cache_only_entries),
	  TEST_WITH(a_pin_is_found_above_and_below),
	  TEST_WITH(rules_are_in_the_image),
	  TEST_WITH(thousands_of_files_can_have_a_policy),
	  TEST_WITH(no_slice_of_a_million_files_takes_long))
