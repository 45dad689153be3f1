/* Plays sequences of jobs on a model of the pool, with the rule of successor.h
 * and with plain LRU.  Each job has a new slot.  Sizes are in pages, which are
 * fetched, cached and evicted one by one. */
#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/amount.h"
#include "core/policy/successor.h"

enum {
	LIMIT = 320,
	RUN = LIMIT / SUCCESSOR_RUN_PART,
	JOBS = 12,
	/* The first pages of the model, the data sets and the checkpoints. */
	MODEL = 0,
	A = LIMIT,
	B = 7 * LIMIT,
	C = 13 * LIMIT,
	SAVES = 19 * LIMIT,
	PAGES = SAVES + JOBS * LIMIT / 2,
};

struct set {
	unsigned first, pages, file_size;
};

/* It reads the model, then shuffled epochs of the data, and then saves. */
struct job {
	struct set model, data;
	unsigned epochs, saves;
};

struct pool {
	bool is_plain;
	unsigned used[PAGES]; /* the last job to link the page; 0: not cached */
	unsigned refused_by[PAGES]; /* the last job to refuse the page */
	unsigned of_job[JOBS + 1];
	unsigned overflow[JOBS + 1];
	unsigned cached, job, fetched, refused;
	unsigned spared; /* pages that the rule has refused, of all jobs */
	struct successor successor;
};

static unsigned below(unsigned short dice[3], unsigned n)
{
	return (unsigned)nrand48(dice) % n;
}

/* Returns the first ended job that still has files, or 0. */
static unsigned next_idle(const struct pool *p)
{
	for (unsigned job = 1; job < p->job; job++)
		if (p->of_job[job])
			return job;
	return 0;
}

static void set_use(struct pool *p, unsigned page, unsigned job)
{
	p->cached += !p->used[page];
	p->cached -= !job;
	p->of_job[p->used[page]]--;
	p->of_job[job]++;
	p->used[page] = job;
}

/* Returns whether there was room. */
static bool add_page(struct pool *p, unsigned page)
{
	const unsigned next = next_idle(p);
	unsigned victim = 0;

	if (p->cached == LIMIT) {
		if (!next)
			return false;
		while (p->used[victim] != next)
			victim++;
		set_use(p, victim, 0);
	}
	set_use(p, page, p->job);
	p->refused -= p->refused_by[page] == p->job;
	p->refused_by[page] = 0;
	return true;
}

/* A page counts once, as in distinct.h. */
static void refuse(struct pool *p, unsigned page)
{
	p->refused += p->refused_by[page] != p->job;
	p->refused_by[page] = p->job;
}

static void read_file(struct pool *p, unsigned first, unsigned size)
{
	const unsigned next = next_idle(p);
	const bool is_full = p->cached + LIMIT / 16 > LIMIT;
	struct successor *s = &p->successor;
	unsigned pooled = 0, used = 0;

	if (!p->is_plain)
		successor_advise(s, is_full && p->overflow[next] ? next : 0,
				 p->overflow[next]);
	for (unsigned page = first; page < first + size; page++)
		if (p->used[page]) {
			pooled++;
			used = p->used[page];
			set_use(p, page, p->job);
		}
	if (pooled)
		successor_note_find(s, pooled, used, LIMIT);
	for (unsigned i = 0; i < size; i++) {
		if (p->used[first + i])
			continue;
		p->fetched++;
		if (!pooled && successor_note_miss(s, 1, size - i)) {
			p->spared++;
			refuse(p, first + i);
		} else if (add_page(p, first + i)) {
			pooled++;
		} else {
			refuse(p, first + i);
		}
	}
}

/* The order does not depend on the rule. */
static void read_set(struct pool *p, struct set set, unsigned epoch)
{
	unsigned short dice[3] = { 7, (unsigned short)p->job,
				   (unsigned short)(set.pages + epoch) };
	const unsigned files = set.pages ? set.pages / set.file_size : 0;
	unsigned order[PAGES];

	for (unsigned i = 0; i < files; i++) {
		const unsigned k = below(dice, i + 1);

		order[i] = k < i ? order[k] : 0;
		order[k] = set.first + i * set.file_size;
	}
	for (unsigned i = 0; i < files; i++)
		read_file(p, order[i], set.file_size);
}

/* Returns the fetched pages. */
static unsigned run(struct pool *p, struct job j)
{
	assert_true(p->job < JOBS && j.saves <= LIMIT / 2);
	p->job++;
	p->successor = (struct successor){ 0 };
	p->fetched = p->refused = 0;
	read_set(p, j.model, 0);
	while (j.epochs--)
		read_set(p, j.data, j.epochs);
	for (unsigned i = 0; i < j.saves; i++)
		add_page(p, SAVES + (p->job - 1) * LIMIT / 2 + i);
	p->overflow[p->job] =
		(unsigned)excess(p->of_job[p->job] + p->refused, LIMIT);
	return p->fetched;
}

static struct job epoch(unsigned first, unsigned pages)
{
	return (struct job){ .data = { first, pages, 1 }, .epochs = 1 };
}

static void a_job_fetches_what_the_pool_lacks(void **)
{
	for (unsigned files = LIMIT * 5 / 4; files <= LIMIT * 5 / 2;
	     files += LIMIT / 4) {
		struct pool p = { 0 }, plain = { .is_plain = true };

		run(&p, epoch(A, files));
		run(&plain, epoch(A, files));
		for (int i = 0; i < 4; i++) {
			assert_in_range(run(&p, epoch(A, files)), files - LIMIT,
					files - LIMIT + files / 12);
			assert_true(run(&plain, epoch(A, files)) >
				    files - LIMIT + files / 6);
		}
	}
}

/* Refusing those misses too would help a job with one epoch, but one with two
 * would fetch them twice.  The first epoch does not tell them apart. */
static void files_that_newer_data_displaced_are_cached(void **)
{
	struct pool p = { 0 }, plain = { .is_plain = true };
	const struct job first = epoch(A, LIMIT + 1);
	const struct job newer = epoch(B, LIMIT / 2);
	struct job twice = first;

	twice.epochs = 2;
	run(&p, first);
	run(&p, newer);
	run(&plain, first);
	run(&plain, newer);
	assert_true(run(&p, twice) <= run(&plain, twice) + RUN);
}

/* Whatever the sizes of the model, of the files, and of the saves. */
static void a_new_data_set_displaces_an_idle_one(void **)
{
	for (unsigned i = 0; i < 4 * 7 * 7 * 2; i++) {
		struct job job = {
			.model = { MODEL, i % 4 * 32, 1U << i / 4 % 7 },
			.data = { A, 2 * LIMIT, 1U << i / 28 % 7 },
			.epochs = 1,
			.saves = i / 196 * 24,
		};
		struct pool p = { 0 };

		run(&p, job);
		job.data.first = B;
		job.data.pages = 192;
		run(&p, job);
		assert_int_equal(run(&p, job), 0);
	}
}

static void refusals_end_soon_after_the_last_find(void **)
{
	for (unsigned size = 1; size <= 4 * RUN; size++) {
		struct pool p = { 0 };

		run(&p, epoch(A, 2 * LIMIT));
		run(&p, epoch(A, LIMIT / 2));
		assert_true(p.spared > 0);
		p.spared = 0;
		read_set(&p, (struct set){ B, LIMIT / 2, size }, 0);
		assert_true(p.spared <= RUN && p.spared % size == 0);
	}
}

static void a_moving_window_is_cached_at_once(void **)
{
	struct pool p = { 0 };

	for (unsigned first = A; first < A + 600; first += 100) {
		run(&p, epoch(first, LIMIT));
		assert_int_equal(run(&p, epoch(first, LIMIT)), 0);
	}
}

/* The window is a little larger than the cache, so each job has overflowed. */
static void new_data_is_refused_only_up_to_the_overflow(void **)
{
	for (unsigned over = 1; over <= 2 * RUN; over++) {
		struct job moved = epoch(A + LIMIT / 3, LIMIT + over);
		struct pool p = { 0 };

		run(&p, epoch(A, LIMIT + over));
		moved.epochs = 3;
		run(&p, moved);
		assert_in_range(p.spared, 1, over);
	}
}

static void files_that_a_successor_leaves_unread_go(void **)
{
	struct pool p = { 0 };

	run(&p, epoch(A, 2 * LIMIT));
	run(&p, epoch(A, LIMIT));
	run(&p, epoch(A, LIMIT));
	assert_int_equal(run(&p, epoch(A, LIMIT)), 0);
}

static unsigned file_size(unsigned short dice[3])
{
	return below(dice, 2) ? 1 : 1U << below(dice, 7);
}

/* Jobs on up to three data sets, which may move, and be read in part. */
static void generate(unsigned short dice[3], struct job jobs[JOBS])
{
	const unsigned n = 1 + below(dice, 3), firsts[] = { A, B, C };
	struct set model = { MODEL, 32 * below(dice, 3), 0 }, sets[3];

	model.file_size = file_size(dice);
	for (unsigned i = 0; i < n; i++) {
		sets[i].first = firsts[i];
		sets[i].pages = LIMIT / 4 + below(dice, 2 * LIMIT);
		sets[i].file_size = file_size(dice);
	}
	for (struct job *j = jobs; j < jobs + JOBS; j++) {
		struct set *set = &sets[below(dice, n)];

		if (!below(dice, 4))
			set->first += below(dice, LIMIT / 3) / set->file_size *
				      set->file_size;
		*j = (struct job){ model, *set, 1, 0 };
		if (!below(dice, 4))
			j->data.pages = 1 + below(dice, set->pages);
		if (!below(dice, 3))
			j->epochs = below(dice, below(dice, 2) ? 4 : 12);
		if (!below(dice, 3))
			j->saves = below(dice, LIMIT / 2);
	}
}

static void generated_jobs_fetch_less_than_with_lru(void **)
{
	const char *seeds = getenv("SEEDS");
	const unsigned n = seeds ? (unsigned)strtoul(seeds, NULL, 10) : 200;
	double sum = 0, worst = 0;
	unsigned worse = 0;

	for (unsigned seed = 0; seed < n; seed++) {
		unsigned short dice[3] = { 1, (unsigned short)seed, 1 };
		struct pool p = { 0 }, plain = { .is_plain = true };
		double ours = 0, theirs = 0;
		struct job jobs[JOBS];
		uint64_t largest = 0; /* of the overflows so far */

		generate(dice, jobs);
		for (unsigned i = 0; i < JOBS; i++) {
			ours += run(&p, jobs[i]);
			theirs += run(&plain, jobs[i]);
			/* Without an overflow, the rule changes nothing. */
			if (!largest)
				assert_int_equal(p.fetched, plain.fetched);
			assert_true(p.successor.refused <= largest);
			largest = most(largest, p.overflow[p.job]);
		}
		sum += ours / theirs;
		worse += ours > 1.05 * theirs;
		worst = ours / theirs > worst ? ours / theirs : worst;
	}
	printf("# fetched / LRU: mean %.3f, worst %.3f; %u of %u above 1.05\n",
	       sum / n, worst, worse, n);
	assert_true(sum / n < 0.98 && worst < 1.1);
}

TEST_MAIN(TEST(a_job_fetches_what_the_pool_lacks),
	  TEST(files_that_newer_data_displaced_are_cached),
	  TEST(a_new_data_set_displaces_an_idle_one),
	  TEST(refusals_end_soon_after_the_last_find),
	  TEST(a_moving_window_is_cached_at_once),
	  TEST(new_data_is_refused_only_up_to_the_overflow),
	  TEST(files_that_a_successor_leaves_unread_go),
	  TEST(generated_jobs_fetch_less_than_with_lru))
