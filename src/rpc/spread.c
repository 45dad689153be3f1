/*
 * Moves the connections of a busy process to the loops of a pool.
 *
 * The pool's loop, the host, then does all that touches the socket: it
 * receives, decrypts, opens payloads, encrypts and sends.  The connection's
 * owner stays on the home loop and notices nothing, so requests need no locks.
 * A relay stands between the two, and passes tasks in batches and in order:
 *
 *	to the host   arrival, writes, credit for more input, recall
 *	to the home   input, sent writes, failure, return
 *
 * Recall and return are the last tasks in their directions.  A connection is
 * recalled when the load has fallen, when its host is overloaded, and to be
 * closed: its descriptor is always valid on the home loop.
 *
 * Connections with concurrent reads, or with calls of 128 KiB or more, move
 * from 70 % of a core on, or always if the configured number of loops is above
 * 1.  With worker.encrypt-contents off, the fuse process keeps the TCP
 * connections of its writers on the first loop.
 */

#include "rpc/connection.h"

#include <assert.h>
#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/loop/loop_pool.h"
#include "runtime/loop/outbox.h"
#include "runtime/report/metrics.h"
#include "wire/frame.h"

enum {
	INPUT_MAX = 64 << 10, /* bytes of one struct input */
	/* The host stops receiving when the owner is this far behind. */
	INPUT_WINDOW = 1 << 20,
	/* A write that holds no payload any more waits this long for other
	 * tasks, rather than wake the home loop. */
	SENT_WITHIN_MS = 2,
	/* A slower frame goes home in pieces, because a server sends its
	 * unasked pongs only while it sees bytes arrive. */
	FILLING_MS = 100,
	REVIEW_MS = 200,
	IDLE_MS = 1000, /* without costly traffic; then it is recalled */
};

/* Received bytes on their way home.  Some go back as credit. */
struct input {
	struct task task;
	struct relay *relay;
	size_t len, used;
	int fd;
	char *frame; /* A long frame is here instead, for the owner to adopt. */
	char bytes[];
};

struct host {
	struct host *next;
	struct loop *loop;
	struct outbox to_host; /* belongs to the home loop */
	struct outbox to_home; /* belongs to `loop`, like `spare` */
	struct input *spare;   /* of INPUT_MAX bytes, or NULL */
};

struct spread {
	struct loop *home;
	struct loop_pool *pool;
	struct host *hosts;
	unsigned n_hosts;
	struct list relays;
	struct timer review;
	/* The latest payload, until its host has sent it.  It is only compared.
	 */
	const struct connection_write *_Atomic sending;
};

enum relay_state {
	RELAY_AWAY,
	RELAY_RECALLED,
	RELAY_CLOSING, /* recalled, and it fails with `code` at home */
};

struct relay {
	struct spread *spread;
	struct connection *connection;
	struct host *host;
	struct task arrival, recall, failure;

	/* The home loop's. */
	struct list link;
	enum relay_state state;
	int code;
	const struct connection_events *events; /* of the real owner */
	void *owner;
	struct list input;  /* for which the owner has had no room yet */
	size_t consumed;    /* cost of input, not yet given back as credit */
	struct timer retry; /* delivers `input` */
	struct list later;  /* writes since the recall */
	unsigned payloads, overlaps; /* since the last review */
	uint64_t needed_ms; /* when it last had enough work to stay away */

	/* The host's. */
	size_t unconsumed;
	struct input *filling; /* an incomplete long frame, or NULL */
	uint64_t filling_ms;   /* when it began */
	size_t frame_left;     /* bytes until the next frame; huge if unknown */
	uint8_t lengths[FRAME_LENGTHS]; /* of the next frame, so far */
	unsigned n_lengths;
	bool long_frame_likely;
};

static void on_returned(struct task *t);

/* ---- input ---- */

static size_t input_cost(const struct input *in)
{
	return sizeof(*in) + in->len;
}

/* On the host. */
static void on_credit(struct task *t)
{
	struct input *credit = container_of(t, struct input, task);

	credit->relay->unconsumed -= credit->len;
	connection_resume(credit->relay->connection);
	free(credit);
}

static void input_finish(struct relay *r, struct input *in)
{
	list_remove(&in->task.link);
	if (in->fd >= 0)
		close(in->fd);
	free(in->frame);
	r->consumed += input_cost(in);
	if (r->state != RELAY_AWAY || r->consumed < INPUT_WINDOW / 2) {
		free(in);
		return;
	}
	in->len = r->consumed;
	r->consumed = 0;
	outbox_add(&r->host->to_host, &in->task, on_credit, 0);
}

static struct input *input_first(const struct relay *r)
{
	return list_empty(&r->input)
		       ? NULL
		       : list_entry(r->input.next, struct input, task.link);
}

/* Returns the number of bytes that the owner has got. */
static size_t input_give(struct input *in, void *room, size_t len)
{
	const struct relay *r = in->relay;

	if (in->frame && !in->used &&
	    r->events->adopt(r->owner, in->frame, in->len)) {
		in->frame = NULL;
		return in->len;
	}
	if (len > in->len - in->used)
		len = in->len - in->used;
	memcpy(room, (in->frame ? in->frame : in->bytes) + in->used, len);
	return len;
}

static void relay_deliver(struct relay *r)
{
	struct input *in;
	size_t len;
	void *to;
	int fd;

	while (r->state != RELAY_CLOSING && (in = input_first(r)) &&
	       (to = r->events->room(r->owner, &len))) {
		len = input_give(in, to, len);
		in->used += len;
		fd = in->fd;
		in->fd = -1;
		if (in->used == in->len)
			input_finish(r, in);
		r->events->received(r->owner, len, fd);
	}
}

static void on_input(struct task *t)
{
	struct relay *r = container_of(t, struct input, task)->relay;

	list_push_back(&r->input, &t->link);
	relay_deliver(r);
}

static void on_retry(struct timer *t)
{
	relay_deliver(container_of(t, struct relay, retry));
}

void relay_resume(struct relay *r)
{
	if (list_empty(&r->retry.link))
		loop_timer_start(r->spread->home, &r->retry, 0, on_retry);
}

static void *on_host_room(void *owner, size_t *len)
{
	const struct relay *r = owner;
	struct host *h = r->host;

	if (r->filling) {
		*len = r->frame_left;
		return r->filling->frame + r->filling->len;
	}
	if (r->unconsumed >= INPUT_WINDOW)
		return NULL;
	if (!h->spare)
		h->spare = mem_resize(NULL, sizeof(*h->spare) + INPUT_MAX, 1);
	*len = r->long_frame_likely ? FRAME_LENGTHS : INPUT_MAX;
	return h->spare->bytes;
}

static void input_send_home(struct relay *r, struct input *in, int fd)
{
	in->relay = r;
	in->used = 0;
	in->fd = fd;
	r->unconsumed += input_cost(in);
	outbox_add(&r->host->to_home, &in->task, on_input, 0);
}

static void relay_end_filling(struct relay *r, int fd)
{
	input_send_home(r, r->filling, fd);
	r->filling = NULL;
}

/* Follows the frames in received bytes.  Returns the offset at which a long one
 * begins, or else `len`.  The owner gets the same bytes either way. */
static size_t relay_find_long_frame(struct relay *r, const char *bytes,
				    size_t len)
{
	size_t at = 0, found = len;
	uint32_t header, payload;

	while (r->frame_left < len - at) {
		at += r->frame_left;
		r->frame_left = 0;
		r->lengths[r->n_lengths++] = (uint8_t)bytes[at++];
		if (r->n_lengths < FRAME_LENGTHS)
			continue;
		frame_get_lengths(r->lengths, &header, &payload);
		r->n_lengths = 0;
		r->frame_left = header;
		if (header > INPUT_MAX && header <= FRAME_HEADER_MAX &&
		    at >= FRAME_LENGTHS)
			found = at - FRAME_LENGTHS;
	}
	r->frame_left -= len - at;
	return found;
}

static void on_host_received(void *owner, size_t len, int fd)
{
	struct relay *r = owner;
	struct input *in = r->host->spare;
	size_t at;

	r->long_frame_likely = r->filling != NULL;
	if (r->filling) {
		r->filling->len += len;
		r->frame_left -= len;
		if (!r->frame_left || fd >= 0 ||
		    loop_now_ms(r->host->loop) - r->filling_ms >= FILLING_MS)
			relay_end_filling(r, fd);
		return;
	}
	at = relay_find_long_frame(r, in->bytes, len);
	if (at < len && fd < 0) {
		assert(r->frame_left > 0);
		r->filling = mem_alloc(sizeof(*r->filling));
		r->filling_ms = loop_now_ms(r->host->loop);
		r->filling->len = len - at;
		r->filling->frame =
			mem_resize(NULL, len - at + r->frame_left, 1);
		memcpy(r->filling->frame, in->bytes + at, len - at);
		len = at;
	}
	if (!len)
		return;
	r->host->spare = NULL;
	in = mem_resize(in, sizeof(*in) + len, 1);
	in->len = len;
	in->frame = NULL;
	input_send_home(r, in, fd);
}

/* ---- writes ---- */

/* On the host. */
static void on_write(struct task *t)
{
	struct connection_write *w =
		container_of(t, struct connection_write, task);

	connection_push(w->relay->connection, w);
}

void relay_write(struct relay *r, struct connection_write *w)
{
	struct spread *s = r->spread;

	if (r->state != RELAY_AWAY) {
		list_push_back(&r->later, &w->link);
		return;
	}
	if (w->len2 || w->file_len) {
		r->payloads++;
		r->overlaps += atomic_exchange(&s->sending, w) != NULL;
	}
	w->relay = r;
	outbox_add(&r->host->to_host, &w->task, on_write, 0);
}

static void on_sent(struct task *t)
{
	struct connection_write *w =
		container_of(t, struct connection_write, task);

	w->sent(w, 0);
}

void relay_report_sent(struct relay *r)
{
	struct connection_write *w;
	struct list *link;
	bool can_wait;

	while ((link = list_pop_front(&r->connection->out.sent))) {
		w = list_entry(link, struct connection_write, link);
		if (r->spread->sending == w)
			r->spread->sending = NULL;
		can_wait = w->release || !(w->len2 || w->file_len);
		if (w->release)
			w->release(w);
		outbox_add(&r->host->to_home, &w->task, on_sent,
			   can_wait ? SENT_WITHIN_MS : 0);
	}
}

/* ---- recalling ---- */

static void send_last_replies(struct connection *c)
{
	if (c->out.closing && c->state == OPEN)
		send_queue_flush(&c->out);
}

/* On the host. */
static void on_recall(struct task *t)
{
	struct relay *r = container_of(t, struct relay, recall);

	if (r->filling)
		relay_end_filling(r, -1);
	send_last_replies(r->connection);
	connection_detach(r->connection);
	outbox_add(&r->host->to_home, t, on_returned, 0);
}

static void relay_recall(struct relay *r)
{
	assert(r->state == RELAY_AWAY);
	r->state = RELAY_RECALLED;
	outbox_add(&r->host->to_host, &r->recall, on_recall, 0);
}

static void relay_fail(struct relay *r, int code)
{
	if (r->state == RELAY_CLOSING)
		return;
	if (r->state == RELAY_AWAY)
		relay_recall(r);
	r->state = RELAY_CLOSING;
	r->code = code;
}

/* Finished replies still leave, even if the home loop stops now.  No further
 * payload is opened, because its file id may get another meaning. */
void relay_close(struct relay *r)
{
	r->connection->out.closing = true;
	relay_fail(r, -ECANCELED);
	outbox_flush(&r->host->to_host);
}

static void on_failure(struct task *t)
{
	relay_fail(container_of(t, struct relay, failure), (int)t->status);
}

static void on_host_closed(void *owner, int code)
{
	struct relay *r = owner;

	r->failure.status = code;
	outbox_add(&r->host->to_home, &r->failure, on_failure, 0);
}

static void on_review(struct timer *t)
{
	struct spread *s = container_of(t, struct spread, review);
	struct relay *r;

	for (struct list *l = s->relays.next; l != &s->relays; l = l->next) {
		r = list_entry(l, struct relay, link);
		if (r->overlaps > r->payloads / 4 || r->connection->bulk)
			r->needed_ms = loop_now_ms(s->home);
		r->payloads = r->overlaps = 0;
		r->connection->bulk = false;
		if (r->state == RELAY_AWAY &&
		    (loop_now_ms(s->home) - r->needed_ms >= IDLE_MS ||
		     loop_pool_sheds_job(s->pool, r->host->loop)))
			relay_recall(r);
	}
	if (!list_empty(&s->relays))
		loop_timer_start(s->home, t, REVIEW_MS, on_review);
}

/* ---- leaving and returning ---- */

/* On the host. */
static void on_arrival(struct task *t)
{
	const struct relay *r = container_of(t, struct relay, arrival);

	if (!r->host->loop->transport)
		transport_real_init(r->host->loop);
	connection_attach(r->connection, r->host->loop);
}

static void relay_leave(struct relay *r)
{
	r->state = RELAY_AWAY;
	r->needed_ms = loop_now_ms(r->spread->home);
	outbox_add(&r->host->to_host, &r->arrival, on_arrival, 0);
}

static void on_returned(struct task *t)
{
	struct relay *r = container_of(t, struct relay, recall);
	struct connection *c = r->connection;
	struct list *link;
	struct input *in;

	while ((link = list_pop_front(&r->later)))
		send_queue_push(
			&c->out,
			list_entry(link, struct connection_write, link));
	/* Only a relay can hold input for which the owner has no room. */
	if (r->state == RELAY_RECALLED && input_first(r)) {
		relay_leave(r);
		return;
	}
	while ((in = input_first(r)))
		input_finish(r, in);
	r->spread->sending = NULL; /* It may be one of ours. */
	c->relay = NULL;
	c->events = r->events;
	c->owner = r->owner;
	connection_attach(c, r->spread->home);
	send_last_replies(c);
	if (r->state == RELAY_CLOSING)
		connection_fail(c, r->code);
	loop_pool_end_job(r->spread->pool, r->host->loop);
	loop_timer_stop(&r->retry);
	list_remove(&r->link);
	free(r);
}

static struct host *host_get(struct spread *s, struct loop *loop)
{
	struct host *h;

	for (h = s->hosts; h; h = h->next)
		if (h->loop == loop)
			return h;
	h = mem_alloc(sizeof(*h));
	h->loop = loop;
	outbox_init(&h->to_host, s->home, loop);
	outbox_init(&h->to_home, loop, s->home);
	h->next = s->hosts;
	s->hosts = h;
	metric_set(METRIC_senders, ++s->n_hosts);
	return h;
}

/* A client that waits for each reply before its next call, with no other client
 * beside it, would only be slowed down by the wake-ups. */
static bool spread_pays(const struct spread *s, const struct connection *c,
			const struct connection *next)
{
	const unsigned costly = send_queue_costly(&c->out, 2);

	return c->bulk || costly > 1 ||
	       (costly &&
		(s->sending || (next && send_queue_costly(&next->out, 1))));
}

bool spread_take(struct spread *s, struct connection *c,
		 const struct connection *next)
{
	static const struct connection_events host_events = {
		.room = on_host_room,
		.received = on_host_received,
		.closed = on_host_closed,
	};
	struct loop *loop;
	struct relay *r;

	assert(c->state == OPEN && !c->relay);
	if (!spread_pays(s, c, next))
		return false;
	c->bulk = false;
	loop = loop_pool_begin_job(s->pool, false);
	if (!loop)
		return false;
	r = mem_alloc(sizeof(*r));
	r->spread = s;
	r->connection = c;
	r->host = host_get(s, loop);
	r->events = c->events;
	r->owner = c->owner;
	r->frame_left = c->events->frame_left ? c->events->frame_left(c->owner)
					      : SIZE_MAX;
	list_init(&r->input);
	list_init(&r->later);
	list_init(&r->retry.link);
	list_push_back(&s->relays, &r->link);
	connection_detach(c);
	c->relay = c->owner = r;
	c->events = &host_events;
	relay_leave(r);
	if (list_empty(&s->review.link))
		loop_timer_start(s->home, &s->review, REVIEW_MS, on_review);
	return true;
}

struct spread *spread_new(struct loop *home, struct loop_pool *pool)
{
	struct spread *s = mem_alloc(sizeof(*s));

	s->home = home;
	s->pool = pool;
	list_init(&s->relays);
	list_init(&s->review.link);
	return s;
}

/* The hosts have no threads any more, so their tasks run here. */
void spread_free(struct spread *s)
{
	struct host *h;

	for (struct list *l = s->relays.next; l != &s->relays; l = l->next)
		relay_close(list_entry(l, struct relay, link));
	while ((h = s->hosts)) {
		outbox_flush(&h->to_host);
		loop_turn(h->loop);
		outbox_flush(&h->to_home);
		loop_turn(s->home);
		transport_real_close(h->loop);
		s->hosts = h->next;
		free(h->spare);
		free(h);
	}
	assert(list_empty(&s->relays));
	loop_timer_stop(&s->review);
	free(s);
}
