/* Starts extra read threads as the CPU load grows, and passes READ requests to
 * them. */
#include "fuse/read/loops.h"

#include <pthread.h>
#include <stdatomic.h>
#include <time.h>

#include "base/mem.h"
#include "rpc/transport.h"
#include "runtime/loop_uv.h"
#include "runtime/metrics.h"

enum {
	SAMPLE_MS = 100,
	BUSY_PERCENT = 50,
	READY_CHECK_MS = 20,
	STRETCH_BITS = 28, /* 256 MiB, the usual block */
	PLACE_BITS = 10,
};

struct read_loop {
	struct loop *loop, *first;
	struct client *client, *first_client;
	clockid_t cpu; /* of its thread */
	/* Its client knows the workers, so no read waits for a master. */
	atomic_bool ready;
	struct timer ready_timer;
};

struct loops {
	struct loops_options o;
	unsigned started, used, next_loop;
	uint64_t sampled_ms, cpu_ms;
	struct loop_affinity {
		uint64_t stretch;
		struct read_loop *on;
	} affinities[1 << PLACE_BITS];
	struct read_loop at[];
};

struct loops *loops_new(struct loop *first, const struct loops_options *o)
{
	struct loops *l =
		mem_alloc(sizeof(*l) + (o->most + 1) * sizeof(l->at[0]));

	l->o = *o;
	l->started = l->used = 1;
	l->at[0].loop = l->at[0].first = first;
	l->at[0].client = o->client;
	l->at[0].cpu = CLOCK_THREAD_CPUTIME_ID;
	atomic_init(&l->at[0].ready, true);
	return l;
}

/* ---- choosing a loop ---- */

static void on_ready_check(struct timer *t)
{
	struct read_loop *rl = container_of(t, struct read_loop, ready_timer);

	if (client_knows_workers(rl->client))
		atomic_store(&rl->ready, true);
	else
		loop_timer_start(rl->loop, t, READY_CHECK_MS, on_ready_check);
}

static void *read_loop_main(void *arg)
{
	struct read_loop *rl = arg;

	loop_timer_start(rl->loop, &rl->ready_timer, 0, on_ready_check);
	loop_uv_run(rl->loop);
	return NULL;
}

static bool start_read_loop(const struct loops *l, struct read_loop *rl)
{
	pthread_t thread;

	rl->first = l->at[0].loop;
	rl->first_client = l->o.client;
	rl->loop = loop_uv_try_new();
	if (!rl->loop)
		return false;
	transport_real_init(rl->loop);
	rl->client = client_twin(l->o.client, rl->loop, l->o.masters);
	list_init(&rl->ready_timer.link);
	if (pthread_create(&thread, NULL, read_loop_main, rl))
		return false;
	pthread_setname_np(thread, "read");
	pthread_getcpuclockid(thread, &rl->cpu);
	return true;
}

static void adapt_to_load(struct loops *l)
{
	const uint64_t passed_ms = loop_now_ms(l->at[0].loop) - l->sampled_ms;
	uint64_t cpu_ms = 0, wanted;
	struct timespec t;
	unsigned i;

	if (passed_ms < SAMPLE_MS || !client_knows_workers(l->o.client))
		return;
	for (i = 0; i < l->started; i++)
		if (clock_gettime(l->at[i].cpu, &t) == 0)
			cpu_ms += (uint64_t)(t.tv_sec * 1000 +
					     t.tv_nsec / 1000000);
	wanted = 1 + (cpu_ms - l->cpu_ms) * 100 / passed_ms / BUSY_PERCENT;
	if (l->o.always || wanted > l->o.most)
		wanted = l->o.most;
	while (l->started < wanted)
		if (start_read_loop(l, &l->at[l->started]))
			l->started++;
		else
			wanted = l->o.most = l->started;
	l->used = (unsigned)wanted;
	l->cpu_ms = cpu_ms;
	l->sampled_ms += passed_ms;
}

static struct read_loop *choose_loop(struct loops *l,
				     const struct client_read *r)
{
	const uint64_t stretch = (r->id ^ r->offset >> STRETCH_BITS << 48) *
				 UINT64_C(0x9e3779b97f4a7c15);
	struct loop_affinity *p = &l->affinities[stretch >> (64 - PLACE_BITS)];

	if (l->o.most > 1)
		adapt_to_load(l);
	/* A read at offset 0 is treated as a new reader. */
	if (!p->on || p->stretch != stretch || r->offset == 0)
		*p = (struct loop_affinity){ stretch,
					     &l->at[l->next_loop++ % l->used] };
	return atomic_load(&p->on->ready) ? p->on : &l->at[0];
}

/* ---- one read ---- */

static bool is_first(const struct read_loop *rl)
{
	return rl->loop == rl->first;
}

static void task_returned(struct loops_read *r)
{
	if (--r->outstanding == 0)
		r->done(r, r->n);
}

static void on_work_back(struct task *t)
{
	struct loops_read *r = container_of(t, struct loops_read, work);

	client_grant_late(r->on->first_client, &r->read);
	task_returned(r);
}

static void on_client_read(struct client_read *read, ssize_t n)
{
	struct loops_read *r = container_of(read, struct loops_read, read);

	r->n = n;
	if (n >= 0)
		r->arrived(r, (size_t)n);
	if (is_first(r->on))
		task_returned(r);
	else
		loop_post(r->on->first, &r->work, on_work_back);
}

static void on_work(struct task *t)
{
	struct loops_read *r = container_of(t, struct loops_read, work);

	client_read(r->on->client, &r->read, on_client_read);
}

void loops_read(struct loops *l, struct loops_read *r)
{
	r->on = choose_loop(l, &r->read);
	r->outstanding = 1;
	if (is_first(r->on)) {
		on_work(&r->work);
		return;
	}
	metric_add(METRIC_fuse_handed, 1);
	loop_post(r->on->loop, &r->work, on_work);
}

static void on_cancel_back(struct task *t)
{
	task_returned(container_of(t, struct loops_read, cancel));
}

/* The read may have ended by now. */
static void on_cancel(struct task *t)
{
	struct loops_read *r = container_of(t, struct loops_read, cancel);

	client_read_cancel(&r->read);
	loop_post(r->on->first, t, on_cancel_back);
}

void loops_cancel(struct loops_read *r)
{
	if (is_first(r->on)) {
		client_read_cancel(&r->read);
		return;
	}
	r->outstanding++;
	loop_post(r->on->loop, &r->cancel, on_cancel);
}
