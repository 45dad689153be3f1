/*
 * Generates a trace from a seed: one to four jobs of random kinds, sizes,
 * speeds and directory layouts.
 *
 * A job first lists its reads, which are then spread over its time.  A *change*
 * is the start or the end of a job or of its pause.  Hits do not count until
 * the cache's size has been read after the last change.
 */

#include "trace.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/mem.h"

enum { MAX_JOBS = 4, CHANGES_PER_JOB = 4 };

struct job {
	struct trace *trace;
	size_t end; /* the number of events at which it is complete */
	uint32_t file_blocks;
	enum layout layout;
};

static uint32_t below(struct trace *t, uint32_t n)
{
	return (uint32_t)(erand48(t->seed) * n);
}

/* Each order of magnitude is equally likely. */
static double between(struct trace *t, double low, double high)
{
	return low * pow(high / low, erand48(t->seed));
}

static uint32_t *permutation(struct trace *t, uint32_t n, bool shuffled)
{
	uint32_t *order = mem_array(n, sizeof(*order));

	for (uint32_t i = 0; i < n; i++) {
		const uint32_t k = shuffled ? below(t, i + 1) : i;

		order[i] = order[k];
		order[k] = i;
	}
	return order;
}

/* ---- the parts of jobs ---- */

/* A number of files that take between `low` and `high` times the cache. */
static uint32_t job_files(struct job *j, double low, double high)
{
	return (uint32_t)ceil(between(j->trace, low, high) *
			      j->trace->capacity / j->file_blocks);
}

static uint32_t job_files_left(const struct job *j)
{
	return howmany((uint32_t)(j->end - j->trace->n_events), j->file_blocks);
}

static struct data_set *job_add_set(struct job *j, uint32_t files)
{
	struct trace *t = j->trace;
	struct data_set *s = &t->sets[t->n_sets++];

	assert(t->n_sets <= SETS);
	*s = (struct data_set){ .first = t->blocks,
				.blocks = files * j->file_blocks,
				.file_blocks = j->file_blocks,
				.layout = j->layout };
	t->blocks += s->blocks;
	return s;
}

static void job_read_block(struct job *j, uint32_t block, uint32_t sample)
{
	if (j->trace->n_events < j->end)
		j->trace->events[j->trace->n_events++] =
			(struct event){ .block = block, .sample = sample };
}

/* After the last file of the set comes its first one. */
static void job_read_file(struct job *j, const struct data_set *s,
			  uint32_t file)
{
	for (uint32_t i = 0; i < s->file_blocks; i++)
		job_read_block(
			j, s->first + (file * s->file_blocks + i) % s->blocks,
			0);
}

static void job_read_files(struct job *j, const struct data_set *s,
			   uint32_t first, uint32_t n, bool shuffled)
{
	uint32_t *order = permutation(j->trace, n, shuffled);

	for (uint32_t i = 0; i < n; i++)
		job_read_file(j, s, first + order[i]);
	free(order);
}

/* ---- the kinds of jobs ---- */

static void job_epochs(struct job *j)
{
	const uint32_t n = job_files(j, 0.2, 5);
	struct data_set *s = job_add_set(j, n);

	s->shuffled = below(j->trace, 4);
	while (job_files_left(j))
		job_read_files(j, s, 0, n, s->shuffled);
}

/* Epochs over every second to eighth file. */
static void job_subset(struct job *j)
{
	const uint32_t n = job_files(j, 0.2, 2), step = 2 + below(j->trace, 7);
	struct data_set *s = job_add_set(j, n * step);

	s->shuffled = true;
	while (job_files_left(j)) {
		uint32_t *order = permutation(j->trace, n, true);

		for (uint32_t i = 0; i < n; i++)
			job_read_file(j, s, order[i] * step);
		free(order);
	}
}

static void job_single_pass(struct job *j)
{
	const uint32_t n = job_files_left(j);
	struct data_set *s = job_add_set(j, n);

	s->shuffled = below(j->trace, 2);
	job_read_files(j, s, 0, n, s->shuffled);
}

static void job_followers(struct job *j)
{
	const uint32_t lag = job_files(j, 0.01, 1);
	const uint32_t readers = 2 + below(j->trace, 2);
	const struct data_set *s = job_add_set(j, job_files_left(j));

	for (uint32_t i = 0; job_files_left(j); i++)
		for (uint32_t k = 0; k < readers && k * lag <= i; k++)
			job_read_file(j, s, i - k * lag);
}

static void job_sliding_window(struct job *j)
{
	const uint32_t n = job_files(j, 0.1, 2);
	const uint32_t step = 1 + n / (2 + below(j->trace, 9));
	const struct data_set *s =
		job_add_set(j, n + job_files_left(j) / n * step);
	const bool shuffled = below(j->trace, 4);

	for (uint32_t i = 0; job_files_left(j); i += step)
		job_read_files(j, s, i, n, shuffled);
}

/* Shuffles the samples of a few files at a time. */
static void job_block_shuffle(struct job *j)
{
	const uint32_t files = job_files(j, 0.02, 0.5);
	const uint32_t blocks = files * j->file_blocks;
	const struct data_set *s =
		job_add_set(j, job_files(j, 1, 10) / files * files);

	for (uint32_t at = 0; job_files_left(j);
	     at = (at + blocks) % s->blocks) {
		uint32_t *order = permutation(j->trace, blocks * SAMPLES, true);

		for (uint32_t i = 0; i < blocks * SAMPLES; i++)
			job_read_block(j, s->first + at + order[i] / SAMPLES,
				       1 + order[i] % SAMPLES);
		free(order);
	}
}

static void job_validation(struct job *j)
{
	const uint32_t n = job_files(j, 0.05, 0.5), step = job_files(j, 0.1, 2);
	const struct data_set *held_out = job_add_set(j, n);
	const struct data_set *train = job_add_set(j, job_files(j, 2, 40));

	for (uint32_t i = 0; job_files_left(j); i += step) {
		job_read_files(j, train, i, step, false);
		job_read_files(j, held_out, 0, n, false);
	}
}

/* Draws files from three data sets, with replacement. */
static void job_mixture(struct job *j)
{
	struct data_set *sets[3], *s;
	uint32_t limits[3], total = 0, drawn;

	for (unsigned i = 0; i < 3; i++) {
		sets[i] = job_add_set(j, job_files(j, 0.1, 5));
		sets[i]->shuffled = true;
		total += 1 + below(j->trace, 10);
		limits[i] = total;
	}
	while (job_files_left(j)) {
		drawn = below(j->trace, total);
		s = sets[(drawn >= limits[0]) + (drawn >= limits[1])];
		job_read_file(j, s,
			      below(j->trace, s->blocks / s->file_blocks));
	}
}

/* Writes a checkpoint after each epoch. */
static void job_checkpoints(struct job *j)
{
	const uint32_t n = job_files(j, 0.2, 2), size = job_files(j, 0.02, 0.4);
	struct data_set *train = job_add_set(j, n);
	struct data_set *saved = job_add_set(j, job_files_left(j));

	train->shuffled = saved->written = true;
	for (uint32_t i = 0; job_files_left(j); i += size) {
		job_read_files(j, train, 0, n, true);
		job_read_files(j, saved, i, size, false);
	}
}

static const struct {
	const char *name;
	void (*list_reads)(struct job *j);
} kinds[] = {
	{ "epochs", job_epochs },
	{ "subset", job_subset },
	{ "single pass", job_single_pass },
	{ "followers", job_followers },
	{ "sliding window", job_sliding_window },
	{ "block shuffle", job_block_shuffle },
	{ "validation", job_validation },
	{ "mixture", job_mixture },
	{ "checkpoints", job_checkpoints },
};

/* ---- the trace ---- */

/* Gives times to the events from `first` on, and returns their `changes`. */
static void trace_schedule(struct trace *t, size_t first, double span,
			   uint32_t *changes)
{
	const uint32_t n = (uint32_t)(t->n_events - first);
	const double start = span * erand48(t->seed);
	const double length = span * between(t, 0.2, 2);
	const double pause = length * between(t, 0.02, 0.5);
	const uint32_t resumes = below(t, 3) ? 0 : below(t, n);
	struct event *e = t->events + first;

	for (uint32_t i = 0; i < n; i++)
		e[i].ms = (uint32_t)(start + length * i / n +
				     (i >= resumes ? pause : 0));
	changes[0] = e[0].ms;
	changes[1] = e[resumes ? resumes - 1 : 0].ms;
	changes[2] = e[resumes].ms;
	changes[3] = e[n - 1].ms;
}

static void trace_add_job(struct trace *t)
{
	const uint32_t kind = below(t, ARRAY_SIZE(kinds));
	const size_t named = strlen(t->jobs);
	struct job j = { .trace = t, .file_blocks = 1 };

	j.end = t->n_events + (size_t)(between(t, 8, 32) * t->capacity);
	j.layout = t->layout == ONE_DIR ? ONE_DIR
					: (enum layout)below(t, N_LAYOUTS);
	if (below(t, 2))
		j.file_blocks = (uint32_t)between(t, 2, t->capacity / 16.0);
	t->events = mem_resize(t->events, j.end, sizeof(*t->events));
	kinds[kind].list_reads(&j);
	assert(t->n_events == j.end);
	snprintf(t->jobs + named, sizeof(t->jobs) - named, "%s%s",
		 named ? ", " : "", kinds[kind].name);
}

static void trace_skip_learning(struct trace *t, uint32_t change)
{
	uint32_t samples = 0;

	for (size_t i = 0; i < t->n_events && samples < t->capacity * SAMPLES;
	     i++) {
		if (t->events[i].ms < change)
			continue;
		t->events[i].counted = false;
		samples += t->events[i].sample ? 1 : SAMPLES;
	}
}

void trace_generate(struct trace *t, uint32_t seed, uint32_t capacity)
{
	uint64_t bits = (seed + UINT64_C(1)) * UINT64_C(0x9e3779b97f4a7c15);
	uint32_t changes[MAX_JOBS * CHANGES_PER_JOB];
	size_t jobs;
	double span;

	bits ^= bits >> 29;
	*t = (struct trace){ .name = t->jobs,
			     .capacity = capacity,
			     .block_bytes = EVICT_PAGE };
	for (unsigned i = 0; i < ARRAY_SIZE(t->seed); i++)
		t->seed[i] = (unsigned short)(bits >> 16 * i);
	jobs = 1 + below(t, MAX_JOBS);
	span = between(t, 20 * MINUTE, 96 * HOUR);
	t->layout = (enum layout)below(t, N_LAYOUTS);
	for (size_t i = 0; i < jobs; i++) {
		const size_t first = t->n_events;

		trace_add_job(t);
		trace_schedule(t, first, span, changes + i * CHANGES_PER_JOB);
		if (first)
			trace_interleave(t, first);
	}
	for (size_t i = 0; i < t->n_events; i++)
		t->events[i].counted =
			!trace_set_of(t, t->events[i].block)->written;
	for (size_t i = 0; i < jobs * CHANGES_PER_JOB; i++)
		trace_skip_learning(t, changes[i]);
}
