/* Sends raft messages to the other masters in pieces, reassembles theirs, and
 * tracks the last contact with each (peers.h). */
#include "master/quorum/peers.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/quorum/message.h"
#include "runtime/loop/timeout.h"
#include "wire/journal.h"

#define LOG_MODULE "raft"
#include "runtime/report/log.h"

#define PIECE           ((size_t)512 << 10) /* of a message, in one call */
#define CALL_TIMEOUT_MS timeout_scaled(10000)
/* Reconnect after this long without a reply.  After an outage, TCP's
 * retransmission backoff could delay the old connection for seconds.  A member
 * whose host acknowledges our packets gets CALL_TIMEOUT_MS instead. */
#define STUCK_MS timeout_scaled(1000)
/* The same, if the member was found at another address. */
#define MOVED_MS 200
/* Each attempt to connect resolves the member's name.  After failures for
 * FAILING_MS, the attempts are therefore PAUSE_MS apart. */
#define FAILING_MS 1000
#define PAUSE_MS   250
/* Limits on what is in flight to one member; further messages are dropped.  A
 * single message may exceed them. */
#define BYTES_MAX   ((size_t)8 << 20)
#define CALLS_MAX   256
#define MESSAGE_MAX ((size_t)256 << 20) /* after reassembly */

/* Another master, identified by its raft id. */
struct peer_master {
	struct list link;
	raft_id id;

	uint64_t heard_ms;
	uint32_t records;
	uint64_t followed_ms, followed_term; /* see peers_followed_ms() */

	/* Outgoing. */
	char *address;
	struct rpc_client *rpc;
	uint64_t progress_ms; /* time of the connect or of the last reply */
	size_t bytes;         /* in flight */
	unsigned calls;
	bool misdirected; /* another master answered on this connection */
	/* The first and the last of the failures since the last contact; 0 if
	 * there was none. */
	uint64_t first_failure_ms, last_failure_ms;

	/* See peers_probe(). */
	uint64_t probed_heard_ms; /* its last response before the last probe */
	uint64_t busy_ms;

	/* Incoming: the message that is being reassembled. */
	uint64_t number;
	char *in;
	size_t in_len, in_capacity;
};

struct peers {
	struct peers_options o;
	struct list all;
	uint64_t number; /* of the last message that was sent */
	unsigned calls;  /* in flight, to all members */
	bool closed;
};

/* Returns NULL if there has been no contact with the member. */
static struct peer_master *lookup_peer(const struct peers *p, raft_id id)
{
	struct peer_master *m;
	struct list *l;

	for (l = p->all.next; l != &p->all; l = l->next) {
		m = list_entry(l, struct peer_master, link);
		if (m->id == id)
			return m;
	}
	return NULL;
}

static struct peer_master *get_peer(struct peers *p, raft_id id)
{
	struct peer_master *m = lookup_peer(p, id);

	if (m)
		return m;
	m = mem_alloc(sizeof(*m));
	m->id = id;
	list_push_back(&p->all, &m->link);
	return m;
}

struct peers *peers_new(const struct peers_options *o)
{
	struct peers *p = mem_alloc(sizeof(*p));

	p->o = *o;
	list_init(&p->all);
	/* Avoid the numbers of our previous process, of whose last message a
	 * peer may still hold a part. */
	p->number = loop_now_ms(o->loop) << 20;
	return p;
}

static void free_if_closed(struct peers *p)
{
	struct peer_master *m;
	struct list *link;

	if (!p->closed || p->calls)
		return;
	while ((link = list_pop_front(&p->all))) {
		m = list_entry(link, struct peer_master, link);
		free(m->address);
		free(m->in);
		free(m);
	}
	free(p);
}

void peers_close(struct peers *p)
{
	struct peer_master *m;
	struct list *l;

	p->closed = true;
	for (l = p->all.next; l != &p->all; l = l->next) {
		m = list_entry(l, struct peer_master, link);
		if (m->rpc)
			rpc_client_close(m->rpc);
		m->rpc = NULL;
	}
	free_if_closed(p);
}

/* ---- sending ---- */

struct raft_send {
	struct rpc_pending pending;
	struct peers *peers;
	struct peer_master *to;
	size_t len;
	uint64_t term;    /* as leader; 0: it cannot renew the lease */
	uint64_t sent_ms; /* it was sent at this time or later */
};

static void note_follower(struct raft_send *s, const struct raft_reply *reply)
{
	struct peer_master *m = s->to;

	if (!s->term || reply->follows != s->term ||
	    (m->followed_term == s->term && m->followed_ms >= s->sent_ms))
		return;
	m->followed_term = s->term;
	m->followed_ms = s->sent_ms;
	if (!s->peers->closed)
		s->peers->o.followed(s->peers->o.owner);
}

static void peer_failed(struct peers *p, struct peer_master *m, int code)
{
	m->misdirected |= code == -ENXIO;
	m->last_failure_ms = loop_now_ms(p->o.loop);
	if (!m->first_failure_ms)
		m->first_failure_ms = m->last_failure_ms;
	locator_doubt(p->o.locator, m->address);
}

static void on_sent(struct rpc_pending *pending, int code, const void *reply)
{
	struct raft_send *s = container_of(pending, struct raft_send, pending);
	struct peers *p = s->peers;

	if (!code) {
		s->to->first_failure_ms = 0;
		note_follower(s, reply);
	} else if (!p->closed && pending->answered && code == -EPERM) {
		p->o.removed(p->o.owner);
	} else if (!p->closed && code != -ECANCELED) {
		peer_failed(p, s->to, code);
	}
	if (!code || pending->answered)
		s->to->progress_ms = loop_now_ms(p->o.loop);
	s->to->bytes -= s->len;
	s->to->calls--;
	p->calls--;
	free(s);
	free_if_closed(p);
}

static bool peer_is_paused(const struct peer_master *m, uint64_t now_ms)
{
	return m->first_failure_ms &&
	       now_ms - m->first_failure_ms >= FAILING_MS &&
	       now_ms - m->last_failure_ms < PAUSE_MS;
}

static bool peer_is_stuck(struct peer_master *m, bool moved, uint64_t now_ms)
{
	const uint64_t waited_ms = m->calls ? now_ms - m->progress_ms : 0;

	if (moved)
		return waited_ms >= MOVED_MS;
	return waited_ms >= CALL_TIMEOUT_MS ||
	       (waited_ms >= STUCK_MS && !rpc_client_is_acknowledged(m->rpc));
}

/* Returns whether there is a connection to send on.  A connection that works is
 * kept, even if the locator now prefers another address. */
static bool peer_connect(struct peers *p, struct peer_master *m,
			 const char *recorded)
{
	const uint64_t now_ms = loop_now_ms(p->o.loop);
	const char *route = locator_route(p->o.locator, m->id, recorded);
	const bool moved = !m->rpc || strcmp(m->address, route) != 0;
	const bool stuck = peer_is_stuck(m, moved, now_ms);

	if (!moved && peer_is_paused(m, now_ms))
		return false;
	if (m->rpc && !stuck && !m->misdirected &&
	    (!moved || rpc_client_is_ready(m->rpc)))
		return true;
	if (!*route)
		return false;
	if (m->rpc && stuck)
		locator_doubt(p->o.locator, m->address);
	if (m->rpc)
		rpc_client_close(m->rpc);
	free(m->address);
	m->address = mem_str(route);
	m->rpc = rpc_client_new(p->o.loop, route, p->o.identity);
	rpc_client_expect(m->rpc, RPC_MASTER, 0);
	m->misdirected = false;
	m->progress_ms = now_ms;
	return true;
}

static void send_piece(struct peers *p, struct peer_master *to, const char *at,
		       size_t len, size_t offset, bool more, uint64_t term)
{
	const struct locator *own = p->o.locator;
	const struct raft_request req = {
		.from = p->o.self,
		.address = { own->address, strlen(own->address) },
		.addresses = { own->addresses, strlen(own->addresses) },
		.to = to->id,
		.number = p->number,
		.offset = offset,
		.piece = { at, len },
		.more = more,
		.records = JOURNAL_LAST,
	};
	struct raft_send *s = mem_alloc(sizeof(*s));

	s->peers = p;
	s->to = to;
	s->len = len;
	s->term = more ? 0 : term;
	s->sent_ms = loop_now_ms(p->o.loop);
	s->pending.fd = -1;
	s->pending.deadline_ms = loop_now_ms(p->o.loop) + CALL_TIMEOUT_MS;
	if (!to->calls)
		to->progress_ms = loop_now_ms(p->o.loop);
	to->bytes += len;
	to->calls++;
	p->calls++;
	rpc_call(to->rpc, RPC_MASTER_METHOD(raft), &s->pending, &req, on_sent);
}

void peers_send(struct peers *p, const struct raft_message *m)
{
	struct peer_master *to;
	msgpack_sbuffer buf;
	size_t at = 0, len;

	if (p->closed)
		return;
	to = get_peer(p, m->server_id);
	if (!peer_connect(p, to, m->server_address) || to->bytes > BYTES_MAX ||
	    to->calls > CALLS_MAX)
		return;
	msgpack_sbuffer_init(&buf);
	message_write(m, &buf);
	p->number++;
	do {
		len = buf.size - at < PIECE ? buf.size - at : PIECE;
		send_piece(p, to, buf.data + at, len, at, at + len < buf.size,
			   m->type == RAFT_APPEND_ENTRIES
				   ? m->append_entries.term
				   : 0);
		at += len;
	} while (at < buf.size);
	msgpack_sbuffer_destroy(&buf);
}

/* A connection that is not ready proves nothing: a restarted master listens
 * long before it has loaded its namespace. */
uint64_t peers_probe(struct peers *p, raft_id id, uint64_t step_ms)
{
	struct peer_master *m = lookup_peer(p, id);
	uint64_t heard_ms;

	if (!m || !m->rpc || !rpc_client_is_ready(m->rpc))
		return 0;
	heard_ms = rpc_client_heard_ms(m->rpc);
	m->busy_ms = heard_ms == m->probed_heard_ms ? m->busy_ms + step_ms : 0;
	m->probed_heard_ms = heard_ms;
	rpc_client_ping(m->rpc);
	return rpc_client_is_acknowledged(m->rpc) ? m->busy_ms : 0;
}

struct rpc_client *peers_connection(const struct peers *p, raft_id id)
{
	const struct peer_master *m = lookup_peer(p, id);

	return m && m->rpc && rpc_client_is_ready(m->rpc) ? m->rpc : NULL;
}

/* ---- receiving ---- */

/* Appends a piece.  If it does not continue the current message, drops that
 * message and returns false. */
static bool add_piece(struct peer_master *m, const struct raft_request *req)
{
	if (req->offset == 0) {
		m->number = req->number;
		m->in_len = 0;
	}
	if (req->number != m->number || req->offset != m->in_len ||
	    req->piece.len > MESSAGE_MAX - m->in_len) {
		m->in_len = 0;
		m->number = 0;
		return false;
	}
	if (m->in_len + req->piece.len > m->in_capacity) {
		m->in_capacity = 2 * (m->in_len + req->piece.len);
		m->in = mem_resize(m->in, m->in_capacity, 1);
	}
	memcpy(m->in + m->in_len, req->piece.ptr, req->piece.len);
	m->in_len += req->piece.len;
	return true;
}

/* Resets the buffer, and frees it if it is large.  Large messages occur only
 * while catching up. */
static void reset_buffer(struct peer_master *m)
{
	m->in_len = 0;
	if (m->in_capacity <= 2 * PIECE)
		return;
	free(m->in);
	m->in = NULL;
	m->in_capacity = 0;
}

static void receive(struct peers *p, struct peer_master *from,
		    const struct raft_request *req, const void *buf, size_t len)
{
	struct raft_message m;
	struct err err;

	if (message_read(&m, buf, len, &err)) {
		log_warn("invalid message from another master",
			 "from=%016" PRIx64 " error=\"%s\"", req->from,
			 err.msg);
		return;
	}
	locator_note(p->o.locator, req->from, req->address, req->addresses);
	from->first_failure_ms = 0;
	from->heard_ms = loop_now_ms(p->o.loop);
	m.server_id = req->from;
	m.server_address = locator_address(p->o.locator, req->from, "");
	p->o.receive(p->o.owner, &m);
}

void peers_take(struct peers *p, struct rpc_call *call,
		const struct raft_request *req)
{
	struct raft_reply reply = { .taken = true };
	struct peer_master *m;

	/* The sender may mean another member that had this address. */
	if (p->closed || req->to != p->o.self) {
		rpc_fail(call, -ENXIO,
			 "this master has a different member id, or is "
			 "stopping");
		return;
	}
	m = get_peer(p, req->from);
	m->records = req->records;
	if (!req->more && req->offset == 0) {
		receive(p, m, req, req->piece.ptr, req->piece.len);
	} else if (add_piece(m, req) && !req->more) {
		receive(p, m, req, m->in, m->in_len);
		reset_buffer(m);
	}
	reply.follows = p->o.follows(p->o.owner, req->from);
	rpc_reply(call, &reply);
}

uint32_t peers_records(const struct peers *p, raft_id id)
{
	const struct peer_master *m = lookup_peer(p, id);

	return m ? m->records : 0;
}

uint64_t peers_silent_ms(const struct peers *p, raft_id id)
{
	const struct peer_master *m = lookup_peer(p, id);

	return m && m->heard_ms ? loop_now_ms(p->o.loop) - m->heard_ms
				: UINT64_MAX;
}

uint64_t peers_followed_ms(const struct peers *p, raft_id id, uint64_t term)
{
	const struct peer_master *m = lookup_peer(p, id);

	return m && m->followed_term == term ? m->followed_ms : 0;
}
