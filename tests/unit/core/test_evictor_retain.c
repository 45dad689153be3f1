/* The rules of `retain`, one by one.  test_traces.c checks its hit ratios. */

#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>

#include "core/policy/evictor.h"
#include "core/policy/lru_stack.h"

enum { IDS = 12000, SIZE = 1 << 16, MINUTE = 60000, IDLE = 60 * MINUTE };

static struct fixture {
	struct evictor *evictor;
	struct evict_node nodes[IDS]; /* size 0: not cached */
	uint64_t now;
	unsigned cached; /* files, by use() */
} f;

static int setup(void **)
{
	f = (struct fixture){ .now = 1 };
	f.evictor = evictor_retain.create(IDLE);
	return 0;
}

static int teardown(void **)
{
	evictor_retain.destroy(f.evictor);
	return 0;
}

static void insert(unsigned id, const char *dir, bool written)
{
	const struct evict_place place = evict_place_of(dir);

	f.nodes[id] = (struct evict_node){
		.id = id,
		.used_ms = ++f.now,
		.written = written,
	};
	evictor_insert(f.evictor, &f.nodes[id], &place);
	evictor_resize(f.evictor, &f.nodes[id], SIZE); /* as a fill does */
}

static void report(unsigned id, const char *dir, uint64_t offset, uint64_t len)
{
	const struct evict_place place = evict_place_of(dir ? dir : "");
	const struct evict_read read = { .id = id,
					 .offset = offset,
					 .len = len,
					 .place = dir ? &place : NULL,
					 .now_ms = ++f.now };

	evictor_read(f.evictor, f.nodes[id].size ? &f.nodes[id] : NULL, &read);
}

static const char *subdir(unsigned i)
{
	static char path[32];

	snprintf(path, sizeof(path), "/data/%u/", i);
	return path;
}

/* The ids of all victims, as the digits of a number. */
static uint64_t victims(struct evict_need need)
{
	struct evict_node *n = NULL;
	uint64_t digits = 0;

	need.now_ms = ++f.now;
	while ((n = evictor_victim(f.evictor, &need, n)))
		digits = digits * 10 + n->id;
	return digits;
}

#define VICTIMS(...) victims((struct evict_need){ __VA_ARGS__ })

static uint64_t idle_files(void)
{
	return evictor_idle_bytes(f.evictor, f.now) / SIZE;
}

static void idle_then_written_then_used(void **)
{
	insert(1, "/used/", false);
	insert(2, "/idle/", false);
	insert(3, "/out/", true);
	f.now += IDLE;
	report(9, "/used/", 0, SIZE);
	insert(4, "/out/", true);
	insert(5, "/out/", true);
	assert_int_equal(idle_files(), 2);
	assert_int_equal(VICTIMS(.kind = EVICT_SPECULATIVE), 23);
	assert_int_equal(VICTIMS(.id = 9), 2345);
	assert_int_equal(VICTIMS(.id = 2), 345);
	assert_int_equal(VICTIMS(.kind = EVICT_FORCED), 23451);
	report(3, NULL, 0, SIZE);
	assert_int_equal(VICTIMS(.kind = EVICT_FORCED), 24513);
}

static void being_open_is_use(void **)
{
	insert(1, "/a/", false);
	f.now += IDLE;
	assert_int_equal(idle_files(), 1);
	report(1, NULL, 0, 0);
	assert_int_equal(idle_files(), 0);
}

static void an_unknown_place_is_learnt(void **)
{
	insert(1, "", false);
	insert(2, "", false);
	report(1, "/a/", 0, SIZE);
	f.now += IDLE;
	report(9, "/a/", 0, SIZE);
	assert_int_equal(VICTIMS(.kind = EVICT_SPECULATIVE), 2);
}

static void visit_later(unsigned id)
{
	f.now += MINUTE;
	report(id, subdir(id), 0, SIZE);
}

/* The job on file 1 goes on, so the parent sees no run of new files. */
static void a_late_sibling_is_a_new_data_set(void **)
{
	const struct evict_place place = evict_place_of(subdir(9));

	for (unsigned id = 1; id <= 8; id++)
		insert(id, subdir(id), false);
	for (unsigned i = 0; i < 2 * 8; i++)
		visit_later(1 + i % 8);
	visit_later(9);
	visit_later(1);
	visit_later(9);
	assert_int_equal(VICTIMS(.id = 9, .place = &place), 2345678);
}

static void small_reads_are_one_pass(void **)
{
	const struct evict_place place = evict_place_of("/b/");
	uint64_t at;

	insert(1, "/a/", false);
	for (at = 0; at < 3 << 20; at += SIZE) {
		f.now += 3000;
		report(9, NULL, at, SIZE);
		report(9, "/b/", 0, 0);
		assert_int_equal(VICTIMS(.id = 9, .place = &place), 0);
	}
	report(9, NULL, 0, SIZE);
	report(9, "/b/", 0, 0);
	assert_int_equal(VICTIMS(.id = 9, .place = &place), 1);
}

static void quick_repeats_are_one_visit(void **)
{
	unsigned i;

	for (i = 1; i < 1000; i++)
		insert(i, "/a/", false);
	for (i = 8000; i < 16000; i++) {
		report(i / 8, "/a/", 0, SIZE);
		assert_int_equal(VICTIMS(.id = i / 8), 0);
	}
}

static void a_load_replaces_older_data(void **)
{
	uint64_t began;

	insert(1, "/a/", false);
	insert(2, "/a/", false);
	began = ++f.now;
	assert_int_equal(VICTIMS(.load = began), 12);
	insert(3, "/b/", false);
	report(1, NULL, 0, SIZE);
	assert_int_equal(VICTIMS(.load = f.now + 1), 231);
	assert_int_equal(VICTIMS(.load = began), 2);
}

static void finished_jobs_beside_others_are_idle(void **)
{
	unsigned job, i;

	for (job = 1; job <= 50; job++) {
		for (i = 0; i < 10; i++)
			insert(job * 10 + i, subdir(job), false);
		for (i = 0; i < 20; i++) {
			f.now += IDLE / 200;
			report(job * 10 + i % 10, NULL, 0, SIZE);
		}
	}
	assert_int_equal(idle_files(), 400);
}

/* Ten jobs start together.  Two go on, and open a shard now and then. */
static void slow_jobs_keep_only_their_own_data(void **)
{
	unsigned i;

	for (i = 10; i < 50; i++)
		insert(i, subdir(i % 10), false);
	for (i = 0; i < 120; i++) {
		f.now += 1000;
		report(10 + i % 40, NULL, 0, SIZE);
	}
	for (i = 0; i < 6; i++) {
		assert_int_equal(idle_files(), 0);
		f.now += IDLE / 6;
		report(10 + i % 2, NULL, 0, SIZE);
	}
	assert_int_equal(idle_files(), 32);
}

static void one_reader_of_one_directory_does_not_roam(void **)
{
	unsigned i;

	for (i = 1; i <= 20; i++)
		insert(i, subdir(i), false);
	for (i = 0; i < 7; i++) {
		f.now += IDLE / 6;
		report(100 + i, subdir(20), 0, SIZE);
	}
	assert_int_equal(idle_files(), 19);
}

static void only_a_tour_loses_its_newest_data_first(void **)
{
	unsigned i;

	insert(1, "/other/", false);
	for (i = 2; i <= 6; i++) {
		f.now += IDLE / 2;
		insert(i, subdir(i), false);
	}
	assert_int_equal(VICTIMS(.kind = EVICT_SPECULATIVE), 1432);
	for (i = 0; i < 3; i++) {
		f.now += IDLE / 10;
		report(6, NULL, 0, SIZE);
	}
	assert_int_equal(VICTIMS(.kind = EVICT_SPECULATIVE), 1234);
}

static void a_returning_job_keeps_no_finished_one(void **)
{
	unsigned i;

	for (i = 10; i < 20; i++)
		report(i, "/data/a/", 0, SIZE);
	insert(1, "/data/b/", false);
	for (i = 0; i < 20; i++) {
		f.now += IDLE / 10;
		report(1, NULL, 0, SIZE);
	}
	for (i = 10; i < 20; i++) {
		f.now += IDLE / 10;
		report(i, "/data/a/", 0, SIZE);
	}
	assert_int_equal(idle_files(), 1);
}

static void a_late_read_does_not_hide_a_job(void **)
{
	unsigned job, i;

	for (job = 1; job <= 12; job++) {
		for (i = 0; i < 20; i++)
			insert(job * 20 + i, subdir(job), false);
		f.now += IDLE / 4;
		report(job * 20, NULL, 0, 0);
	}
	assert_int_equal(idle_files(), 8 * 20);
}

static void recency_survives_a_restart(void **)
{
	struct evictor *old = f.evictor;
	struct evict_place place;
	unsigned i;

	insert(1, "/idle/", false);
	for (i = 2; i < 50; i++) {
		f.now += IDLE / 4;
		insert(i, subdir(i), false);
	}
	f.evictor = evictor_retain.create(IDLE);
	for (i = 1; i < 50; i++) {
		place = evictor_place(old, &f.nodes[i]);
		evictor_remove(old, &f.nodes[i]);
		evictor_insert(f.evictor, &f.nodes[i], &place);
	}
	evictor_retain.destroy(old);
	assert_int_equal(VICTIMS(.kind = EVICT_SPECULATIVE), 1);
	f.now += IDLE;
	assert_int_equal(idle_files(), 49);
}

static uint64_t victim_bytes(enum evict_kind kind)
{
	const struct evict_need need = { .kind = kind, .now_ms = f.now };
	struct evict_node *n = NULL;
	uint64_t bytes = 0;

	while ((n = evictor_victim(f.evictor, &need, n)))
		bytes += n->size;
	return bytes;
}

/* With more directories than the policy remembers. */
static void random_operations_keep_the_totals(void **)
{
	unsigned short seed[3] = { 0 };
	struct evict_node *n;
	uint64_t total = 0;
	unsigned i, id;
	char dir[64];

	for (i = 1; i <= 60000; i++) {
		id = 1 + (unsigned)nrand48(seed) % (IDS - 1);
		snprintf(dir, sizeof(dir), "/%u/%u/", i / 7000, id);
		n = &f.nodes[id];
		total -= n->size;
		f.now += 1000;
		if (!n->size) {
			insert(id, dir, i % 5 == 0);
		} else if (i % 4 == 0) {
			evictor_remove(f.evictor, n);
			n->size = 0;
		} else if (i % 4 == 1) {
			evictor_resize(f.evictor, n, i);
		} else {
			report(id, i % 64 == 2 ? NULL : dir, 0, SIZE);
		}
		total += n->size;
		if (i % 1000 >= 2)
			continue;
		assert_int_equal(victim_bytes(EVICT_FORCED), total);
		assert_int_equal(victim_bytes(EVICT_SPECULATIVE),
				 evictor_idle_bytes(f.evictor, f.now));
	}
}

static void the_history_keeps_to_its_memory(void **)
{
	struct evict_read read = { .len = SIZE };
	uint64_t spare = 1 << 19;

	f.evictor->spare_memory = &spare;
	insert(1, "/a/", false);
	evictor_resize(f.evictor, &f.nodes[1], UINT64_C(1) << 40);
	report(2, "/b/", 0, SIZE);
	for (read.id = 3; read.id < 100000; read.id++) {
		read.now_ms = ++f.now;
		evictor_read(f.evictor, NULL, &read);
	}
	assert_in_range(spare, 1 << 17, 1 << 18);
	report(2, "/b/", 0, SIZE);
	assert_false(evictor_promotes(f.evictor, 2)); /* forgotten */
}

static void deep_directories_differ(void **)
{
	insert(1, "/1/2/3/4/5/6/7/8/9/a/file", false);
	insert(2, "/1/2/3/4/5/6/7/8/9/b/file", false);
	f.now += IDLE;
	report(9, "/1/2/3/4/5/6/7/8/9/a/other", 0, SIZE);
	assert_int_equal(VICTIMS(.kind = EVICT_SPECULATIVE), 2);
}

static void preloaded_files_yield_until_they_are_read(void **)
{
	insert(1, "", false);
	for (unsigned id = 2; id <= 4; id++) {
		f.nodes[id] = (struct evict_node){ .id = id,
						   .size = SIZE,
						   .used_ms = ++f.now,
						   .preloaded = true };
		evictor_insert(f.evictor, &f.nodes[id], NULL);
	}
	evictor_read(f.evictor, &f.nodes[2],
		     &(struct evict_read){ .id = 2, .outcome = EVICT_FILL });
	report(3, NULL, 0, SIZE);
	assert_int_equal(VICTIMS(.kind = EVICT_SPECULATIVE), 0);
	assert_int_equal(VICTIMS(.id = 9), 42);
	assert_int_equal(VICTIMS(.kind = EVICT_FORCED), 4213);
	assert_int_equal(VICTIMS(.load = f.now + 1), 1423);
}

/* ---- the window ---- */

enum { CAPACITY = 300 }; /* files */

/* Reads from a file, and caches it if the policy agrees.  Returns whether it
 * has missed. */
static bool use(unsigned id, const char *dir, uint64_t offset, uint64_t len)
{
	const struct evict_place place = evict_place_of(dir);
	const struct evict_need need = { .id = id,
					 .place = &place,
					 .now_ms = f.now += 100 };
	struct evict_node *n = f.nodes[id].size ? &f.nodes[id] : NULL;
	const struct evict_read read = {
		id, offset, len, &place, f.now, SIZE, n ? EVICT_HIT : EVICT_MISS
	};

	evictor_read(f.evictor, n, &read);
	if (n)
		return false;
	if (f.cached == CAPACITY &&
	    (n = evictor_victim(f.evictor, &need, NULL))) {
		evictor_remove(f.evictor, n);
		n->size = 0;
		f.cached--;
	}
	if (f.cached < CAPACITY) {
		insert(id, dir, false);
		f.cached++;
	}
	return true;
}

static unsigned scan(unsigned first, unsigned n, const char *dir)
{
	unsigned misses = 0;

	for (unsigned id = first; id < first + n; id++)
		misses += use(id, dir, 0, SIZE);
	return misses;
}

/* The reuse is a third of the cache apart. */
static void a_follower_opens_the_window_until_it_ends(void **)
{
	unsigned id;

	scan(1, CAPACITY, "/a/");
	for (id = 1000; id < 2000; id++) {
		scan(id, 1, "/a/");
		if (scan(id - CAPACITY / 6, 1, "/a/"))
			assert_true(id < 1000 + CAPACITY / 2);
	}
	assert_int_equal(victim_bytes(EVICT_FORCED), CAPACITY * SIZE);
	assert_in_range(victim_bytes(EVICT_DEMAND), SIZE, CAPACITY * SIZE);
	scan(id, 20 * CAPACITY, "/a/");
	assert_int_equal(victim_bytes(EVICT_DEMAND), 0);
}

static void samples_of_one_page_are_reuse(void **)
{
	enum {
		FILES = CAPACITY / 4,
		BLOCKS = 4,
		SAMPLES = 8,
		LEN = SIZE / SAMPLES
	};
	unsigned short seed[3] = { 0 };
	unsigned done[BLOCKS * FILES] = { 0 }, misses = 0;

	scan(1, CAPACITY, "/a/");
	for (unsigned n = 0; n < BLOCKS * FILES * SAMPLES;) {
		const unsigned i = n / SAMPLES / FILES * FILES +
				   (unsigned)nrand48(seed) % FILES;

		if (done[i] == SAMPLES)
			continue;
		misses += use(1000 + i, "/a/",
			      (uint64_t)done[i]++ * 3 % SAMPLES * LEN, LEN);
		n++;
	}
	assert_in_range(misses, BLOCKS * FILES, BLOCKS * FILES * 3 / 2);
	assert_int_equal(scan(CAPACITY * 2 / 3, CAPACITY / 3, "/a/"), 0);
}

static void small_steps_and_ranks_in_step_open_no_window(void **)
{
	for (unsigned id = 1; id < 3 * CAPACITY; id++)
		for (uint64_t i = 0; i < 8; i++)
			use(id, "/a/", i / 2 * SIZE / 4, SIZE / 4);
	assert_int_equal(scan(1, CAPACITY, "/a/"), 0);
}

static void data_that_returns_in_the_window_is_not_idle(void **)
{
	for (unsigned round = 0, id = 1000; round < 8; round++) {
		for (unsigned i = 0; i < 120; i++) {
			f.now += IDLE / 40;
			scan(id++, 1, "/train/");
		}
		if (scan(1, 80, "/val/"))
			assert_in_range(round, 0, 2);
	}
	f.now += UINT64_C(7) * IDLE;
	assert_int_equal(idle_files(), CAPACITY);
}

static void a_sample_shows_the_depth(void **)
{
	static const uint64_t sizes[] = { 100, 1000000, 10000 };
	struct lru_stack s;

	lru_stack_init(&s);
	for (size_t k = 0; k < ARRAY_SIZE(sizes); k++) {
		const uint64_t files = sizes[k];
		uint64_t depth = 0;

		for (unsigned pushed = 0; pushed < 100000;) {
			const struct lru_page page = { .key = lru_stack_key(
							       ++f.now % files),
						       .weight = s.stride,
						       .used_ms = f.now };
			const struct lru_page *last;

			if (page.key % s.stride)
				continue;
			last = lru_stack_find(&s, page.key);
			depth = last ? lru_stack_depth(&s, last) : 0;
			lru_stack_push(&s, page, 2 * files);
			pushed++;
		}
		assert_in_range(depth, files * 9 / 10, files * 11 / 10);
		assert_in_range(f.now - lru_stack_time_at(&s, files / 2),
				files * 4 / 10, files * 6 / 10);
		assert_in_range(s.stride, 1, files / 500 + 1);
	}
	lru_stack_close(&s);
}

TEST_MAIN(TEST_WITH(idle_then_written_then_used), TEST_WITH(being_open_is_use),
	  TEST_WITH(an_unknown_place_is_learnt),
	  TEST_WITH(a_late_sibling_is_a_new_data_set),
	  TEST_WITH(small_reads_are_one_pass),
	  TEST_WITH(quick_repeats_are_one_visit),
	  TEST_WITH(a_load_replaces_older_data),
	  TEST_WITH(finished_jobs_beside_others_are_idle),
	  TEST_WITH(slow_jobs_keep_only_their_own_data),
	  TEST_WITH(one_reader_of_one_directory_does_not_roam),
	  TEST_WITH(only_a_tour_loses_its_newest_data_first),
	  TEST_WITH(a_returning_job_keeps_no_finished_one),
	  TEST_WITH(a_late_read_does_not_hide_a_job),
	  TEST_WITH(recency_survives_a_restart),
	  TEST_WITH(random_operations_keep_the_totals),
	  TEST_WITH(the_history_keeps_to_its_memory),
	  TEST_WITH(deep_directories_differ),
	  TEST_WITH(preloaded_files_yield_until_they_are_read),
	  TEST_WITH(a_follower_opens_the_window_until_it_ends),
	  TEST_WITH(samples_of_one_page_are_reuse),
	  TEST_WITH(small_steps_and_ranks_in_step_open_no_window),
	  TEST_WITH(data_that_returns_in_the_window_is_not_idle),
	  TEST_WITH(a_sample_shows_the_depth))
