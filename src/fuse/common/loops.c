/* Passes READ requests to the loops of a pool, each with its own client. */
#include "fuse/common/loops.h"

#include <stdatomic.h>

#include "base/mem.h"
#include "rpc/transport.h"
#include "runtime/loop_pool.h"
#include "runtime/metrics.h"
#include "runtime/outbox.h"

enum {
	READY_CHECK_MS = 20,
	STRETCH_BITS = 28, /* 256 MiB, the usual block */
	PLACE_BITS = 10,
	DEDICATED_FROM = 4, /* loops in use; then the first reads nothing */
	GROUP_BYTES = 512 << 10, /* of new files that go to the same loop */
	RETURN_MS = 10,          /* the delay of a successful read's `done` */
};

struct read_loop {
	struct loop *loop, *first;
	struct client *client, *first_client;
	/* Its client knows the workers, so no read waits for a master. */
	atomic_bool ready;
	struct timer ready_timer;
	struct outbox work;    /* belongs to the first loop */
	struct outbox returns; /* belongs to this loop */
};

struct loops {
	struct loops_options o;
	struct loop_pool *pool; /* of all loops but the first */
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

	rl->loop = loop;
	rl->first = l->at[0].loop;
	rl->first_client = l->o.client;
	transport_real_init(loop);
	rl->client = client_twin(l->o.client, loop, l->o.masters);
	outbox_init(&rl->work, rl->first, loop);
	outbox_init(&rl->returns, loop, rl->first);
	list_init(&rl->ready_timer.link);
	loop_timer_start(loop, &rl->ready_timer, 0, on_ready_check);
	return 0;
}

struct loops *loops_new(struct loop *first, const struct loops_options *o)
{
	const unsigned most = o->most ? o->most : 1;
	struct loops *l = mem_alloc(sizeof(*l) + most * sizeof(l->at[0]));
	const struct loop_pool_options pool = {
		.name = "read",
		.most = most - 1,
		.always = o->always,
		.prepare = read_loop_prepare,
		.arg = l,
	};

	l->o = *o;
	l->o.most = most;
	l->pool = loop_pool_new(first, &pool);
	l->at[0].loop = l->at[0].first = first;
	l->at[0].client = o->client;
	atomic_init(&l->at[0].ready, true);
	return l;
}

/* ---- choosing a loop ---- */

/* Starts loop `i` if necessary.  The first loop stands in until it is ready. */
static struct read_loop *loop_at(struct loops *l, unsigned i)
{
	if (!l->at[i].loop && client_knows_workers(l->o.client))
		(void)loop_pool_at(l->pool, i - 1);
	return atomic_load(&l->at[i].ready) ? &l->at[i] : &l->at[0];
}

static unsigned loop_for_new_reader(struct loops *l, unsigned used,
				    uint64_t length)
{
	const unsigned skipped = used >= DEDICATED_FROM;
	const unsigned i = skipped + l->next_loop % (used - skipped);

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
	const unsigned used = 1 + loop_pool_wanted(l->pool);

	/* A read at offset 0 is treated as a new reader. */
	if (p->stretch != stretch || r->offset == 0 || striped)
		*p = (struct loop_affinity){
			stretch, loop_for_new_reader(l, used, r->length)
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
