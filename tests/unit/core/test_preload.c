/* The preloading policy, over a mount of data sets, directories and files. */

#include "lib/test.h"

#include "core/policy/preload.h"

#define MOUNT UINT64_C(1)
#define KIB   UINT64_C(1024)

static struct preload_policy policy;
static unsigned n_dirs, n_files; /* in each data set, and in each directory */
static uint64_t length, now_ms, seed;
static uint64_t surveyed; /* the most entries of any survey */
static struct preload_node *started;

static uint64_t id_of(uint64_t set, uint64_t dir, uint64_t file)
{
	return set << 56 | dir << 28 | file;
}

static int compare(struct preload_policy *, uint64_t a, uint64_t b)
{
	return (a > b) - (a < b);
}

static unsigned random_below(unsigned n)
{
	seed = seed * UINT64_C(6364136223846793005) + 1;
	return (unsigned)(seed >> 33) % n;
}

static void begin(unsigned dirs, unsigned files, uint64_t file_length)
{
	preload_policy_close(&policy);
	policy.compare = compare;
	preload_policy_init(&policy);
	n_dirs = dirs;
	n_files = files;
	length = file_length;
	started = NULL;
	surveyed = 0;
	seed = 1;
}

/* Walks the files of eight data sets that are below the node. */
static void survey(struct preload_node *node)
{
	struct preload_survey s = { 0 };

	for (uint64_t i = 0; i < UINT64_C(8) * n_dirs * n_files; i++) {
		const uint64_t set = id_of(1 + i / n_files / n_dirs, 0, 0);
		const uint64_t dir =
			set | id_of(0, 1 + i / n_files % n_dirs, 0);
		const uint64_t path[] = { dir | (1 + i % n_files), dir, set,
					  MOUNT };
		unsigned up = 0;

		while (up < 3 && path[up] != node->id &&
		       preload_includes(&policy, path[up + 1], path[up]))
			up++;
		if (path[up] != node->id)
			continue;
		if (++s.entries > surveyed)
			surveyed = s.entries;
		preload_survey_add(&s, &policy, path[0], length, now_ms);
		if (!preload_survey_is_covered(&s, node))
			return;
	}
	if (preload_try_start(node, &s))
		started = node;
	else
		preload_postpone(node);
}

static struct preload_node *note(unsigned set, unsigned i,
				 struct preload_read read)
{
	const uint64_t dir = id_of(set, 1 + i / n_files, 0);
	const uint64_t path[] = { dir | (1 + i % n_files), dir,
				  id_of(set, 0, 0), MOUNT };

	read.path = path;
	read.depth = ARRAY_SIZE(path);
	read.length = length;
	read.now_ms = now_ms;
	return preload_note_read(&policy, &read);
}

static void miss_at(unsigned set, unsigned i, uint64_t offset, uint64_t bytes)
{
	const struct preload_read read = { .offset = offset,
					   .bytes = bytes,
					   .is_miss = true };

	for (struct preload_node *n = note(set, i, read); n; n = n->parent)
		if (preload_is_candidate(n))
			survey(n);
}

static void miss(unsigned set, unsigned i)
{
	miss_at(set, i, 0, length);
}

/* One job reads each of the first `sets` data sets, until a preload starts. */
static void shuffle(unsigned sets)
{
	started = NULL;
	for (unsigned i = 0; i < 1000 && !started; i++)
		miss(1 + i % sets, random_below(n_dirs * n_files));
	assert_non_null(started);
}

static void any_layout_starts_at_two_percent(void **)
{
	static const unsigned dirs[] = { 1, 4, 10, 100, 5000 };

	for (size_t i = 0; i < ARRAY_SIZE(dirs); i++) {
		begin(dirs[i], 5000 / dirs[i], 100 * KIB);
		shuffle(1);
		assert_int_equal(started->id, id_of(1, dirs[i] == 1, 0));
		assert_int_equal(started->misses, 100);
	}
}

static void a_small_tree_needs_64_misses(void **)
{
	begin(1, 500, KIB);
	shuffle(1);
	assert_int_equal(started->misses, 64);
}

static void scans_start_nothing(void **)
{
	begin(20, 100, KIB);
	for (unsigned i = 0; i < 2000; i++)
		miss(1, i);
	for (unsigned i = 2000; i-- > 0;)
		miss(2, i);
	for (unsigned i = 0; i < 2000; i++) /* 16 in parallel */
		miss(3, i % 16 * 125 + i / 16);
	assert_null(started);
	begin(1, 2000, KIB);
	for (unsigned i = 0; i < 400;
	     i++) /* with gaps, and not quite in order */
		miss(1, (i ^ 5) * 5);
	assert_int_equal(surveyed, 0);
}

static void two_jobs_get_a_preload_each(void **)
{
	begin(10, 100, KIB);
	shuffle(2);
	shuffle(2);
	assert_true(preload_find(&policy, id_of(1, 0, 0))->started);
	assert_true(preload_find(&policy, id_of(2, 0, 0))->started);
	assert_int_equal(preload_credit(preload_find(&policy, MOUNT)), 0);
}

static void unread_siblings_are_left_out(void **)
{
	begin(10, 100, KIB);
	shuffle(3);
	assert_int_equal(started->id, MOUNT);
	assert_true(preload_includes(&policy, MOUNT, id_of(3, 0, 0)));
	assert_false(preload_includes(&policy, MOUNT, id_of(4, 0, 0)));
}

static void large_files_start_only_if_read_at_random(void **)
{
	for (unsigned files = 1; files <= 8; files *= 8) {
		const unsigned records = 6400 / files;

		begin(1, files, 8 * KIB * records);
		for (unsigned i = 0; i < 6400; i += 3)
			miss_at(2, i / records, 8 * KIB * (i % records),
				8 * KIB);
		for (unsigned i = 0; i < 128; i++) {
			assert_null(started);
			miss_at(1, random_below(files),
				8 * KIB * random_below(records), 8 * KIB);
		}
		assert_ptr_equal(
			started,
			preload_find(&policy, id_of(1, 1, files == 1)));
	}
}

/* Returns after how many random page faults a preload starts, or `limit`. */
static unsigned faults_until_start(unsigned file, unsigned limit)
{
	const uint64_t window = 128 * KIB;
	unsigned n;

	for (n = 0; n < limit && !started; n++)
		miss_at(1, file,
			window * random_below((unsigned)(length / window)),
			window);
	return n;
}

static void a_shorter_file_needs_fewer_misses(void **)
{
	static const struct {
		unsigned mib, misses;
	} cases[] = { { 16, 24 }, { 64, 32 }, { 256, 64 }, { 1000, 160 } };

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
		begin(1, 1, cases[i].mib * KIB * KIB);
		assert_int_equal(faults_until_start(0, 1000), cases[i].misses);
	}
}

static void samples_of_many_shards_start_nothing(void **)
{
	begin(1, 1000, 64 * KIB * KIB);
	for (unsigned i = 0; i < 100; i++)
		faults_until_start(i * 37 % 1000, 31);
	for (unsigned i = 0; i < 100; i++) /* with gaps, after the footer */
		miss_at(2, 0, i ? 512 * KIB * i : length - 128 * KIB,
			128 * KIB);
	assert_null(started);
}

static void credit_follows_the_distinct_bytes(void **)
{
	uint64_t credit;

	begin(1, 500, 4 * KIB);
	miss(1, 0);
	miss(1, 0);
	assert_int_equal(preload_find(&policy, MOUNT)->missed_bytes, length);

	begin(1, 500, 4 * KIB);
	for (unsigned i = 0; i < 100; i++)
		miss_at(1, random_below(498), 0, KIB);
	credit = preload_credit(started);
	assert_int_equal(credit, 900 * KIB);
	note(1, 498, (struct preload_read){ .is_hit = true, .bytes = 7 });
	assert_int_equal(preload_credit(started), credit + 70);

	preload_forget(&policy, started);
	assert_null(note(1, 1,
			 (struct preload_read){ .is_hit = true, .bytes = 7 }));
}

static void a_huge_tree_costs_little(void **)
{
	const struct preload_read read = { .bytes = KIB, .is_miss = true };

	begin(10000, 10000, KIB);
	for (unsigned i = 0; i < 100; i++)
		miss(1, random_below(100000000));
	assert_in_range(surveyed, 5000, 5001);
	for (unsigned i = 0; i < PRELOAD_NODES; i++)
		note(1, random_below(100000000), read);
	assert_in_range(policy.nodes.used, 1, PRELOAD_NODES);
	assert_true(
		preload_is_candidate(preload_find(&policy, id_of(1, 0, 0))));
	now_ms += PRELOAD_FORGET_MS;
	note(2, 0, read);
	assert_int_equal(policy.nodes.used, 4);
}

static void one_column_starts_nothing(void **)
{
	const uint64_t chunk = 160 * KIB, footer = 64 * KIB;

	begin(1, 300, 32 * chunk + footer);
	for (unsigned i = 0; i < 300; i++) {
		miss_at(1, i * 113 % 300, 32 * chunk, footer);
		miss_at(1, i * 113 % 300, 5 * chunk, chunk);
		miss_at(1, i * 113 % 300, 21 * chunk, chunk);
	}
	assert_int_equal(surveyed, 300);
	assert_null(started);
}

static void videos_do_not_pay_for_frames(void **)
{
	begin(1, 500, 2048 * KIB);
	shuffle(1);
	assert_true(preload_resembles(started, length / 8));
	assert_true(preload_resembles(started, length * 8));
	assert_false(preload_resembles(started, length / 16));
	assert_int_equal(started->request_credit / preload_requests(KIB, KIB),
			 9 * started->misses);
}

TEST_MAIN(TEST(one_column_starts_nothing), TEST(videos_do_not_pay_for_frames),
	  TEST(any_layout_starts_at_two_percent),
	  TEST(a_small_tree_needs_64_misses), TEST(scans_start_nothing),
	  TEST(two_jobs_get_a_preload_each), TEST(unread_siblings_are_left_out),
	  TEST(large_files_start_only_if_read_at_random),
	  TEST(a_shorter_file_needs_fewer_misses),
	  TEST(samples_of_many_shards_start_nothing),
	  TEST(credit_follows_the_distinct_bytes),
	  TEST(a_huge_tree_costs_little))
