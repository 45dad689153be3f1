#include "rpc/serving.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/mem.h"
#include "rpc/bundle.h"
#include "runtime/report/metrics.h"
#include "runtime/secrets/secret.h"
#include "runtime/secrets/throttle.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

/* What one connection may have in flight; then it is read no further. */
#define MAX_CALLS 4096
#define MAX_BYTES (2u << 20) /* of requests; decoded some 50 times that */
#define MAX_BULK  (64u << 20)
#define ALIVE_MS  200
#define ZONE_SIZE 1024
#define MAX_FREE  256 /* calls kept for reuse */

/* Connections in their handshake, or a part of the descriptors if that is less:
 * the others are for who holds the key.  For one more the oldest is ended. */
#define MAX_GREETING 1024
#define MAX_SECURING                                            \
	8192 /* TLS handshakes wait for their turn: rpc/pacer.h \
	      */
#define STRANGERS_PART 4

/* ---- the end of things ---- */

static void on_drained(struct task *t);

static void free_server(struct rpc_server *s)
{
	void (*closed)(void *owner) = s->on_closed;
	void *owner = s->on_closed_owner;
	struct rpc_call *call;
	struct list *link;

	while ((link = list_pop_front(&s->free_calls))) {
		call = list_entry(link, struct rpc_call, link);
		msgpack_zone_destroy(&call->zone);
		free(call);
	}
	out_pool_close(&s->outs);
	throttle_free(s->throttle);
	free(s);
	if (closed)
		closed(owner);
}

/* What waits for the last call, frame or session; it may free the server. */
static void check_end(struct rpc_server *s)
{
	if (s->outs.busy)
		return;
	if (s->draining && !s->in_flight) {
		s->draining = false;
		s->telling = true;
		loop_post(s->loop, &s->task, on_drained);
	}
	if (s->closed && !s->telling && list_empty(&s->sessions))
		free_server(s);
}

static void on_idle(struct out_pool *pool)
{
	check_end(container_of(pool, struct rpc_server, outs));
}

static void on_drained(struct task *t)
{
	struct rpc_server *s = container_of(t, struct rpc_server, task);

	if (!s->closed)
		s->drained(s->drained_owner);
	s->telling = false;
	check_end(s);
}

static void end_session(struct rpc_session *s)
{
	struct rpc_server *server = s->server;

	if (!s->gone || s->n_calls)
		return;
	if (s->was_ready && server->service.lost && !server->closed)
		server->service.lost(server->service.role, s);
	loop_timer_stop(&s->alive);
	list_remove(&s->link);
	conn_release(&s->conn);
	free(s);
	check_end(server);
}

/* ---- calls ---- */

static struct rpc_call *call_new(struct rpc_session *s)
{
	struct rpc_server *server = s->server;
	struct list *link = list_pop_front(&server->free_calls);
	struct rpc_call *call;

	if (link) {
		server->n_free--;
		call = list_entry(link, struct rpc_call, link);
	} else {
		call = mem_alloc(sizeof(*call) + server->request_max);
		if (!msgpack_zone_init(&call->zone, ZONE_SIZE))
			abort();
	}
	call->session = s;
	call->cancelled = false;
	call->on_cancel = call->on_answered = NULL;
	call->on_outcome = NULL;
	call->code = 0;
	list_init(&call->timer.link);
	list_push_back(&s->calls, &call->link);
	s->n_calls++;
	server->in_flight++;
	return call;
}

/* The request must not move or change while it is being served. */
static void keep_body(struct rpc_call *call, const struct envelope *e)
{
	call->memory = conn_take_call(&call->session->conn);
	if (call->memory ||
	    call_slots_contain(call->session->conn.slots, e->body))
		call->body = e->body;
	else if (e->body_len > sizeof(call->small))
		call->body = call->memory = mem_copy(e->body, e->body_len);
	else
		call->body = memcpy(call->small, e->body, e->body_len);
	call->body_len = e->body_len;
	call->bulk = 0;
	call->session->bytes += e->body_len;
}

static bool is_hungry(void *owner)
{
	struct rpc_session *s = owner;

	return s->n_calls < MAX_CALLS && s->bytes < MAX_BYTES;
}

/* Sends pongs unasked while the client's pings are not read, or may be queued
 * behind its data. */
static void on_alive(struct timer *t)
{
	struct rpc_session *s = container_of(t, struct rpc_session, alive);

	if (s->gone || !s->n_calls)
		return;
	loop_timer_start(s->server->loop, t, ALIVE_MS, on_alive);
	if (!is_hungry(s) ||
	    loop_now_ms(s->server->loop) - s->conn.heard_ms < 2 * ALIVE_MS)
		conn_send_bare(&s->conn, FRAME_PONG, 0);
}

void rpc_call_is_bulk(struct rpc_call *call, size_t bytes)
{
	struct rpc_session *s = call->session;

	conn_note_bulk(&s->conn, bytes);
	if (s->server->bulk + bytes <= MAX_BULK) {
		call->bulk = bytes;
		s->server->bulk += bytes;
		s->bytes -= bytes;
	}
	if (list_empty(&s->alive.link))
		loop_timer_start(s->server->loop, &s->alive, ALIVE_MS,
				 on_alive);
}

/* It has been answered. */
void call_done(struct rpc_call *call)
{
	struct rpc_session *s = call->session;
	struct rpc_server *server = s->server;
	void (*answered)(void *owner) = call->on_answered;
	void *answered_owner = call->answered_owner;
	bool was_full = !is_hungry(s);

	if (call->on_outcome)
		call->on_outcome(call->outcome_owner, call, call->code);
	list_remove(&call->link);
	loop_timer_stop(&call->timer);
	free(call->memory);
	if (call_slots_contain(s->conn.slots, call->body))
		call_slots_release(s->conn.slots, call->body);
	msgpack_zone_clear(&call->zone);
	s->bytes -= call->body_len - call->bulk;
	server->bulk -= call->bulk;
	s->n_calls--;
	server->in_flight--;
	if (server->n_free < MAX_FREE) {
		server->n_free++;
		list_push_back(&server->free_calls, &call->link);
	} else {
		msgpack_zone_destroy(&call->zone);
		free(call);
	}
	if (answered)
		answered(answered_owner);
	if (s->gone) {
		end_session(s);
		return;
	}
	if (was_full && is_hungry(s))
		conn_resume(&s->conn);
	check_end(server);
}

void call_cancel(struct rpc_call *call)
{
	void (*fn)(void *owner) = call->on_cancel;

	call->cancelled = true;
	call->on_cancel = NULL;
	if (fn)
		fn(call->cancel_owner);
}

/* The handler of call `number` and who it is for; NULL: there is no such call.
 */
static rpc_handler find_handler(const struct rpc_service *service,
				unsigned number,
				const struct rpc_method **method, void **role)
{
	const unsigned common = number - PROCESS_CALLS_FROM;

	if (number >= PROCESS_CALLS_FROM && common < rpc_n_process_methods) {
		*method = &rpc_process_methods[common];
		*role = NULL;
		return process_handlers[common];
	}
	if (number >= service->n_methods || !service->methods[number].name)
		return NULL;
	*method = &service->methods[number];
	*role = service->role;
	return service->handlers[number];
}

static void call_report_refusal(struct rpc_call *call,
				const struct rpc_method *method)
{
	const struct rpc_service *service = &call->session->server->service;
	struct err err = { 0 };
	int rv;

	if (!service->refused)
		return;
	rv = method->decode_request(call->request, call->body, call->body_len,
				    &call->zone, &err);
	service->refused(service->role, method, call,
			 rv ? NULL : call->request);
}

static int on_call(struct rpc_session *s, const struct frame *f,
		   struct err *err)
{
	const struct rpc_service *service = &s->server->service;
	struct rpc_call *call = call_new(s);
	const struct rpc_method *method;
	rpc_handler handler;
	void *role;
	int rv;

	call->id = f->e.id;
	call->method = NULL;
	call->on_held = NULL;
	call->deadline_ms =
		f->e.extra ? loop_now_ms(s->server->loop) + f->e.extra : 0;
	keep_body(call, &f->e);
	metric_add(METRIC_rpcs, 1);
	handler = find_handler(service, f->e.number, &method, &role);
	if (!handler) { /* Clients recognize this text: is_unknown_call(). */
		rpc_fail(call, -EOPNOTSUPP, "the %s does not support call %u",
			 service->name, f->e.number);
		return 0;
	}
	call->method = method;
	metric_add_for(METRIC_calls_served, method->name, 1);
	metric_add_for(METRIC_call_bytes_received, method->name, f->e.body_len);
	rv = rpc_method_permit(method, s->conn.peer.principal, err);
	if (rv) {
		call_report_refusal(call, method);
		rpc_fail_err(call, rv, err);
		return 0;
	}
	if (s->server->draining || s->server->telling) {
		rpc_fail(call, -ESHUTDOWN, "the %s is shutting down",
			 service->name);
		return 0;
	}
	rv = method->decode_request(call->request, call->body, call->body_len,
				    &call->zone, err);
	if (rv)
		call_done(call);
	else
		handler(role, call, call->request);
	return rv;
}

static int on_bundle(struct rpc_session *s, const struct frame *f,
		     struct err *err)
{
	struct envelope calls[FRAME_BUNDLE_MAX];
	const int n = bundle_open(&f->e, calls);
	int i, rv = 0;

	if (n < 0)
		return err_set(err, n, "malformed bundle of calls");
	metric_add(METRIC_rpc_bundles, 1);
	for (i = 0; i < n && !rv && s->conn.phase == CONN_READY; i++)
		rv = on_call(s, &(struct frame){ .e = calls[i] }, err);
	return rv;
}

static int on_slot(struct rpc_session *s, const struct frame *f,
		   struct err *err)
{
	struct frame call = { .fd = -1 };
	const int rv = call_slots_find(s->conn.slots, &f->e, &call.e);

	return rv ? err_set(err, rv, "no call is in that slot")
		  : on_call(s, &call, err);
}

static void on_cancel_frame(struct rpc_session *s, uint32_t id)
{
	struct rpc_call *call;
	struct list *l;

	for (l = s->calls.next; l != &s->calls; l = l->next) {
		call = list_entry(l, struct rpc_call, link);
		if (call->id == id) {
			call_cancel(call);
			return;
		}
	}
}

/* ---- sessions ---- */

static unsigned strangers_limit(const struct strangers *among)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) ||
	    files.rlim_cur / STRANGERS_PART >= among->max)
		return among->max;
	return (unsigned)files.rlim_cur / STRANGERS_PART;
}

static void no_stranger(struct rpc_session *s)
{
	if (!s->among)
		return;
	list_remove(&s->stranger);
	if (--s->among->n == 0)
		s->among->crowded = false;
	s->among = NULL;
}

static void a_stranger(struct rpc_session *s, struct strangers *among)
{
	struct rpc_session *oldest;

	no_stranger(s);
	s->among = among;
	list_push_back(&among->sessions, &s->stranger);
	if (++among->n <= strangers_limit(among))
		return;
	oldest = list_entry(among->sessions.next, struct rpc_session, stranger);
	if (!among->crowded)
		log_warn("too many unauthenticated connections, closing the "
			 "oldest",
			 "peer=\"%s\"", oldest->conn.peer.address);
	among->crowded = true;
	no_stranger(oldest);
	conn_close(&oldest->conn, -EAGAIN,
		   "too many unauthenticated connections");
}

static void on_securing(void *owner)
{
	struct rpc_session *s = owner;

	a_stranger(s, &s->server->securing);
}

static struct throttle *session_throttle(void *owner)
{
	struct rpc_server *server = ((struct rpc_session *)owner)->server;
	uint64_t seed;

	if (!server->throttle) {
		secret_random(&seed, sizeof(seed));
		server->throttle = throttle_new(seed);
	}
	return server->throttle;
}

static void on_ready(void *owner)
{
	struct rpc_session *s = owner;

	s->was_ready = true;
	metric_add(METRIC_rpc_lanes, s->conn.peer.session != 0);
	no_stranger(s);
}

static int on_frame(void *owner, struct frame *f, struct err *err)
{
	struct rpc_session *s = owner;

	if (s->server->closed)
		return 0;
	switch (f->e.kind) {
	case FRAME_CALL:
		return on_call(s, f, err);
	case FRAME_SLOT:
		return on_slot(s, f, err);
	case FRAME_BUNDLE:
		return on_bundle(s, f, err);
	case FRAME_CANCEL:
		on_cancel_frame(s, f->e.id);
		return 0;
	}
	return err_set(err, ERR_BAD_MESSAGE,
		       "frame type %u is not valid for a server", f->e.kind);
}

static void on_closed(void *owner, int, const struct err *err)
{
	struct rpc_session *s = owner;
	struct list calls, *link;

	log_debug("connection ended", "peer=\"%s\" reason=\"%s\"",
		  s->conn.peer.address, err->msg);
	no_stranger(s);
	s->gone = true;
	s->n_calls++; /* stays while we look at it */
	list_take(&calls, &s->calls);
	while ((link = list_pop_front(&calls))) {
		list_push_back(&s->calls, link);
		if (s->server->closed)
			continue;
		call_cancel(list_entry(link, struct rpc_call, link));
	}
	s->n_calls--;
	end_session(s);
}

static const struct conn_ops session_ops = {
	.securing = on_securing,
	.throttle = session_throttle,
	.ready = on_ready,
	.frame = on_frame,
	.hungry = is_hungry,
	.closed = on_closed,
};

static void on_accepted(void *owner, struct connection *c,
			const struct peer_credentials *peer)
{
	struct rpc_server *server = owner;
	struct rpc_session *s = mem_alloc(sizeof(*s));

	s->server = server;
	list_init(&s->calls);
	list_init(&s->alive.link);
	s->number = ++server->n_sessions;
	list_push_back(&server->sessions, &s->link);
	conn_init(&s->conn, server->loop, c, peer, peer->address,
		  &server->identity, &server->outs, &session_ops, s);
	s->conn.session = s->number;
	a_stranger(s, &server->greeting);
}

/* ---- the server ---- */

struct rpc_server *rpc_server_new(struct loop *loop,
				  const struct rpc_service *service,
				  const struct rpc_identity *identity)
{
	struct rpc_server *s = mem_alloc(sizeof(*s));
	unsigned i;

	s->loop = loop;
	s->service = *service;
	s->identity = *identity;
	for (i = 0; i < service->n_methods; i++)
		if (service->methods[i].request_size > s->request_max)
			s->request_max = service->methods[i].request_size;
	for (i = 0; i < rpc_n_process_methods; i++)
		if (rpc_process_methods[i].request_size > s->request_max)
			s->request_max = rpc_process_methods[i].request_size;
	list_init(&s->sessions);
	list_init(&s->greeting.sessions);
	list_init(&s->securing.sessions);
	s->greeting.max = MAX_GREETING;
	s->securing.max = MAX_SECURING;
	list_init(&s->free_calls);
	out_pool_init(&s->outs, on_idle);
	return s;
}

int rpc_server_listen(struct rpc_server *s, const char *address, char *bound,
		      struct err *err)
{
	struct transport *t = s->loop->transport;
	int rv;

	if (s->n_listeners == MAX_LISTENERS)
		return err_set(err, -E2BIG,
			       "listen on %s: more than %d addresses", address,
			       MAX_LISTENERS);
	rv = t->ops->listen(t, address, on_accepted, s,
			    &s->listeners[s->n_listeners],
			    s->bound[s->n_listeners], err);
	if (rv)
		return rv;
	if (bound)
		strcpy(bound, s->bound[s->n_listeners]);
	s->n_listeners++;
	return 0;
}

static void stop_listening(struct rpc_server *s)
{
	struct transport *t = s->loop->transport;

	while (s->n_listeners > 0)
		t->ops->unlisten(t, s->listeners[--s->n_listeners]);
}

void rpc_server_drain(struct rpc_server *s, void (*drained)(void *owner),
		      void *owner)
{
	stop_listening(s);
	s->drained = drained;
	s->drained_owner = owner;
	s->draining = true;
	check_end(s);
}

void rpc_server_on_closed(struct rpc_server *s, void (*closed)(void *owner),
			  void *owner)
{
	s->on_closed = closed;
	s->on_closed_owner = owner;
}

/* Of all roles but `spared`, or of all. */
static void close_sessions(struct rpc_server *s, enum rpc_role spared,
			   const char *why)
{
	struct rpc_session *session;
	struct list *l;

	for (l = s->sessions.next; l != &s->sessions; l = l->next) {
		session = list_entry(l, struct rpc_session, link);
		if (!spared || session->conn.peer.role != spared)
			conn_close(&session->conn, -ECANCELED, "%s", why);
	}
}

void rpc_server_joined(struct rpc_server *s, const uint8_t cluster[16])
{
	if (memcmp(s->identity.cluster, cluster, 16) == 0)
		return;
	memcpy(s->identity.cluster, cluster, 16);
	close_sessions(s, 0, "this process has joined a different cluster");
}

void rpc_server_set_node(struct rpc_server *s, uint64_t node)
{
	s->identity.node = node;
	close_sessions(s, 0, "this process has taken a new identity");
}

void rpc_server_close(struct rpc_server *s)
{
	stop_listening(s);
	s->closed = true;
	close_sessions(s, 0, "connection closed locally");
	check_end(s);
}

void rpc_server_disconnect(struct rpc_server *s)
{
	close_sessions(
		s, RPC_MASTER,
		"closed so that the client reconnects to another master");
}
