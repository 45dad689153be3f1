/* Starts event loops as the CPU load grows, and balances jobs among them. */
#include "runtime/loop/loop_pool.h"

#include <assert.h>
#include <errno.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "base/mem.h"
#include "runtime/loop/loop_uv.h"
#include "runtime/system/clock.h"

enum {
	SAMPLE_MS = 100,
	/* In percent of a core: the load at which the owner begins to hand
	 * over its jobs, the load at which it takes them back, and the load
	 * that each further loop is started for. */
	SPREAD_PERCENT = 70,
	RETURN_PERCENT = 35,
	LOOP_PERCENT = 50,
	/* A thread that has to wait for a core does not reach this load. */
	FULL_PERCENT = 85,
	/* The load at which the owner hands over long jobs. */
	LONG_JOB_PERCENT = 25,
	/* A loop is overloaded if it is this far above the mean load, and above
	   LOOP_PERCENT. */
	UNEVEN_PERCENT = 20,
};

struct pool_loop {
	struct loop *loop;
	pthread_t thread;
	struct mutex preparing; /* holds the thread back */
	int error;              /* of prepare() */
	clockid_t cpu;
	uint64_t cpu_us; /* at the last sample, like the next three */
	unsigned percent;
	bool overloaded;
	unsigned surplus; /* jobs that it has yet to shed */
	unsigned jobs;
	struct task stop;
};

struct loop_pool {
	struct loop *owner;
	struct loop_pool_options o;
	unsigned started, used;
	unsigned percent; /* of the owner and all loops */
	/* The last sample: its time, and the CPU time used until then. */
	uint64_t sampled_ms, owner_us;
	struct pool_loop at[];
};

static uint64_t cpu_us(clockid_t clock)
{
	return clock_read_ns(clock) / 1000;
}

struct loop_pool *loop_pool_new(struct loop *owner,
				const struct loop_pool_options *o)
{
	struct loop_pool *p =
		mem_alloc(sizeof(*p) + o->most * sizeof(p->at[0]));

	p->owner = owner;
	p->o = *o;
	p->used = o->always ? o->most : 0;
	p->sampled_ms = loop_now_ms(owner);
	p->owner_us = cpu_us(CLOCK_THREAD_CPUTIME_ID);
	return p;
}

static void *pool_loop_main(void *arg)
{
	struct pool_loop *l = arg;

	mutex_lock(&l->preparing);
	mutex_unlock(&l->preparing);
	if (!l->error)
		loop_uv_run(l->loop);
	return NULL;
}

/* The thread comes first, because prepare() cannot be undone. */
static int pool_start_thread(struct loop_pool *p, struct pool_loop *l)
{
	int rv;

	mutex_lock(&l->preparing);
	rv = -pthread_create(&l->thread, NULL, pool_loop_main, l);
	if (!rv && p->o.prepare)
		l->error = p->o.prepare(p->o.arg, l->loop, p->started);
	mutex_unlock(&l->preparing);
	if (l->error)
		lock_must(pthread_join(l->thread, NULL));
	return rv ? rv : l->error;
}

/* Returns false and sets errno on failure. */
static bool pool_start_loop(struct loop_pool *p)
{
	struct pool_loop *l = &p->at[p->started];
	char name[16];
	int rv;

	*l = (struct pool_loop){ .loop = loop_uv_try_new(),
				 .preparing = { PTHREAD_MUTEX_INITIALIZER } };
	if (!l->loop)
		return false;
	rv = pool_start_thread(p, l);
	if (rv) {
		loop_uv_free(l->loop);
		errno = -rv;
		return false;
	}
	snprintf(name, sizeof(name), "%.8s/%u", p->o.name, p->started % 10000);
	pthread_setname_np(l->thread, name);
	pthread_getcpuclockid(l->thread, &l->cpu);
	p->started++;
	return true;
}

/* Returns the total load of the loops. */
static unsigned pool_sample_loops(struct loop_pool *p, uint64_t passed_ms)
{
	unsigned total = 0;

	for (struct pool_loop *l = p->at; l < p->at + p->started; l++) {
		const uint64_t us = cpu_us(l->cpu);

		l->percent = (unsigned)((us - l->cpu_us) / passed_ms / 10);
		l->cpu_us = us;
		total += l->percent;
	}
	return total;
}

/* Jobs differ in cost, so equal numbers of them do not mean equal loads. */
static void pool_find_overloaded(struct loop_pool *p, unsigned mean)
{
	for (struct pool_loop *l = p->at; l < p->at + p->started; l++) {
		l->overloaded = l->jobs && l->percent > LOOP_PERCENT &&
				l->percent > mean + UNEVEN_PERCENT;
		l->surplus = l->overloaded
				     ? l->jobs - 1 - l->jobs * mean / l->percent
				     : 0;
		if (l->overloaded && l->jobs > 1 && !l->surplus)
			l->surplus = 1;
	}
}

static void pool_adapt_to_load(struct loop_pool *p)
{
	const uint64_t passed_ms = loop_now_ms(p->owner) - p->sampled_ms;
	unsigned loops_percent, wanted;
	uint64_t owner_us;

	if (passed_ms < SAMPLE_MS)
		return;
	owner_us = cpu_us(CLOCK_THREAD_CPUTIME_ID);
	loops_percent = pool_sample_loops(p, passed_ms);
	p->percent = loops_percent +
		     (unsigned)((owner_us - p->owner_us) / passed_ms / 10);
	wanted = 1 + loops_percent / LOOP_PERCENT;
	if (p->percent < (p->used ? RETURN_PERCENT : SPREAD_PERCENT) ||
	    (p->o.last_resort && p->percent < FULL_PERCENT))
		wanted = 0;
	p->used = wanted < p->o.most && !p->o.always ? wanted : p->o.most;
	pool_find_overloaded(p, loops_percent / (p->used ? p->used : 1));
	p->sampled_ms += passed_ms;
	p->owner_us = owner_us;
}

unsigned loop_pool_wanted(struct loop_pool *p)
{
	pool_adapt_to_load(p);
	return p->used;
}

struct loop *loop_pool_at(struct loop_pool *p, unsigned index)
{
	assert(index < p->o.most);
	while (p->started <= index)
		if (!pool_start_loop(p))
			return NULL;
	return p->at[index].loop;
}

static bool has_more_room(const struct pool_loop *a, const struct pool_loop *b)
{
	if (a->jobs && b->jobs && a->overloaded != b->overloaded)
		return b->overloaded;
	return a->jobs < b->jobs;
}

struct loop *loop_pool_begin_job(struct loop_pool *p, bool is_long)
{
	struct pool_loop *best = NULL;
	unsigned used = loop_pool_wanted(p);

	if (!used && is_long && p->percent >= LONG_JOB_PERCENT)
		used = 1;
	for (unsigned i = 0; i < used && i < p->started; i++)
		if (!best || has_more_room(&p->at[i], best))
			best = &p->at[i];
	if ((!best || best->jobs) && p->started < used && pool_start_loop(p))
		best = &p->at[p->started - 1];
	if (!best)
		return NULL;
	best->jobs++;
	return best->loop;
}

void loop_pool_end_job(struct loop_pool *p, const struct loop *loop)
{
	for (unsigned i = 0; i < p->started; i++)
		if (p->at[i].loop == loop)
			p->at[i].jobs--;
}

bool loop_pool_sheds_job(struct loop_pool *p, const struct loop *loop)
{
	const unsigned used = loop_pool_wanted(p);
	struct pool_loop *l = p->at;

	while (l->loop != loop)
		l++;
	if (!l->surplus)
		return l >= p->at + used;
	l->surplus--;
	return true;
}

static void on_stop(struct task *t)
{
	loop_uv_stop(container_of(t, struct pool_loop, stop)->loop);
}

void loop_pool_stop(struct loop_pool *p)
{
	for (unsigned i = 0; i < p->started; i++)
		loop_post(p->at[i].loop, &p->at[i].stop, on_stop);
	for (unsigned i = 0; i < p->started; i++)
		lock_must(pthread_join(p->at[i].thread, NULL));
}

void loop_pool_free(struct loop_pool *p)
{
	for (unsigned i = 0; i < p->started; i++)
		loop_uv_free(p->at[i].loop);
	free(p);
}
