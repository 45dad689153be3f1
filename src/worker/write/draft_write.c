/*
 * Serves the `draft_write` call, which applies a client's writes to a draft
 * (the unpersisted bytes of a file), and `draft_copy`, which replicates a draft
 * from another worker.
 *
 * Calls for one draft run one at a time.  The first call creates the draft in
 * the store.  If the store lacks the draft's base (the content that it starts
 * from), the base is read and filled in range by range.  Then the edits are
 * written directly from the request, in one batch with those of the next queued
 * calls.  `draft_copy` creates a draft in the same way, without edits, and then
 * syncs it.
 *
 * Failures:
 *	the base    the error is the reply, and the draft is discarded
 *	no space    the call waits while persisting makes progress.  A draft
 *	            that outgrows its cache directory is copied to a larger one.
 *	            If neither helps, it may spill to its storage (spill.h).
 *	            As the last resort, it evicts pinned files.
 *	            A caller that has other workers is refused much sooner.
 *	            Without a master, the caller is told to retry.
 *	the disk    the error is the reply; acknowledged edits are kept
 *	the caller  may cancel at any time.  The base is still read to its
 *	            end, for the retry, unless the writer closes the draft.
 */

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "worker/write/draft.h"
#include "worker/write/draft_base.h"
#include "worker/write/retention.h"

/* Interval between retries of a write that found no space.  Files that were in
 * use may be evictable by then. */
#define SPACE_RETRY_MS 250
/* A write fails when persisting has freed no space for SPACE_STUCK_MS, and the
 * write itself has waited for SPACE_LEAST_MS. */
#define SPACE_STUCK_MS 20000
#define SPACE_LEAST_MS 2000
/* The same for SPACE_WAIT_SHORT.  Persisting begins 2 s after a commit. */
#define SPACE_SHORT_MS 3000
/* If more files than this are waiting, those of a stalled mount fail early.
 * Their calls would fill the connections that writes to other mounts need. */
#define STALLED_WAITING 10
/* A draft that holds at least 1/SPILL_SHARE of all draft bytes spills instead
 * of failing.  It does not spill earlier, since its writer may seek back or
 * continue after an fsync. */
#define SPILL_SHARE 64

/* A run of this many zeros in a base is stored as a hole. */
#define HOLE_BYTES ((size_t)1 << 20)

#define EDITS_MAX 65536 /* per call */
/* Half of a writer's calls in flight, so that it can send more meanwhile. */
#define BATCH_CALLS 3

/* One call that changes a draft. */
struct draft_change {
	struct list link; /* in its draft's calls */
	struct worker_draft *draft;
	struct rpc_call *call;
	/* Exactly one of these two is set. */
	const struct draft_write_request *write;
	const struct draft_copy_request *copy;
	struct task task;
	bool cancelled, by_writer;
	/* The store is creating the draft; abandon that on failure. */
	bool preparing;
	bool filling; /* `req` holds bytes of the base. */

	/* The draft that has the base, if any.  See change_find_base(). */
	struct staged base_staged;
	uint32_t base_workers[FILE_STAGED];
	struct file *base_file;
	struct file_wait base_info;

	struct store_draft_start start;
	struct store_draft_req req;
	struct store_edit *edits;
	unsigned followers; /* the next calls, whose edits are in `req` too */
	struct draft_base *base; /* while the base is being read */
	struct read_buffer buf;
	struct store_edit fills[FETCH_UNIT / HOLE_BYTES];

	uint64_t admitted; /* bytes of `req` counted by draft_shares.h */
	struct share_refusal refusal;
	struct list awaiting_space;
	uint64_t awaiting_space_ms; /* when it began to wait for space; or 0 */
	int code;
	struct err err;
};

/* The steps of a call, in order. */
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
	list_init(&c->awaiting_space);
	return c;
}

static void change_queue(struct drafts *drafts, struct draft_change *c,
			 uint64_t id)
{
	c->draft = draft_note_call(drafts, id, c->by_writer);
	if (c->by_writer)
		c->draft->session =
			1 + rpc_session_number(rpc_call_session(c->call));
	if (!c->draft->writer.known)
		c->draft->writer = draft_writer_of(c->call);
	c->req.draft = id;
	env_hold(drafts->env);
	rpc_call_on_cancel(c->call, on_cancel, c);
	list_push_back(&c->draft->calls, &c->link);
	draft_run_next(c->draft);
}

static int check_write(const struct draft_write_request *req, struct err *err)
{
	const struct edit *e;
	uint64_t len;
	size_t i;

	if (!req->draft || req->draft == DRAFT_OF_BASE || !req->first ||
	    req->edits.n > EDITS_MAX)
		return err_set(err, -EINVAL, "draft_write: malformed request");
	for (i = 0; i < req->edits.n; i++) {
		e = &req->edits.at[i];
		len = e->kind == EDIT_WRITE  ? e->bytes.len
		      : e->kind == EDIT_ZERO ? e->len
					     : 0;
		if (e->kind > EDIT_ZERO)
			return err_set(
				err, -EINVAL,
				"draft_write: unknown kind of edit: %" PRIu32,
				e->kind);
		if (e->offset > FILE_BYTES_MAX ||
		    len > FILE_BYTES_MAX - e->offset)
			break;
	}
	if (i < req->edits.n || req->base_length > FILE_BYTES_MAX)
		return err_set(err, -EFBIG,
			       "the maximum file size is %" PRIu64 " TiB",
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
	if (!drafts_check_bound(drafts, call))
		return;
	if (drafts->evacuating && drafts->stopped) {
		rpc_fail(call, -ESHUTDOWN, "the worker is shutting down");
		return;
	}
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

	if (!req->from.draft || req->from.draft == DRAFT_OF_BASE) {
		rpc_fail(call, -EINVAL, "draft_copy: malformed request");
		return;
	}
	if (!drafts_check_bound(drafts, call))
		return;
	c = change_new(call);
	c->copy = req;
	c->by_writer = rpc_call_peer(call)->role != RPC_MASTER;
	change_queue(drafts, c, req->from.draft);
}

/* ---- creating the draft ---- */

static void change_open_base(struct draft_change *c)
{
	struct draft_base *base = mem_alloc(sizeof(*base));

	base->drafts = c->draft->drafts;
	base->owner = c;
	base->done = on_base;
	if (c->start.outgrown) {
		base->staged.draft = c->start.draft;
		base->staged.mark = c->start.edit_seq;
	} else if (c->copy) {
		base->staged = c->copy->from;
	} else {
		base->staged = c->base_staged;
		base->version = c->write->base;
	}
	base->is_copy = base->staged.draft == c->draft->id;
	c->base = base;
	draft_base_open(base);
}

static void change_create(struct draft_change *c)
{
	const struct draft_write_request *req = c->write;

	c->start = (struct store_draft_start){
		.draft = req->draft,
		.ino = req->ino,
		.length = req->base_length,
		.base = c->base_staged.draft,
		.base_seq = c->base_staged.mark,
		.dense = !c->base_staged.draft,
		.group = req->group,
	};
	change_prepare(c);
}

/* A version that the master no longer knows may still be in the cache. */
static void on_base_info(struct file_wait *wait, int code,
			 const struct err *err)
{
	struct draft_change *c =
		container_of(wait, struct draft_change, base_info);
	struct file *f = c->base_file;

	if (!code) {
		memcpy(c->base_workers, f->staged.workers,
		       sizeof(c->base_workers));
		c->base_staged = (struct staged){
			f->staged.draft,
			f->staged.mark,
			{ c->base_workers, f->staged.n_workers },
		};
	}
	if (!code && f->length < c->write->base_length)
		c->base_staged = (struct staged){ 0 };
	file_put(f);
	if (code && code != -ESTALE)
		change_end(c, code, err);
	else
		change_create(c);
}

/* A restricted caller has a ticket for the base version only.  So the master
 * says which draft has that version, whichever one the request names. */
static void change_find_base(struct draft_change *c)
{
	const struct draft_write_request *req = c->write;

	if (req->base_staged.draft != DRAFT_OF_BASE &&
	    !principal_is_restricted(rpc_call_principal(c->call))) {
		c->base_staged = req->base_staged;
	} else if (req->base_staged.draft && req->base) {
		c->base_file = file_get(c->draft->drafts->fetcher, req->base);
		c->base_info.done = on_base_info;
		if (file_await_info(c->base_file, &c->base_info))
			on_base_info(&c->base_info, 0, NULL);
		return;
	}
	change_create(c);
}

static void begin_write(struct draft_change *c)
{
	const struct draft_write_request *req = c->write;
	struct store_draft_state st;

	if (req->first > 1 ||
	    store_draft_state(c->draft->drafts->store, req->draft, &st))
		change_write(c);
	else
		change_find_base(c);
}

/* The draft can never fit into its directory.  Returns whether it is being
 * moved to another. */
static bool begin_outgrown(struct draft_change *c)
{
	struct store_draft_state st;

	if (c->preparing ||
	    !store_draft_state(c->draft->drafts->store, c->draft->id, &st))
		return false;
	c->start = (struct store_draft_start){
		.draft = c->draft->id,
		.ino = st.ino,
		.edit_seq = st.edit_seq,
		.length = st.length,
		.outgrown = true,
	};
	if (store_draft_begin(c->draft->drafts->store, &c->start, NULL) < 0)
		return false;
	change_take_base(c);
	return true;
}

/* A copy begins with a read of zero bytes, which returns the length. */
static void begin_copy(struct draft_change *c)
{
	const struct staged *from = &c->copy->from;
	struct store *s = c->draft->drafts->store;
	struct store_draft_state st, last;
	const bool here =
		store_draft_state_at(s, from->draft, from->mark, &st) &&
		store_draft_state(s, from->draft, &last) && !st.damaged;

	if (here && last.edit_seq == from->mark) {
		change_write(c);
	} else if (here && st.synced_seq >= from->mark) {
		c->req.length = st.length;
		change_end(c, 0, NULL);
	} else {
		c->start = (struct store_draft_start){ .draft = from->draft,
						       .ino = c->copy->ino,
						       .edit_seq = from->mark };
		change_open_base(c);
		draft_base_read(c->base);
	}
}

static void on_change_start(struct task *t)
{
	struct draft_change *c = container_of(t, struct draft_change, task);

	if (c->cancelled)
		change_end(c, -ECANCELED, NULL);
	else if (c->write)
		begin_write(c);
	else
		begin_copy(c);
}

/* Starts from the loop, so that calls which fail at once do not recurse. */
void draft_change_begin(struct list *link)
{
	struct draft_change *c = list_entry(link, struct draft_change, link);

	loop_post(c->draft->drafts->loop, &c->task, on_change_start);
}

static enum space_wait change_space_wait(const struct draft_change *c)
{
	return c->write ? c->write->space_wait : c->copy->space_wait;
}

/* An optional replica does not begin to fetch a base that would not fit. */
static int change_check_room(struct draft_change *c)
{
	struct store_draft_totals t;

	store_draft_totals(c->draft->drafts->store, &t);
	if (change_space_wait(c) != SPACE_WAIT_NONE ||
	    c->start.length <= t.free)
		return 0;
	return err_set(&c->err, -ENOSPC,
		       "the worker has no room for another replica");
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
	else if (change_check_room(c))
		change_end(c, -ENOSPC, NULL);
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
	change_read_base(container_of(t, struct draft_change, task));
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
		change_end(c,
			   err_set(&c->err, -ESHUTDOWN,
				   "the worker is shutting down"),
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

/* The range that was read has been written to the draft. */
static void change_filled(struct draft_change *c)
{
	struct draft_base *base = c->base;
	const uint64_t left = base->length - base->offset - base->len;

	base->offset += base->len + (base->hole < left ? base->hole : left);
	c->filling = false;
	read_buffer_close(base->drafts->budget, &c->buf);
	c->buf.len = 0;
	loop_post(base->drafts->loop, &c->task, on_next_range);
}

static void on_base(struct draft_base *base, int code, const struct err *err)
{
	struct draft_change *c = base->owner;
	const char *bytes;
	struct err room;
	size_t at, len;

	if (code) {
		change_end(c, code, fetch_error_for(c->call, code, err, &room));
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

static void change_add_edits(struct draft_change *c,
			     const struct draft_write_request *req)
{
	static const enum store_edit_kind kinds[] = {
		[EDIT_WRITE] = STORE_WRITE,
		[EDIT_RESIZE] = STORE_RESIZE,
		[EDIT_ZERO] = STORE_ZERO,
	};
	const size_t n = req->edits.n;
	const struct edit *e;
	size_t i;

	c->edits =
		mem_resize(c->edits, c->req.n_edits + n + 1, sizeof(*c->edits));
	for (i = 0; i < n; i++) {
		e = &req->edits.at[i];
		c->edits[c->req.n_edits++] = (struct store_edit){
			.kind = kinds[e->kind],
			.offset = e->offset,
			.len = e->kind == EDIT_WRITE ? e->bytes.len : e->len,
			.bytes = e->bytes.ptr,
		};
	}
	c->req.edits = c->edits;
}

/* Adds the queued calls that simply continue this one. */
static void change_batch(struct draft_change *c)
{
	const struct draft_change *next = c;

	while (c->followers + 1 < BATCH_CALLS &&
	       next->link.next != &c->draft->calls) {
		next = list_entry(next->link.next, struct draft_change, link);
		if (!next->write || next->write->seal || next->cancelled ||
		    next->write->ino != c->write->ino ||
		    next->write->first != c->req.first + c->req.n_edits)
			return;
		change_add_edits(c, next->write);
		c->followers++;
	}
}

/* Only a single call may wait for space, spill or fail. */
static void change_unbatch(struct draft_change *c)
{
	c->req.n_edits = c->write->edits.n;
	c->followers = 0;
}

static void change_write(struct draft_change *c)
{
	assert(!c->followers);
	c->req.n_edits = 0;
	if (c->write)
		change_add_edits(c, c->write);
	c->req.first = c->write ? c->write->first : 1;
	c->req.sync = !c->write || c->write->seal;
	if (!c->req.sync && !c->preparing)
		change_batch(c);
	change_store(c);
}

static bool change_admit(struct draft_change *c)
{
	uint64_t bytes = 0;
	size_t i;

	for (i = 0; i < c->req.n_edits; i++)
		if (c->req.edits[i].kind == STORE_WRITE)
			bytes += c->req.edits[i].len;
	c->req.evicts_pins = draft_pins_yield(c->draft, change_space_wait(c));
	if (!draft_shares_admit(c->draft->drafts, c->draft->id,
				c->write ? c->write->ino : c->copy->ino, bytes,
				c->req.evicts_pins, &c->refusal))
		return false;
	c->admitted = bytes;
	return true;
}

static void change_store(struct draft_change *c)
{
	if (!change_admit(c))
		loop_post(c->draft->drafts->loop, &c->task, on_over_share);
	else if (c->filling)
		store_draft_fill(c->draft->drafts->store, &c->req, on_stored);
	else
		store_draft_write(c->draft->drafts->store, &c->req, on_stored);
}

/* Retries the waiting calls in FIFO order. */
static void on_space_retry(struct timer *t)
{
	struct drafts *all = container_of(t, struct drafts, space_retry);
	struct list *l;

	while ((l = list_pop_front(&all->awaiting_space)))
		change_store(
			list_entry(l, struct draft_change, awaiting_space));
}

void draft_changes_retry(struct drafts *drafts)
{
	loop_timer_stop(&drafts->space_retry);
	on_space_retry(&drafts->space_retry);
}

void draft_changes_progress(struct drafts *drafts, bool freed)
{
	drafts->stuck_ms = 0;
	if (freed)
		draft_changes_retry(drafts);
}

static void change_stop_waiting(struct draft_change *c)
{
	if (c->awaiting_space_ms)
		drafts_end_space_wait(c->draft->drafts, c->awaiting_space_ms);
	c->awaiting_space_ms = 0;
}

/* The last resort of a call that is about to fail for lack of space, and of
 * those that wait.  Their waits start anew, since clients may first have to
 * release the files.  Returns whether the call is tried again. */
static bool change_retry_with_pins(struct draft_change *c)
{
	const struct list *all = &c->draft->drafts->awaiting_space;

	if (c->cancelled || !draft_pins_allow(c->draft, change_space_wait(c)))
		return false;
	for (struct list *l = all->next; l != all; l = l->next) {
		struct draft_change *o =
			list_entry(l, struct draft_change, awaiting_space);

		if (draft_pins_allow(o->draft, change_space_wait(o)))
			change_stop_waiting(o);
	}
	change_stop_waiting(c);
	change_store(c);
	return true;
}

/* Returns whether the draft spills from now on.  If so, this call and the
 * writer's queued calls have been passed to the spill, and `c` is freed. */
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
	draft_run_next(d);
	return true;
}

/* Returns whether this draft should spill to free space.  Open drafts that
 * together fill the store would otherwise deadlock. */
static bool change_blocks_others(const struct draft_change *c)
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

/* Whether the caller should turn to another worker.  One retry is allowed,
 * since files that are in use may be about to become evictable. */
static bool change_gives_way(const struct draft_change *c, uint64_t stuck_ms,
			     uint64_t waited_ms)
{
	struct store_totals t;

	if (change_space_wait(c) == SPACE_WAIT_LONG)
		return false;
	store_totals(c->draft->drafts->store, &t);
	if (change_space_wait(c) == SPACE_WAIT_SHORT && !t.dirs_failed)
		return stuck_ms >= SPACE_SHORT_MS;
	return stuck_ms >= SPACE_RETRY_MS || waited_ms >= SPACE_RETRY_MS;
}

/* `stuck_ms` is the time for which persisting has freed no space for this
 * call. */
static void change_await_space(struct draft_change *c, uint64_t stuck_ms)
{
	struct drafts *drafts = c->draft->drafts;
	const uint64_t now_ms = loop_now_ms(drafts->loop) + 1;
	const bool has_waited = c->awaiting_space_ms &&
				now_ms >= c->awaiting_space_ms + SPACE_LEAST_MS;
	const bool timed_out = has_waited && stuck_ms >= SPACE_STUCK_MS &&
			       now_ms >= drafts->in_touch_ms + SPACE_STUCK_MS;

	c->err = c->req.err;
	if (!c->awaiting_space_ms) {
		c->awaiting_space_ms = now_ms;
		drafts->n_awaiting_space++;
	}
	if (drafts->stopped) {
		change_end(c,
			   err_set(&c->err, -ESHUTDOWN,
				   "the worker is shutting down"),
			   NULL);
	} else if (c->cancelled) {
		change_end(c, -ECANCELED, NULL);
	} else if (draft_shares_check_wait(drafts, c->draft->id,
					   c->awaiting_space_ms, &c->err)) {
		change_end(c, -ENOSPC, NULL);
	} else if (change_gives_way(c, stuck_ms,
				    now_ms - c->awaiting_space_ms)) {
		change_end(c, -ENOSPC, NULL);
	} else if (timed_out && drafts_lack_master(drafts)) {
		change_end(c,
			   err_set(&c->err, -ESHUTDOWN,
				   "%s, and nothing is persisted while the "
				   "worker cannot reach any master",
				   c->req.err.msg),
			   NULL);
	} else if ((timed_out && change_blocks_others(c) && change_spill(c)) ||
		   ((timed_out ||
		     (has_waited && draft_pins_all_wait(drafts))) &&
		    !spills_are_starting(drafts) &&
		    change_retry_with_pins(c))) {
		return;
	} else if (timed_out && !spills_are_starting(drafts)) {
		err_set(&c->err, -ENOSPC,
			"%s, and persisting has freed no space for %" PRIu64
			" s: see `acached fs persist`",
			c->req.err.msg, stuck_ms / 1000);
		change_end(c, -ENOSPC, NULL);
	} else {
		list_push_back(&drafts->awaiting_space, &c->awaiting_space);
		if (list_empty(&drafts->space_retry.link))
			loop_timer_start(drafts->loop, &drafts->space_retry,
					 SPACE_RETRY_MS, on_space_retry);
	}
}

static void on_over_share(struct task *t)
{
	struct draft_change *c = container_of(t, struct draft_change, task);
	const struct share_refusal *why = &c->refusal;
	const bool blocks_connections =
		why->stalled && why->stuck_ms >= SPACE_LEAST_MS &&
		c->draft->drafts->n_awaiting_space > STALLED_WAITING;

	if (c->followers) {
		change_unbatch(c);
		change_store(c);
		return;
	}
	err_set(&c->req.err, -ENOSPC, "%s",
		draft_shares_explain(c->draft->id, why));
	if (!why->never_fits && !blocks_connections) {
		change_await_space(c, why->stuck_ms);
		return;
	}
	change_stop_waiting(c);
	if (!change_spill(c) && !(why->never_fits && change_retry_with_pins(c)))
		change_end(c, -ENOSPC, &c->req.err);
}

/* Records that the store is full.  Returns the time since the last progress. */
static uint64_t note_store_full(struct drafts *drafts)
{
	const uint64_t now_ms = loop_now_ms(drafts->loop) + 1;

	if (!drafts->stuck_ms || now_ms > drafts->lacked_ms + SPACE_STUCK_MS)
		drafts->stuck_ms = now_ms;
	drafts->lacked_ms = now_ms;
	return now_ms - drafts->stuck_ms;
}

static void on_stored(struct store_draft_req *req, int code)
{
	struct draft_change *c = container_of(req, struct draft_change, req);

	draft_shares_written(c->draft->drafts, c->admitted);
	if (code && c->followers) {
		change_unbatch(c);
		if (code == -ENOSPC) {
			change_store(c);
			return;
		}
	}
	if (code == -ENOSPC && !req->never_fits) {
		change_await_space(c, note_store_full(c->draft->drafts));
		return;
	}
	change_stop_waiting(c);
	if (code == -ENOSPC &&
	    (begin_outgrown(c) || change_spill(c) || change_retry_with_pins(c)))
		return;
	if (!code && c->filling) {
		change_filled(c);
		return;
	}
	c->preparing &= code != 0;
	change_end(c, code, &req->err);
}

/* ---- the reply ---- */

static void change_reply(struct draft_change *c)
{
	struct worker_draft *d = c->draft;
	struct drafts *drafts = d->drafts;
	const struct draft_write_reply written = {
		.mark = c->req.edit_seq,
		.length = c->req.length,
		.stopping = drafts_should_move(drafts),
	};

	d->touched_ms = loop_now_ms(drafts->loop);
	if (c->copy || !d->open)
		draft_retention_queue(drafts, d->id);
	if (c->code)
		rpc_fail_err(c->call, c->code, &c->err);
	else if (c->write)
		rpc_reply(c->call, &written);
	else
		rpc_reply(c->call, &(struct draft_copy_reply){ c->req.length });
	list_remove(&c->link);
	for (; c->followers; c->followers--) {
		struct draft_change *next = list_entry(
			list_pop_front(&d->calls), struct draft_change, link);

		assert(!c->code);
		rpc_reply(next->call, &written);
		free(next);
		env_release(drafts->env);
	}
	free(c->edits);
	free(c);
	d->busy = false;
	draft_run_next(d);
	env_release(drafts->env);
}

static void on_abandoned(struct store_draft_req *req, int)
{
	change_reply(container_of(req, struct draft_change, req));
}

/* If `err` is NULL, the call's own error message is used, if it has one. */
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
		change_reply(c);
}
