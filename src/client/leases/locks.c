/*
 * Keeps this client's table of file locks, and synchronizes it with the master.
 *
 * An operation is first checked against the local table.  The client then sends
 * the master the complete set of locks that the file would have afterwards.  An
 * operation that acquires a lock enters the table after the master has agreed.
 * An operation that only releases or downgrades enters the table before the
 * call.  The master therefore always knows at least the locks in the table.
 * Each file has at most one such call in flight.  A blocking request waits at
 * the master until the conflicting lock is released, and then retries.
 *
 * The master may know more locks than the table has (after a failed call or a
 * restart of this process), or none at all (a new leader).  In those cases the
 * next session renewal sends the whole table.  Locks granted to requests sent
 * before that renewal are void, and are requested again.
 */
#include "client/leases/locks.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/operations.h"

#define LOG_MODULE "client"
#include "runtime/report/log.h"

enum {
	IDLE_MS = 3000, /* the session ends after this long without locks */
	RETRY_MS = 200, /* after a failed renewal */
};

struct lock_snapshot {
	uint64_t session; /* of the locks that are not lost, or 0 */
	uint64_t n, n_lost;
	struct held_lock at[LOCKS_MAX + 2];
};

/* The part that survives a restart of the process.  A change is made in the
 * spare table, and a single store then makes that table the current one. */
struct locks_memory {
	uint64_t sequence; /* of the last request */
	uint64_t current;
	struct lock_snapshot tables[2];
};

static_assert(sizeof(struct locks_memory) <= LOCKS_MEMORY,
	      "LOCKS_MEMORY is too small");

struct locks {
	struct client *client;
	struct loop *loop;
	struct locks_memory *memory; /* NULL after locks_close() */
	struct list ops;
	struct map setting;     /* ino -> the operation in LOCK_OP_SETTING */
	struct timer run_timer; /* runs the queued operations */
	uint64_t used_ms;

	struct cluster_call renewal;
	bool renewing;
	uint64_t renewed;         /* the session that `renewal` is renewing */
	bool resend;              /* the next renewal sends the whole table */
	uint64_t resent_sequence; /* of the last renewal that sent it */
	struct timer retry_timer;
};

/* ---- the table ---- */

static struct lock_snapshot *current(const struct locks *l)
{
	return &l->memory->tables[l->memory->current];
}

static struct lock_snapshot *spare(const struct locks *l)
{
	return &l->memory->tables[!l->memory->current];
}

static void publish_spare(struct locks *l)
{
	struct lock_snapshot *t = spare(l);
	size_t i;

	for (i = 0, t->n_lost = 0; i < t->n; i++)
		t->n_lost += t->at[i].lost;
	atomic_signal_fence(memory_order_seq_cst);
	l->memory->current = !l->memory->current;
	atomic_signal_fence(memory_order_seq_cst);
}

static bool unlocks(const struct lock_op *op)
{
	return op->verb == LOCKS_RELEASE || op->lock.range.type == LOCK_NONE;
}

static bool is_released(const struct held_lock *held, const struct lock_op *op)
{
	return held->range.ino == op->lock.range.ino &&
	       held->handle == op->lock.handle;
}

/* Fills the spare table with the result of applying `op` to the current one. */
static const struct lock_snapshot *table_after(struct locks *l,
					       const struct lock_op *op)
{
	const struct lock_snapshot *t = current(l);
	struct lock_snapshot *next = spare(l);
	size_t i;

	next->session = t->session;
	if (op->verb != LOCKS_RELEASE) {
		next->n = lock_table_set(t->at, t->n, &op->lock, next->at);
		return next;
	}
	for (i = 0, next->n = 0; i < t->n; i++)
		if (!is_released(&t->at[i], op))
			next->at[next->n++] = t->at[i];
	return next;
}

/* Returns the locks of file `ino`, or of all files if it is 0, except lost
 * locks.  The caller frees the array. */
static struct range_lock *ranges_of(const struct lock_snapshot *t, uint64_t ino,
				    size_t *n)
{
	struct range_lock *all = mem_resize(NULL, t->n + 1, sizeof(*all));
	size_t i;

	for (i = 0, *n = 0; i < t->n; i++)
		if (!t->at[i].lost && (!ino || t->at[i].range.ino == ino))
			all[(*n)++] = t->at[i].range;
	return all;
}

static bool fits(const struct lock_snapshot *t, uint64_t ino)
{
	size_t i, n = 0;

	for (i = 0; i < t->n; i++)
		n += t->at[i].range.ino == ino;
	return t->n <= LOCKS_MAX && n <= LOCKS_OF_FILE_MAX;
}

/* Returns any lock of the file, or NULL.  Either all of a file's locks are lost
 * or none is. */
static const struct held_lock *any_of(const struct lock_snapshot *t,
				      uint64_t ino)
{
	size_t i;

	for (i = 0; i < t->n; i++)
		if (t->at[i].range.ino == ino)
			return &t->at[i];
	return NULL;
}

bool locks_lost(const struct locks *l, uint64_t ino)
{
	const struct lock_snapshot *t = current(l);
	const struct held_lock *held = t->n_lost ? any_of(t, ino) : NULL;

	return held && held->lost;
}

uint64_t locks_session(const struct locks *l, uint64_t ino)
{
	const struct held_lock *held = any_of(current(l), ino);

	if (!held)
		return 0;
	return held->lost ? lock_session_number(0) : current(l)->session;
}

bool locks_has_work(const struct locks *l, const struct lock_op *op)
{
	const struct lock_snapshot *t = current(l);
	const struct held_lock *h;

	for (h = t->at; h < t->at + t->n; h++)
		if (op->verb == LOCKS_RELEASE
			    ? is_released(h, op)
			    : h->range.ino == op->lock.range.ino &&
				      h->owner == op->lock.owner)
			return true;
	return map_get(&l->setting, op->lock.range.ino) != NULL;
}

static void run_queued_ops(struct timer *timer);

static void schedule_queued_ops(struct locks *l)
{
	if (list_empty(&l->run_timer.link))
		loop_timer_start(l->loop, &l->run_timer, 0, run_queued_ops);
}

/* Requeues the operations that are blocked by a lock of this client on file
 * `ino`, or on any file if it is 0. */
static void unblock(struct locks *l, uint64_t ino)
{
	struct lock_op *op;
	struct list *link;

	for (link = l->ops.next; link != &l->ops; link = link->next) {
		op = list_entry(link, struct lock_op, link);
		if (op->state == LOCK_OP_BLOCKED &&
		    (!ino || op->lock.range.ino == ino))
			op->state = LOCK_OP_QUEUED;
	}
	schedule_queued_ops(l);
}

/* ---- the session ---- */

static void session_ended(struct locks *l, uint64_t session)
{
	const struct lock_snapshot *t = current(l);
	struct lock_snapshot *next = spare(l);
	size_t i;

	if (!session || t->session != session)
		return;
	if (t->n > t->n_lost)
		log_warn("file locks were lost",
			 "locks=%" PRIu64 " reason=\"%s\"", t->n - t->n_lost,
			 "the session was not renewed in time");
	next->session = 0;
	next->n = t->n;
	for (i = 0; i < t->n; i++) {
		next->at[i] = t->at[i];
		next->at[i].lost = true;
	}
	publish_spare(l);
	unblock(l, 0);
}

static void on_renewed(struct cluster_call *call, int code, const void *reply);

/* Renews the session, ends it if it is idle, or starts one. */
static void renew(struct locks *l)
{
	const struct lock_snapshot *t = current(l);
	struct client_operation o = {
		.method = RPC_MASTER_METHOD(renew_locks),
		.request.renew_locks.session = t->session,
	};
	struct renew_locks_request *req = &o.request.renew_locks;
	struct range_lock *all = NULL;

	req->leave = t->session && t->n == t->n_lost && list_empty(&l->ops) &&
		     loop_now_ms(l->loop) - l->used_ms > IDLE_MS;
	req->tells = t->session && l->resend;
	o.endless = t->session && !req->leave;
	if (req->tells) {
		req->locks.at = all = ranges_of(t, 0, &req->locks.n);
		req->sequence = l->resent_sequence = ++l->memory->sequence;
	}
	l->resend = false;
	l->renewing = true;
	l->renewed = t->session;
	if (req->leave)
		session_ended(l, t->session);
	client_run(l->client, &l->renewal, o, on_renewed);
	free(all);
}

static void on_retry(struct timer *timer)
{
	struct locks *l = container_of(timer, struct locks, retry_timer);

	if (current(l)->session && !l->renewing)
		renew(l);
}

/* Sends the whole table again, because the master may know locks that the table
 * does not have. */
static void resend_table(struct locks *l)
{
	l->resend = true;
	if (l->renewing && l->renewed)
		client_cancel(&l->renewal);
}

static void end_op(struct lock_op *op, int code)
{
	list_remove(&op->link);
	op->locks->used_ms = loop_now_ms(op->locks->loop);
	op->done(op, code);
}

/* Fails the operations that wait for a session, which could not be started. */
static void fail_queued(struct locks *l, int code)
{
	struct list *link, *next;
	struct lock_op *op;

	for (link = l->ops.next; link != &l->ops; link = next) {
		next = link->next;
		op = list_entry(link, struct lock_op, link);
		if (op->state == LOCK_OP_QUEUED && !unlocks(op))
			end_op(op, code == -EUSERS ? -ENOLCK : code);
	}
}

static void on_renewed(struct cluster_call *call, int code, const void *reply)
{
	struct locks *l = container_of(call, struct locks, renewal);
	const struct renew_locks_reply *p = reply;

	l->renewing = false;
	if (!l->memory) {
		free(l);
		return;
	}
	if (!l->renewed && code)
		fail_queued(l, code);
	else if (!l->renewed)
		current(l)->session = p->session;
	else if (code == -ENOLCK)
		session_ended(l, l->renewed);
	else
		l->resend |= code || p->tell;
	schedule_queued_ops(l);
	if (!current(l)->session)
		return;
	loop_timer_stop(&l->retry_timer);
	if (!code || code == -ECANCELED)
		renew(l);
	else
		loop_timer_start(l->loop, &l->retry_timer, RETRY_MS, on_retry);
}

/* ---- operations ---- */

static void on_tested(struct cluster_call *call, int code, const void *reply)
{
	struct lock_op *op = container_of(call, struct lock_op, call);
	const struct test_lock_reply *p = reply;

	if (code) {
		end_op(op, code);
	} else if (op->verb == LOCKS_TEST) {
		op->in_the_way = (struct held_lock){ .range = p->in_the_way };
		end_op(op, p->in_the_way.type == LOCK_NONE ? 0 : -EAGAIN);
	} else {
		op->state = LOCK_OP_QUEUED;
		schedule_queued_ops(op->locks);
	}
}

static void test_at_master(struct lock_op *op)
{
	const bool wait = op->verb == LOCKS_WAIT;
	const struct client_operation o = {
		.method = RPC_MASTER_METHOD(test_lock),
		.endless = wait,
		.request.test_lock = { current(op->locks)->session,
				       op->lock.range, wait },
	};

	op->state = LOCK_OP_TESTING;
	client_run(op->locks->client, &op->call, o, on_tested);
}

/* The master has granted the lock.  Locks on other files may have filled the
 * table in the meantime. */
static void apply_grant(struct lock_op *op, uint64_t version)
{
	struct locks *l = op->locks;

	if (!fits(table_after(l, op), op->lock.range.ino)) {
		resend_table(l);
		end_op(op, -ENOLCK);
		return;
	}
	publish_spare(l);
	op->version = version;
	end_op(op, 0);
}

static void on_locks_set(struct cluster_call *call, int code, const void *reply)
{
	struct lock_op *op = container_of(call, struct lock_op, call);
	const struct set_locks_reply *p = reply;
	struct locks *l = op->locks;

	map_remove(&l->setting, op->lock.range.ino);
	op->state = LOCK_OP_QUEUED;
	unblock(l, op->lock.range.ino);
	if (code == -ENOLCK)
		session_ended(l, op->session);
	if (op->released && code == -ENOLCK) {
		end_op(op, -EIO);
	} else if (code == -ESTALE || op->session != current(l)->session) {
		return; /* It is queued again, and will be retried. */
	} else if (code) {
		resend_table(l);
		end_op(op, unlocks(op) ? 0 : code);
	} else if (op->released) {
		end_op(op, 0);
	} else if (p->in_the_way.type == LOCK_NONE) {
		if (op->sequence > l->resent_sequence)
			apply_grant(op, p->version);
	} else if (op->verb == LOCKS_TRY) {
		op->in_the_way = (struct held_lock){ .range = p->in_the_way };
		end_op(op, -EAGAIN);
	} else if (!op->cancelled) {
		test_at_master(op);
	}
}

static void set_at_master(struct lock_op *op, const struct lock_snapshot *t)
{
	struct locks *l = op->locks;
	struct client_operation o = { .method = RPC_MASTER_METHOD(set_locks) };
	struct set_locks_request *req = &o.request.set_locks;
	struct range_lock *all;

	req->session = op->session = t->session;
	req->sequence = op->sequence = ++l->memory->sequence;
	req->ino = op->lock.range.ino;
	req->locks.at = all = ranges_of(t, req->ino, &req->locks.n);
	op->state = LOCK_OP_SETTING;
	map_put(&l->setting, req->ino, op);
	client_run(l->client, &op->call, o, on_locks_set);
	free(all);
}

/* Runs an operation that only releases or downgrades, and cannot conflict. */
static void release_lock(struct lock_op *op)
{
	struct locks *l = op->locks;
	const uint64_t ino = op->lock.range.ino;
	const bool lost = locks_lost(l, ino);

	if (!op->released && !locks_has_work(l, op)) {
		end_op(op, 0);
		return;
	}
	if (!fits(table_after(l, op), ino)) {
		end_op(op, -ENOLCK);
		return;
	}
	publish_spare(l);
	op->released = true;
	unblock(l, ino);
	if (lost || !current(l)->session)
		end_op(op, -EIO);
	else
		set_at_master(op, current(l));
}

static void acquire_lock(struct lock_op *op)
{
	struct locks *l = op->locks;
	const struct lock_snapshot *t = current(l);
	const struct held_lock *other =
		lock_table_conflict(t->at, t->n, &op->lock);

	if (other && op->verb == LOCKS_WAIT) {
		op->state = LOCK_OP_BLOCKED;
	} else if (other) {
		op->in_the_way = *other;
		end_op(op, -EAGAIN);
	} else if (op->verb == LOCKS_TEST) {
		test_at_master(op);
	} else if (!t->session) {
		if (!l->renewing)
			renew(l);
	} else if (!fits(table_after(l, op), op->lock.range.ino)) {
		end_op(op, -ENOLCK);
	} else {
		set_at_master(op, spare(l));
	}
}

static void run_op(struct lock_op *op)
{
	const struct locks *l = op->locks;
	const struct lock_snapshot *t = current(l);
	const uint64_t ino = op->lock.range.ino;

	if (op->cancelled && !op->released)
		end_op(op, op->timed_out ? -ETIMEDOUT : -ECANCELED);
	else if (map_get(&l->setting, ino))
		return;
	else if (!unlocks(op) && locks_lost(l, ino))
		end_op(op, -EIO);
	else if (op->verb != LOCKS_TEST &&
		 (unlocks(op) || lock_table_covers(t->at, t->n, &op->lock)))
		release_lock(op);
	else
		acquire_lock(op);
}

/* A `done` callback may add or cancel operations, but never completes another
 * one, so `next` stays valid. */
static void run_queued_ops(struct timer *timer)
{
	struct locks *l = container_of(timer, struct locks, run_timer);
	struct list *link, *next;
	struct lock_op *op;

	for (link = l->ops.next; link != &l->ops; link = next) {
		next = link->next;
		op = list_entry(link, struct lock_op, link);
		if (op->state == LOCK_OP_QUEUED)
			run_op(op);
	}
}

void locks_run(struct locks *l, struct lock_op *op)
{
	op->locks = l;
	op->state = LOCK_OP_QUEUED;
	op->released = op->cancelled = op->timed_out = false;
	op->began_ms = loop_now_ms(l->loop);
	op->version = 0;
	list_push_back(&l->ops, &op->link);
	schedule_queued_ops(l);
}

void locks_hurry(struct lock_op *op)
{
	const struct locks *l = op->locks;
	struct lock_op *setting = map_get(&l->setting, op->lock.range.ino);

	client_hurry(&op->call);
	if (op->state != LOCK_OP_QUEUED || op->cancelled)
		return;
	if (unlocks(op) || op->released) {
		if (setting)
			client_hurry(&setting->call);
	} else if (loop_now_ms(l->loop) - op->began_ms >=
		   l->client->cluster.o.wait_ms) {
		op->timed_out = true;
		locks_cancel(op);
	}
}

void locks_cancel(struct lock_op *op)
{
	if (op->cancelled || unlocks(op))
		return;
	op->cancelled = true;
	if (op->state == LOCK_OP_SETTING || op->state == LOCK_OP_TESTING) {
		client_cancel(&op->call);
	} else {
		op->state = LOCK_OP_QUEUED;
		schedule_queued_ops(op->locks);
	}
}

struct locks *locks_new(struct client *c, void *memory)
{
	struct locks *l = mem_alloc(sizeof(*l));

	l->client = c;
	l->loop = c->loop;
	l->memory = memory;
	l->used_ms = loop_now_ms(l->loop);
	list_init(&l->ops);
	list_init(&l->run_timer.link);
	list_init(&l->retry_timer.link);
	map_init(&l->setting);
	l->resend = true;
	if (current(l)->session)
		renew(l);
	return l;
}

void locks_close(struct locks *l)
{
	loop_timer_stop(&l->run_timer);
	loop_timer_stop(&l->retry_timer);
	map_close(&l->setting);
	l->memory = NULL;
	if (l->renewing)
		client_cancel(&l->renewal);
	else
		free(l);
}
