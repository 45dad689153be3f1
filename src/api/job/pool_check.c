/*
 * Finds out before a first read whether another job has cached the object.
 *
 * The version is not known yet, so this is a guess from the name.  After a hit,
 * the leader's HeadObject replaces the gateway's GetObject, and a worker reads
 * that version from the pool.  After a miss, the first read keeps a claim in
 * the pool (store/pool/claims.h), for which the gateways of other jobs wait
 * once.
 *
 * Each of a job's N nodes has about one in N objects of a cached data set.  So
 * a hit suggests that the other nodes have the objects that are read next.
 *
 * Failures: if the disk stalls, reads skip the check until it has answered.
 */
#include <assert.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/job/job.h"
#include "launch/run_hints.h"
#include "runtime/loop/timeout.h"
#include "store/pool/claims.h"
#include "store/pool/pool_objects.h"

#define STALL_MS timeout_scaled(1000)

enum {
	RENEW_FOR_MS = 3000,
	WAIT_MAX_MS = RENEW_FOR_MS + 2 * CLAIM_PERIOD_MS,
	POLL_MIN_MS = 2,
	POLL_PART = 8, /* Polling adds at most this part to a wait. */
	/* For each other node, so many misses after a hit count as hits. */
	CREDIT_PER_NODE = 4,
};

/* All loops share it. */
struct job_pool {
	int fd;
	struct claims claims;
	unsigned other_nodes;
	_Atomic int64_t credit;
	atomic_uint stalled; /* lookups */
};

struct job_pool_check {
	struct job_request *job;
	struct job_pool *pool;
	job_pool_fn done; /* NULL after it was called */
	struct claim claim;
	struct timer timer;
	struct task lookup;
	uint64_t since_ms; /* the start of the wait, and then of the read */
};

struct job_pool *job_pool_open(const char *state_dir)
{
	char *path = mem_printf("%s/../" POOL_NAME, state_dir);
	struct run_hints hints = { 0 };
	struct job_pool *p;
	int fd;

	run_hints_read(state_dir, &hints);
	fd = hints.workers && hints.shares_files ? pool_open(path) : -1;
	free(path);
	if (fd < 0)
		return NULL;
	p = mem_alloc(sizeof(*p));
	p->fd = fd;
	p->other_nodes = hints.workers - 1;
	claims_open(&p->claims, fd);
	return p;
}

static void pool_check_renew(struct timer *t)
{
	struct job_pool_check *c =
		container_of(t, struct job_pool_check, timer);

	if (job_clock_ms(c->job) < c->since_ms + RENEW_FOR_MS &&
	    claim_take(&c->pool->claims, &c->claim, claims_period()))
		loop_timer_start(c->job->s3.base.api->loop, t,
				 CLAIM_PERIOD_MS / 4, pool_check_renew);
}

static void pool_check_end(struct job_pool_check *c, bool is_cached)
{
	const job_pool_fn done = c->done;

	c->done = NULL;
	c->since_ms = job_clock_ms(c->job);
	loop_timer_stop(&c->timer);
	if (!is_cached && c->claim.period)
		pool_check_renew(&c->timer);
	done(c->job, is_cached);
}

static ssize_t pool_check_look_up(struct task *t)
{
	const struct job_pool_check *c =
		container_of(t, struct job_pool_check, lookup);

	return pool_objects_has(c->pool->fd, c->claim.range.key);
}

static void pool_check_on_stall(struct timer *t)
{
	struct job_pool_check *c =
		container_of(t, struct job_pool_check, timer);

	c->pool->stalled++;
	pool_check_end(c, false);
}

static void pool_check_on_looked_up(struct task *t)
{
	struct job_pool_check *c =
		container_of(t, struct job_pool_check, lookup);
	struct job_pool *p = c->pool;

	if (t->status > 0)
		p->credit = (int64_t)p->other_nodes * CREDIT_PER_NODE;
	if (c->done)
		pool_check_end(c, t->status > 0 || p->credit-- > 0);
	else
		p->stalled--;
	api_request_release(&c->job->s3.base);
}

static void pool_check_submit(struct job_pool_check *c)
{
	struct api_request *req = &c->job->s3.base;

	api_request_hold(req);
	loop_timer_start(req->api->loop, &c->timer, STALL_MS,
			 pool_check_on_stall);
	workpool_submit(req->api->pool, req->api->loop, &c->lookup,
			pool_check_look_up, pool_check_on_looked_up);
}

static void pool_check_poll(struct timer *t)
{
	struct job_pool_check *c =
		container_of(t, struct job_pool_check, timer);
	const uint64_t waited_ms = job_clock_ms(c->job) - c->since_ms;

	if (waited_ms < WAIT_MAX_MS &&
	    claims_overlap(&c->pool->claims, &c->claim.range, claims_period()))
		loop_timer_start(c->job->s3.base.api->loop, t,
				 POLL_MIN_MS + waited_ms / POLL_PART,
				 pool_check_poll);
	else
		pool_check_submit(c);
}

void job_pool_check(struct job_request *j, uint64_t from, uint64_t to,
		    job_pool_fn done)
{
	struct api_request *req = &j->s3.base;
	struct job_pool *p = j->shared->pool;
	struct job_pool_check *c;
	const char *name;

	if (!p || p->stalled || !job_has_method(j, "GET")) {
		done(j, false);
		return;
	}
	name = api_request_printf(req, "%s%s", j->bucket->identity.root,
				  j->s3.at.key);
	j->pool_check = c = api_request_own(req, mem_alloc(sizeof(*c)));
	*c = (struct job_pool_check){
		.job = j,
		.pool = p,
		.done = done,
		.claim.range = { .key = pool_key_make(name, NULL, 0, 0),
				 .offset = from,
				 .len = MIN(to - from, OBJECT_CLAIM_BYTES) },
		.since_ms = job_clock_ms(j),
	};
	if (claim_take(&p->claims, &c->claim, claims_period()))
		pool_check_submit(c);
	else
		pool_check_poll(&c->timer);
}

void job_pool_release(struct job_request *j)
{
	struct job_pool_check *c = j->pool_check;

	if (!c)
		return;
	assert(!c->done);
	loop_timer_stop(&c->timer);
	claim_release(&c->pool->claims, &c->claim);
}
