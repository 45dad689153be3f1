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
#include "client/locks.h"

#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/operations.h"

#define LOG_MODULE "client"
#include "runtime/log.h"

enum {
	IDLE_MS = 3000, /* the session ends after this long without locks */
	RETRY_MS = 200, /* after a failed renewal */
};

struct table {
	uint64_t session; /* of the locks that are not lost, or 0 */
	uint64_t n, n_lost;
	struct held_lock at[LOCKS_MAX + 2];
};

/* The part that survives a restart of the process.  A change is made in the
 * spare table, and a single store then makes that table the current one. */
struct locks_memory {
	uint64_t sequence; /* of the last request */
	uint64_t present;
	struct table tables[2];
};

_Static_assert(sizeof(struct locks_memory) <= LOCKS_MEMORY,
	       "LOCKS_MEMORY is too small");

struct locks {
	struct client *client;
	struct loop *loop;
	struct locks_memory *memory; /* NULL after locks_close() */
	struct list ops;
	struct map setting; /* ino -> the operation in LOCK_OP_SETTING */
	struct timer turn;  /* runs the queued operations */
	uint64_t used_ms;

	struct cluster_call renewal;
	bool renewing;
	uint64_t renewed;       /* the session that `renewal` is renewing */
	bool tell;              /* the next renewal sends the whole table */
	uint64_t told_sequence; /* of the last renewal that sent it */
	struct timer pause;
};

/* ---- the table ---- */

static struct table *present(const struct locks *l)
{
	return &l->memory->tables[l->memory->present];
}

static struct table *spare(const struct locks *l)
{
	return &l->memory->tables[!l->memory->present];
}

static void take_spare(struct locks *l)
{
	struct table *t = spare(l);
	size_t i;

	for (i = 0, t->n_lost = 0; i < t->n; i++)
		t->n_lost += t->at[i].lost;
	atomic_signal_fence(memory_order_seq_cst);
	l->memory->present = !l->memory->present;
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
static const struct table *table_after(struct locks *l,
				       const struct lock_op *op)
{
	const struct table *t = present(l);
	struct table *next = spare(l);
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
static struct range_lock *ranges_of(const struct table *t, uint64_t ino,
				    size_t *n)
{
	struct range_lock *all = mem_resize(NULL, t->n + 1, sizeof(*all));
	size_t i;

	for (i = 0, *n = 0; i < t->n; i++)
		if (!t->at[i].lost && (!ino || t->at[i].range.ino == ino))
			all[(*n)++] = t->at[i].range;
	return all;
}

static bool fits(const struct table *t, uint64_t ino)
{
	size_t i, n = 0;

	for (i = 0; i < t->n; i++)
		n += t->at[i].range.ino == ino;
	return t->n <= LOCKS_MAX && n <= LOCKS_OF_FILE_MAX;
}

/* Returns any lock of the file, or NULL.  Either all of a file's locks are lost
 * or none is. */
static const struct held_lock *any_of(const struct table *t, uint64_t ino)
{
	size_t i;

	for (i = 0; i < t->n; i++)
		if (t->at[i].range.ino == ino)
			return &t->at[i];
	return NULL;
}

bool locks_lost(const struct locks *l, uint64_t ino)
{
	const struct table *t = present(l);
	const struct held_lock *held = t->n_lost ? any_of(t, ino) : NULL;

	return held && held->lost;
}

uint64_t locks_session(const struct locks *l, uint64_t ino)
{
	const struct held_lock *held = any_of(present(l), ino);

	if (!held)
		return 0;
	return held->lost ? lock_session_number(0) : present(l)->session;
}

bool locks_concern(const struct locks *l, const struct lock_op *op)
{
	const struct table *t = present(l);
	const struct held_lock *h;

	for (h = t->at; h < t->at + t->n; h++)
		if (op->verb == LOCKS_RELEASE
			    ? is_released(h, op)
			    : h->range.ino == op->lock.range.ino &&
				      h->owner == op->lock.owner)
			return true;
	return map_get(&l->setting, op->lock.range.ino) != NULL;
}

static void on_turn(struct timer *timer);

static void turn_soon(struct locks *l)
{
	if (list_empty(&l->turn.link))
		loop_timer_start(l->loop, &l->turn, 0, on_turn);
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
	turn_soon(l);
}

/* ---- the session ---- */

static void session_ended(struct locks *l, uint64_t session)
{
	const struct table *t = present(l);
	struct table *next = spare(l);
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
	take_spare(l);
	unblock(l, 0);
}

static void on_renewed(struct cluster_call *call, int code, const void *reply);

/* Renews the session, ends it if it is idle, or starts one. */
static void renew(struct locks *l)
{
	const struct table *t = present(l);
	struct client_operation o = {
		.method = RPC_MASTER_METHOD(renew_locks),
		.request.renew_locks.session = t->session,
	};
	struct renew_locks_request *req = &o.request.renew_locks;
	struct range_lock *all = NULL;

	req->leave = t->session && t->n == t->n_lost && list_empty(&l->ops) &&
		     loop_now_ms(l->loop) - l->used_ms > IDLE_MS;
	req->tells = t->session && l->tell;
	o.endless = t->session && !req->leave;
	if (req->tells) {
		req->locks.at = all = ranges_of(t, 0, &req->locks.n);
		req->sequence = l->told_sequence = ++l->memory->sequence;
	}
	l->tell = false;
	l->renewing = true;
	l->renewed = t->session;
	if (req->leave)
		session_ended(l, t->session);
	client_run(l->client, &l->renewal, o, on_renewed);
	free(all);
}

static void on_pause_over(struct timer *timer)
{
	struct locks *l = container_of(timer, struct locks, pause);

	if (present(l)->session && !l->renewing)
		renew(l);
}

/* Sends the whole table again, because the master may know locks that the table
 * does not have. */
static void tell_again(struct locks *l)
{
	l->tell = true;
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
		present(l)->session = p->session;
	else if (code == -ENOLCK)
		session_ended(l, l->renewed);
	else
		l->tell |= code || p->tell;
	turn_soon(l);
	if (!present(l)->session)
		return;
	loop_timer_stop(&l->pause);
	if (!code || code == -ECANCELED)
		renew(l);
	else
		loop_timer_start(l->loop, &l->pause, RETRY_MS, on_pause_over);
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
		turn_soon(op->locks);
	}
}

static void test_at_master(struct lock_op *op)
{
	const bool wait = op->verb == LOCKS_WAIT;
	const struct client_operation o = {
		.method = RPC_MASTER_METHOD(test_lock),
		.endless = wait,
		.request.test_lock = { present(op->locks)->session,
				       op->lock.range, wait },
	};

	op->state = LOCK_OP_TESTING;
	client_run(op->locks->client, &op->call, o, on_tested);
}

/* The master has granted the lock.  Locks on other files may have filled the
 * table in the meantime. */
static void take_grant(struct lock_op *op, uint64_t version)
{
	struct locks *l = op->locks;

	if (!fits(table_after(l, op), op->lock.range.ino)) {
		tell_again(l);
		end_op(op, -ENOLCK);
		return;
	}
	take_spare(l);
	op->version = version;
	end_op(op, 0);
}

static void on_set(struct cluster_call *call, int code, const void *reply)
{
	struct lock_op *op = container_of(call, struct lock_op, call);
	const struct set_locks_reply *p = reply;
	struct locks *l = op->locks;

	map_remove(&l->setting, op->lock.range.ino);
	op->state = LOCK_OP_QUEUED;
	unblock(l, op->lock.range.ino);
	if (code == -ENOLCK)
		session_ended(l, op->session);
	if (op->given_up && code == -ENOLCK) {
		end_op(op, -EIO);
	} else if (code == -ESTALE || op->session != present(l)->session) {
		return; /* The operation is queued again, and will be retried.
			 */
	} else if (code) {
		tell_again(l);
		end_op(op, unlocks(op) ? 0 : code);
	} else if (op->given_up) {
		end_op(op, 0);
	} else if (p->in_the_way.type == LOCK_NONE) {
		if (op->sequence > l->told_sequence)
			take_grant(op, p->version);
	} else if (op->verb == LOCKS_TRY) {
		op->in_the_way = (struct held_lock){ .range = p->in_the_way };
		end_op(op, -EAGAIN);
	} else if (!op->cancelled) {
		test_at_master(op);
	}
}

static void set_at_master(struct lock_op *op, const struct table *t)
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
	client_run(l->client, &op->call, o, on_set);
	free(all);
}

/* Runs an operation that only releases or downgrades, and cannot conflict. */
static void give_up(struct lock_op *op)
{
	struct locks *l = op->locks;
	const uint64_t ino = op->lock.range.ino;
	const bool lost = locks_lost(l, ino);

	if (!op->given_up && !locks_concern(l, op)) {
		end_op(op, 0);
		return;
	}
	if (!fits(table_after(l, op), ino)) {
		end_op(op, -ENOLCK);
		return;
	}
	take_spare(l);
	op->given_up = true;
	unblock(l, ino);
	if (lost || !present(l)->session)
		end_op(op, -EIO);
	else
		set_at_master(op, present(l));
}

static void gain(struct lock_op *op)
{
	struct locks *l = op->locks;
	const struct table *t = present(l);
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

static void take_turn(struct lock_op *op)
{
	const struct locks *l = op->locks;
	const struct table *t = present(l);
	const uint64_t ino = op->lock.range.ino;

	if (op->cancelled && !op->given_up)
		end_op(op, -ECANCELED);
	else if (map_get(&l->setting, ino))
		return;
	else if (!unlocks(op) && locks_lost(l, ino))
		end_op(op, -EIO);
	else if (op->verb != LOCKS_TEST &&
		 (unlocks(op) || lock_table_covers(t->at, t->n, &op->lock)))
		give_up(op);
	else
		gain(op);
}

/* A `done` callback may add or cancel operations, but never completes another
 * one, so `next` stays valid. */
static void on_turn(struct timer *timer)
{
	struct locks *l = container_of(timer, struct locks, turn);
	struct list *link, *next;
	struct lock_op *op;

	for (link = l->ops.next; link != &l->ops; link = next) {
		next = link->next;
		op = list_entry(link, struct lock_op, link);
		if (op->state == LOCK_OP_QUEUED)
			take_turn(op);
	}
}

void locks_run(struct locks *l, struct lock_op *op)
{
	op->locks = l;
	op->state = LOCK_OP_QUEUED;
	op->given_up = op->cancelled = false;
	op->version = 0;
	list_push_back(&l->ops, &op->link);
	turn_soon(l);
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
		turn_soon(op->locks);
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
	list_init(&l->turn.link);
	list_init(&l->pause.link);
	map_init(&l->setting);
	l->tell = true;
	if (present(l)->session)
		renew(l);
	return l;
}

void locks_close(struct locks *l)
{
	loop_timer_stop(&l->turn);
	loop_timer_stop(&l->pause);
	map_close(&l->setting);
	l->memory = NULL;
	if (l->renewing)
		client_cancel(&l->renewal);
	else
		free(l);
}
