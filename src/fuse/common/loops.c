/* Starts extra read threads as the CPU load grows, and passes READ requests to
 * them. */
#include "fuse/common/loops.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>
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
	DEDICATED_FROM = 4, /* loops in use; then the first reads nothing */
	GROUP_BYTES = 512 << 10, /* of new files that go to the same loop */
	RETURN_MS = 10,          /* the delay of a successful read's `done` */
};

/* Tasks that one loop collects for another, to wake it only once. */
struct outbox {
	struct loop *from, *to;
	struct list tasks;
	struct timer timer; /* on `from`; runs while there are tasks */
};

struct batch {
	struct task task;
	struct list tasks;
};

struct read_loop {
	struct loop *loop, *first;
	struct client *client, *first_client;
	clockid_t cpu; /* of its thread */
	/* Its client knows the workers, so no read waits for a master. */
	atomic_bool ready;
	struct timer ready_timer;
	struct outbox work;    /* belongs to the first loop */
	struct outbox returns; /* belongs to this loop */
};

struct loops {
	struct loops_options o;
	unsigned started, used, next_loop;
	uint64_t group_bytes; /* given to `next_loop` so far */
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

/* ---- passing tasks in batches ---- */

static void outbox_init(struct outbox *o, struct loop *from, struct loop *to)
{
	o->from = from;
	o->to = to;
	list_init(&o->tasks);
	list_init(&o->timer.link);
}

static void run_batch(struct task *t)
{
	struct batch *b = container_of(t, struct batch, task);
	struct list *link;

	while ((link = list_pop_front(&b->tasks))) {
		t = list_entry(link, struct task, link);
		t->run(t);
	}
	free(b);
}

static void outbox_flush(struct timer *t)
{
	struct outbox *o = container_of(t, struct outbox, timer);
	struct batch *b = mem_alloc(sizeof(*b));

	list_take(&b->tasks, &o->tasks);
	loop_post(o->to, &b->task, run_batch);
}

/* The tasks run in the order in which they were added. */
static void outbox_add(struct outbox *o, struct task *t, task_fn run,
		       uint64_t within_ms)
{
	if (list_empty(&o->tasks) ||
	    o->timer.at_ms > loop_now_ms(o->from) + within_ms) {
		loop_timer_stop(&o->timer);
		loop_timer_start(o->from, &o->timer, within_ms, outbox_flush);
	}
	t->run = run;
	list_push_back(&o->tasks, &t->link);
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
	outbox_init(&rl->work, rl->first, rl->loop);
	outbox_init(&rl->returns, rl->loop, rl->first);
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

static struct read_loop *loop_for_new_reader(struct loops *l, uint64_t length)
{
	const unsigned skipped = l->used >= DEDICATED_FROM;
	const unsigned i = skipped + l->next_loop % (l->used - skipped);

	l->group_bytes += length < GROUP_BYTES ? length : GROUP_BYTES;
	if (l->group_bytes >= GROUP_BYTES) {
		l->group_bytes = 0;
		l->next_loop++;
	}
	return &l->at[i];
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
		*p = (struct loop_affinity){ stretch, loop_for_new_reader(
							      l, r->length) };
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

	client_follow_twin(r->on->first_client, &r->read);
	client_grant_late(r->on->first_client, &r->read);
	task_returned(r);
}

static void on_client_read(struct client_read *read, ssize_t n)
{
	struct loops_read *r = container_of(read, struct loops_read, read);
	const bool can_wait = n >= 0 && r->arrived;

	r->n = n;
	if (can_wait)
		r->arrived(r, (size_t)n);
	if (is_first(r->on))
		task_returned(r);
	else
		outbox_add(&r->on->returns, &r->work, on_work_back,
			   can_wait ? RETURN_MS : 0);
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
	outbox_add(&r->on->work, &r->work, on_work, 0);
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
	outbox_add(&r->on->returns, t, on_cancel_back, RETURN_MS);
}

void loops_cancel(struct loops_read *r)
{
	if (is_first(r->on)) {
		client_read_cancel(&r->read);
		return;
	}
	r->outstanding++;
	outbox_add(&r->on->work, &r->cancel, on_cancel, 0);
}

/* For a longer file the `open` call costs little, and its reply names the
 * replicas to read from. */
bool loops_read_can_open(struct client *client, uint64_t id, uint64_t length)
{
	return length && length <= SMALL_FILE_MAX &&
	       client_is_far(client, id) &&
	       !client_may_have_replica(client, id, length);
}
