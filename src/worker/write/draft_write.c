/*
 * Answers the calls `draft_write` and `draft_copy`.
 *
 * When all goes well: the calls for one draft take turns.  One that begins the
 * draft has the store prepare it; if the store lacks the base, that is read and
 * filled in, a range at a time.  Then the edits are written, straight from the
 * request.  A copy is a beginning with no edits and a seal.
 *
 * What can fail:
 *	the base    its error is told, and nothing of the draft stays
 *	room        the call waits for as long as persisting gets on.  A draft
 *		    that outgrows its directory is copied to a larger one.
 *		    If neither helps it may spill to its storage (spill.h)
 *	the disk    its error is told; what was answered before stays
 *	the caller  may cancel at any time.  A base is read to its end all the
 *		    same, for his next attempt, unless he closes the draft
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/write/draft.h"
#include "worker/write/draft_base.h"
#include "worker/write/retention.h"

#define ROOM_RETRY_MS 250 /* Files that were in use may be evicted by now. */
/* Without progress of persisting: for the first who waits, and for each. */
#define ROOM_STUCK_MS 20000
#define ROOM_LEAST_MS 2000
/* With more files waiting, those of a stalled mount fail early: their calls
 * would fill the connections that the writes to other mounts need. */
#define STALLED_WAITING 10
/* A draft with this share of the bytes of all spills in place of failing.  No
 * sooner: its writer may want to seek back, or go on after an fsync. */
#define SPILL_SHARE 64

/* So many zeros of a base in one piece stay a hole. */
#define HOLE_BYTES ((size_t)1 << 20)

#define EDITS_MAX 65536 /* of one call */

/* One call. */
struct draft_change {
	struct list link; /* in its draft's calls */
	struct worker_draft *draft;
	struct rpc_call *call;
	const struct draft_write_request *write; /* one of these two */
	const struct draft_copy_request *copy;
	struct task turn;
	bool cancelled, by_writer;
	bool preparing; /* The store has a beginning, to be abandoned. */
	bool filling;   /* `req` has bytes of the base. */

	struct store_draft_start start;
	struct store_draft_req req;
	struct store_edit *edits;
	struct draft_base *base; /* while it is read */
	struct read_buffer buf;
	struct store_edit fills[FETCH_UNIT / HOLE_BYTES];

	uint64_t admitted; /* bytes of `req`, see draft_shares.h */
	struct share_refusal refusal;
	struct list roomless;
	uint64_t roomless_ms; /* since when; or 0 */
	int code;
	struct err err;
};

/* The way of a call, in this order. */
static void change_prepare(struct draft_change *c);
static void change_take_base(struct draft_change *c);
static void change_read_base(struct draft_change *c);
static void on_base(struct draft_base *base, int code, const struct err *err);
static void change_write(struct draft_change *c);
static void change_store(struct draft_change *c);
static void on_over_share(struct task *t);
static void on_stored(struct store_draft_req *req, int code);
static void change_end(struct draft_change *c, int code, const struct err *err);

static void on_cancel(void *owner)
{
	((struct draft_change *)owner)->cancelled = true;
}

static struct draft_change *change_new(struct rpc_call *call)
{
	struct draft_change *c = mem_alloc(sizeof(*c));

	c->call = call;
	list_init(&c->roomless);
	return c;
}

static void change_queue(struct drafts *drafts, struct draft_change *c,
			 uint64_t id)
{
	c->draft = drafting_called(drafts, id, c->by_writer);
	c->req.draft = id;
	env_hold(drafts->env);
	rpc_call_on_cancel(c->call, on_cancel, c);
	list_push_back(&c->draft->calls, &c->link);
	drafting_go_on(c->draft);
}

static int check_write(const struct draft_write_request *req, struct err *err)
{
	const struct edit *e;
	uint64_t len;
	size_t i;

	if (!req->draft || !req->first || req->edits.n > EDITS_MAX)
		return err_set(err, -EINVAL, "draft_write: malformed");
	for (i = 0; i < req->edits.n; i++) {
		e = &req->edits.at[i];
		len = e->kind == EDIT_WRITE  ? e->bytes.len
		      : e->kind == EDIT_ZERO ? e->len
					     : 0;
		if (e->kind > EDIT_ZERO)
			return err_set(err, -EINVAL,
				       "draft_write: an edit of kind %" PRIu32,
				       e->kind);
		if (e->offset > FILE_BYTES_MAX ||
		    len > FILE_BYTES_MAX - e->offset)
			break;
	}
	if (i < req->edits.n || req->base_length > FILE_BYTES_MAX)
		return err_set(err, -EFBIG,
			       "a file has %" PRIu64 " TiB at most",
			       FILE_BYTES_MAX >> 40);
	return 0;
}

void serve_draft_write(struct drafts *drafts, struct rpc_call *call,
		       const struct draft_write_request *req)
{
	struct draft_change *c;
	size_t bytes = 0, i;
	struct err err;

	if (check_write(req, &err)) {
		rpc_fail_err(call, err.code, &err);
		return;
	}
	if (!drafting_is_bound(drafts, call))
		return;
	for (i = 0; i < req->edits.n; i++)
		bytes += req->edits.at[i].bytes.len;
	rpc_call_is_bulk(call, bytes);
	if (spill_write(drafts, call, req))
		return;
	c = change_new(call);
	c->write = req;
	c->by_writer = true;
	change_queue(drafts, c, req->draft);
}

void serve_draft_copy(struct drafts *drafts, struct rpc_call *call,
		      const struct draft_copy_request *req)
{
	struct draft_change *c;

	if (!req->from.draft) {
		rpc_fail(call, -EINVAL, "draft_copy: malformed");
		return;
	}
	if (!drafting_is_bound(drafts, call))
		return;
	c = change_new(call);
	c->copy = req;
	c->by_writer = rpc_call_peer(call)->role != RPC_MASTER;
	change_queue(drafts, c, req->from.draft);
}

/* ---- the beginning ---- */

static void change_open_base(struct draft_change *c)
{
	struct draft_base *base = mem_alloc(sizeof(*base));

	base->drafts = c->draft->drafts;
	base->owner = c;
	base->done = on_base;
	if (c->start.outgrown) {
		base->staged.draft = c->start.draft;
		base->staged.mark = c->start.mark;
	} else if (c->copy) {
		base->staged = c->copy->from;
	} else {
		base->staged = c->write->base_staged;
		base->version = c->write->base;
	}
	base->is_copy = base->staged.draft == c->draft->id;
	c->base = base;
	draft_base_open(base);
}

static void begin_write(struct draft_change *c)
{
	const struct draft_write_request *req = c->write;
	struct store_draft_state st;

	if (req->first > 1 ||
	    store_draft_state(c->draft->drafts->store, req->draft, &st)) {
		change_write(c);
		return;
	}
	c->start = (struct store_draft_start){
		.draft = req->draft,
		.ino = req->ino,
		.length = req->base_length,
		.base = req->base_staged.draft,
		.base_mark = req->base_staged.mark,
		.dense = !req->base_staged.draft,
	};
	change_prepare(c);
}

/* It can never fit where it lies: whether it begins again elsewhere. */
static bool begin_outgrown(struct draft_change *c)
{
	struct store_draft_state st;

	if (c->preparing ||
	    !store_draft_state(c->draft->drafts->store, c->draft->id, &st))
		return false;
	c->start = (struct store_draft_start){
		.draft = c->draft->id,
		.ino = st.ino,
		.mark = st.mark,
		.length = st.length,
		.outgrown = true,
	};
	if (store_draft_begin(c->draft->drafts->store, &c->start, NULL) < 0)
		return false;
	change_take_base(c);
	return true;
}

/* The first read of a copy is of no bytes, and tells the length. */
static void begin_copy(struct draft_change *c)
{
	const struct staged *from = &c->copy->from;
	struct store *s = c->draft->drafts->store;
	struct store_draft_state st, last;
	const bool here =
		store_draft_state_at(s, from->draft, from->mark, &st) &&
		store_draft_state(s, from->draft, &last) && !st.damaged;

	if (here && last.mark == from->mark) {
		change_write(c);
	} else if (here && st.sealed >= from->mark) {
		c->req.length = st.length;
		change_end(c, 0, NULL);
	} else {
		c->start = (struct store_draft_start){ .draft = from->draft,
						       .ino = c->copy->ino,
						       .mark = from->mark };
		change_open_base(c);
		draft_base_read(c->base);
	}
}

static void on_turn(struct task *t)
{
	struct draft_change *c = container_of(t, struct draft_change, turn);

	if (c->cancelled)
		change_end(c, -ECANCELED, NULL);
	else if (c->write)
		begin_write(c);
	else
		begin_copy(c);
}

/* From the loop, so that calls which fail at once do not nest. */
void draft_change_begin(struct list *link)
{
	struct draft_change *c = list_entry(link, struct draft_change, link);

	loop_post(c->draft->drafts->loop, &c->turn, on_turn);
}

static void change_prepare(struct draft_change *c)
{
	const int rv =
		store_draft_begin(c->draft->drafts->store, &c->start, &c->err);

	c->preparing = rv >= 0;
	if (rv < 0)
		change_end(c, rv, NULL);
	else if (rv == 0)
		change_write(c);
	else
		change_take_base(c);
}

static void change_take_base(struct draft_change *c)
{
	c->preparing = true;
	if (!c->base)
		change_open_base(c);
	c->base->length = c->start.length;
	change_read_base(c);
}

/* ---- the base ---- */

static void on_buffer(struct read_buffer *b)
{
	struct draft_change *c = container_of(b, struct draft_change, buf);

	c->base->buf = b->at;
	draft_base_read(c->base);
}

static void on_next_range(struct task *t)
{
	change_read_base(container_of(t, struct draft_change, turn));
}

static void change_read_base(struct draft_change *c)
{
	struct draft_base *base = c->base;
	const uint64_t left = base->length - base->offset;
	struct drafts *drafts = c->draft->drafts;

	if (!left) {
		change_write(c);
		return;
	}
	if (drafts->stopped) {
		change_end(c, err_set(&c->err, -ESHUTDOWN, "the worker stops"),
			   NULL);
		return;
	}
	if (c->cancelled && !c->draft->open &&
	    c->link.next == &c->draft->calls) {
		change_end(c, -ECANCELED, NULL);
		return;
	}
	base->len = FETCH_UNIT - base->offset % FETCH_UNIT;
	base->len = base->len < left ? base->len : (size_t)left;
	c->buf = (struct read_buffer){ .granted = on_buffer };
	if (read_buffer_take(drafts->budget, &c->buf, PARTY_BASES, base->len))
		on_buffer(&c->buf);
}

/* The range that was read is in the draft. */
static void change_filled(struct draft_change *c)
{
	struct draft_base *base = c->base;
	const uint64_t left = base->length - base->offset - base->len;

	base->offset += base->len + (base->hole < left ? base->hole : left);
	c->filling = false;
	read_buffer_close(base->drafts->budget, &c->buf);
	c->buf.len = 0;
	loop_post(base->drafts->loop, &c->turn, on_next_range);
}

static void on_base(struct draft_base *base, int code, const struct err *err)
{
	struct draft_change *c = base->owner;
	const char *bytes;
	size_t at, len;

	if (code) {
		change_end(c, code, err);
		return;
	}
	if (!c->preparing) {
		c->start.length = base->staged_length;
		change_prepare(c);
		return;
	}
	c->req.edits = c->fills;
	c->req.n_edits = 0;
	for (at = 0; at < base->len; at += len) {
		bytes = base->buf + at;
		len = base->len - at < HOLE_BYTES ? base->len - at : HOLE_BYTES;
		if (len < HOLE_BYTES || bytes[0] ||
		    memcmp(bytes, bytes + 1, len - 1) != 0)
			c->fills[c->req.n_edits++] = (struct store_edit){
				STORE_WRITE, base->offset + at, len, bytes
			};
	}
	c->filling = true;
	if (c->req.n_edits)
		change_store(c);
	else
		change_filled(c);
}

/* ---- the store ---- */

static void change_write(struct draft_change *c)
{
	static const enum store_edit_kind kinds[] = {
		[EDIT_WRITE] = STORE_WRITE,
		[EDIT_RESIZE] = STORE_RESIZE,
		[EDIT_ZERO] = STORE_ZERO,
	};
	const size_t n = c->write ? c->write->edits.n : 0;
	const struct edit *e;
	size_t i;

	c->edits = mem_resize(c->edits, n + 1, sizeof(*c->edits));
	for (i = 0; i < n; i++) {
		e = &c->write->edits.at[i];
		c->edits[i] = (struct store_edit){
			.kind = kinds[e->kind],
			.offset = e->offset,
			.len = e->kind == EDIT_WRITE ? e->bytes.len : e->len,
			.bytes = e->bytes.ptr,
		};
	}
	c->req.edits = c->edits;
	c->req.n_edits = n;
	c->req.first = c->write ? c->write->first : 1;
	c->req.seal = !c->write || c->write->seal;
	change_store(c);
}

static bool change_admit(struct draft_change *c)
{
	uint64_t bytes = 0;
	size_t i;

	for (i = 0; i < c->req.n_edits; i++)
		if (c->req.edits[i].kind == STORE_WRITE)
			bytes += c->req.edits[i].len;
	if (!draft_shares_admit(c->draft->drafts, c->draft->id,
				c->write ? c->write->ino : c->copy->ino, bytes,
				&c->refusal))
		return false;
	c->admitted = bytes;
	return true;
}

static void change_store(struct draft_change *c)
{
	if (!change_admit(c))
		loop_post(c->draft->drafts->loop, &c->turn, on_over_share);
	else if (c->filling)
		store_draft_fill(c->draft->drafts->store, &c->req, on_stored);
	else
		store_draft_write(c->draft->drafts->store, &c->req, on_stored);
}

/* In the order in which they came to wait. */
static void on_room(struct timer *t)
{
	struct drafts *all = container_of(t, struct drafts, room);
	struct list *l;

	while ((l = list_pop_front(&all->roomless)))
		change_store(list_entry(l, struct draft_change, roomless));
}

void draft_changes_retry(struct drafts *drafts)
{
	loop_timer_stop(&drafts->room);
	on_room(&drafts->room);
}

void draft_changes_progress(struct drafts *drafts, bool freed)
{
	drafts->stuck_ms = 0;
	if (freed)
		draft_changes_retry(drafts);
}

static void change_stop_waiting(struct draft_change *c)
{
	c->draft->drafts->n_roomless -= c->roomless_ms != 0;
	c->roomless_ms = 0;
}

/* Whether the draft spills from now on.  Then this call is gone, and so are the
 * writer's that wait behind it. */
static bool change_spill(struct draft_change *c)
{
	struct worker_draft *d = c->draft;
	struct drafts *drafts = d->drafts;
	struct list *l, *next;

	if (!c->write || c->preparing || c->cancelled ||
	    !spill_begin(drafts, c->write, &c->req.err))
		return false;
	for (l = d->calls.next; l != &d->calls; l = next) {
		next = l->next;
		c = list_entry(l, struct draft_change, link);
		if (!c->write)
			continue;
		change_stop_waiting(c);
		rpc_call_on_cancel(c->call, NULL, NULL);
		spill_write(drafts, c->call, c->write);
		list_remove(&c->link);
		free(c->edits);
		free(c);
		env_release(drafts->env);
	}
	d->busy = false;
	drafting_go_on(d);
	return true;
}

/* Open drafts that together fill the store would wait for each other. */
static bool change_is_in_the_way(const struct draft_change *c)
{
	struct drafts *drafts = c->draft->drafts;
	struct store_draft_totals totals;
	struct store_draft_state st;

	if (!spills_have_memory(drafts) ||
	    !store_draft_state(drafts->store, c->draft->id, &st))
		return false;
	store_draft_totals(drafts->store, &totals);
	return st.bytes >= totals.bytes / SPILL_SHARE;
}

/* `stuck_ms`: for how long persisting has made no room for it. */
static void change_await_room(struct draft_change *c, uint64_t stuck_ms)
{
	struct drafts *drafts = c->draft->drafts;
	const uint64_t now_ms = loop_now_ms(drafts->loop) + 1;
	const bool in_vain = stuck_ms >= ROOM_STUCK_MS && c->roomless_ms &&
			     now_ms >= c->roomless_ms + ROOM_LEAST_MS;

	c->err = c->req.err;
	if (!c->roomless_ms) {
		c->roomless_ms = now_ms;
		drafts->n_roomless++;
	}
	if (drafts->stopped) {
		change_end(c, err_set(&c->err, -ESHUTDOWN, "the worker stops"),
			   NULL);
	} else if (c->cancelled) {
		change_end(c, -ECANCELED, NULL);
	} else if (in_vain && change_is_in_the_way(c) && change_spill(c)) {
		return;
	} else if (in_vain && !spills_are_beginning(drafts)) {
		err_set(&c->err, -ENOSPC,
			"%s, and persisting has made no room for %" PRIu64
			" s: see `acached fs persist`",
			c->req.err.msg, stuck_ms / 1000);
		change_end(c, -ENOSPC, NULL);
	} else {
		list_push_back(&drafts->roomless, &c->roomless);
		if (list_empty(&drafts->room.link))
			loop_timer_start(drafts->loop, &drafts->room,
					 ROOM_RETRY_MS, on_room);
	}
}

static void on_over_share(struct task *t)
{
	struct draft_change *c = container_of(t, struct draft_change, turn);
	const struct share_refusal *why = &c->refusal;
	const bool crowds = why->stalled && why->stuck_ms >= ROOM_LEAST_MS &&
			    c->draft->drafts->n_roomless > STALLED_WAITING;

	err_set(&c->req.err, -ENOSPC,
		why->hopeless
			? "the file is larger than one mount's share of the "
			  "cache: see worker.dirs"
			: "unpersisted files of this mount fill its share of "
			  "the cache");
	if (!why->hopeless && !crowds) {
		change_await_room(c, why->stuck_ms);
		return;
	}
	change_stop_waiting(c);
	if (!change_spill(c))
		change_end(c, -ENOSPC, &c->req.err);
}

/* The store is full: returns for how long it has been without progress. */
static uint64_t note_store_full(struct drafts *drafts)
{
	const uint64_t now_ms = loop_now_ms(drafts->loop) + 1;

	if (!drafts->stuck_ms || now_ms > drafts->lacked_ms + ROOM_STUCK_MS)
		drafts->stuck_ms = now_ms;
	drafts->lacked_ms = now_ms;
	return now_ms - drafts->stuck_ms;
}

static void on_stored(struct store_draft_req *req, int code)
{
	struct draft_change *c = container_of(req, struct draft_change, req);

	draft_shares_written(c->draft->drafts, c->admitted);
	if (code == -ENOSPC && !req->hopeless) {
		change_await_room(c, note_store_full(c->draft->drafts));
		return;
	}
	change_stop_waiting(c);
	if (code == -ENOSPC && (begin_outgrown(c) || change_spill(c)))
		return;
	if (!code && c->filling) {
		change_filled(c);
		return;
	}
	c->preparing &= code != 0;
	change_end(c, code, &req->err);
}

/* ---- the answer ---- */

static void change_answer(struct draft_change *c)
{
	const struct draft_write_reply written = { .mark = c->req.mark,
						   .length = c->req.length };
	struct worker_draft *d = c->draft;
	struct drafts *drafts = d->drafts;

	d->touched_ms = loop_now_ms(drafts->loop);
	if (c->copy || !d->open)
		keeping_note(drafts, d->id);
	if (c->code)
		rpc_fail_err(c->call, c->code, &c->err);
	else if (c->write)
		rpc_reply(c->call, &written);
	else
		rpc_reply(c->call, &(struct draft_copy_reply){ c->req.length });
	list_remove(&c->link);
	free(c->edits);
	free(c);
	d->busy = false;
	drafting_go_on(d);
	env_release(drafts->env);
}

static void on_abandoned(struct store_draft_req *req, int code ATTR_UNUSED)
{
	change_answer(container_of(req, struct draft_change, req));
}

/* Without `err` the sentence is the call's own, if it has one. */
static void change_end(struct draft_change *c, int code, const struct err *err)
{
	struct drafts *drafts = c->draft->drafts;

	c->code = code;
	if (code && err)
		c->err = *err;
	if (code && c->err.code != code)
		err_set(&c->err, code, "%s", err_text(code));
	change_stop_waiting(c);
	read_buffer_close(drafts->budget, &c->buf);
	if (c->base)
		draft_base_close(c->base);
	free(c->base);
	if (c->preparing)
		store_draft_abandon(drafts->store, &c->req, on_abandoned);
	else
		change_answer(c);
}
