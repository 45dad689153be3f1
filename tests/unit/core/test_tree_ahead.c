/*
 * Which files are fetched ahead of programs that read a tree.
 *
 * The storage is a sorted array.  Listings and fetches are answered before the
 * next open, so a file *waits* only if it was not guessed.
 */

#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "base/mem.h"
#include "core/policy/tree_ahead.h"

#define KIB UINT64_C(1024)
#define MIB (KIB * KIB)

enum { ROOT = 1, NODES = 9000, PENDING = 4096, THREAD = 100 };

/* A node's id is its index. */
static struct world {
	struct tree_ahead *t;
	struct node {
		char name[40];
		uint64_t dir, length, asked, read;
		uint32_t access;
		bool is_dir, is_cached, is_held, fails;
	} nodes[NODES];
	uint64_t n, sorted[NODES];
	struct tree_listing listings[PENDING];
	uint64_t fetches[PENDING];
	unsigned n_listings, n_fetches;

	uint64_t files_read, waits, calls, listed, guesses, seed;
} w;

static struct tree_entry entry_of(uint64_t id)
{
	const struct node *n = &w.nodes[id];

	return (struct tree_entry){ id,        n->length,    n->name, n->access,
				    n->is_dir, n->is_cached, 0 };
}

static bool on_locate(void *, uint64_t id, struct tree_entry *out,
		      uint64_t *dir)
{
	*out = entry_of(id);
	*dir = w.nodes[id].dir;
	return id != ROOT;
}

static void on_list(void *, const struct tree_listing *l)
{
	assert_true(l->limit > 0 && w.n_listings < PENDING);
	w.listings[w.n_listings] = *l;
	w.listings[w.n_listings++].after = mem_str(l->after);
	w.calls++;
}

static void on_fetch(void *, uint64_t id, uint64_t len, uint64_t)
{
	struct node *n = &w.nodes[id];

	assert_true(len && len <= n->length && w.n_fetches < PENDING);
	assert_false(n->is_dir);
	n->asked = most(n->asked, len);
	n->is_held = true;
	w.fetches[w.n_fetches++] = id;
	w.guesses++;
}

static void on_release(void *, uint64_t id)
{
	w.nodes[id].is_held = false;
}

static void on_expect(void *, uint64_t id, uint64_t from, uint64_t to)
{
	struct node *n = &w.nodes[id];

	assert_true(from <= n->asked && from < to && to <= n->length);
	n->asked = most(n->asked, to);
}

static int setup(void **)
{
	static const struct tree_ahead_ops ops = { on_locate, on_list, on_fetch,
						   on_release, on_expect };

	memset(&w, 0, sizeof(w));
	w.t = tree_ahead_new(&ops, NULL, TREE_AHEAD_SMALL);
	w.n = ROOT + 1;
	w.nodes[ROOT].is_dir = true;
	return 0;
}

static int teardown(void **)
{
	tree_ahead_free(w.t);
	for (uint64_t id = 0; id < w.n; id++)
		assert_false(w.nodes[id].is_held);
	return 0;
}

static void start_over(void)
{
	teardown(NULL);
	setup(NULL);
}

static uint64_t draw(uint64_t below)
{
	w.seed = w.seed * UINT64_C(6364136223846793005) + 1442695040888963407;
	return (w.seed >> 33) % below;
}

/* A length of 0 makes directories.  Returns the first id. */
static uint64_t add(uint64_t dir, const char *format, unsigned count,
		    uint64_t length)
{
	for (unsigned i = 0; i < count; i++) {
		struct node *n = &w.nodes[w.n++];

		assert_true(w.n < NODES);
		*n = (struct node){ .dir = dir,
				    .length = length,
				    .is_dir = !length };
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wformat-nonliteral"
		snprintf(n->name, sizeof(n->name), format, i);
#pragma GCC diagnostic pop
	}
	w.sorted[0] = 0;
	return w.n - count;
}

static int by_name(const void *a, const void *b)
{
	return strcmp(w.nodes[*(const uint64_t *)a].name,
		      w.nodes[*(const uint64_t *)b].name);
}

static void sort_names(void)
{
	if (w.sorted[0])
		return;
	for (uint64_t id = ROOT; id < w.n; id++)
		w.sorted[id - ROOT] = id;
	qsort(w.sorted, w.n - ROOT, sizeof(w.sorted[0]), by_name);
}

static void answer_listing(struct tree_listing l)
{
	struct tree_entry page[1000];
	bool more = false;
	size_t n = 0;

	sort_names();
	for (uint64_t i = 0; i < w.n - ROOT && !more; i++) {
		const struct node *node = &w.nodes[w.sorted[i]];

		if (node->dir != l.dir || strcmp(node->name, l.after) <= 0)
			continue;
		more = n == l.limit;
		if (!more)
			page[n++] = entry_of(w.sorted[i]);
	}
	w.listed += n;
	free((char *)l.after);
	tree_ahead_note_page(w.t, l.number, page, n, more);
}

static void answer(void)
{
	while (w.n_listings || w.n_fetches) {
		while (w.n_listings)
			answer_listing(w.listings[--w.n_listings]);
		if (w.n_fetches--) {
			const uint64_t id = w.fetches[w.n_fetches];

			tree_ahead_note_fetched(w.t, id, w.nodes[id].fails);
		} else {
			w.n_fetches = 0;
		}
	}
}

/* Returns the requested bytes that were not read, or else the files. */
static uint64_t unread(bool in_bytes)
{
	uint64_t sum = 0;

	for (const struct node *n = w.nodes; n < w.nodes + w.n; n++)
		sum += in_bytes ? excess(n->asked, n->read)
				: n->asked && !n->read;
	return sum;
}

static void read_part(uint64_t thread, uint64_t id, uint64_t len)
{
	struct node *n = &w.nodes[id];

	tree_ahead_note_open(w.t, id, thread);
	if (!n->is_cached && n->asked < n->length)
		tree_ahead_note_miss(w.t, id);
	w.waits += !n->is_cached && !n->asked;
	w.files_read++;
	for (uint64_t at = 0; at < len; at += MIB) {
		answer();
		tree_ahead_note_read(w.t, id, least(MIB, len - at));
	}
	/* A small file is fetched whole for any read. */
	n->read = len && n->length <= TREE_AHEAD_SMALL ? n->length
						       : most(n->read, len);
	answer();
	assert_true(w.listed <= 16 * w.files_read);
}

static void read_whole(uint64_t thread, uint64_t id)
{
	read_part(thread, id, w.nodes[id].length);
}

static void read_range(uint64_t first, unsigned count, unsigned step)
{
	for (unsigned i = 0; i < count; i += step)
		read_whole(THREAD, first + i);
}

static void expect(uint64_t most_waits, uint64_t most_unread)
{
	assert_in_range(w.waits, 1, most_waits);
	assert_in_range(unread(false), 0, most_unread);
}

/* ---- orders ---- */

static void files_in_order_are_guessed_from_the_third_on(void **)
{
	read_range(add(ROOT, "%04u.jpg", 2000, 20 * KIB), 2000, 1);
	expect(3, 0);
	assert_in_range(w.calls, 1, 2000 / 64);
}

static void a_job_that_stops_has_fetched_three_times_as_much(void **)
{
	const uint64_t first = add(ROOT, "%04u.jpg", 2000, 20 * KIB);

	for (unsigned n = 1; n <= 600; n++) {
		read_whole(THREAD, first + n - 1);
		assert_int_equal(unread(false),
				 n < 3 ? 0 : least(2 * n, TREE_AHEAD_FILES));
	}
}

static void numbers_are_counted(void **)
{
	static const char *const formats[] = { "%u.jpg", "v2_%u.mp4", "%u",
					       "%05u-of-02000.npy" };
	static const unsigned steps[] = { 1, 2, 4, 7, 64 };

	for (size_t f = 0; f < ARRAY_SIZE(formats); f++) {
		for (size_t s = 0; s < ARRAY_SIZE(steps); s++) {
			start_over();
			read_range(add(ROOT, formats[f], 2000, KIB), 2000,
				   steps[s]);
			expect(4, 0);
		}
	}
}

static void unpadded_numbers_may_be_read_as_text(void **)
{
	add(ROOT, "%u.jpg", 2000, KIB);
	sort_names();
	for (unsigned i = 1; i <= 2000; i++)
		read_whole(THREAD, w.sorted[i]);
	expect(3, 0);
}

static void missing_numbers_end_no_run(void **)
{
	const uint64_t first = add(ROOT, "%u.jpg", 500, KIB);

	for (unsigned i = 20; i < 500; i += 7)
		w.nodes[first + i].dir = 0;
	for (unsigned i = 0; i < 500; i++)
		if (w.nodes[first + i].dir)
			read_whole(THREAD, first + i);
	expect(3, 0);
}

/* Returns the first file. */
static uint64_t add_classes(uint64_t top, const char *format, unsigned dirs,
			    unsigned files)
{
	const uint64_t dir = add(top, format, dirs, 0);

	for (unsigned i = 0; i < dirs; i++)
		add(dir + i, "%04u.jpg", files, KIB);
	return dir + dirs;
}

static void a_run_follows_its_reader_into_sibling_folders(void **)
{
	static const unsigned sizes[] = { 1, 2, 5, 100 };

	for (size_t i = 0; i < 2 * ARRAY_SIZE(sizes); i++) {
		const unsigned files = sizes[i / 2];

		start_over();
		read_range(add_classes(ROOT, i % 2 ? "%u" : "c%04u",
				       1000 / files, files),
			   1000, 1);
		expect(5, 0);
	}
}

static void one_folder_costs_nothing_of_its_sibling(void **)
{
	read_range(add_classes(ROOT, "c%u", 5, 60), 60, 1);
	expect(3, 0);
}

static void a_run_stays_below_the_folder_that_it_has_crossed(void **)
{
	const uint64_t sets = add(ROOT, "set%u", 2, 0);
	const uint64_t first = add_classes(sets, "c%u", 5, 60);

	add_classes(sets + 1, "c%u", 5, 60);
	read_range(first, 300, 1);
	expect(4, 0);
}

static void the_workers_of_a_loader_share_a_run(void **)
{
	const uint64_t first = add_classes(ROOT, "c%04u", 32, 128);

	for (unsigned round = 0; round < 4096; round += 8 * 32)
		for (unsigned i = 0; i < 32; i++)
			for (unsigned worker = 0; worker < 8; worker++)
				read_whole(THREAD + worker,
					   first + round + worker * 32 + i);
	expect(60, 0);
	assert_in_range(w.listed, 4000, 6000);
}

static void threads_may_take_files_in_turn(void **)
{
	static const unsigned pools[] = { 4, 32, 100000 };

	for (size_t i = 0; i < 2 * ARRAY_SIZE(pools); i++) {
		uint64_t first;

		start_over();
		first = add(ROOT, i % 2 ? "%u.jpg" : "%04u.jpg", 1000, KIB);
		for (unsigned n = 0; n < 1000; n++)
			read_whole(
				THREAD + draw(pools[i / 2]),
				first + (n % 5 > 2 ? n / 5 * 10 + 7 - n : n));
		expect(20, 0);
	}
}

/* Each thread of a pool takes the next file, and waits for a CPU before it
 * opens that.  One wait in eight is long. */
static void read_in_pool(unsigned threads, uint64_t first, unsigned count)
{
	unsigned taken[64], next = 0;
	uint64_t due[64] = { 0 };

	for (unsigned i = 0; i < threads; i++) {
		taken[i] = next++;
		due[i] = draw(100);
	}
	for (unsigned n = 0; n < count; n++) {
		unsigned t = 0;

		for (unsigned i = 1; i < threads; i++)
			t = due[i] < due[t] ? i : t;
		read_whole(THREAD + t, first + taken[t]);
		taken[t] = next++;
		due[t] += taken[t] >= count ? UINT32_MAX
					    : 20 + draw(draw(8) ? 40 : 300);
	}
}

/* Early probes can fail, and each thread then needs a longer streak. */
static void a_busy_thread_pool_is_soon_followed(void **)
{
	for (unsigned i = 0; i < 200; i++) {
		const unsigned threads = 4U << i % 5;

		start_over();
		w.seed = i;
		read_in_pool(threads, add(ROOT, "%04u.jpg", 1000, KIB), 1000);
		expect(UINT64_C(16) * threads, 0);
	}
}

static void two_trees_in_step_both_gain(void **)
{
	const uint64_t trees = add(ROOT, "tree%u", 2, 0);
	const uint64_t images = add_classes(trees, "c%u", 10, 50);
	const uint64_t labels = add_classes(trees + 1, "c%u", 10, 50);

	for (unsigned i = 0; i < 500; i++) {
		read_whole(THREAD, images + i);
		read_whole(THREAD, labels + i);
	}
	expect(10, 0);
}

/* ---- limits ---- */

static void unlike_files_are_left_out(void **)
{
	const uint64_t first = add(ROOT, "%04u.jpg", 300, KIB);
	const uint64_t secret = add(ROOT, "%04us.jpg", 300, KIB);

	for (unsigned i = 0; i < 300; i++)
		w.nodes[secret + i].access = 1;
	add(ROOT, "%04u.txt", 100, KIB);
	add(ROOT, "0100x%u.jpg", 1, 3 * MIB);
	read_range(first, 300, 1);
	expect(3, 0);
}

static void cached_files_are_not_requested(void **)
{
	const uint64_t first = add(ROOT, "%04u.jpg", 900, KIB);

	for (unsigned i = 0; i < 900; i++)
		w.nodes[first + i].is_cached = draw(2);
	read_range(first, 900, 1);
	expect(6, 0);
	for (unsigned i = 0; i < 900; i++)
		assert_false(w.nodes[first + i].is_cached &&
			     w.nodes[first + i].asked);
}

static void a_warm_epoch_makes_no_call(void **)
{
	const uint64_t first = add(ROOT, "%04u.jpg", 500, KIB);

	for (unsigned i = 0; i < 500; i++)
		w.nodes[first + i].is_cached = true;
	read_range(first, 500, 1);
	assert_int_equal(w.calls + w.guesses, 0);
	assert_false(tree_ahead_expire(w.t));
}

static void a_shuffled_epoch_soon_makes_no_call(void **)
{
	for (unsigned dirs = 1; dirs <= 1000; dirs *= 10) {
		uint64_t first, calls = 0;

		start_over();
		first = add_classes(ROOT, "c%04u", dirs, 7000 / dirs);
		for (unsigned i = 0; i < 7000; i++) {
			uint64_t id = first + draw(7000);

			while (w.nodes[id].read)
				id = first + draw(7000);
			calls = i == 3500 ? w.calls : calls;
			read_whole(THREAD + i % 8, id);
		}
		assert_in_range(calls, 0, 40);
		assert_in_range(w.calls - calls, 0, 8);
		assert_in_range(w.guesses, 0, 12);
	}
}

static void headers_of_small_files_start_a_run(void **)
{
	static const uint64_t lengths[] = { 200 * KIB, TREE_AHEAD_SMALL };

	for (size_t l = 0; l < ARRAY_SIZE(lengths); l++) {
		start_over();
		const uint64_t first = add(ROOT, "%04u.wav", 400, lengths[l]);

		for (unsigned i = 0; i < 20; i++)
			read_part(THREAD, first + i, 4 * KIB);
		expect(3, 40);
		assert_int_equal(unread(false), 40);
	}
}

static void opens_and_headers_of_large_files_start_no_run(void **)
{
	const uint64_t small = add(ROOT, "%04u.jpg", 100, 200 * KIB);
	const uint64_t medium =
		add(ROOT, "%04u.wav", 100, TREE_AHEAD_SMALL + 1);
	const uint64_t large = add(ROOT, "%04u.pt", 100, 100 * MIB);

	for (unsigned i = 0; i < 100; i++)
		read_part(THREAD, small + i, 0);
	for (unsigned i = 0; i < 100; i++)
		read_part(THREAD, medium + i, 128 * KIB);
	for (unsigned i = 0; i < 100; i++)
		read_part(THREAD, large + i, 2 * MIB);
	assert_int_equal(w.calls + unread(true), 0);
}

static void small_headers_pay_for_no_large_file(void **)
{
	const uint64_t first = add(ROOT, "%04u.wav", 400, 3 * MIB);

	for (unsigned i = 9; i < 400; i += 10)
		w.nodes[first + i].length = 5 * MIB;
	for (unsigned i = 0; i < 400; i++)
		read_part(THREAD, first + i, 4 * KIB);
	expect(3 + 40, 0);
	for (unsigned i = 9; i < 400; i += 10)
		assert_false(w.nodes[first + i].asked);
}

static void a_scan_of_headers_forgets_an_earlier_large_file(void **)
{
	const uint64_t first = add(ROOT, "%04u.wav", 400, 3 * MIB);

	w.nodes[first].length = w.nodes[first + 399].length = 5 * MIB;
	read_whole(THREAD, first);
	for (unsigned i = 1; i < 400; i++) {
		read_part(THREAD, first + i, 4 * KIB);
		if (i % 10 == 0)
			tree_ahead_expire(w.t);
	}
	assert_false(w.nodes[first + 399].asked);
}

static void failed_guesses_are_skipped(void **)
{
	for (unsigned tries = 0; tries < 2; tries++) {
		start_over();
		const uint64_t first = add(ROOT, "%04u.jpg", 900, KIB);

		for (unsigned i = 20; i < 900; i++)
			w.nodes[first + i].fails =
				i % 20 < TREE_AHEAD_FAILURES - 1;
		for (unsigned i = 0; i < 900; i++)
			if (tries || !w.nodes[first + i].fails)
				read_whole(THREAD, first + i);
		assert_int_equal(w.waits, 3);
		assert_int_equal(w.guesses, 900 - 3);
	}
}

/* Returns whether the run survives if these of its guesses fail, and no other
 * fetch ends meanwhile. */
static bool survives(const unsigned *failures, size_t n)
{
	start_over();
	const uint64_t first = add(ROOT, "%04u.jpg", 500, KIB);

	read_range(first, 10, 1);
	for (unsigned i = 10; i < 30; i++) {
		tree_ahead_note_open(w.t, first + i, THREAD);
		tree_ahead_note_read(w.t, first + i, KIB);
		while (w.n_listings)
			answer_listing(w.listings[--w.n_listings]);
	}
	assert_true(w.nodes[first + 89].is_held);
	for (size_t i = 0; i < n; i++)
		tree_ahead_note_fetched(w.t, first + failures[i], true);
	return w.nodes[first + 89].is_held;
}

static void eight_failed_neighbours_end_the_run(void **)
{
	static const unsigned apart[] = { 40, 42, 44, 46, 48, 50, 52, 54, 56 };
	static const unsigned row[] = { 47, 40, 41, 46, 45, 42, 44, 43 };

	assert_true(survives(apart, ARRAY_SIZE(apart)));
	assert_true(survives(row, ARRAY_SIZE(row) - 1));
	assert_false(survives(row, ARRAY_SIZE(row)));
}

static void the_next_run_leaves_out_failed_guesses(void **)
{
	const uint64_t first = add(ROOT, "%04u.jpg", 500, KIB);

	for (unsigned i = 50; i < 58; i++)
		w.nodes[first + i].fails = true;
	read_range(first, 20, 1);
	for (uint64_t id = first + 20; id < w.n; id++)
		assert_false(w.nodes[id].is_held);
	w.nodes[first + 50].asked = 0;
	read_range(first + 20, 30, 1);
	read_range(first + 58, 442, 1);
	expect(10, 7);
	assert_false(w.nodes[first + 50].asked);
}

static void an_idle_run_releases_its_guesses(void **)
{
	const uint64_t first = add(ROOT, "%04u.jpg", 500, KIB);

	read_range(first, 50, 1);
	assert_true(tree_ahead_expire(w.t));
	assert_true(w.nodes[first + 100].is_held);
	assert_false(tree_ahead_expire(w.t));
	assert_false(w.nodes[first + 100].is_held);
}

static void skipped_guesses_are_soon_released(void **)
{
	const uint64_t first = add(ROOT, "%04u.jpg", 3000, KIB);
	unsigned held = 0;

	for (unsigned i = 0; i < 2000; i++)
		if (i < 10 || draw(4))
			read_whole(THREAD, first + i);
	for (unsigned i = 0; i < 2000; i++)
		held += w.nodes[first + i].is_held;
	assert_in_range(held, 1, 40);
	assert_int_equal(w.waits, 3);
}

static void a_streak_may_begin_with_an_unlike_name(void **)
{
	const uint64_t first = add(ROOT, "a%u.npy", 2, KIB);
	const uint64_t later = add(ROOT, "a_long_prefix_%u.npy", 100, KIB);

	read_whole(THREAD, first);
	read_range(later, 100, 1);
	expect(10, 0);
}

/* ---- large files ---- */

static void earlier_passes_do_not_matter(void **)
{
	const uint64_t small = add(ROOT, "%04u.jpg", 3000, KIB);
	const uint64_t first = add(ROOT, "s%u.parquet", 6, 20 * MIB);

	for (unsigned i = 0; i < 500; i++)
		read_whole(THREAD, small + draw(3000));
	for (unsigned i = 0; i < 6; i++)
		read_part(THREAD, first + i, KIB);
	w.waits = 0;
	read_range(first, 6, 1);
	assert_int_equal(w.waits, 2);

	while (tree_ahead_expire(w.t))
		continue;
	for (unsigned i = 0; i < 6; i++)
		w.nodes[first + i].asked = 0;
	read_range(first + 4, 2, 1);
	assert_int_equal(w.nodes[first + 5].asked, 20 * MIB);
}

static void a_large_file_pays_for_the_next_two(void **)
{
	const uint64_t length = 100 * MIB + 5;
	const uint64_t first = add(ROOT, "%02u.parquet", 20, length);

	read_whole(THREAD, first);
	assert_int_equal(unread(true), 0);
	read_part(THREAD, first + 1, 1);
	assert_int_equal(w.nodes[first + 1].asked, length);
	assert_in_range(w.nodes[first + 2].asked, length - 4 * MIB, length);
	assert_true(tree_ahead_awaits_reads(w.t, first + 1));
	for (unsigned i = 1; i < 20; i++) {
		read_whole(THREAD, first + i);
		assert_in_range(unread(true), 0, TREE_AHEAD_BYTES);
		assert_true(i == 19 || w.nodes[first + i + 1].asked == length);
	}
}

static void weights_pay_for_their_own_file(void **)
{
	const uint64_t first = add(ROOT, "m-%u.safetensors", 4, 1000 * MIB);

	read_part(THREAD, first, 11 * MIB);
	assert_int_equal(w.nodes[first].asked, 0);
	for (unsigned mib = 12; mib <= 1000; mib++) {
		tree_ahead_note_read(w.t, first, MIB);
		assert_in_range(w.nodes[first].asked,
				least(4 * mib, 1000) * MIB, 8 * mib * MIB);
	}
	read_part(THREAD, first + 1, 8 * MIB);
	assert_int_equal(w.nodes[first + 1].asked, 16 * MIB);
	assert_int_equal(w.nodes[first + 2].asked, 0);
	read_whole(THREAD, first + 1);
	assert_in_range(w.nodes[first + 2].asked, 240 * MIB, TREE_AHEAD_BYTES);
}

/* ---- any program ---- */

static void generated_programs_stay_within_the_limits(void **)
{
	for (uint64_t seed = 1; seed <= 60; seed++) {
		uint64_t first, at[4] = { 0 }, bytes = 0;

		start_over();
		w.seed = seed;
		first = add_classes(ROOT, draw(2) ? "%u" : "c%03u", 20, 30);
		for (struct node *n = w.nodes + first; n < w.nodes + w.n; n++) {
			n->length = KIB << draw(seed % 3 ? 8 : 15);
			n->fails = !draw(200);
			n->is_cached = !draw(10);
		}
		for (unsigned i = 0; i < 400; i++) {
			const uint64_t thread = draw(1 + seed % 4);
			uint64_t id, len;

			at[thread] += draw(30) ? 1 + seed % 5 / 3 : draw(600);
			id = first + at[thread] % 600;
			len = draw(20) ? w.nodes[id].length : KIB;
			read_part(THREAD + thread, id, len);
			bytes += w.nodes[id].length > TREE_AHEAD_SMALL
					 ? len
					 : w.nodes[id].length;
			assert_true(unread(true) <= 2 * bytes);
			assert_true(unread(false) <= 2 * w.files_read);
			if (!draw(100))
				tree_ahead_expire(w.t);
		}
		assert_true(w.guesses > 50);
	}
}

TEST_MAIN(TEST_WITH(files_in_order_are_guessed_from_the_third_on),
	  TEST_WITH(a_job_that_stops_has_fetched_three_times_as_much),
	  TEST_WITH(numbers_are_counted),
	  TEST_WITH(unpadded_numbers_may_be_read_as_text),
	  TEST_WITH(missing_numbers_end_no_run),
	  TEST_WITH(a_run_follows_its_reader_into_sibling_folders),
	  TEST_WITH(one_folder_costs_nothing_of_its_sibling),
	  TEST_WITH(a_run_stays_below_the_folder_that_it_has_crossed),
	  TEST_WITH(the_workers_of_a_loader_share_a_run),
	  TEST_WITH(threads_may_take_files_in_turn),
	  TEST_WITH(a_busy_thread_pool_is_soon_followed),
	  TEST_WITH(two_trees_in_step_both_gain),
	  TEST_WITH(unlike_files_are_left_out),
	  TEST_WITH(cached_files_are_not_requested),
	  TEST_WITH(a_warm_epoch_makes_no_call),
	  TEST_WITH(a_shuffled_epoch_soon_makes_no_call),
	  TEST_WITH(headers_of_small_files_start_a_run),
	  TEST_WITH(opens_and_headers_of_large_files_start_no_run),
	  TEST_WITH(small_headers_pay_for_no_large_file),
	  TEST_WITH(a_scan_of_headers_forgets_an_earlier_large_file),
	  TEST_WITH(failed_guesses_are_skipped),
	  TEST_WITH(eight_failed_neighbours_end_the_run),
	  TEST_WITH(the_next_run_leaves_out_failed_guesses),
	  TEST_WITH(an_idle_run_releases_its_guesses),
	  TEST_WITH(skipped_guesses_are_soon_released),
	  TEST_WITH(a_streak_may_begin_with_an_unlike_name),
	  TEST_WITH(earlier_passes_do_not_matter),
	  TEST_WITH(a_large_file_pays_for_the_next_two),
	  TEST_WITH(weights_pay_for_their_own_file),
	  TEST_WITH(generated_programs_stay_within_the_limits))
