#include "worker/state.h"

enum {
	SAMPLE_MS = 100,
	BUSY_PERCENT = 80,
	/* So many files are under way at least, and end within a sample. */
	LEAST_FILES = 16,
	/* A sleep is this part of the time that a file takes. */
	PART = 8,
	LONGEST_US = 20000,
};

void coalesce_open(struct worker *w)
{
	list_init(&w->coalesce.sample.link);
}

void coalesce_stop(struct worker *w)
{
	loop_timer_stop(&w->coalesce.sample);
	loop_coalesce(w->loop, 0);
}

static void on_sample(struct timer *t);

static void start_sample(struct worker *w)
{
	struct coalesce *c = &w->coalesce;

	c->loaded = 0;
	if (w->o.cpu_times && w->o.cpu_times(&c->cpu))
		loop_timer_start(w->loop, &c->sample, SAMPLE_MS, on_sample);
}

static void on_sample(struct timer *t)
{
	struct worker *w = container_of(t, struct worker, coalesce.sample);
	const struct cpu_times before = w->coalesce.cpu,
			       *now = &w->coalesce.cpu;
	const unsigned loaded = w->coalesce.loaded;
	uint64_t busy, all, us = 0;

	start_sample(w);
	busy = now->busy - before.busy;
	all = busy + now->idle - before.idle;
	/* Little's law gives the time that a file takes. */
	if (busy * 100 > all * BUSY_PERCENT && loaded >= LEAST_FILES &&
	    w->load.calls >= LEAST_FILES)
		us = UINT64_C(1000) * SAMPLE_MS * w->load.calls / loaded / PART;
	loop_coalesce(w->loop, us < LONGEST_US ? (unsigned)us : LONGEST_US);
}

void coalesce_loaded(struct worker *w)
{
	w->coalesce.loaded++;
	if (!w->load.calls)
		coalesce_stop(w);
	else if (list_empty(&w->coalesce.sample.link) &&
		 !throttle_has_readers(w))
		start_sample(w);
}
