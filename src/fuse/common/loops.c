/* Passes READ requests to the loops of a pool, each with its own client. */
#include "fuse/common/loops.h"

#include <stdatomic.h>

#include "base/mem.h"
#include "fuse/session/receivers.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_pool.h"
#include "runtime/loop/outbox.h"
#include "runtime/report/metrics.h"

enum {
	READY_CHECK_MS = 20,
	STRETCH_BITS = 28, /* 256 MiB, the usual block */
	PLACE_BITS = 10,
	DEDICATED_FROM = 4, /* loops in use; then the first reads nothing */
	GROUP_BYTES = 512 << 10, /* of new files that go to the same loop */
	RETURN_MS = 10,          /* the delay of a successful read's `done` */
};

struct read_loop {
	struct loops *all;
	struct loop *loop, *first;
	struct client *client, *first_client;
	/* Its client knows the workers, so no read waits for a master. */
	atomic_bool ready;
	struct timer ready_timer;
	/* Tasks for this loop.  While there are any, `wake` is on its way. */
	struct mutex inbox_lock;
	struct list inbox;
	struct task wake;
	struct timer wake_timer; /* on the first loop */
	struct outbox returns;   /* belongs to this loop */
};

struct loops {
	struct loops_options o;
	struct loop_pool *pool; /* of all loops but the first */
	unsigned used;          /* including the first */
	unsigned next_loop;
	uint64_t group_bytes; /* given to `next_loop` so far */
	struct loop_affinity {
		uint64_t stretch;
		unsigned on;
	} affinities[1 << PLACE_BITS];
	struct read_loop at[];
};

static void on_ready_check(struct timer *t)
{
	struct read_loop *rl = container_of(t, struct read_loop, ready_timer);

	if (client_knows_workers(rl->client))
		atomic_store(&rl->ready, true);
	else
		loop_timer_start(rl->loop, t, READY_CHECK_MS, on_ready_check);
}

static int read_loop_prepare(void *arg, struct loop *loop, unsigned index)
{
	struct loops *l = arg;
	struct read_loop *rl = &l->at[1 + index];

	rl->all = l;
	rl->loop = loop;
	rl->first = l->at[0].loop;
	rl->first_client = l->o.client;
	transport_real_init(loop);
	rl->client = client_twin(l->o.client, loop, l->o.masters);
	mutex_init(&rl->inbox_lock);
	list_init(&rl->inbox);
	list_init(&rl->wake_timer.link);
	outbox_init(&rl->returns, loop, rl->first);
	list_init(&rl->ready_timer.link);
	loop_timer_start(loop, &rl->ready_timer, 0, on_ready_check);
	return 0;
}

struct loops *loops_new(struct loop *first, const struct loops_options *o)
{
	const unsigned most = o->most ? o->most : 1;
	struct loops *l = mem_alloc(sizeof(*l) + (most + 1) * sizeof(l->at[0]));
	const struct loop_pool_options pool = {
		.name = "read",
		.most = most, /* one may stand in for the first */
		.always = o->always,
		.prepare = read_loop_prepare,
		.arg = l,
	};

	l->o = *o;
	l->o.most = most;
	l->pool = loop_pool_new(first, &pool);
	if (o->send_writes)
		transport_real_spread(first, l->pool);
	l->used = o->always ? most : 1;
	l->at[0].loop = l->at[0].first = first;
	l->at[0].client = o->client;
	atomic_init(&l->at[0].ready, true);
	return l;
}

/* ---- passing tasks ---- */

static void inbox_run(struct task *t)
{
	struct read_loop *rl = container_of(t, struct read_loop, wake);
	struct list tasks, *link;

	mutex_lock(&rl->inbox_lock);
	list_take(&tasks, &rl->inbox);
	mutex_unlock(&rl->inbox_lock);
	while ((link = list_pop_front(&tasks))) {
		t = list_entry(link, struct task, link);
		t->run(t);
	}
}

static void inbox_wake(struct task *t)
{
	loop_post(container_of(t, struct read_loop, wake)->loop, t, inbox_run);
}

static void inbox_on_timer(struct timer *t)
{
	inbox_wake(&container_of(t, struct read_loop, wake_timer)->wake);
}

/* Tasks keep their order, whichever thread wakes the loop. */
static void inbox_add(struct read_loop *rl, struct task *t, task_fn run)
{
	bool was_empty;

	t->run = run;
	mutex_lock(&rl->inbox_lock);
	was_empty = list_empty(&rl->inbox);
	list_push_back(&rl->inbox, &t->link);
	mutex_unlock(&rl->inbox_lock);
	if (was_empty && !receiver_defer_task(&rl->wake, inbox_wake))
		loop_timer_start(rl->first, &rl->wake_timer, 0, inbox_on_timer);
}

/* ---- choosing a loop ---- */

/* The pool measures the thread that asks it. */
static void loops_adapt(struct loops *l)
{
	if (!receiver_is_this_thread())
		l->used = 1 + loop_pool_wanted(l->pool);
	if (l->used > l->o.most)
		l->used = l->o.most;
}

/* Starts loop `i` if necessary.  The first loop stands in until it is ready. */
static struct read_loop *loop_at(struct loops *l, unsigned i)
{
	if (!l->at[i].loop && client_knows_workers(l->o.client))
		(void)loop_pool_at(l->pool, i - 1);
	return atomic_load(&l->at[i].ready) ? &l->at[i] : &l->at[0];
}

static unsigned loop_for_new_reader(struct loops *l, bool not_first,
				    uint64_t length)
{
	const unsigned dedicated = l->used >= DEDICATED_FROM;
	const unsigned i =
		(dedicated || not_first) + l->next_loop % (l->used - dedicated);

	l->group_bytes += length < GROUP_BYTES ? length : GROUP_BYTES;
	if (l->group_bytes >= GROUP_BYTES) {
		l->group_bytes = 0;
		l->next_loop++;
	}
	return i;
}

static struct read_loop *choose_loop(struct loops *l,
				     const struct client_read *r, bool striped)
{
	const uint64_t stretch = (r->id ^ r->offset >> STRETCH_BITS << 48) *
				 UINT64_C(0x9e3779b97f4a7c15);
	struct loop_affinity *p = &l->affinities[stretch >> (64 - PLACE_BITS)];
	const bool not_first = receiver_is_this_thread();

	loops_adapt(l);
	/* A read at offset 0 is treated as a new reader. */
	if (p->stretch != stretch || r->offset == 0 || striped ||
	    (not_first && !p->on))
		*p = (struct loop_affinity){
			stretch, loop_for_new_reader(l, not_first, r->length)
		};
	return loop_at(l, p->on);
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

	loops_adapt(r->on->all);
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
	r->on = choose_loop(l, &r->read, r->striped);
	r->outstanding = 1;
	if (is_first(r->on)) {
		on_work(&r->work);
		return;
	}
	metric_add(METRIC_fuse_handed, 1);
	inbox_add(r->on, &r->work, on_work);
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
	inbox_add(r->on, &r->cancel, on_cancel);
}

bool loops_offload(struct loops *l, struct task *t, task_fn run, size_t bytes)
{
	struct read_loop *rl = loop_at(l, loop_for_new_reader(l, true, bytes));

	if (!is_first(rl))
		inbox_add(rl, t, run);
	return !is_first(rl);
}
