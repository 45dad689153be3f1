/* Plays sequences of jobs on a model of the pool, with the rule of successor.h
 * and with plain LRU.  Each file has one byte, and each job a new slot. */
#include "lib/test.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/policy/successor.h"

enum { LIMIT = 300, FILES = 20 * LIMIT, JOBS = 12 };

/* It reads the first `shared` files, and then epochs of its own. */
struct job {
	unsigned first, files, epochs, shared;
};

struct pool {
	bool is_plain;
	unsigned used[FILES]; /* the last job to link the file; 0: not cached */
	unsigned of_job[JOBS + 1], refused[JOBS + 1], found[JOBS + 1];
	unsigned cached, job;
	struct successor successor;
	unsigned short dice[3];
};

static unsigned below(unsigned short dice[3], unsigned n)
{
	return (unsigned)nrand48(dice) % n;
}

/* Returns the first ended job but `spared` that still has files, or 0. */
static unsigned next_idle(const struct pool *p, unsigned spared)
{
	for (unsigned job = 1; job < p->job; job++)
		if (p->of_job[job] && job != spared)
			return job;
	return 0;
}

/* Returns the ended job of which this one has found most files, or 0. */
static unsigned predecessor(const struct pool *p)
{
	unsigned best = 0;

	for (unsigned job = 1; job < p->job; job++)
		if (p->found[job] > p->found[best])
			best = job;
	return best;
}

static void set_use(struct pool *p, unsigned file, unsigned job)
{
	p->cached += !p->used[file];
	p->cached -= !job;
	p->of_job[p->used[file]]--;
	p->of_job[job]++;
	p->used[file] = job;
}

static void evict_one_of(struct pool *p, unsigned job)
{
	unsigned file;

	do
		file = below(p->dice, FILES);
	while (p->used[file] != job);
	set_use(p, file, 0);
}

/* Returns whether the file is fetched. */
static bool read_file(struct pool *p, unsigned file)
{
	const unsigned before = predecessor(p);
	const unsigned next = next_idle(p, 0), other = next_idle(p, before);
	const bool is_full = p->cached == LIMIT;
	struct successor *s = &p->successor;

	successor_advise(s, before, is_full && !other ? p->refused[before] : 0);
	if (p->used[file]) {
		p->found[p->used[file]]++;
		if (!p->is_plain)
			successor_note_find(s, 1, p->used[file]);
		set_use(p, file, p->job);
		return false;
	}
	successor_note_miss(s, 1, 1, LIMIT);
	if ((is_full && !next) || successor_refuses(s, p->refused[p->job])) {
		p->refused[p->job]++;
		return true;
	}
	if (is_full)
		evict_one_of(p,
			     successor_is_finding(s) && other ? other : next);
	set_use(p, file, p->job);
	return true;
}

/* Returns the fetched files. */
static unsigned run(struct pool *p, struct job j)
{
	unsigned order[FILES], fetched = 0;

	assert_true(++p->job <= JOBS && j.first + j.files <= FILES);
	p->successor = (struct successor){ 0 };
	memset(p->found, 0, sizeof(p->found));
	for (unsigned i = 0; i < j.shared; i++)
		fetched += read_file(p, i);
	while (j.epochs--) {
		for (unsigned i = 0; i < j.files; i++) {
			const unsigned k = below(p->dice, i + 1);

			order[i] = k < i ? order[k] : 0;
			order[k] = j.first + i;
		}
		for (unsigned i = 0; i < j.files; i++)
			fetched += read_file(p, order[i]);
	}
	return fetched;
}

static struct job epoch(unsigned first, unsigned files)
{
	return (struct job){ first, files, 1, 0 };
}

static void a_job_fetches_what_the_pool_lacks(void **state ATTR_UNUSED)
{
	for (unsigned files = LIMIT * 5 / 4; files <= LIMIT * 5 / 2;
	     files += 75) {
		struct pool p = { 0 }, plain = { .is_plain = true };

		run(&p, epoch(0, files));
		run(&plain, epoch(0, files));
		for (int i = 0; i < 4; i++) {
			assert_in_range(run(&p, epoch(0, files)), files - LIMIT,
					files - LIMIT + files / 12);
			assert_true(run(&plain, epoch(0, files)) >
				    files - LIMIT + files / 6);
		}
	}
}

static void newer_idle_files_go_before_those_that_are_found(
	void **state ATTR_UNUSED)
{
	struct pool p = { 0 };

	run(&p, epoch(0, 240));
	run(&p, epoch(1000, 140));
	assert_in_range(run(&p, epoch(0, 240)), 80, 88);
	assert_int_equal(run(&p, epoch(0, 240)), 0);
}

static void a_new_data_set_displaces_an_idle_one(void **state ATTR_UNUSED)
{
	for (unsigned shared = 0; shared <= 60; shared += 30) {
		const struct job new = { 1000, 240, 1, shared };
		struct pool p = { 0 };

		run(&p, (struct job){ 100, 2 * LIMIT, 1, shared });
		run(&p, new);
		assert_in_range(run(&p, new), 0, shared ? LIMIT / 32 : 0);
	}
}

static void a_moving_window_is_cached_at_once(void **state ATTR_UNUSED)
{
	struct pool p = { 0 };

	for (unsigned first = 0; first < 600; first += 100) {
		run(&p, epoch(first, LIMIT));
		assert_int_equal(run(&p, epoch(first, LIMIT)), 0);
	}
}

static void files_that_a_successor_leaves_unread_go(void **state ATTR_UNUSED)
{
	struct pool p = { 0 };

	run(&p, epoch(0, 2 * LIMIT));
	run(&p, epoch(0, LIMIT));
	run(&p, epoch(0, LIMIT));
	assert_int_equal(run(&p, epoch(0, LIMIT)), 0);
}

/* Jobs on up to three data sets, which may move, and be read in part. */
static void generate(unsigned short dice[3], struct job jobs[JOBS])
{
	const unsigned n = 1 + below(dice, 3), shared = 30 * below(dice, 2);
	struct job sets[3];

	for (unsigned i = 0; i < n; i++)
		sets[i] = (struct job){ 100 + i * 6 * LIMIT,
					LIMIT / 4 + below(dice, 2 * LIMIT), 1,
					shared };
	for (unsigned i = 0; i < JOBS; i++) {
		struct job *set = &sets[below(dice, n)];

		if (!below(dice, 4))
			set->first += below(dice, LIMIT / 3);
		jobs[i] = *set;
		if (!below(dice, 4))
			jobs[i].files = 1 + below(dice, set->files);
		if (!below(dice, 3))
			jobs[i].epochs += below(dice, 3);
	}
}

static void generated_jobs_fetch_less_than_with_lru(void **state ATTR_UNUSED)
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

		generate(dice, jobs);
		for (unsigned i = 0; i < JOBS; i++) {
			ours += run(&p, jobs[i]);
			theirs += run(&plain, jobs[i]);
		}
		sum += ours / theirs;
		worse += ours > 1.05 * theirs;
		worst = ours / theirs > worst ? ours / theirs : worst;
	}
	printf("# fetched / LRU: mean %.3f, worst %.3f; %u of %u above 1.05\n",
	       sum / n, worst, worse, n);
	assert_true(sum / n < 0.95 && worst < 1.1);
}

TEST_MAIN(TEST(a_job_fetches_what_the_pool_lacks),
	  TEST(newer_idle_files_go_before_those_that_are_found),
	  TEST(a_new_data_set_displaces_an_idle_one),
	  TEST(a_moving_window_is_cached_at_once),
	  TEST(files_that_a_successor_leaves_unread_go),
	  TEST(generated_jobs_fetch_less_than_with_lru))
