/*
 * Sends the edits of a draft (the data of a file being written) to its workers,
 * and handles their replies.  Also copies a synced draft to more workers when
 * it has too few replicas.  draft.c describes the rules.
 */
#include "client/write/draft_private.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"

enum {
	FEED_CALLS = 6,   /* calls in flight to one worker */
	CALL_EDITS = 128, /* this many edits fill a call, and trigger one */
	AVOID_MS = 5000,  /* a worker whose disk is full or failing */
	RESTARTS =
		3, /* new drafts between two syncs, after a worker lost data */
};

static struct draft_call *start_call(struct draft *d, uint32_t worker,
				     const struct rpc_method *method,
				     const void *request, cluster_done_fn done)
{
	const struct cluster_call_options how = { CLUSTER_WORKER,
						  .worker = worker,
						  .borrows = true };
	struct draft_call *c = mem_alloc(sizeof(*c));

	c->draft = d;
	c->worker = worker;
	list_push_back(&d->calls, &c->link);
	cluster_send(&d->client->cluster, &c->call, &how, method, request,
		     done);
	draft_watch_workers(d);
	return c;
}

/* The worker has lost data that it had acknowledged, or has different data. */
static void on_worker_lost_data(struct draft *d, uint32_t worker)
{
	if (draft_drop_worker(d, worker))
		return;
	if (draft_can_restart(d) && d->restarts++ < RESTARTS) {
		draft_reset(d);
	} else {
		d->s.lost = -EIO;
		draft_fail(d, -EIO);
	}
	draft_save(d);
}

/* Whether the draft could continue elsewhere if this worker were full.  A large
 * draft that restarted would soon fill the next worker too. */
static bool has_space_elsewhere(const struct draft *d, uint32_t worker)
{
	const struct draft_location *p = &d->s.place;

	for (unsigned i = 0; i < p->n_workers; i++)
		if (p->workers[i] != worker &&
		    draft_worker_is_up(d, p->workers[i]))
			return true;
	return draft_can_restart(d) && d->n_excluded < DRAFT_EXCLUDED_MAX &&
	       draft_next_worker(d) &&
	       d->s.length <= writers_min_capacity(d->client) / 2;
}

/* A draft may spill if its write type waits for the storage and no commit is
 * pending.  Spilling is the last resort, as the program may still seek back. */
static bool may_spill(const struct draft *d, uint32_t worker)
{
	const struct writer_state *s = &d->s;

	return (s->type == WRITE_THROUGH || s->type == WRITE_CACHE_THROUGH) &&
	       !s->baseless && !s->diverged && !state_has_intent(s) &&
	       !has_space_elsewhere(d, worker);
}

/* The first worker is usually the local one, and is worth a short wait. */
static enum space_wait space_wait_of(const struct draft *d, unsigned replica)
{
	if (replica >= d->s.durable &&
	    (!d->awaits_space || draft_worker_is_up(d, d->s.place.workers[0])))
		return SPACE_WAIT_NONE;
	return d->awaits_space || d->client->cluster.set.live.n <= d->s.durable
		       ? SPACE_WAIT_LONG
		       : SPACE_WAIT_SHORT;
}

/* Continues without the worker, if that costs no required replica.  A draft
 * that would nearly fill the next worker stays. */
static bool replace_worker(struct draft *d, uint32_t worker)
{
	const struct writer_state *s = &d->s;
	const struct peer *next;

	if (s->place.n_workers > s->durable && draft_drop_worker(d, worker))
		return true;
	next = peer_set_get(&d->client->cluster.set, draft_next_healthy(d));
	if (!next || s->length > next->weight / 3 * 2 ||
	    d->spill != SPILL_NONE || d->n_excluded >= DRAFT_EXCLUDED_MAX / 2)
		return false;
	if (draft_drop_worker(d, worker))
		return true;
	if (s->baseless || s->diverged || state_has_intent(s) ||
	    d->copy_target || s->place.n_workers == DURABLE_MAX)
		return false;
	draft_cancel_calls(d, 0);
	draft_copy_to(d, next->id, worker);
	return true;
}

/* The worker's disk is full or failing. */
static void on_disk_error(struct draft *d, const struct draft_call *c, int code)
{
	draft_avoid_worker(d, c->worker, AVOID_MS);
	if (replace_worker(d, c->worker))
		return;
	if (code == -ENOSPC && !c->waits) {
		d->awaits_space = true;
		draft_cancel_calls(d, c->worker);
		return;
	}
	/* The workers that were left after a short wait get a long one too. */
	if (d->awaits_space && d->s.place.n_workers == 1 &&
	    draft_can_restart(d) && d->n_excluded && !d->restarts++)
		d->n_excluded = 0;
	if (!draft_drop_worker(d, c->worker))
		draft_fail(d, code);
}

static void on_refused(struct draft *d, const struct draft_call *c, int code)
{
	d->err = c->call.err;
	if (code == -ENODATA && !c->alone) {
		draft_cancel_calls(d, c->worker);
		draft_feed_of(d, c->worker)->reordered = true;
	} else if (code == -ENODATA) {
		on_worker_lost_data(d, c->worker);
	} else if (code == -ENOSPC && !c->may_spill &&
		   may_spill(d, c->worker)) {
		draft_cancel_calls(d, c->worker);
	} else if (code == -ENOSPC || code == -EIO || code == -EROFS) {
		on_disk_error(d, c, code);
	} else if (code == -ESTALE && draft_can_restart(d) && !d->s.baseless) {
		d->s.diverged = true;
		draft_reset(d);
		draft_save(d);
	} else if (code == -ECANCELED || !draft_drop_worker(d, c->worker)) {
		draft_fail(d, code);
	}
}

static schema_bytes bytes_copy(schema_bytes b)
{
	return (schema_bytes){ b.len ? mem_copy(b.ptr, b.len) : NULL, b.len };
}

static void on_spilling(struct draft *d, uint32_t worker,
			const struct draft_write_reply *r)
{
	struct draft_location *p = &d->s.place;

	if (p->n_workers > 1) {
		for (unsigned i = 0; i < p->n_workers; i++) {
			if (p->workers[i] == worker)
				continue;
			draft_cancel_calls(d, p->workers[i]);
			draft_report_closed(d, p->workers[i]);
		}
		d->feeds[0] = *draft_feed_of(d, worker);
		p->workers[0] = worker;
		p->n_workers = 1;
		draft_save(d);
	}
	if (r->released > d->written_end)
		d->written_end = r->released;
	if (d->spill == SPILL_NONE)
		draft_set_spill(d, SPILL_OPEN);
	if (!r->spilled.path.len)
		return;
	draft_set_spill(d, SPILL_COMPLETE);
	draft_forget_spilled(d);
	d->spilled =
		(struct spilled){ bytes_copy(r->spilled.path), r->spilled.dir,
				  bytes_copy(r->spilled.version) };
}

static void on_written(struct cluster_call *call, int code, const void *reply)
{
	struct draft_call *c = container_of(call, struct draft_call, call);
	const struct draft_write_reply *r = reply;
	struct draft *d = c->draft;
	struct draft_feed *f;

	if (!d) {
		free(c);
		return;
	}
	list_remove(&c->link);
	f = draft_feed_of(d, c->worker);
	f->calls--;
	if (!code && r->stopping)
		drafts_note_stopping(d->client, c->worker, false);
	if (code) {
		on_refused(d, c, code);
	} else if (c->syncs && !d->s.baseless &&
		   r->mark == c->last - d->s.before_draft &&
		   r->length != c->length) {
		on_worker_lost_data(d, c->worker);
	} else {
		f->reordered = false;
		f->behind_ms = 0;
		f->acked = c->last > f->acked ? c->last : f->acked;
		if (c->syncs && c->last > f->synced) {
			f->synced = c->last;
			f->synced_ms = loop_now_ms(d->client->loop);
		}
		if (r->spills)
			on_spilling(d, c->worker, r);
	}
	free(c);
	draft_continue(d);
}

/* The base is not needed if the first edit truncates the file to zero.  This
 * matters because the base may be larger than any worker. */
static bool needs_base(const struct draft *d)
{
	const struct writer_state *s = &d->s;
	struct edit first;

	if (s->baseless || !s->committed_length)
		return false;
	if (s->last == s->before_draft)
		return true;
	first = writer_memory_edit(d->memory, s->before_draft + 1);
	return first.kind != EDIT_RESIZE || first.offset;
}

static void send_edits(struct draft *d, uint32_t worker, struct draft_feed *f)
{
	const struct writer_state *s = &d->s;
	struct edit edits[CALL_EDITS];
	struct draft_write_request req = {
		.draft = s->place.draft,
		.ino = s->ino,
		.first = f->sent + 1 - s->before_draft,
		.edits.at = edits,
		.may_spill = may_spill(d, worker),
		.group = d->affinity.group,
		.space_wait = space_wait_of(d, (unsigned)(f - d->feeds)),
	};
	/* Hold back the last edit if it may still grow and there are others to
	 * send. */
	const uint64_t until =
		s->last - (!d->want && s->last - f->sent > 1 &&
			   writer_memory_last_may_grow(d->memory, s));
	struct draft_call *c;
	size_t bytes = 0;

	if (req.first == 1 && needs_base(d)) {
		req.base = s->version;
		req.base_length = s->committed_length;
		req.base_staged = location_to_wire(&s->version_place);
	}
	for (; f->sent < until && req.edits.n < CALL_EDITS; f->sent++) {
		edits[req.edits.n] = writer_memory_edit(d->memory, f->sent + 1);
		bytes += edits[req.edits.n].bytes.len;
		if (bytes > DRAFT_CALL_BYTES)
			break;
		req.edits.n++;
	}
	req.seal = d->want == WANT_SYNCED && f->sent == s->last;
	if (req.seal)
		f->sync_sent = s->last;
	if (f->sent > d->frozen)
		d->frozen = f->sent;
	c = start_call(d, worker, RPC_WORKER_METHOD(draft_write), &req,
		       on_written);
	c->first = req.first + s->before_draft;
	c->last = f->sent;
	c->length = s->length;
	c->syncs = req.seal;
	c->may_spill = req.may_spill;
	c->waits = req.space_wait == SPACE_WAIT_LONG;
	c->alone = !f->calls++;
}

/* Whether to send the edits after number `sent` now.  The first edit of a draft
 * with a base is sent at once, so that the worker retains the base version
 * while it still exists. */
static bool is_due(const struct draft *d, uint64_t sent)
{
	const struct writer_state *s = &d->s;

	return sent < s->last &&
	       (d->want || s->last - sent >= CALL_EDITS ||
		(sent == s->before_draft && s->committed_length) ||
		writer_memory_bytes_after(d->memory, s, sent) >=
			EDIT_BYTES_MAX);
}

void draft_send(struct draft *d)
{
	struct draft_location *p = &d->s.place;
	const bool paused = d->copy_target && d->copy_replaces;
	struct draft_feed *f;

	if (d->failed || d->s.lost)
		return;
	if (!p->draft && is_due(d, d->s.before_draft))
		draft_choose_workers(d);
	for (unsigned i = 0; i < p->n_workers && !paused; i++) {
		f = &d->feeds[i];
		while (f->calls < (f->reordered ? 1u : FEED_CALLS) &&
		       (is_due(d, f->sent) ||
			(d->want == WANT_SYNCED && f->sync_sent < d->s.last)))
			send_edits(d, p->workers[i], f);
	}
	if (!list_empty(&d->calls))
		draft_watch_workers(d);
}

static void on_copied(struct cluster_call *call, int code, const void *reply)
{
	struct draft_call *c = container_of(call, struct draft_call, call);
	const struct draft_copy_reply *r = reply;
	struct draft *d = c->draft;
	struct draft_feed *f;

	list_remove(&c->link);
	if (d && (code || (c->last == d->s.last && r->length != d->s.length))) {
		if (code == -ENOSPC || code == -EIO)
			draft_avoid_worker(d, c->worker, AVOID_MS);
		draft_drop_copy_target(d);
	} else if (d) {
		d->copy_target = 0;
		draft_add_worker(d, c->worker, c->last);
		f = draft_feed_of(d, c->worker);
		f->sync_sent = f->synced = c->last;
		f->synced_ms = loop_now_ms(d->client->loop);
		if (draft_feed_of(d, d->copy_replaces))
			draft_drop_worker(d, d->copy_replaces);
		draft_save(d);
	}
	free(c);
	if (d)
		draft_continue(d);
}

void draft_copy_to(struct draft *d, uint32_t worker, uint32_t replaced)
{
	const uint64_t last =
		replaced ? draft_feed_of(d, replaced)->acked : d->s.last;
	/* The copy is an additional replica unless a worker is being left. */
	const bool adds = !replaced &&
			  !draft_worker_is_stopping(d, d->s.place.workers[0]);
	struct draft_copy_request req = {
		.ino = d->s.ino,
		.from = location_to_wire(&d->s.place),
		.space_wait = space_wait_of(d, adds ? d->s.place.n_workers : 0),
	};

	assert(!d->copy_target && last >= d->s.released);
	req.from.mark = last - d->s.before_draft;
	d->copy_target = worker;
	d->copy_replaces = replaced;
	d->copy_began_ms = loop_now_ms(d->client->loop);
	start_call(d, worker, RPC_WORKER_METHOD(draft_copy), &req, on_copied)
		->last = last;
}

bool draft_add_replica(struct draft *d)
{
	uint32_t worker;

	if (d->copy_target)
		return true;
	if (d->s.place.n_workers >= state_replicas(&d->s) || d->s.baseless ||
	    d->spill != SPILL_NONE || d->n_excluded == DRAFT_EXCLUDED_MAX)
		return false;
	worker = draft_next_replica(d);
	if (worker)
		draft_copy_to(d, worker, 0);
	return worker || draft_awaits_worker_set(d);
}
