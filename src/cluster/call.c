/*
 * Sends a call to a master or a worker, and retries it while the server is
 * unavailable.
 *
 * attempt() chooses the server and sends the request.  A call to a worker first
 * waits for the worker set if that is not known yet.
 *
 * If the server is unavailable (is_unavailable()), the call refreshes the
 * worker set, tries another address of the worker, or waits until the leader is
 * known (masters.c).  Attempts are separated by exponential backoff, and take
 * at most the cluster's `wait_ms` in total, unless leader_wait.h extends that.
 * When a worker becomes unreachable, its calls move to other workers that can
 * serve them (cluster_move_calls()). When the leader changes, calls move to the
 * new leader.
 *
 * If a worker refuses the call's tickets, it waits for new ones (tickets.h).
 * A call also waits while the process has no certificate (agent.h).
 * Any other reply, including an error, is passed to the caller.
 */
#include "cluster/call.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/amount.h"
#include "base/backoff.h"
#include "base/mem.h"
#include "cluster/agent.h"
#include "cluster/cluster.h"

#define LOG_MODULE "client" /* the name in `admin log-level` */
#include "runtime/report/log.h"

#define RETRY_FIRST_MS 10
#define RETRY_MAX_MS   500
#define RETRY_WORKER_MAX_MS \
	200 /* maximum for a worker, which has substitutes */
/* Shorter data is copied, even if it could be borrowed. */
#define BORROW_BYTES (32u << 10)

/* ---- the encoded request, kept for retries ---- */

static int append(void *data, const char *bytes, size_t len)
{
	struct cluster_call *call = data;
	size_t size = 2 * (call->request_len + len);

	if (call->how.borrows && len >= BORROW_BYTES &&
	    !call->borrowed.iov_len) {
		call->borrowed =
			(struct iovec){ (void *)(uintptr_t)bytes, len };
		call->borrowed_at = call->request_len;
		return 0;
	}
	if (call->request_len + len > call->request_size) {
		if (call->request == call->small)
			call->request = memcpy(mem_resize(NULL, size, 1),
					       call->small, call->request_len);
		else
			call->request = mem_resize(call->request, size, 1);
		call->request_size = size;
	}
	if (len)
		memcpy(call->request + call->request_len, bytes, len);
	call->request_len += len;
	return 0;
}

void cluster_encode(struct cluster_call *call, const void *request)
{
	msgpack_packer packer;

	call->request_len = call->borrowed.iov_len = 0;
	msgpack_packer_init(&packer, call, append);
	cluster_tickets_encode(call, request, &packer);
}

void cluster_stop_borrowing(struct cluster_call *call)
{
	const struct iovec data = call->borrowed;
	const size_t at = call->borrowed_at, len = call->request_len;

	call->how.borrows = false;
	if (!data.iov_len)
		return;
	if (call->wait == CLUSTER_WAIT_ANSWER)
		rpc_stop_borrowing(&call->pending);
	call->borrowed.iov_len = 0;
	append(call, data.iov_base, data.iov_len); /* makes room */
	memmove(call->request + at + data.iov_len, call->request + at,
		len - at);
	memcpy(call->request + at, data.iov_base, data.iov_len);
}

/* ---- completion ---- */

static void stop_waiting(struct cluster_call *call)
{
	call->wait = CLUSTER_WAIT_NOTHING;
	list_remove(&call->link);
	list_remove(&call->set_wait.link);
	loop_timer_stop(&call->retry);
	loop_timer_stop(&call->limit);
	leader_wait_stop(call);
}

static void finish(struct cluster_call *call, int code, const void *reply)
{
	const struct cluster_options *o = &call->cluster->o;

	stop_waiting(call);
	if (call->request != call->small)
		free(call->request);
	call->done(call, code, reply);
	o->release(o->owner);
}

static void on_finish(struct task *t)
{
	struct cluster_call *call = container_of(t, struct cluster_call, task);

	finish(call, call->err.code, NULL);
}

/* Completes the call from the loop, because the caller may be on the stack. */
static void finish_soon(struct cluster_call *call, int code)
{
	if (call->err.code != code || !call->err.msg[0])
		err_set(&call->err, code, "%s", err_text(code));
	call->heard = false;
	stop_waiting(call);
	loop_post(call->cluster->o.loop, &call->task, on_finish);
}

/* Logs only the first timeout, until that kind of server replies again. */
static void log_timeout(struct cluster_call *call)
{
	struct cluster *c = call->cluster;
	struct cluster_timeouts *timeouts = &c->timeouts[call->how.target];

	timeouts->at_ms = loop_now_ms(c->o.loop);
	if (timeouts->logged)
		return;
	timeouts->logged = true;
	if (call->how.target == CLUSTER_MASTER)
		log_error("gave up waiting for the master",
			  "waited_ms=%" PRIu64 " last=\"%s\"", call->wait_ms,
			  call->err.msg);
	else
		log_error("gave up waiting for a worker",
			  "worker=%" PRIu32 " waited_ms=%" PRIu64
			  " last=\"%s\"",
			  call->worker, call->wait_ms, call->err.msg);
}

static void time_out(struct cluster_call *call)
{
	const char *what =
		call->how.target == CLUSTER_MASTER ? "the master" : "a worker";
	struct err last = call->err;

	if (leader_wait_outlasts_request(call)) {
		call->heard = false;
		finish(call, err_set(&call->err, -EAGAIN, "there is no leader"),
		       NULL);
		return;
	}
	leader_wait_timed_out(call);
	if (call->wait == CLUSTER_WAIT_SET) {
		what = "the master";
		last = call->cluster->refresh_call.err;
	} else if (call->wait == CLUSTER_WAIT_TICKET) {
		what = "a ticket from the master";
		last = call->cluster->tickets.fetch.err;
	}
	if (!last.msg[0])
		err_set(&last, -ETIMEDOUT, "no reply");
	call->heard = false;
	call->err = last;
	log_timeout(call);
	err_set(&call->err, -ETIMEDOUT, "waited %" PRIu64 " ms for %s: %s",
		call->wait_ms, what, last.msg);
	finish(call, -ETIMEDOUT, NULL);
}

/* ---- waiting for an unavailable server ---- */

static void attempt(struct cluster_call *call);

/* Whether a worker turned the previous attempt away.  One that reaches no
 * master holds each attempt for seconds first, and so would always seem slow.
 */
static bool call_was_turned_away(const struct cluster_call *call)
{
	return call->how.target != CLUSTER_MASTER && call->heard &&
	       call->err.code == -ESHUTDOWN;
}

static bool is_late(const struct cluster_call *call)
{
	return call->deadline_ms && loop_now_ms(call->cluster->o.loop) >=
					    leader_wait_deadline_ms(call);
}

/* The time until on_limit() should run next. */
static uint64_t limit_delay_ms(const struct cluster_call *call)
{
	const struct cluster_options *o = &call->cluster->o;
	const uint64_t now_ms = loop_now_ms(o->loop);
	const uint64_t left_ms = excess(leader_wait_deadline_ms(call), now_ms);

	return o->leader_wait_ms ? least(left_ms, LEADER_WAIT_CHECK_MS)
				 : left_ms;
}

/* The wait may be over.  A server that is connected and merely slow may finish
 * the call, and a new wait starts if it becomes unavailable later.  But if each
 * attempt has its own timeout, or the previous one was turned away, the current
 * attempt is the last. */
static void on_limit(struct timer *t)
{
	struct cluster_call *call = container_of(t, struct cluster_call, limit);
	const bool connected = call->wait == CLUSTER_WAIT_ANSWER &&
			       rpc_client_is_ready(call->pending.client);

	if (!connected || call_was_turned_away(call))
		leader_wait_update(call);
	if (!is_late(call)) {
		loop_timer_start(call->cluster->o.loop, t, limit_delay_ms(call),
				 on_limit);
	} else if (call->wait != CLUSTER_WAIT_ANSWER) {
		time_out(call);
	} else if (!connected) {
		call->expired = true;
		rpc_cancel(&call->pending);
	} else if (!call->how.answer_ms && !call_was_turned_away(call)) {
		leader_wait_stop(call);
		call->deadline_ms = 0;
	}
}

/* How long a new call may wait.  A caller that retries right after a timeout,
 * as the kernel does for reads, does not wait for the full time again. */
static uint64_t wait_limit_ms(const struct cluster *c,
			      enum cluster_target target)
{
	const struct cluster_timeouts *timeouts = &c->timeouts[target];

	if (timeouts->at_ms &&
	    loop_now_ms(c->o.loop) - timeouts->at_ms < TIMEOUT_MEMORY_MS &&
	    c->o.wait_ms > SHORT_WAIT_MS)
		return SHORT_WAIT_MS;
	return c->o.wait_ms;
}

static void start_limit(struct cluster_call *call)
{
	struct cluster *c = call->cluster;

	if (call->deadline_ms || call->how.endless ||
	    (call->how.once && call->how.answer_ms))
		return;
	call->wait_ms = wait_limit_ms(c, call->how.target);
	call->deadline_ms = loop_now_ms(c->o.loop) + call->wait_ms;
	loop_timer_start(c->o.loop, &call->limit, limit_delay_ms(call),
			 on_limit);
}

static void on_retry(struct timer *t)
{
	attempt(container_of(t, struct cluster_call, retry));
}

static void retry_later(struct cluster_call *call)
{
	struct loop *loop = call->cluster->o.loop;
	uint64_t max = call->how.target == CLUSTER_MASTER ? RETRY_MAX_MS
							  : RETRY_WORKER_MAX_MS;
	uint64_t delay = backoff_ms(call->retries, RETRY_FIRST_MS, max);

	/* cluster_follow_leader() ends this delay early. */
	if (call->how.target == CLUSTER_MASTER &&
	    call->cluster->masters.reports_leader)
		delay = max;

	start_limit(call);
	leader_wait_update(call);
	if (is_late(call)) {
		time_out(call);
		return;
	}
	call->retries++;
	call->wait = CLUSTER_WAIT_RETRY;
	loop_timer_start(loop, &call->retry, delay, on_retry);
}

static void on_worker_set(struct peer_set_wait *wait, int code,
			  const struct err *err)
{
	struct cluster_call *call =
		container_of(wait, struct cluster_call, set_wait);

	if (!code) {
		attempt(call);
		return;
	}
	call->heard = false;
	call->err = *err;
	finish(call, code, NULL);
}

/* `from_worker`: call->worker has a newer worker set, so request it from there.
 */
static void wait_for_set(struct cluster_call *call, bool from_worker)
{
	struct cluster *c = call->cluster;

	call->wait = CLUSTER_WAIT_SET;
	call->set_wait.done = on_worker_set;
	peer_set_wait(&c->set, &call->set_wait, 0);
	if (from_worker)
		cluster_refresh_from(c, call->worker);
	else
		cluster_refresh(c);
}

static void on_tickets(struct peer_set_wait *wait, int code,
		       const struct err *err)
{
	struct cluster_call *call =
		container_of(wait, struct cluster_call, set_wait);

	if (!code) {
		attempt(call);
		return;
	}
	call->err = *err;
	if ((code == ERR_NO_TICKET || code == -ETIMEDOUT) && !call->how.once)
		retry_later(call);
	else
		finish(call, code, NULL);
}

static void wait_for_tickets(struct cluster_call *call)
{
	cluster_stop_borrowing(call); /* The request will be decoded. */
	call->wait = CLUSTER_WAIT_TICKET;
	call->set_wait.done = on_tickets;
	start_limit(call);
	cluster_tickets_wait(call);
}

/* ---- replies ---- */

/* Whether the result means that the right server was not reached, so that the
 * call should be retried. */
static bool is_unavailable(const struct rpc_pending *p, int code)
{
	if (p->answered)
		return code == ERR_NOT_LEADER || code == ERR_WRONG_EPOCH ||
		       code == -ESHUTDOWN;
	return !rpc_is_refusal(code);
}

/* Retries without a delay if a new leader is already known.  If the masters do
 * not report their leader, tries each of them once without a delay.  A call
 * with `once` ends at the first master that does not reply. */
static bool try_next_master(struct cluster_call *call)
{
	const struct masters *m = &call->cluster->masters;
	bool more = m->known || (!m->reports_leader && ++call->passed < m->n);

	if (!more || is_late(call) || (call->how.once && !call->heard)) {
		call->passed = 0;
		return false;
	}
	start_limit(call);
	attempt(call);
	return true;
}

/* Makes the first fallback, if any, the call's worker.  `last` becomes the last
 * fallback, unless it is 0. */
static bool take_fallback(struct cluster_call *call, uint32_t last)
{
	uint32_t *others = call->how.fallbacks;
	size_t i;

	if (!others[0])
		return false;
	call->how.worker = others[0];
	for (i = 1; i < ARRAY_SIZE(call->how.fallbacks) && others[i]; i++)
		others[i - 1] = others[i];
	others[i - 1] = last;
	return true;
}

/* If the worker did not reply, the next attempt may use another address. */
static void note_worker_failure(struct cluster_call *call, int code)
{
	struct cluster *c = call->cluster;
	struct peer *p = peer_set_get(&c->set, call->worker);

	if (!call->heard) {
		call->unreached++;
		if (p && peer_unreached(p, &call->pending, code))
			call->retries = 0; /* try the next worker at once */
	}
	cluster_refresh(c);
}

static void on_unavailable(struct cluster_call *call, int code)
{
	call->err = call->pending.err;
	if (call->how.target == CLUSTER_MASTER) {
		if (try_next_master(call))
			return;
	} else if (code == ERR_WRONG_EPOCH && call->retries == 0 &&
		   !call->how.once) {
		call->retries++;
		start_limit(call);
		wait_for_set(call, true);
		return;
	} else if (code == -ENXIO && !call->heard &&
		   call->cluster->refresh_err.code == -ESTALE) {
		/* Another worker has the address, and the masters belong to a
		 * recreated cluster, so our worker will not come back. */
		call->err = call->cluster->refresh_err;
		finish(call, -ESTALE, NULL);
		return;
	} else if (call->how.target != CLUSTER_FOLLOWER) {
		note_worker_failure(call, code);
		take_fallback(call, call->how.worker);
	}
	if (call->how.once)
		finish(call, code, NULL);
	else
		retry_later(call);
}

/* The attempt was cancelled so that another server can take the call. */
static void on_moved(struct cluster_call *call)
{
	if (call->how.target == CLUSTER_MASTER)
		err_set(&call->err, -ETIMEDOUT, "the leader has changed");
	else
		err_set(&call->err, -ETIMEDOUT,
			"worker %" PRIu32 " is not responding", call->worker);
	take_fallback(call, call->how.worker);
	call->unreached++;
	if (call->how.once)
		finish(call, -ETIMEDOUT, NULL);
	else
		attempt(call);
}

static void count_answered(const struct cluster_call *call)
{
	struct peer *p = peer_set_get(&call->cluster->set, call->worker);

	if (call->how.target == CLUSTER_HOME && p && p->asked)
		p->asked--;
}

static struct block_id block_of(const struct cluster_call *call)
{
	const uint64_t size = call->cluster->set.block_size;

	return (struct block_id){
		.file = call->how.file,
		.index = (uint32_t)(call->how.offset / size),
	};
}

/* The worker no longer has its replica.  The version may be an old one that
 * only the home worker keeps for its readers. */
static void retry_at_home(struct cluster_call *call)
{
	replica_hints_lost(&call->cluster->set.copies, block_of(call),
			   call->worker);
	if (call->cluster->set.local)
		local_files_remove(call->cluster->set.local, call->how.file);
	call->skip_replicas = true;
	attempt(call);
}

/* Returns the result of an attempt for which no connection was made.  Callers
 * see each refusal of a credential as -EACCES; call->pending.err keeps the
 * precise code.  A worker's -EKEYEXPIRED is retried, since a renewal may cure
 * it. */
static int unanswered_code(struct cluster_call *call, int code)
{
	struct agent *agent = call->cluster->agent;
	const bool to_master = call->how.target == CLUSTER_MASTER;

	if (to_master && agent && agent_note_refusal(agent, code))
		return -EAGAIN;
	if (code == -EKEYREVOKED || code == -EKEYREJECTED ||
	    (code == -EKEYEXPIRED && to_master))
		return -EACCES;
	return code;
}

static void on_reply(struct rpc_pending *p, int code, const void *reply)
{
	struct cluster_call *call =
		container_of(p, struct cluster_call, pending);
	struct cluster *c = call->cluster;
	bool missing;
	bool cancelled = call->wait == CLUSTER_WAIT_NOTHING || c->stopped;

	if (code && !p->answered && !cancelled)
		code = unanswered_code(call, code);
	missing = code && is_unavailable(p, code);
	call->heard = p->answered;
	count_answered(call);
	if (p->fd >= 0 && (cancelled || call->expired ||
			   call->method != RPC_WORKER_METHOD(open))) {
		close(p->fd); /* the caller does not expect a descriptor */
		p->fd = -1;
	}
	if (call->how.target == CLUSTER_MASTER && !cancelled) {
		if (missing || !call->heard) {
			masters_failed(&c->masters, p->client);
		} else {
			masters_answered(&c->masters, p->client);
			leader_wait_answered(c);
		}
	}
	if (call->expired) {
		time_out(call);
		return;
	}
	if (cancelled) {
		call->heard = false;
		err_set(&call->err, -ECANCELED, "%s", err_text(-ECANCELED));
		finish(call, -ECANCELED, NULL);
		return;
	}
	if (call->moved && code == -ECANCELED) {
		on_moved(call);
		return;
	}
	/* The connection was closed to switch to another address. */
	if (code == -ECANCELED && !call->heard)
		code = err_set(&p->err, -ECONNRESET,
			       "the connection was closed locally");
	if (missing) {
		on_unavailable(call, code);
		return;
	}
	c->timeouts[call->how.target] = (struct cluster_timeouts){ 0 };
	call->err = p->err;
	call->err.code = code;
	if (!code)
		cluster_tickets_collect(call, reply);
	if (code == ERR_NO_TICKET && call->how.target != CLUSTER_MASTER)
		wait_for_tickets(call);
	else if (code && call->sent_to_replica)
		retry_at_home(call);
	else if (code && take_fallback(call, 0))
		attempt(call);
	else
		finish(call, code, reply);
}

/* ---- an attempt ---- */

/* No worker is available for the call. */
static void on_no_worker(struct cluster_call *call)
{
	err_set(&call->err, ERR_NO_WORKER, "%s",
		call->how.target == CLUSTER_HOME ? "no worker is available"
						 : "there is no such worker");
	cluster_refresh(call->cluster);
	take_fallback(call, call->how.worker);
	if (call->how.once)
		finish_soon(call, ERR_NO_WORKER);
	else
		retry_later(call);
}

/* Whether to refresh the set first, because the worker may have just joined. */
static bool is_new(struct cluster_call *call)
{
	return call->how.target == CLUSTER_WORKER_NOW &&
	       !peer_set_get(&call->cluster->set, call->how.worker) &&
	       !call->retries++;
}

/* Chooses a worker with a replica, unless an attempt has already failed.  Then
 * chooses the home worker or its substitute.  For *home see peer_set_choose().
 */
static struct peer *choose_for_block(struct cluster_call *call, uint32_t *home)
{
	struct peer_set *set = &call->cluster->set;
	struct peer *p = NULL;

	if (!call->unreached && !call->skip_replicas)
		p = peer_set_choose_replica(set, block_of(call));
	call->sent_to_replica =
		p && p->id != peer_set_home(set, block_of(call));
	if (p)
		*home = p->id;
	else
		p = peer_set_choose(set, block_of(call), call->unreached, home);
	if (p)
		p->asked++;
	return p;
}

/* Returns NULL if the call now waits for the worker set or for a retry. */
static struct rpc_client *find_worker(struct cluster_call *call)
{
	const struct peer_set *set = &call->cluster->set;
	const enum cluster_target target = call->how.target;
	uint32_t home = 0;
	struct peer *p;

	if (!set->live.workers || is_new(call)) {
		if (!call->how.once)
			start_limit(call);
		wait_for_set(call, false);
		return NULL;
	}
	if (target == CLUSTER_HOME)
		p = choose_for_block(call, &home);
	else
		p = peer_set_get(set, call->how.worker);
	if (!p || !peer_has_address(p) ||
	    (p->away && target == CLUSTER_WORKER_NOW)) {
		on_no_worker(call);
		return NULL;
	}
	call->worker = p->id;
	call->instead_of = home != p->id ? home : 0;
	return peer_rpc(p);
}

/* Returns false if the call now waits for a certificate, or has failed. */
static bool is_admitted(struct cluster_call *call)
{
	const struct agent *agent = call->cluster->agent;
	const int rv =
		agent ? agent_admit(agent, call->how.target == CLUSTER_MASTER,
				    &call->err)
		      : 0;

	if (rv == -EAGAIN && !call->how.once)
		retry_later(call);
	else if (rv)
		finish_soon(call, rv);
	return rv == 0;
}

static void send_borrowing(struct cluster_call *call, struct rpc_client *rpc)
{
	const size_t at = call->borrowed_at;
	const struct iovec parts[] = {
		{ call->request, at },
		call->borrowed,
		{ call->request + at, call->request_len - at },
	};

	rpc_call_borrowing(rpc, call->method, &call->pending, parts, on_reply);
}

static void attempt(struct cluster_call *call)
{
	struct cluster *c = call->cluster;
	struct rpc_client *rpc;

	if (!is_admitted(call))
		return;
	if (call->how.target == CLUSTER_FOLLOWER) {
		rpc = call->how.follower;
	} else if (call->how.target != CLUSTER_MASTER) {
		rpc = find_worker(call);
	} else if (call->how.once || !masters_await_leader(&c->masters)) {
		rpc = masters_rpc(&c->masters);
	} else {
		call->err = c->masters.last_error;
		retry_later(call);
		return;
	}
	if (!rpc)
		return;
	call->epoch = c->set.live.epoch;
	call->moved = false;
	call->pending.deadline_ms = 0;
	if (call->how.answer_ms)
		call->pending.deadline_ms =
			loop_now_ms(c->o.loop) + call->how.answer_ms;
	if (call->how.prepare)
		call->how.prepare(call);
	call->wait = CLUSTER_WAIT_ANSWER;
	if (call->how.target != CLUSTER_FOLLOWER &&
	    (!rpc_client_is_ready(rpc) || call->how.answer_ms))
		start_limit(call);
	if (call->borrowed.iov_len)
		send_borrowing(call, rpc);
	else
		rpc_call_encoded(rpc, call->method, &call->pending,
				 call->request, call->request_len, on_reply);
}

void cluster_send(struct cluster *c, struct cluster_call *call,
		  const struct cluster_call_options *how,
		  const struct rpc_method *method, const void *request,
		  cluster_done_fn done)
{
	call->cluster = c;
	call->how = *how;
	if (how->target == CLUSTER_MASTER && !how->answer_ms)
		call->how.answer_ms = c->o.answer_ms;
	call->worker = how->worker;
	call->method = method;
	call->done = done;
	call->request = call->small;
	call->request_size = sizeof(call->small);
	call->borrowed.iov_len = 0;
	call->err.code = 0;
	call->err.msg[0] = '\0';
	call->heard = call->expired = false;
	call->passed = call->retries = call->unreached = 0;
	call->sent_to_replica = call->skip_replicas = false;
	call->deadline_ms = 0;
	call->leader_wait = (struct leader_wait){ 0 };
	call->pending.data = how->data;
	call->pending.data_len = how->data_len;
	call->pending.get_data = NULL;
	call->pending.progress = NULL;
	call->pending.lane = 0;
	call->pending.bundled = false;
	call->pending.held_ms = how->held_ms;
	list_init(&call->retry.link);
	list_init(&call->limit.link);
	list_init(&call->set_wait.link);
	list_push_back(&c->calls, &call->link);
	c->o.hold(c->o.owner);
	if (request)
		cluster_encode(call, request);
	if (c->stopped)
		finish_soon(call, -ECANCELED);
	else
		attempt(call);
}

/* ---- acting on calls in progress ---- */

void cluster_record_hints(const struct cluster_call *call,
			  const schema_u32_array *copies, unsigned waits,
			  bool has)
{
	peer_set_record_hints(&call->cluster->set, block_of(call), call->worker,
			      copies, waits, has);
}

void cluster_cancel(struct cluster_call *call)
{
	enum cluster_wait wait = call->wait;

	call->wait = CLUSTER_WAIT_NOTHING;
	switch (wait) {
	case CLUSTER_WAIT_NOTHING:
		return;
	case CLUSTER_WAIT_ANSWER:
		/* Otherwise the timer could fire before the callback. */
		loop_timer_stop(&call->limit);
		rpc_cancel(&call->pending);
		return;
	case CLUSTER_WAIT_RETRY:
	case CLUSTER_WAIT_SET:
	case CLUSTER_WAIT_TICKET:
		finish_soon(call, -ECANCELED);
	}
}

void cluster_cancel_all(struct cluster *c)
{
	struct list mine, *link;

	list_take(&mine, &c->calls);
	while ((link = list_pop_front(&mine))) {
		list_push_back(&c->calls, link);
		cluster_cancel(list_entry(link, struct cluster_call, link));
	}
}

static void retry_now(struct cluster_call *call)
{
	loop_timer_stop(&call->retry);
	loop_timer_start(call->cluster->o.loop, &call->retry, 0, on_retry);
}

void cluster_retry_all(struct cluster *c)
{
	struct cluster_call *call;
	struct list *at;

	for (at = c->calls.next; at != &c->calls; at = at->next) {
		call = list_entry(at, struct cluster_call, link);
		if (call->wait == CLUSTER_WAIT_RETRY)
			retry_now(call);
	}
}

void cluster_retry_now(struct cluster *c, uint32_t worker)
{
	struct cluster_call *call;
	struct list *at;

	for (at = c->calls.next; at != &c->calls; at = at->next) {
		call = list_entry(at, struct cluster_call, link);
		if (call->how.target == CLUSTER_HOME &&
		    call->worker == worker && call->wait == CLUSTER_WAIT_RETRY)
			retry_now(call);
	}
}

/* Whether another server can take the call.  The only worker is waited for. */
static bool can_move(const struct cluster *c, const struct cluster_call *call)
{
	if (call->wait != CLUSTER_WAIT_ANSWER || call->expired)
		return false;
	if (call->how.target == CLUSTER_HOME)
		return c->set.live.n > 1 || call->how.once;
	if (call->how.yields || call->how.fallbacks[0])
		return true;
	return call == &c->refresh_call && call->how.target == CLUSTER_WORKER;
}

void cluster_move_calls(struct cluster *c, uint32_t worker)
{
	struct cluster_call *call;
	struct list *at;

	cluster_retry_now(c, worker);
	for (at = c->calls.next; at != &c->calls; at = at->next) {
		call = list_entry(at, struct cluster_call, link);
		if (call->worker != worker || !can_move(c, call))
			continue;
		call->moved = true;
		rpc_cancel(&call->pending);
	}
}

void cluster_follow_leader(struct cluster *c)
{
	const struct rpc_client *leader = masters_rpc(&c->masters);
	struct cluster_call *call;
	struct list *at;

	for (at = c->calls.next; at != &c->calls; at = at->next) {
		call = list_entry(at, struct cluster_call, link);
		if (call->how.target != CLUSTER_MASTER || call->expired)
			continue;
		if (call->wait == CLUSTER_WAIT_RETRY) {
			retry_now(call);
		} else if (call->wait == CLUSTER_WAIT_ANSWER &&
			   call->pending.client != leader) {
			call->moved = true;
			rpc_cancel(&call->pending);
		}
	}
}
