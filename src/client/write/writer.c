/*
 * Runs the operations on a file being written, in order.  Consecutive reads run
 * in parallel, and everything else runs one at a time.
 *
 * A write completes when its data is in the writer's memory and there is space
 * for the next write.  draft.c sends the data to workers, and handles their
 * failures.  writer_commit.c runs commits.
 */
#include "client/write/writer_private.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"

struct writer_read {
	struct writer *writer;
	struct writer_op *op;
	struct cluster_call call;
	struct client_read read;
};

/* ---- states ---- */

static const unsigned activity_transitions[] = {
	[WRITER_IDLE] = TO(WRITER_ADVANCING),
	[WRITER_ADVANCING] = TO(WRITER_IDLE) | TO(WRITER_CLOSING),
	[WRITER_CLOSING] = 0,
};

/* The phase returns to OP_STARTING when the operation completes. */
static const unsigned phase_transitions[] = {
	[OP_STARTING] = TO(OP_STARTING) | TO(OP_BUFFERED) | TO(OP_SYNCING),
	[OP_BUFFERED] = TO(OP_STARTING),
	[OP_SYNCING] = TO(OP_STARTING),
};

static void set_activity(struct writer *w, enum writer_activity to)
{
	ASSERT_TRANSITION(activity_transitions, w->activity, to);
	w->activity = to;
}

void writer_set_phase(struct writer *w, enum op_phase to)
{
	ASSERT_TRANSITION(phase_transitions, w->phase, to);
	w->phase = to;
}

/* ---- edits ---- */

static int check_edit(const struct writer_state *s, struct writer_op *op)
{
	const uint64_t len = op->verb == WRITER_RESIZE ? 0 : op->len;

	if (op->offset > FILE_BYTES_MAX || len > FILE_BYTES_MAX - op->offset)
		return err_set(
			&op->err, -EFBIG,
			"the file would exceed the maximum size of %" PRIu64
			" TiB",
			FILE_BYTES_MAX >> 40);
	if (s->quota && op->verb != WRITER_ZERO &&
	    op->offset + len > s->quota && op->offset + len > s->length)
		return err_set(
			&op->err, -EDQUOT,
			"the directory's quota limits the file to %" PRIu64
			" bytes",
			s->quota);
	return 0;
}

static void track_edit(struct writer_state *s, const struct writer_op *op)
{
	const bool overwrites = op->offset < s->committed_length;

	if (overwrites)
		state_set_edit_pattern(s, EDITS_OVERWRITE);
	else if (op->verb != WRITER_APPEND && state_only_appends(s))
		state_set_edit_pattern(s, EDITS_EXTEND);
	if (overwrites && op->verb == WRITER_RESIZE)
		s->fresh = false;
}

static ssize_t run_edit(struct writer *w, struct writer_op *op)
{
	const bool writes =
		op->verb == WRITER_WRITE || op->verb == WRITER_APPEND;
	struct writer_state *s = &w->draft.s;
	struct edit e = { .offset = op->offset };
	int rv;

	if (w->phase != OP_BUFFERED && (op->len || op->verb == WRITER_RESIZE)) {
		rv = check_edit(s, op);
		if (!rv)
			rv = writer_draft_result(w, op,
						 draft_reach_space(&w->draft));
		if (rv)
			return rv;
		e.kind = writes                      ? EDIT_WRITE
			 : op->verb == WRITER_RESIZE ? EDIT_RESIZE
						     : EDIT_ZERO;
		e.len = e.kind == EDIT_RESIZE ? 0 : op->len;
		if (writes)
			e.bytes =
				(schema_bytes){ op->state ? op->state : op->buf,
						op->len };
		rv = writer_draft_result(w, op,
					 draft_check_edit(&w->draft, &e));
		if (rv)
			return rv;
		track_edit(s, op);
		draft_add(&w->draft, &e);
		writer_set_phase(w, OP_BUFFERED);
	}
	/* Wait for space now, so that the next write need not be copied into
	 * the queue. */
	if (draft_is_congested(&w->draft))
		return -EINPROGRESS;
	return writes ? (ssize_t)op->len : 0;
}

/* ---- reads ---- */

static void end_read(struct writer_read *r, ssize_t n, const struct err *err)
{
	struct writer *w = r->writer;
	struct writer_op *op = r->op;

	if (n < 0)
		op->err = *err;
	free(r);
	w->reads--;
	writer_advance(w); /* before `done`, which may close the writer */
	op->done(op, n == -ENODATA ? -EIO : n);
}

static void on_draft_read(struct cluster_call *call, int code, const void *)
{
	end_read(container_of(call, struct writer_read, call),
		 code ? code : (ssize_t)call->pending.data_got, &call->err);
}

static void on_version_read(struct client_read *read, ssize_t n)
{
	struct writer_read *r = container_of(read, struct writer_read, read);
	struct draft *d = &r->writer->draft;

	/* If another host has replaced the version, only the draft has it. */
	if (n == -ESTALE && d->s.place.draft)
		draft_read(d, &r->call, read->offset, read->buf, read->len,
			   false, on_draft_read);
	else
		end_read(r, n, &read->err);
}

/* The committed version may be on further workers by now, or in the storage. */
static void on_committed_read(struct cluster_call *call, int code,
			      const void *reply)
{
	struct writer_read *r = container_of(call, struct writer_read, call);

	if (code && code != -ECANCELED)
		client_read(r->writer->draft.client, &r->read, on_version_read);
	else
		on_draft_read(call, code, reply);
}

/* Returns 1 if the read is in flight, and will complete by itself. */
static int start_read(struct writer *w, struct writer_op *op)
{
	const struct writer_state *s = &w->draft.s;
	struct writer_read *r;
	size_t len;
	int rv;

	if (op->offset >= s->length || !op->len)
		return 0;
	rv = writer_draft_result(w, op, draft_reach_acked(&w->draft));
	if (rv)
		return rv;
	if (s->baseless)
		return err_set(&op->err, -ESTALE,
			       "cannot read the file: the version that is "
			       "being modified no longer exists");
	len = op->len < s->length - op->offset ? op->len
					       : s->length - op->offset;
	r = mem_alloc(sizeof(*r));
	r->writer = w;
	r->op = op;
	w->reads++;
	r->read = (struct client_read){ .id = s->version,
					.length = s->length,
					.offset = op->offset,
					.buf = op->buf,
					.len = len };
	if (s->place.draft && (state_has_edits(s) || s->diverged))
		draft_read(&w->draft, &r->call, op->offset, op->buf, len, false,
			   on_draft_read);
	else if (draft_worker_is_up(&w->draft,
				    draft_any_worker(&w->draft).worker))
		draft_read(&w->draft, &r->call, op->offset, op->buf, len, true,
			   on_committed_read);
	else
		client_read(w->draft.client, &r->read, on_version_read);
	return 1;
}

/* ---- the queue ---- */

static void complete_first_op(struct writer *w, ssize_t result)
{
	struct writer_op *op = writer_first_op(w);
	struct commit_reply *reply = writer_commit_finish(w);

	list_remove(&op->link);
	free(op->state);
	op->committed = reply;
	writer_set_phase(w, OP_STARTING);
	op->done(op, result == -ENODATA ? -EIO : result);
	writer_commit_free_reply(reply);
}

/* A draft moves only while no operation is in the middle of using it. */
static bool writer_is_moving(struct writer *w)
{
	return w->activity == WRITER_ADVANCING && !w->reads &&
	       w->phase == OP_STARTING && w->step == COMMIT_STEP_NONE &&
	       w->outcome == OUTCOME_OK &&
	       draft_move(&w->draft, !list_empty(&w->ops));
}

void writer_advance(struct writer *w)
{
	struct writer_op *op;
	ssize_t rv;

	if (w->activity != WRITER_IDLE)
		return;
	set_activity(w, WRITER_ADVANCING);
	while (!writer_is_moving(w) && !list_empty(&w->ops)) {
		op = writer_first_op(w);
		if (op->verb == WRITER_READ)
			rv = start_read(w, op);
		else if (w->reads)
			break;
		else if (op->verb == WRITER_COMMIT)
			rv = writer_commit_run(w, op);
		else if (op->verb == WRITER_DRAIN)
			rv = writer_draft_result(
				w, op, draft_reach_released(&w->draft));
		else
			rv = run_edit(w, op);
		if (rv == -EINPROGRESS)
			break;
		if (op->verb == WRITER_READ && rv == 1)
			list_remove(&op->link);
		else
			complete_first_op(w, rv);
	}
	/* The caller's buffer is invalid after writer_run(), so copy the data
	 * of a write that is still waiting. */
	op = list_empty(&w->ops)
		     ? NULL
		     : list_entry(w->ops.prev, struct writer_op, link);
	if (op && (op->verb == WRITER_WRITE || op->verb == WRITER_APPEND) &&
	    op->len && !op->state &&
	    !(op == writer_first_op(w) && w->phase == OP_BUFFERED))
		op->state = mem_copy(op->buf, op->len);
	if (w->activity == WRITER_CLOSING)
		free(w);
	else
		set_activity(w, WRITER_IDLE);
}

void writer_run(struct writer *w, struct writer_op *op)
{
	const bool writes =
		op->verb == WRITER_WRITE || op->verb == WRITER_APPEND;

	op->committed = NULL;
	op->merged = false;
	op->err.code = 0;
	op->err.msg[0] = '\0';
	op->state = w->activity != WRITER_IDLE && writes && op->len
			    ? mem_copy(op->buf, op->len)
			    : NULL;
	list_push_back(&w->ops, &op->link);
	writer_advance(w);
}

/* ---- creating, closing and inspecting a writer ---- */

static void on_draft_progress(struct draft *d)
{
	writer_advance(container_of(d, struct writer, draft));
}

static struct writer *writer_alloc(struct client *c, void *memory,
				   const struct writer_state *s)
{
	struct writer *w = mem_alloc(sizeof(*w));

	list_init(&w->ops);
	draft_init(&w->draft, c, memory, s, on_draft_progress);
	return w;
}

struct writer *writer_new(struct client *c, const struct writer_options *o)
{
	void *own = o->memory ? NULL : mem_resize(NULL, WRITER_MEMORY, 1);
	struct writer_state s = draft_first_state(o->attr, o->plan);
	struct writer *w;

	s.session = o->session;
	state_init(&s, o->anew      ? FIRST_COMMIT_REPLACES
		       : o->created ? FIRST_COMMIT_CREATES
				    : FIRST_COMMIT_DONE);
	s.owes_storage = o->owes_storage;
	s.fresh = !o->attr->length;
	if (o->anew)
		s.length = s.committed_length = 0;
	w = writer_alloc(c, writer_memory_init(own ? own : o->memory), &s);
	w->own_memory = own;
	w->draft.affinity = o->affinity;
	draft_expect_epoch(&w->draft, o->plan->epoch);
	return w;
}

struct writer *writer_resume(struct client *c, void *memory)
{
	struct writer_state s;

	return writer_memory_load(memory, &s) ? writer_alloc(c, memory, &s)
					      : NULL;
}

void writer_close(struct writer *w)
{
	assert(list_empty(&w->ops) && !w->reads);
	draft_close(&w->draft);
	free(w->own_memory);
	if (w->activity == WRITER_IDLE)
		free(w);
	else
		set_activity(w, WRITER_CLOSING);
}

uint64_t writer_length(const struct writer *w)
{
	return w->draft.s.length;
}

uint64_t writer_version(const struct writer *w)
{
	return w->draft.s.version;
}

bool writer_is_scratch(const struct writer *w)
{
	return w->draft.s.is_scratch;
}

bool writer_is_dirty(const struct writer *w)
{
	const struct writer_state *s = &w->draft.s;

	return state_has_edits(s) || state_owes_commit(s) || s->owes_storage;
}

bool writer_has_edits(const struct writer *w)
{
	return state_has_edits(&w->draft.s) || state_has_intent(&w->draft.s);
}

bool writer_holds_version(const struct writer *w, uint64_t id)
{
	const struct writer_state *s = &w->draft.s;

	return s->version == id && !s->lost && !draft_is_spilled(&w->draft) &&
	       s->place.draft && s->place.draft == s->version_place.draft;
}

bool writer_owes_storage(const struct writer *w)
{
	return w->draft.s.owes_storage;
}

bool writer_only_appends(const struct writer *w)
{
	return state_only_appends(&w->draft.s);
}
