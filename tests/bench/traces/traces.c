/* The traces of the simulator.  Unless a trace says otherwise, hits count in
 * the third epoch after a change. */

#include "trace.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"

enum { EPOCH = 5 * MINUTE, DAY = 24 * HOUR, SHARDS_PER_SET = 50 };

struct recipe {
	const char *name;
	void (*make)(struct trace *t, const struct recipe *r);
	unsigned cache_percent;
	enum format first, second;
	uint32_t ms; /* of an epoch of the first job, or of a pause */
};

static const struct data_set *add_set(struct trace *t, enum format format,
				      unsigned percent)
{
	struct data_set *s = &t->sets[t->n_sets++];

	assert(t->n_sets <= SETS);
	s->first = t->blocks;
	s->layout = t->layout;
	s->blocks = t->size / 100 * percent;
	s->file_blocks = format == SHARDS ? t->size / SHARDS_PER_SET : 1;
	if (format == HUGE_FILE)
		s->file_blocks = s->blocks;
	assert(s->blocks % s->file_blocks == 0);
	t->blocks += s->blocks;
	return s;
}

/* Adds one pass in order, which takes `ms`. */
static struct event *add_scan(struct trace *t, const struct data_set *s,
			      uint32_t ms, bool counted)
{
	struct event *e;
	uint32_t i;

	t->events = mem_resize(t->events, t->n_events + s->blocks, sizeof(*e));
	e = t->events + t->n_events;
	for (i = 0; i < s->blocks; i++)
		e[i] = (struct event){
			.ms = t->now + (uint32_t)((uint64_t)ms * i / s->blocks),
			.block = s->first + i,
			.counted = counted,
		};
	t->n_events += s->blocks;
	t->now += ms;
	return e;
}

/* Shuffles the files, or the blocks of a single file. */
static void add_epoch(struct trace *t, const struct data_set *s, uint32_t ms,
		      bool counted)
{
	const size_t run = s->file_blocks < s->blocks ? s->file_blocks : 1;
	struct event *e = add_scan(t, s, ms, counted);
	size_t i, j, k;
	uint32_t swap;

	for (i = s->blocks / run - 1; i > 0; i--) {
		j = (size_t)nrand48(t->seed) % (i + 1);
		for (k = 0; k < run; k++) {
			swap = e[i * run + k].block;
			e[i * run + k].block = e[j * run + k].block;
			e[j * run + k].block = swap;
		}
	}
}

static void add_epochs(struct trace *t, const struct data_set *s, uint32_t ms,
		       unsigned uncounted, unsigned counted)
{
	unsigned i;

	for (i = 0; i < uncounted + counted; i++)
		add_epoch(t, s, ms, i >= uncounted);
}

void trace_interleave(struct trace *t, size_t n)
{
	struct event *first = mem_copy(t->events, n * sizeof(*first));
	struct event *to = t->events;
	size_t i = 0, j = n;

	while (i < n) {
		if (j < t->n_events && t->events[j].ms < first[i].ms)
			*to++ = t->events[j++];
		else
			*to++ = first[i++];
	}
	free(first);
}

/* Hits count from the second epoch. */
static void shuffled(struct trace *t, const struct recipe *r)
{
	add_epochs(t, add_set(t, r->first, 100), r->ms, 1, 3);
	t->near_optimum = true;
	t->at_least = MIN(r->cache_percent, 100) - 5;
}

/* One block of the data set, an index, is read all the time. */
static void with_index(struct trace *t, const struct recipe *r)
{
	const size_t reads = 400;
	size_t i, n;

	shuffled(t, r);
	n = t->n_events;
	t->n_events += reads;
	t->events = mem_resize(t->events, t->n_events, sizeof(*t->events));
	for (i = 0; i < reads; i++)
		t->events[n + i] = (struct event){ .ms = t->now / reads * i };
	trace_interleave(t, n);
}

static void ordered(struct trace *t, const struct recipe *r)
{
	const struct data_set *s = add_set(t, r->first, 100);
	unsigned i;

	for (i = 0; i < 4; i++)
		add_scan(t, s, r->ms, i > 0);
	t->near_optimum = true;
}

/* Hits count in the second epoch if the first set is idle. */
static void succession(struct trace *t, const struct recipe *r)
{
	const bool idle = r->ms > HOUR && t->layout != ONE_DIR;

	add_epochs(t, add_set(t, r->first, 100), EPOCH, 2, 0);
	t->now += r->ms;
	add_epochs(t, add_set(t, r->second, 50), EPOCH, idle ? 1 : 2, 1);
	t->near_optimum = true;
}

static void after_scan(struct trace *t, const struct recipe *r)
{
	add_scan(t, add_set(t, r->first, 100), EPOCH, false);
	add_epochs(t, add_set(t, r->second, 50), EPOCH, 2, 1);
	t->near_optimum = true;
}

/* Within one directory, this takes an epoch longer. */
static void comeback(struct trace *t, const struct recipe *r)
{
	const struct data_set *s = add_set(t, r->first, 50);

	add_epochs(t, s, EPOCH, 2, 0);
	add_epochs(t, add_set(t, r->second, 50), EPOCH, 2, 0);
	add_epochs(t, s, EPOCH, t->layout == ONE_DIR ? 3 : 2, 1);
	t->near_optimum = true;
}

/* A fast job joins a slow one that has filled the cache. */
static void two_speeds(struct trace *t, const struct recipe *r)
{
	const uint32_t epochs = 4, from = 2 * r->ms + 2 * EPOCH;
	size_t i, n;

	add_epochs(t, add_set(t, r->first, 100), r->ms,
		   3 + epochs * EPOCH / r->ms, 0);
	for (n = 0; n < t->n_events && t->events[n].ms < from + 2 * EPOCH;)
		n++;
	t->n_events = n;
	t->now = 2 * r->ms;
	add_epochs(t, add_set(t, r->second, 40), EPOCH, epochs, 0);
	trace_interleave(t, n);
	for (i = 0; i < t->n_events; i++)
		t->events[i].counted = t->events[i].ms >= from;
}

/* Jobs that read their data once follow each other, and leave idle data.  Hits
 * count in the second epoch of the last job. */
static void many_jobs(struct trace *t, const struct recipe *r)
{
	unsigned i;

	for (i = 0; i < 12; i++)
		add_epoch(t, add_set(t, r->first, 6), r->ms, false);
	add_epochs(t, add_set(t, r->second, 30), EPOCH,
		   t->layout == ONE_DIR ? 2 : 1, 1);
	t->near_optimum = true;
}

/* Each epoch is followed by a pass over a small validation set. */
static void validation(struct trace *t, const struct recipe *r)
{
	const struct data_set *train = add_set(t, r->first, 90);
	const struct data_set *held_out = add_set(t, r->second, 10);
	unsigned i;

	for (i = 0; i < 4; i++) {
		add_epoch(t, train, r->ms, i > 1);
		add_scan(t, held_out, r->ms / 50, i > 1);
	}
	t->near_optimum = true;
}

/* One job takes ten data sets in turn, in another order in each epoch. */
static void mixture(struct trace *t, const struct recipe *r)
{
	static const unsigned steps[] = { 1, 7, 3, 9 };
	unsigned i;

	for (i = 0; i < 10; i++)
		add_set(t, r->first, 10);
	for (i = 0; i < 40; i++)
		add_epoch(t, &t->sets[(i + 1) * steps[i / 10] % 10], r->ms / 10,
			  i >= 20);
	t->near_optimum = true;
}

/* Two jobs shuffle the same data set. */
static void shared_set(struct trace *t, const struct recipe *r)
{
	size_t n;

	add_epochs(t, add_set(t, r->first, 100), r->ms, 2, 1);
	n = t->n_events;
	t->now = 0;
	add_epochs(t, t->sets, r->ms, 2, 1);
	trace_interleave(t, n);
}

/* Only the job's hits count, in the epoch after its pause of 20 minutes. */
static void pause_beside_scan(struct trace *t, const struct recipe *r)
{
	const struct data_set *s = add_set(t, r->first, 50);
	size_t n;

	add_epochs(t, s, r->ms, 2, 0);
	t->now += 20 * MINUTE;
	add_epochs(t, s, r->ms, 0, 1);
	n = t->n_events;
	t->now = r->ms;
	add_scan(t, add_set(t, r->second, 200), 2 * r->ms + 20 * MINUTE, false);
	trace_interleave(t, n);
	t->at_least = 95;
}

/* Exponent 1, in a cache that a scan has filled. */
static void zipf(struct trace *t, const struct recipe *r)
{
	const uint64_t prime = 2654435761; /* scatters the popular files */
	const struct data_set *s = add_set(t, r->first, 100);
	struct event *e;
	uint64_t rank;
	uint32_t round, i;

	add_scan(t, s, r->ms, false);
	for (round = 0; round < 3; round++) {
		e = add_scan(t, s, r->ms, round == 2);
		for (i = 0; i < s->blocks; i++) {
			rank = (uint64_t)pow(s->blocks, erand48(t->seed));
			e[i].block = (uint32_t)(rank * prime % s->blocks);
		}
	}
}

static void checkpoints(struct trace *t, const struct recipe *r)
{
	size_t n;

	add_epochs(t, add_set(t, r->first, 50), r->ms, 1, 2);
	n = t->n_events;
	t->now = 0;
	add_scan(t, add_set(t, SHARDS, 200), 3 * r->ms, false);
	t->sets[1].written = true;
	trace_interleave(t, n);
	t->at_least = 99;
}

static const struct recipe recipes[] = {
	{ "epochs that fit", shuffled, 110, SMALL, 0, EPOCH },
	{ "epochs, cache of 60 %", shuffled, 60, SMALL, 0, EPOCH },
	{ "epochs, cache of 10 %", shuffled, 10, SMALL, 0, EPOCH },
	{ "epochs of a day", shuffled, 60, SMALL, 0, DAY },
	{ "epochs of shards", shuffled, 60, SHARDS, 0, EPOCH },
	{ "epochs of shards, a day", shuffled, 60, SHARDS, 0, DAY },
	{ "epochs of a huge file", shuffled, 60, HUGE_FILE, 0, EPOCH },
	{ "epochs and an index", with_index, 60, SMALL, 0, HOUR },
	{ "shards and an index", with_index, 60, SHARDS, 0, HOUR },
	{ "epochs in order", ordered, 60, SMALL, 0, 4 * HOUR },
	{ "epochs in order, a day", ordered, 60, SMALL, 0, DAY },
	{ "shards in order, a day", ordered, 60, SHARDS, 0, DAY },
	{ "jobs come and go", many_jobs, 60, SMALL, SHARDS, HOUR / 2 },
	{ "small, then small", succession, 60, SMALL, SMALL, 0 },
	{ "small, then shards", succession, 60, SMALL, SHARDS, 0 },
	{ "small, then huge", succession, 60, SMALL, HUGE_FILE, 0 },
	{ "shards, then small", succession, 60, SHARDS, SMALL, 0 },
	{ "shards, then shards", succession, 60, SHARDS, SHARDS, 0 },
	{ "shards, then huge", succession, 60, SHARDS, HUGE_FILE, 0 },
	{ "huge, then small", succession, 60, HUGE_FILE, SMALL, 0 },
	{ "huge, then shards", succession, 60, HUGE_FILE, SHARDS, 0 },
	{ "huge, then huge", succession, 60, HUGE_FILE, HUGE_FILE, 0 },
	{ "shards, then too many", succession, 30, SHARDS, SMALL, 0 },
	{ "idle, then shards", succession, 60, SMALL, SHARDS, HOUR + EPOCH },
	{ "a scan, then small", after_scan, 60, SMALL, SMALL, 0 },
	{ "a data set comes back", comeback, 60, SMALL, SHARDS, 0 },
	{ "two jobs, speeds 1:2", two_speeds, 60, SMALL, SMALL, 2 * EPOCH },
	{ "two jobs, speeds 1:20", two_speeds, 60, SMALL, SHARDS, 20 * EPOCH },
	{ "two jobs, one data set", shared_set, 60, SMALL, 0, HOUR },
	{ "validation", validation, 60, SMALL, SMALL, EPOCH },
	{ "validation, a day", validation, 60, SHARDS, SMALL, DAY },
	{ "a mixture", mixture, 60, SMALL, 0, EPOCH },
	{ "a mixture, 6 hours", mixture, 60, SMALL, 0, 6 * HOUR },
	{ "a pause beside a scan", pause_beside_scan, 60, SMALL, SMALL, EPOCH },
	{ "a slow job beside a scan", pause_beside_scan, 60, SMALL, SHARDS,
	  DAY },
	{ "Zipf, cache of 5 %", zipf, 5, SMALL, 0, EPOCH },
	{ "Zipf, cache of 40 %", zipf, 40, SMALL, 0, HOUR },
	{ "checkpoints", checkpoints, 60, SMALL, 0, HOUR },
};

bool trace_make(struct trace *t, unsigned i)
{
	if (i >= ARRAY_SIZE(recipes))
		return false;
	t->block_bytes = BLOCK;
	t->name = recipes[i].name;
	t->capacity = t->size / 100 * recipes[i].cache_percent;
	recipes[i].make(t, &recipes[i]);
	return true;
}
