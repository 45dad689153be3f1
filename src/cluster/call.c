/*
 * Calls that are tried again.
 *
 * When all goes well: find_server() chooses who is asked, the request is sent
 * and answered.  The set of workers is waited for first if it is not known.
 *
 * Who should answer may be missing (is_missing()).  Then the set of workers is
 * learned anew, or the worker is tried by another address, or the call waits
 * until it is known which master leads (masters.c); between two attempts are
 * pauses that grow.  All of that takes `wait_ms` of the cluster at most.  A
 * worker that turns out to be away loses its calls to the others that can
 * answer them (cluster_move_calls()), and so does a master when another leads.
 *
 * Any other answer, a refusal too, is the caller's.
 */
#include "cluster/call.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/backoff.h"
#include "base/mem.h"
#include "cluster/cluster.h"

#define LOG_MODULE "client" /* for who asks by `admin log-level` */
#include "runtime/log.h"

#define RETRY_FIRST_MS 10
#define RETRY_MAX_MS   500
#define RETRY_NEAR_MS  200  /* of a worker: others have what it has */
#define VAIN_MS        5000 /* after a wait in vain the next ones are ... */
#define SHORT_WAIT_MS  1000 /* ... that long */

/* ---- the request, kept to be sent again ---- */

static int append(void *data, const char *bytes, size_t len)
{
	struct cluster_call *call = data;
	size_t size = 2 * (call->request_len + len);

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

	call->request_len = 0;
	msgpack_packer_init(&packer, call, append);
	call->method->encode_request(request, &packer);
}

/* ---- the end ---- */

static void stop_waiting(struct cluster_call *call)
{
	call->wait = CLUSTER_WAIT_NOTHING;
	list_remove(&call->link);
	list_remove(&call->set_wait.link);
	loop_timer_stop(&call->retry);
	loop_timer_stop(&call->limit);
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

/* For when the caller may be on the stack. */
static void finish_soon(struct cluster_call *call, int code)
{
	if (call->err.code != code || !call->err.msg[0])
		err_set(&call->err, code, "%s", err_text(code));
	call->heard = false;
	stop_waiting(call);
	loop_post(call->cluster->o.loop, &call->task, on_finish);
}

/* Once, until it has answered again. */
static void log_missing(struct cluster_call *call)
{
	struct cluster *c = call->cluster;
	struct cluster_vain *vain = &c->vain[call->how.target];

	vain->at_ms = loop_now_ms(c->o.loop);
	if (vain->logged)
		return;
	vain->logged = true;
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

	if (call->wait == CLUSTER_WAIT_SET) {
		what = "the master";
		last = call->cluster->ask.err;
	}
	if (!last.msg[0])
		err_set(&last, -ETIMEDOUT, "no answer");
	call->heard = false;
	call->err = last;
	log_missing(call);
	err_set(&call->err, -ETIMEDOUT, "waited %" PRIu64 " ms for %s: %s",
		call->wait_ms, what, last.msg);
	finish(call, -ETIMEDOUT, NULL);
}

/* ---- waiting for who is missing ---- */

static void attempt(struct cluster_call *call);

/* `wait_ms` are over.  Who is there and just takes his time may go on; if he is
 * missing later, that is another wait.  Unless answers have a limit: then it is
 * the last attempt. */
static void on_limit(struct timer *t)
{
	struct cluster_call *call = container_of(t, struct cluster_call, limit);

	if (call->wait != CLUSTER_WAIT_ANSWER) {
		time_out(call);
	} else if (!rpc_client_is_ready(call->pending.client)) {
		call->expired = true;
		rpc_cancel(&call->pending);
	} else if (!call->how.answer_ms) {
		call->deadline_ms = 0;
	}
}

/* Who waited in vain and asks again at once (the kernel does so for a read) has
 * waited already. */
static uint64_t patience(const struct cluster *c, enum cluster_target target)
{
	const struct cluster_vain *vain = &c->vain[target];

	if (vain->at_ms && loop_now_ms(c->o.loop) - vain->at_ms < VAIN_MS &&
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
	call->wait_ms = patience(c, call->how.target);
	call->deadline_ms = loop_now_ms(c->o.loop) + call->wait_ms;
	loop_timer_start(c->o.loop, &call->limit, call->wait_ms, on_limit);
}

static bool is_late(const struct cluster_call *call)
{
	return call->deadline_ms &&
	       loop_now_ms(call->cluster->o.loop) >= call->deadline_ms;
}

static void on_retry(struct timer *t)
{
	attempt(container_of(t, struct cluster_call, retry));
}

static void retry_later(struct cluster_call *call)
{
	struct loop *loop = call->cluster->o.loop;
	uint64_t max = call->how.target == CLUSTER_MASTER ? RETRY_MAX_MS
							  : RETRY_NEAR_MS;
	uint64_t delay = backoff_ms(call->retries, RETRY_FIRST_MS, max);

	/* cluster_follow_leader() ends it. */
	if (call->how.target == CLUSTER_MASTER && call->cluster->masters.tell)
		delay = max;

	if (is_late(call)) {
		time_out(call);
		return;
	}
	call->retries++;
	call->wait = CLUSTER_WAIT_RETRY;
	start_limit(call);
	loop_timer_start(loop, &call->retry, delay, on_retry);
}

static void on_set(struct peer_set_wait *wait, int code, const struct err *err)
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

/* `told`: call->worker has a newer one. */
static void wait_for_set(struct cluster_call *call, bool told)
{
	struct cluster *c = call->cluster;

	call->wait = CLUSTER_WAIT_SET;
	call->set_wait.done = on_set;
	peer_set_wait(&c->set, &call->set_wait, 0);
	if (told)
		cluster_refresh_from(c, call->worker);
	else
		cluster_refresh(c);
}

/* ---- answers ---- */

/* Whether the answer means that who should answer is not there. */
static bool is_missing(const struct rpc_pending *p, int code)
{
	if (p->answered)
		return code == ERR_NOT_LEADER || code == ERR_WRONG_EPOCH ||
		       code == -ESHUTDOWN;
	return !rpc_is_refusal(code);
}

/* Another leads, as is known by now; or nobody tells, and the masters are asked
 * one after the other without a pause, until each had its turn.  A call that is
 * made once ends with the first that does not answer. */
static bool ask_next_master(struct cluster_call *call)
{
	const struct masters *m = &call->cluster->masters;
	bool more = m->known || (!m->tell && ++call->passed < m->n);

	if (!more || is_late(call) || (call->how.once && !call->heard)) {
		call->passed = 0;
		return false;
	}
	start_limit(call);
	attempt(call);
	return true;
}

/* The next time by another way, if this one was not answered. */
static void leave_worker(struct cluster_call *call, int code)
{
	struct cluster *c = call->cluster;
	struct peer *p = peer_set_get(&c->set, call->worker);

	if (!call->heard) {
		call->unreached++;
		if (p && peer_unreached(p, &call->pending, code))
			call->retries = 0; /* the next one at once */
	}
	cluster_refresh(c);
}

static void on_missing(struct cluster_call *call, int code)
{
	call->err = call->pending.err;
	if (call->how.target == CLUSTER_MASTER) {
		if (ask_next_master(call))
			return;
	} else if (code == ERR_WRONG_EPOCH && call->retries == 0 &&
		   !call->how.once) {
		call->retries++;
		start_limit(call);
		wait_for_set(call, true);
		return;
	} else {
		leave_worker(call, code);
	}
	if (call->how.once)
		finish(call, code, NULL);
	else
		retry_later(call);
}

/* Another than was asked shall answer. */
static void on_moved(struct cluster_call *call)
{
	if (call->how.target == CLUSTER_MASTER)
		err_set(&call->err, -ETIMEDOUT, "another master leads now");
	else
		err_set(&call->err, -ETIMEDOUT,
			"worker %" PRIu32 " says nothing", call->worker);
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

/* Who had a copy has lost it, perhaps of a version that only the home keeps for
 * its readers. */
static void ask_home(struct cluster_call *call)
{
	known_copies_lost(&call->cluster->set.copies, block_of(call),
			  call->worker);
	call->no_copy = true;
	attempt(call);
}

static void on_answer(struct rpc_pending *p, int code, const void *reply)
{
	struct cluster_call *call =
		container_of(p, struct cluster_call, pending);
	struct cluster *c = call->cluster;
	bool missing = code && is_missing(p, code);
	bool cancelled = call->wait == CLUSTER_WAIT_NOTHING || c->stopped;

	call->heard = p->answered;
	count_answered(call);
	if (p->fd >= 0 && (cancelled || call->expired ||
			   call->method != RPC_WORKER_METHOD(open))) {
		close(p->fd); /* nobody asks for it */
		p->fd = -1;
	}
	if (call->how.target == CLUSTER_MASTER && !cancelled) {
		if (missing || !call->heard)
			masters_failed(&c->masters, p->client);
		else
			masters_answered(&c->masters, p->client);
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
	if (code == -ECANCELED && !call->heard) /* for another way to him */
		code = err_set(&p->err, -ECONNRESET,
			       "the connection was ended here");
	if (missing) {
		on_missing(call, code);
		return;
	}
	c->vain[call->how.target] = (struct cluster_vain){ 0 };
	call->err = p->err;
	if (code && call->asked_copy)
		ask_home(call);
	else
		finish(call, code, reply);
}

/* ---- an attempt ---- */

/* Nobody is there whom we could ask. */
static void on_nobody(struct cluster_call *call)
{
	err_set(&call->err, ERR_NO_WORKER, "%s",
		call->how.target == CLUSTER_HOME
			? "there is no worker that serves"
			: "there is no such worker");
	cluster_refresh(call->cluster);
	if (call->how.once)
		finish_soon(call, ERR_NO_WORKER);
	else
		retry_later(call);
}

/* It may have joined since the set was asked for. */
static bool is_new(struct cluster_call *call)
{
	return call->how.target == CLUSTER_WORKER_NOW &&
	       !peer_set_get(&call->cluster->set, call->how.worker) &&
	       !call->retries++;
}

/* Who has a copy, until one was not reached; then the home, or who stands in
 * for it.  *home: as peer_set_choose() has it. */
static struct peer *choose_for_block(struct cluster_call *call, uint32_t *home)
{
	struct peer_set *set = &call->cluster->set;
	struct peer *p = NULL;

	if (!call->unreached && !call->no_copy)
		p = peer_set_choose_copy(set, block_of(call));
	call->asked_copy =
		p && p->id != placement_home(&set->live, block_of(call));
	if (p)
		*home = p->id;
	else
		p = peer_set_choose(set, block_of(call), call->unreached, home);
	if (p)
		p->asked++;
	return p;
}

/* NULL: the call waits for the set of workers, or for somebody in it. */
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
		on_nobody(call);
		return NULL;
	}
	call->worker = p->id;
	call->instead_of = home != p->id ? home : 0;
	return peer_rpc(p);
}

static void attempt(struct cluster_call *call)
{
	struct cluster *c = call->cluster;
	struct rpc_client *rpc;

	if (call->how.target != CLUSTER_MASTER) {
		rpc = find_worker(call);
	} else if (call->how.once || !masters_tell(&c->masters)) {
		rpc = masters_rpc(&c->masters);
	} else {
		call->err = c->masters.why;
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
	if (!rpc_client_is_ready(rpc) || call->how.answer_ms)
		start_limit(call);
	rpc_call_encoded(rpc, call->method, &call->pending, call->request,
			 call->request_len, on_answer);
}

void cluster_ask(struct cluster *c, struct cluster_call *call,
		 const struct cluster_how *how, const struct rpc_method *method,
		 const void *request, cluster_done_fn done)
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
	call->err.code = 0;
	call->err.msg[0] = '\0';
	call->heard = call->expired = false;
	call->passed = call->retries = call->unreached = 0;
	call->asked_copy = call->no_copy = false;
	call->deadline_ms = 0;
	call->pending.data = how->data;
	call->pending.data_len = how->data_len;
	call->pending.progress = NULL;
	call->pending.lane = 0;
	call->pending.bundled = false;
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

/* ---- from outside ---- */

void cluster_told(const struct cluster_call *call,
		  const schema_u32_array *copies, unsigned waits, bool has)
{
	peer_set_told(&call->cluster->set, block_of(call), call->worker, copies,
		      waits, has);
}

void cluster_cancel(struct cluster_call *call)
{
	enum cluster_wait wait = call->wait;

	call->wait = CLUSTER_WAIT_NOTHING;
	switch (wait) {
	case CLUSTER_WAIT_NOTHING:
		return;
	case CLUSTER_WAIT_ANSWER:
		/* The limit could be reached before the callback comes. */
		loop_timer_stop(&call->limit);
		rpc_cancel(&call->pending);
		return;
	case CLUSTER_WAIT_RETRY:
	case CLUSTER_WAIT_SET:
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

static void hurry(struct cluster_call *call)
{
	loop_timer_stop(&call->retry);
	loop_timer_start(call->cluster->o.loop, &call->retry, 0, on_retry);
}

void cluster_hurry_calls(struct cluster *c, uint32_t worker)
{
	struct cluster_call *call;
	struct list *at;

	for (at = c->calls.next; at != &c->calls; at = at->next) {
		call = list_entry(at, struct cluster_call, link);
		if (call->how.target == CLUSTER_HOME &&
		    call->worker == worker && call->wait == CLUSTER_WAIT_RETRY)
			hurry(call);
	}
}

/* Whether another can answer it too.  One that is alone is waited for. */
static bool can_move(const struct cluster *c, const struct cluster_call *call)
{
	if (call->wait != CLUSTER_WAIT_ANSWER || call->expired)
		return false;
	if (call->how.target == CLUSTER_HOME)
		return c->set.live.n > 1 || call->how.once;
	return call == &c->ask && call->how.target == CLUSTER_WORKER;
}

void cluster_move_calls(struct cluster *c, uint32_t worker)
{
	struct cluster_call *call;
	struct list *at;

	cluster_hurry_calls(c, worker);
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
			hurry(call);
		} else if (call->wait == CLUSTER_WAIT_ANSWER &&
			   call->pending.client != leader) {
			call->moved = true;
			rpc_cancel(&call->pending);
		}
	}
}
