#include "rpc/client.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "rpc/borrowed.h"
#include "rpc/bundle.h"
#include "rpc/client_private.h"
#include "rpc/method.h"
#include "runtime/report/metrics.h"
#include "wire/compressed.h"

#define ZONE_SIZE 4096

void rpc_client_unref(struct rpc_client *c)
{
	unsigned i;

	if (--c->refs > 0)
		return;
	for (i = 1; i < LANES_MAX; i++)
		free(c->lanes[i]);
	msgpack_zone_destroy(&c->zone);
	map_close(&c->calls);
	out_pool_close(&c->outs);
	free(c->reply);
	free(c->address);
	free(c);
}

/* ---- what goes out ---- */

static void send_gathered(struct rpc_lane *lane)
{
	loop_timer_stop(&lane->gathering);
	while (!list_empty(&lane->gathered))
		conn_send(&lane->conn, bundle_make(&lane->gathered));
}

static void on_gathered(struct timer *t)
{
	send_gathered(container_of(t, struct rpc_lane, gathering));
}

/* No call overtakes those that wait for their bundle. */
static void lane_send(struct rpc_lane *lane, struct out *o, bool bundled)
{
	if (!bundled || !lane->conn.peer.lanes || o->len > OUT_SMALL) {
		send_gathered(lane);
		conn_send(&lane->conn, o);
		return;
	}
	if (list_empty(&lane->gathered))
		loop_timer_start(lane->client->loop, &lane->gathering, 0,
				 on_gathered);
	list_push_back(&lane->gathered, &o->write.link);
}

/* ---- the end of a call ---- */

/* From here on the answer is decided, and comes once. */
static void unlink_call(struct rpc_pending *p)
{
	rpc_stop_borrowing(p);
	p->sent_by->calls--;
	map_remove(&p->client->calls, p->id);
	list_remove(&p->link);
	loop_timer_stop(&p->timer);
	p->id = 0;
}

static void on_posted_end(struct task *t)
{
	struct rpc_pending *p = container_of(t, struct rpc_pending, task);
	struct rpc_client *c = p->client;

	p->done(p, p->err.code, NULL);
	rpc_client_unref(c);
}

/* Ends it with p->err, soon. */
static void post_end(struct rpc_pending *p)
{
	p->client->refs++;
	loop_post(p->client->loop, &p->task, on_posted_end);
}

/* Tells the peer that nobody waits for `id`. */
static void abandon(struct rpc_lane *lane, uint32_t id)
{
	struct rpc_client *c = lane->client;
	struct list *l;
	struct out *o;

	if (lane->ready) {
		send_gathered(lane);
		conn_forget_payload(&lane->conn, id);
		conn_send_bare(&lane->conn, FRAME_CANCEL, id);
		return;
	}
	for (l = c->waiting.next; l != &c->waiting; l = l->next) {
		o = list_entry(l, struct out, write.link);
		if (o->id != id)
			continue;
		list_remove(l);
		out_free(o);
		return;
	}
}

static void on_deadline(struct timer *t)
{
	struct rpc_pending *p = container_of(t, struct rpc_pending, timer);
	struct rpc_client *c = p->client;
	uint32_t id = p->id;

	unlink_call(p);
	abandon(p->sent_by, id);
	err_set(&p->err, -ETIMEDOUT, "%s: %s: timed out waiting for the reply",
		c->address, p->method->name);
	p->done(p, -ETIMEDOUT, NULL);
}

void rpc_cancel(struct rpc_pending *p)
{
	uint32_t id = p->id;

	if (!id) /* its callback is on its way */
		return;
	unlink_call(p);
	abandon(p->sent_by, id);
	err_set(&p->err, -ECANCELED, "%s", err_text(-ECANCELED));
	post_end(p);
}

/* ---- what comes ---- */

static void add_lanes(struct rpc_client *c, size_t bytes);

static struct rpc_pending *find(const struct rpc_lane *lane, uint32_t id)
{
	struct rpc_pending *p = map_get(&lane->client->calls, id);

	return p && p->sent_by == lane ? p : NULL;
}

static void *on_payload(void *owner, const struct frame *f)
{
	struct rpc_pending *p = find(owner, f->e.id);

	if (!p || f->payload_len > p->data_len)
		return NULL;
	if (p->get_data)
		p->data = p->get_data(p);
	return p->data;
}

static void on_progress(void *owner, const struct frame *f, size_t got)
{
	struct rpc_pending *p = find(owner, f->e.id);

	p->data_got = got;
	if (p->progress)
		p->progress(p, got);
}

static int on_reply(struct rpc_lane *lane, struct frame *f, struct err *err)
{
	struct rpc_pending *p = find(lane, f->e.id);
	struct rpc_client *c = lane->client;
	int rv;

	if (!p) /* cancelled or late */
		return 0;
	metric_add_for(METRIC_call_bytes_received, p->method->name,
		       f->e.body_len);
	if (f->e.extra & FRAME_COMPRESSED) {
		rv = compressed_get(&f->e, &c->zone);
		if (rv)
			return err_set(err, rv, "%s: invalid compressed data",
				       p->method->name);
	}
	rv = p->method->decode_reply(c->reply, f->e.body, f->e.body_len,
				     &c->zone, err);
	if (rv) /* the connection ends, and the call with it */
		return rv;
	unlink_call(p);
	p->answered = true;
	if (f->payload_len > p->data_len) {
		rv = err_set(
			&p->err, -EMSGSIZE,
			"%s: received %u bytes, but the buffer holds only %zu",
			p->method->name, f->payload_len, p->data_len);
	} else {
		p->data_got = f->payload_len;
		p->fd = f->fd;
		f->fd = -1;
	}
	lanes_note_call(&c->meter, loop_now_ms(c->loop) - p->sent_ms);
	if (p->lane)
		add_lanes(c, f->payload_len);
	p->done(p, rv, rv ? NULL : c->reply);
	msgpack_zone_clear(&c->zone);
	return 0;
}

/* Whether the server has no such call.  Handlers use -EOPNOTSUPP too, so only
 * the text of on_call() in server.c tells it, which all releases send. */
static bool is_unknown_call(const struct rpc_pending *p)
{
	const size_t len = strlen(p->err.msg);
	char end[48];
	const size_t n =
		(size_t)snprintf(end, sizeof(end), " does not support call %u",
				 p->method->number);

	return p->err.code == -EOPNOTSUPP && len >= n &&
	       strcmp(p->err.msg + len - n, end) == 0;
}

static int on_error(struct rpc_lane *lane, const struct frame *f,
		    struct err *err)
{
	struct rpc_pending *p = find(lane, f->e.id);
	struct rpc_client *c = lane->client;
	struct failure failure;
	int code, rv;

	if (!p)
		return 0;
	rv = failure_decode(&failure, f->e.body, f->e.body_len, &c->zone, err);
	if (rv)
		return rv;
	unlink_call(p);
	p->answered = true;
	code = f->e.number && f->e.number < 10000 ? -(int)f->e.number : -EPROTO;
	err_set(&p->err, code, "%.*s", (int)failure.message.len,
		failure.message.ptr);
	if (is_unknown_call(p))
		err_set(&p->err, code,
			"the %s runs an older release, which lacks the call "
			"%s; upgrade acached on its host and start it again "
			"(%s)",
			rpc_role_name(c->first.conn.peer.role), p->method->name,
			c->address);
	msgpack_zone_clear(&c->zone);
	p->done(p, code, NULL);
	return 0;
}

/* Notices that we do not know are a newer peer's. */
static int on_notice(struct rpc_client *c, const struct frame *f,
		     struct err *err)
{
	const struct rpc_notice *n = NULL;
	int rv;

	if (c->first.conn.peer.role == RPC_WORKER &&
	    f->e.number < rpc_n_worker_notices)
		n = &rpc_worker_notices[f->e.number];
	if (!n || !n->name || !c->notice)
		return 0;
	rv = n->decode(c->reply, f->e.body, f->e.body_len, &c->zone, err);
	if (rv)
		return rv;
	c->notice(c->notice_owner, n->number, c->reply);
	msgpack_zone_clear(&c->zone);
	return 0;
}

static int on_frame(void *owner, struct frame *f, struct err *err)
{
	struct rpc_lane *lane = owner;
	struct rpc_client *c = lane->client;
	int rv;

	if (c->closed)
		return 0;
	c->refs++; /* a callback may close it */
	switch (f->e.kind) {
	case FRAME_REPLY:
		rv = on_reply(lane, f, err);
		break;
	case FRAME_ERROR:
		rv = on_error(lane, f, err);
		break;
	case FRAME_NOTICE:
		rv = on_notice(c, f, err);
		break;
	default:
		rv = err_set(err, ERR_BAD_MESSAGE,
			     "frame type %u is not valid for a client",
			     f->e.kind);
	}
	rpc_client_unref(c);
	return rv;
}

/* ---- the connection ---- */

/* Any holder of a certificate can listen on a server's address.  A mountpoint,
 * which may have a client's certificate, listens only on its unix socket. */
static int check_server_role(const struct rpc_client *c,
			     const struct rpc_peer *peer, struct err *err)
{
	const enum principal_role role = peer->principal->role;

	if (role == PRINCIPAL_ADMIN || (!c->expected_role && peer->local) ||
	    (role == PRINCIPAL_WORKER && c->expected_role != RPC_MASTER))
		return 0;
	return err_set(err, -ENXIO,
		       "the server's credential has the role %s, so it may not "
		       "act as a %s",
		       principal_role_name(role),
		       c->expected_role ? rpc_role_name(c->expected_role)
					: "server");
}

static int on_hello(void *owner, const struct rpc_peer *peer, struct err *err)
{
	const struct rpc_client *c = ((struct rpc_lane *)owner)->client;
	const bool wants_master = c->expected_role == RPC_MASTER;

	if (c->expected_role &&
	    peer->role == (wants_master ? RPC_WORKER : RPC_MASTER))
		return err_set(err, -ENXIO, "a %s has this address, not a %s",
			       rpc_role_name(peer->role),
			       rpc_role_name(c->expected_role));
	if (c->expected_node && peer->node != c->expected_node)
		return err_set(err, -ENXIO, "another %s has this address",
			       rpc_role_name(c->expected_role));
	return peer->principal ? check_server_role(c, peer, err) : 0;
}

static void on_ready(void *owner)
{
	struct rpc_lane *lane = owner;
	struct rpc_client *c = lane->client;
	struct list *link;

	lane->ready = true;
	if (lane != &c->first)
		return;
	/* Unlike a call, the handshake never waits for a storage. */
	lanes_note_call(&c->meter, loop_now_ms(c->loop) - c->connect_ms);
	rpc_keepalive_reset(c);
	while ((link = list_pop_front(&c->waiting)))
		conn_send(&c->first.conn,
			  list_entry(link, struct out, write.link));
}

static void drop_waiting(struct rpc_client *c)
{
	struct list *link;

	while ((link = list_pop_front(&c->waiting)))
		out_free(list_entry(link, struct out, write.link));
}

/* From here on none of them writes to the buffer of a call. */
static void close_further_lanes(struct rpc_client *c)
{
	struct rpc_lane *lane;

	while (c->n_lanes > 1) {
		lane = c->lanes[--c->n_lanes];
		lane->ready = false;
		if (lane->connected)
			conn_close(&lane->conn, -ECANCELED,
				   "connection closed locally");
	}
}

static void on_closed(void *owner, int code, const struct err *err)
{
	struct rpc_lane *lane = owner;
	struct rpc_client *c = lane->client;
	bool was_ready = lane->ready;
	struct list pending, *link;
	struct rpc_pending *p;

	lane->connected = lane->ready = false;
	conn_release(&lane->conn);
	send_gathered(lane); /* which drops them */
	if (lane != &c->first) {
		if (was_ready)
			conn_close(&c->first.conn, code, "%s", err_text(code));
		rpc_client_unref(c);
		return;
	}
	/* A refusal is final only if it comes from the right server. */
	if (c->expected_node && !lane->conn.peer.role && rpc_is_refusal(code))
		code = -ENXIO;
	/* Other workers take over from one that we may not talk to. */
	if (c->expected_role == RPC_WORKER && lane->conn.refused_here &&
	    lane->conn.credential && code != -ESTALE && code != -EAGAIN)
		code = -ENXIO;
	close_further_lanes(c);
	drop_waiting(c);
	list_take(&pending, &c->pending);
	/* All are out of the map before the first callback makes a new call. */
	for (link = pending.next; link != &pending; link = link->next) {
		p = list_entry(link, struct rpc_pending, link);
		rpc_stop_borrowing(p);
		p->sent_by->calls--;
		map_remove(&c->calls, p->id);
		loop_timer_stop(&p->timer);
		p->id = 0;
		p->err = *err;
		p->err.code = code;
	}
	if (was_ready && c->lost && !c->closed)
		c->lost(c->lost_owner);
	while ((link = list_pop_front(&pending))) {
		p = list_entry(link, struct rpc_pending, link);
		p->done(p, code, NULL);
	}
	rpc_client_unref(c);
}

static const struct conn_ops client_ops = {
	.check = on_hello,
	.ready = on_ready,
	.payload = on_payload,
	.progress = on_progress,
	.frame = on_frame,
	.closed = on_closed,
};

static void lane_connect(struct rpc_client *c, struct rpc_lane *lane,
			 const struct rpc_identity *me)
{
	struct transport *t = c->loop->transport;

	lane->client = c;
	lane->connected = true;
	lane->silent_ms = 0;
	list_init(&lane->gathered);
	list_init(&lane->gathering.link);
	c->refs++;
	conn_init(&lane->conn, c->loop, t->ops->connect(t, c->address), NULL,
		  c->address, me, &c->outs, &client_ops, lane);
}

void rpc_client_connect(struct rpc_client *c)
{
	c->heard = 0;
	c->connect_ms = loop_now_ms(c->loop);
	lane_connect(c, &c->first, &c->identity);
}

/* `bytes` have come.  A lane that cannot be opened is not tried again; the
 * first one takes its calls. */
static void add_lanes(struct rpc_client *c, size_t bytes)
{
	const struct rpc_peer *server = &c->first.conn.peer;
	const unsigned wanted =
		lanes_wanted(&c->meter, loop_now_ms(c->loop), bytes, c->n_lanes,
			     server->local ? 1 : server->lanes);
	struct rpc_lane **lane;

	for (; c->n_lanes < wanted; c->n_lanes++) {
		lane = &c->lanes[c->n_lanes];
		if (!*lane)
			*lane = mem_alloc(sizeof(**lane));
		if ((*lane)->connected) /* It is still being closed. */
			return;
		c->beside = c->identity;
		c->beside.session = server->session;
		memcpy(c->beside.cluster, server->cluster,
		       sizeof(server->cluster));
		lane_connect(c, *lane, &c->beside);
	}
}

/* ---- the client ---- */

struct rpc_client *rpc_client_new(struct loop *loop, const char *address,
				  const struct rpc_identity *identity)
{
	struct rpc_client *c = mem_alloc(sizeof(*c));

	c->loop = loop;
	c->address = mem_str(address);
	c->identity = *identity;
	c->refs = 1;
	c->lanes[c->n_lanes++] = &c->first;
	out_pool_init(&c->outs, NULL);
	map_init(&c->calls);
	list_init(&c->pending);
	list_init(&c->waiting);
	list_init(&c->keepalive.link);
	if (!msgpack_zone_init(&c->zone, ZONE_SIZE))
		abort();
	c->reply = mem_alloc(rpc_reply_max > rpc_notice_max ? rpc_reply_max
							    : rpc_notice_max);
	return c;
}

void rpc_client_expect(struct rpc_client *c, enum rpc_role role, uint64_t node)
{
	c->expected_role = role;
	c->expected_node = node;
}

void rpc_client_on_notice(struct rpc_client *c, rpc_notice_fn fn, void *owner)
{
	c->notice = fn;
	c->notice_owner = owner;
}

void rpc_client_on_lost(struct rpc_client *c, void (*fn)(void *owner),
			void *owner)
{
	c->lost = fn;
	c->lost_owner = owner;
}

void rpc_client_close(struct rpc_client *c)
{
	struct rpc_pending *p;

	c->closed = true;
	unreachable_remove(c->listed);
	c->listed = NULL;
	loop_timer_stop(&c->keepalive);
	while (!list_empty(&c->pending)) {
		p = list_entry(c->pending.next, struct rpc_pending, link);
		unlink_call(p);
		err_set(&p->err, -ECANCELED, "%s: connection closed locally",
			c->address);
		post_end(p);
	}
	drop_waiting(c);
	close_further_lanes(c);
	if (c->first.connected)
		conn_close(&c->first.conn, -ECANCELED,
			   "connection closed locally");
	rpc_client_unref(c);
}

static uint32_t next_id(struct rpc_client *c)
{
	do
		c->last_id++;
	while (!c->last_id || map_get(&c->calls, c->last_id));
	return c->last_id;
}

static void start_deadline(struct rpc_client *c, struct rpc_pending *p,
			   struct envelope *e)
{
	uint64_t now = loop_now_ms(c->loop);

	list_init(&p->timer.link);
	if (!p->deadline_ms)
		return;
	e->extra = p->deadline_ms > now ? p->deadline_ms - now : 1;
	loop_timer_start(c->loop, &p->timer, e->extra, on_deadline);
}

/* Begins a call: a frame whose body is still to be packed. */
static struct out *begin(struct rpc_client *c, const struct rpc_method *method,
			 struct rpc_pending *p, rpc_done_fn done,
			 msgpack_packer *body)
{
	struct envelope e = { .kind = FRAME_CALL, .number = method->number };

	p->client = c;
	p->sent_by = c->lanes[p->lane % c->n_lanes];
	if (!p->sent_by->ready)
		p->sent_by = &c->first;
	p->sent_by->calls++;
	p->borrowed = NULL;
	p->method = method;
	p->sent_ms = loop_now_ms(c->loop);
	p->done = done;
	p->data_got = 0;
	p->fd = -1;
	p->answered = false;
	p->err.code = 0;
	p->err.msg[0] = '\0';
	p->id = e.id = next_id(c);
	map_put(&c->calls, p->id, p);
	list_push_back(&c->pending, &p->link);
	start_deadline(c, p, &e);
	return out_new(&c->outs, &e, body);
}

/* `rest` is NULL, or the data and the tail for borrowed_send(). */
static void submit(struct rpc_client *c, struct rpc_pending *p, struct out *o,
		   const struct iovec *rest)
{
	if (out_finish(o, 0)) {
		out_free(o);
		unlink_call(p);
		err_set(&p->err, -EMSGSIZE, "%s: the request is too long",
			p->method->name);
		p->answered = true; /* and will be every time */
		post_end(p);
		return;
	}
	metric_add_for(METRIC_calls_made, p->method->name, 1);
	metric_add_for(METRIC_call_bytes_sent, p->method->name,
		       o->len + o->borrowed);
	if (!c->first.connected)
		rpc_client_connect(c);
	if (rest) {
		send_gathered(p->sent_by);
		borrowed_send(&p->borrowed, &p->sent_by->conn, o, rest[0],
			      rest[1]);
	} else if (c->first.ready) {
		lane_send(p->sent_by, o, p->bundled);
	} else {
		list_push_back(&c->waiting, &o->write.link);
	}
	if (!c->keeping) {
		c->silent = 0; /* it had nothing to say until now */
		rpc_keepalive_start(c);
	}
}

void rpc_call(struct rpc_client *c, const struct rpc_method *method,
	      struct rpc_pending *p, const void *request, rpc_done_fn done)
{
	msgpack_packer body;
	struct out *o = begin(c, method, p, done, &body);

	method->encode_request(request, &body);
	submit(c, p, o, NULL);
}

void rpc_call_encoded(struct rpc_client *c, const struct rpc_method *method,
		      struct rpc_pending *p, const void *request, size_t len,
		      rpc_done_fn done)
{
	msgpack_packer body;
	struct out *o = begin(c, method, p, done, &body);

	body.callback(body.data, request, len);
	submit(c, p, o, NULL);
}

void rpc_call_borrowing(struct rpc_client *c, const struct rpc_method *method,
			struct rpc_pending *p, const struct iovec parts[3],
			rpc_done_fn done)
{
	msgpack_packer body;
	struct out *o = begin(c, method, p, done, &body);
	const bool borrows = p->sent_by->ready &&
			     p->sent_by->conn.phase == CONN_READY &&
			     c->loop->transport->ops->replace_data;

	for (size_t i = 0; i < 3; i++)
		if (i && borrows)
			o->borrowed += parts[i].iov_len;
		else
			body.callback(body.data, parts[i].iov_base,
				      parts[i].iov_len);
	submit(c, p, o, borrows ? parts + 1 : NULL);
}

void rpc_stop_borrowing(struct rpc_pending *p)
{
	borrowed_return(&p->borrowed);
}

bool rpc_is_refusal(int code)
{
	return code == -EACCES || code == -EPROTO || code == -EINVAL ||
	       code == -ESTALE || code == -EKEYREVOKED || code == -EKEYREJECTED;
}

bool rpc_client_is_ready(const struct rpc_client *c)
{
	return c->first.ready;
}

bool rpc_client_is_securing(const struct rpc_client *c)
{
	return c->first.connected && (c->first.conn.phase == CONN_TLS ||
				      c->first.conn.phase == CONN_TLS_HELLO);
}

size_t rpc_client_count_calls(const struct rpc_client *c)
{
	return c->calls.used;
}

bool rpc_client_is_idle(const struct rpc_client *c)
{
	return list_empty(&c->pending);
}
