/*
 * Runs the operations of a writer, one after the other; reads that follow each
 * other go side by side.
 *
 * A write ends when its bytes are in the writer's memory, and there is room for
 * the next; draft.c gets them to workers.  A commit has them sealed, notes in
 * that memory what it is about to tell the master, tells it, and waits for the
 * storage if the write type wants that or too few workers have the bytes.
 *
 * What can fail: a worker, see draft.c; the master's answer, then the same
 * commit is sent first the next time; another host has committed, then merge.c
 * makes another draft, which is committed instead.
 */
#include "client/writer.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/merge.h"
#include "client/storage_wait.h"

enum { MERGES_IN_VAIN = 3 }; /* over one version that cannot be read */

struct writer {
	struct draft draft;
	void *own_memory; /* or NULL */
	struct list ops;  /* that wait; the first may have begun */
	unsigned reads;   /* that have left `ops`, and are under way */
	bool added;       /* the first is in memory, and waits for room */
	bool advancing, closed;

	/* Of the commit that is the first of `ops`. */
	struct cluster_call call;
	bool asking;         /* `call` or `merge` is under way */
	int ended;           /* by these, with this code; or 0 */
	struct merge *merge; /* until its commit is answered */
	bool conflict;       /* the master has another version than we had */
	bool removed;        /* there is no file to commit to */
	bool sealing;     /* in the background, as the draft has not spilled */
	unsigned in_vain; /* merges over `unreadable` */
	uint64_t unreadable;        /* a version */
	struct commit_reply *reply; /* of the master; or NULL */
	struct storage_wait storage;
};

struct writer_read {
	struct writer *writer;
	struct writer_op *op;
	struct cluster_call call;
	struct client_read read;
};

static void advance(struct writer *w);

static struct writer_op *first_op(const struct writer *w)
{
	return list_entry(w->ops.next, struct writer_op, link);
}

static void save(struct writer *w)
{
	writer_memory_save(w->draft.memory, &w->draft.s);
}

static bool has_edits(const struct writer_state *s)
{
	return s->anew || s->created || s->last > s->committed;
}

/* Whether the storage is held back by the last commit, made in the background.
 */
static bool owes_commit(const struct writer_state *s)
{
	return s->last_commit == LAST_PACED || s->last_commit == LAST_HELD;
}

/* Passes on what a goal of the draft has said. */
static int of_draft(struct writer *w, struct writer_op *op, int rv)
{
	if (rv && rv != -EINPROGRESS)
		op->err = w->draft.err;
	return rv;
}

/* ---- edits ---- */

static int check_edit(const struct writer_state *s, struct writer_op *op)
{
	const uint64_t len = op->verb == WRITER_RESIZE ? 0 : op->len;

	if (op->offset > FILE_BYTES_MAX || len > FILE_BYTES_MAX - op->offset)
		return err_set(&op->err, -EFBIG,
			       "a file has %" PRIu64 " TiB at most",
			       FILE_BYTES_MAX >> 40);
	if (s->quota && op->verb != WRITER_ZERO &&
	    op->offset + len > s->quota && op->offset + len > s->length)
		return err_set(&op->err, -EDQUOT,
			       "the quota of its directory leaves %" PRIu64
			       " bytes for the file",
			       s->quota);
	return 0;
}

static ssize_t run_edit(struct writer *w, struct writer_op *op)
{
	const bool writes =
		op->verb == WRITER_WRITE || op->verb == WRITER_APPEND;
	struct writer_state *s = &w->draft.s;
	struct edit e = { .offset = op->offset };
	int rv;

	if (!w->added && (op->len || op->verb == WRITER_RESIZE)) {
		rv = check_edit(s, op);
		if (!rv)
			rv = of_draft(w, op, draft_reach_room(&w->draft));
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
		rv = of_draft(w, op, draft_check_edit(&w->draft, &e));
		if (rv)
			return rv;
		s->only_appends &= op->verb == WRITER_APPEND &&
				   op->offset >= s->committed_length;
		s->extends &= op->offset >= s->committed_length;
		s->fresh &= op->verb != WRITER_RESIZE ||
			    op->offset >= s->committed_length;
		draft_add(&w->draft, &e);
		w->added = true;
	}
	/* So the next write need not be copied to wait for its turn. */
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
	advance(w); /* first, as `done` may close the writer */
	op->done(op, n == -ENODATA ? -EIO : n);
}

static void on_draft_read(struct cluster_call *call, int code,
			  const void *reply ATTR_UNUSED)
{
	end_read(container_of(call, struct writer_read, call),
		 code ? code : (ssize_t)call->pending.data_got, &call->err);
}

static void on_version_read(struct client_read *read, ssize_t n)
{
	end_read(container_of(read, struct writer_read, read), n, &read->err);
}

/* 1: it is under way by itself. */
static int start_read(struct writer *w, struct writer_op *op)
{
	const struct writer_state *s = &w->draft.s;
	struct writer_read *r;
	size_t len;
	int rv;

	if (op->offset >= s->length || !op->len)
		return 0;
	rv = of_draft(w, op, draft_reach_taken(&w->draft));
	if (rv)
		return rv;
	if (s->hollow)
		return err_set(&op->err, -ESTALE,
			       "the version that is being changed is no more");
	len = op->len < s->length - op->offset ? op->len
					       : s->length - op->offset;
	r = mem_alloc(sizeof(*r));
	r->writer = w;
	r->op = op;
	w->reads++;
	if (s->place.draft) {
		draft_read(&w->draft, &r->call, op->offset, op->buf, len,
			   on_draft_read);
		return 1;
	}
	r->read = (struct client_read){ .id = s->version,
					.length = s->length,
					.offset = op->offset,
					.buf = op->buf,
					.len = len };
	client_read(w->draft.client, &r->read, on_version_read);
	return 1;
}

/* ---- commits ---- */

static void end_asking(struct writer *w, int code, const struct err *err)
{
	w->asking = false;
	w->ended = code;
	if (code)
		first_op(w)->err = *err;
	advance(w);
}

static void free_merge(struct writer *w)
{
	if (w->merge)
		merge_free(w->merge, w->draft.s.intent.origin.client != 0);
	w->merge = NULL;
}

static void free_reply(struct commit_reply *r)
{
	if (r)
		free((void *)(uintptr_t)r->applied.changes.at);
	free(r);
}

/* For `done`.  Of two commits for one operation the changes of the first are
 * told by the leases, as those of others are. */
static void keep_reply(struct writer *w, const struct commit_reply *r)
{
	const schema_change_array *changes = &r->applied.changes;

	free_reply(w->reply);
	w->reply = mem_copy(r, sizeof(*r));
	w->reply->attr.version = w->reply->attr.target = (schema_bytes){ 0 };
	w->reply->applied.attrs = (schema_attr_array){ 0 };
	w->reply->applied.changes.at =
		changes->n ? mem_copy(changes->at,
				      changes->n * sizeof(*changes->at))
			   : NULL;
}

static void take_commit(struct writer *w, const struct commit_reply *r)
{
	struct writer_state *s = &w->draft.s;
	const struct commit_intent i = s->intent;
	const bool waits = s->type == WRITE_CACHE_THROUGH ||
			   s->type == WRITE_THROUGH ||
			   (i.place.draft && i.place.n_workers < s->durable);

	keep_reply(w, r);
	first_op(w)->merged |= i.merged;
	s->intent = (struct commit_intent){ 0 };
	s->anew = s->created = false;
	s->fresh &= i.background;
	s->last_commit = i.flags & COMMIT_HELD    ? LAST_HELD
			 : i.flags & COMMIT_PACED ? LAST_PACED
			 : i.background           ? LAST_BACKGROUND
						  : LAST_EXPLICIT;
	s->lock_session = 0;
	s->owes_storage = waits && r->attr.persistence != NOT_PERSISTED &&
			  (r->attr.persistence != PERSISTED ||
			   first_op(w)->storage_later);
	s->version = r->attr.id;
	s->version_place = i.place;
	s->committed = i.edit;
	s->committed_length = i.own_length;
	s->diverged = i.merged;
	if (i.edit < s->last) { /* it was sent again after further edits */
		s->hollow &= i.length != 0; /* it needs no base any more */
		s->extends = s->only_appends;
		save(w);
		return;
	}
	s->length = s->committed_length = i.length;
	s->diverged = false;
	s->only_appends = s->extends = true;
	draft_committed(&w->draft);
}

/* What was written cannot be laid over a file that is another one. */
static int refuse_replaced(struct err *err)
{
	return err_set(err, -ESTALE,
		       "the file was changed in its storage while it was being "
		       "written: open it anew");
}

static void on_committed(struct cluster_call *call, int code, const void *reply)
{
	struct writer *w = container_of(call, struct writer, call);
	const bool replaces_any = !w->draft.s.intent.base;

	/* The master can tell that it has not come if the version is still
	 * ours. */
	if (code == -ETIME && replaces_any) {
		w->draft.s.intent.base = w->draft.s.version;
		end_asking(w, 0, NULL);
		return;
	}
	if (!code) {
		take_commit(w, reply);
	} else if (code == -ETIME || code == -ENOLCK) {
		code = w->draft.s.lost = -EIO;
		save(w);
	} else if (call->heard && code != -EAGAIN) {
		w->draft.s.intent = (struct commit_intent){ 0 };
		w->draft.s.created &= code != ERR_CHANGED;
		/* The later commit decides when the storage gets the file. */
		if (code == ERR_CHANGED && !has_edits(&w->draft.s))
			w->draft.s.last_commit = LAST_BACKGROUND;
		save(w);
	}
	free_merge(w);
	w->conflict = code == ERR_CHANGED;
	w->removed = code == -ESTALE || code == -ENOENT;
	if (w->conflict && replaces_any)
		code = refuse_replaced(&call->err);
	else if (w->conflict || w->removed)
		code = 0;
	end_asking(w, code, &call->err);
}

/* A commit that is sent late must not name a draft that was dropped meanwhile.
 * That of a merge cannot be sealed again. */
static int check_intent(struct writer *w)
{
	struct writer_state *s = &w->draft.s;
	const uint64_t now_ms = loop_now_ms(w->draft.client->loop);

	if (s->intent.merged && now_ms - s->intent.made_ms > DRAFT_SEAL_MS) {
		s->lost = -EIO;
		save(w);
	}
	if (s->lost || (s->intent.place.draft && !s->intent.merged))
		return draft_reach_sealed(&w->draft);
	return 0;
}

static void send_intent(struct writer *w)
{
	const struct writer_state *s = &w->draft.s;
	const struct cluster_how how = { .target = CLUSTER_MASTER };
	struct commit_request req = {
		.origin = s->intent.origin,
		.session = s->session,
		.ino = s->ino,
		.base = s->intent.base,
		.staged = place_as_staged(&s->intent.place),
		.length = s->intent.length,
		.mtime_ns = s->intent.mtime_ns,
		.type = s->type,
		.lock_session = s->lock_session,
		.flags = s->intent.flags,
	};

	draft_fill_commit(&w->draft, &req);
	w->asking = true;
	cluster_ask(&w->draft.client->cluster, &w->call, &how,
		    RPC_MASTER_METHOD(commit), &req, on_committed);
}

static bool is_log(const struct writer_state *s)
{
	return s->only_appends && s->last_commit != LAST_HELD;
}

/* A file that was written from its start and is complete now is no log, though
 * its last commit adds to those made in the background. */
static uint8_t flags_of_commit(const struct writer_state *s, bool merged,
			       bool background)
{
	const bool extends = merged ? s->only_appends : s->extends;
	const bool grows =
		is_log(s) ? s->length > s->committed_length || owes_commit(s)
			  : extends && s->committed_length &&
				    s->last_commit == LAST_EXPLICIT;
	uint8_t flags = extends && !s->anew ? COMMIT_EXTENDS : 0;

	if (background || grows)
		flags |= COMMIT_GROWING;
	if (background && s->length >= WRITER_LARGE)
		flags |= is_log(s) ? COMMIT_PACED : COMMIT_HELD;
	return flags;
}

/* `d` is sealed, or empty: the writer's own draft, or that of a merge. */
static void intend(struct writer *w, const struct draft *d)
{
	struct writer_state *s = &w->draft.s;
	struct client *c = w->draft.client;
	const bool merged = d != &w->draft;

	s->intent = (struct commit_intent){
		.origin = { c->id, ++c->sequence },
		.base = !merged && (s->anew ||
				    (!s->length && s->last > s->committed))
				? 0
				: d->s.version,
		.length = d->s.length,
		.mtime_ns = first_op(w)->mtime_ns,
		.edit = s->last,
		.own_length = s->length,
		.made_ms = loop_now_ms(c->loop),
		.merged = merged,
		.background = first_op(w)->background,
		.flags = flags_of_commit(s, merged, first_op(w)->background),
	};
	if (d->s.length)
		s->intent.place = draft_place_now(d);
	save(w);
}

static void on_merged(void *owner, int code, const struct draft *onto,
		      const struct err *err)
{
	struct writer *w = owner;
	struct err why = *err;

	w->removed = code == -ESTALE;
	if (code == ERR_CHANGED)
		code = refuse_replaced(&why);
	if (!code && !onto->s.hollow) {
		intend(w, onto);
	} else {
		if (!code && onto->s.version != w->unreadable) {
			w->unreadable = onto->s.version;
			w->in_vain = 0;
		}
		if (!code && ++w->in_vain == MERGES_IN_VAIN)
			code = err_set(&why, -EIO,
				       "the file has changed meanwhile, and "
				       "its new version cannot be read");
		free_merge(w);
	}
	end_asking(w, w->removed ? 0 : code, &why);
}

static void on_persisted(struct cluster_call *call, int code, const void *reply)
{
	struct writer *w = container_of(call, struct writer, call);

	code = storage_wait_judge(w->draft.client, &w->storage, code, reply,
				  &call->err);
	if (!code) {
		w->draft.s.owes_storage = false;
		save(w);
	}
	end_asking(w, code == -EINPROGRESS ? 0 : code, &call->err);
}

/* 1: a commit is to be made now.  A seal would end the upload of a draft that
 * has spilled, and the workers' answers tell whether it has. */
static int wants_commit(struct writer *w, struct writer_op *op)
{
	struct writer_state *s = &w->draft.s;
	int rv;

	if (s->intent.origin.client)
		return 0;
	if (op->background) {
		if (!writer_may_commit_in_background(w, true))
			return 0;
		if (w->sealing)
			return 1;
		rv = of_draft(w, op, draft_reach_taken(&w->draft));
		w->sealing = !rv && !draft_is_spilled(&w->draft);
		return rv ? rv : w->sealing;
	}
	/* The same draft is committed again; a new one needs an edit. */
	if (owes_commit(s) && !has_edits(s) && !s->place.draft)
		draft_add(&w->draft, &(struct edit){ .kind = EDIT_RESIZE,
						     .offset = s->length });
	return has_edits(s) || owes_commit(s);
}

static int run_commit(struct writer *w, struct writer_op *op)
{
	struct writer_state *s = &w->draft.s;
	int rv;

	if (w->asking)
		return -EINPROGRESS;
	if (w->ended || w->removed)
		return w->ended;
	rv = wants_commit(w, op);
	if (rv < 0)
		return rv;
	if (rv) {
		rv = 0;
		if (!s->lock_session)
			s->lock_session = op->lock_session;
		if (s->length || s->lost)
			rv = of_draft(w, op, draft_reach_sealed(&w->draft));
		if (rv)
			return rv;
		if (s->length && !s->anew && (w->conflict || s->diverged)) {
			w->asking = true;
			w->merge = merge_start(&w->draft, on_merged, w);
			return -EINPROGRESS;
		}
		intend(w, &w->draft);
	}
	if (s->intent.origin.client) {
		rv = of_draft(w, op, check_intent(w));
		if (rv)
			return rv;
		send_intent(w);
	} else if (s->owes_storage && !op->storage_later) {
		w->asking = true;
		client_run(w->draft.client, &w->call,
			   storage_wait_ask(&w->storage, s->ino), on_persisted);
	}
	return w->asking ? -EINPROGRESS : 0;
}

/* ---- the queue ---- */

static void end_first(struct writer *w, ssize_t result)
{
	struct writer_op *op = first_op(w);
	struct commit_reply *reply = w->reply;

	list_remove(&op->link);
	free(op->state);
	op->committed = reply;
	w->reply = NULL;
	w->added = w->conflict = w->removed = w->sealing = false;
	w->ended = 0;
	w->storage = (struct storage_wait){ 0 };
	w->in_vain = 0;
	op->done(op, result == -ENODATA ? -EIO : result);
	free_reply(reply);
}

static void advance(struct writer *w)
{
	struct writer_op *op;
	ssize_t rv;

	if (w->advancing)
		return;
	w->advancing = true;
	while (!list_empty(&w->ops)) {
		op = first_op(w);
		if (op->verb == WRITER_READ)
			rv = start_read(w, op);
		else if (w->reads)
			break;
		else if (op->verb == WRITER_COMMIT)
			rv = run_commit(w, op);
		else if (op->verb == WRITER_SHED)
			rv = of_draft(w, op, draft_reach_shed(&w->draft));
		else
			rv = run_edit(w, op);
		if (rv == -EINPROGRESS)
			break;
		if (op->verb == WRITER_READ && rv == 1)
			list_remove(&op->link);
		else
			end_first(w, rv);
	}
	/* The caller's bytes are not there any more after writer_run(). */
	op = list_empty(&w->ops)
		     ? NULL
		     : list_entry(w->ops.prev, struct writer_op, link);
	if (op && (op->verb == WRITER_WRITE || op->verb == WRITER_APPEND) &&
	    op->len && !op->state && !(op == first_op(w) && w->added))
		op->state = mem_copy(op->buf, op->len);
	w->advancing = false;
	if (w->closed)
		free(w);
}

void writer_run(struct writer *w, struct writer_op *op)
{
	const bool writes =
		op->verb == WRITER_WRITE || op->verb == WRITER_APPEND;

	op->committed = NULL;
	op->merged = false;
	op->err.code = 0;
	op->err.msg[0] = '\0';
	op->state = w->advancing && writes && op->len
			    ? mem_copy(op->buf, op->len)
			    : NULL;
	list_push_back(&w->ops, &op->link);
	advance(w);
}

/* ---- the life of a writer ---- */

static void on_moved(struct draft *d)
{
	advance(container_of(d, struct writer, draft));
}

static struct writer *writer_of(struct client *c, void *memory,
				const struct writer_state *s)
{
	struct writer *w = mem_alloc(sizeof(*w));

	list_init(&w->ops);
	draft_init(&w->draft, c, memory, s, on_moved);
	return w;
}

struct writer *writer_new(struct client *c, const struct writer_options *o)
{
	void *own = o->memory ? NULL : mem_resize(NULL, WRITER_MEMORY, 1);
	struct writer_state s = draft_first_state(o->attr, o->plan);
	struct writer *w;

	s.session = o->session;
	s.anew = o->anew;
	s.created = o->created;
	s.owes_storage = o->owes_storage;
	s.extends = true;
	s.fresh = !o->attr->length;
	if (o->anew)
		s.length = s.committed_length = 0;
	w = writer_of(c, writer_memory_init(own ? own : o->memory), &s);
	w->own_memory = own;
	return w;
}

struct writer *writer_resume(struct client *c, void *memory)
{
	struct writer_state s;

	return writer_memory_load(memory, &s) ? writer_of(c, memory, &s) : NULL;
}

void writer_close(struct writer *w)
{
	assert(list_empty(&w->ops) && !w->reads);
	draft_close(&w->draft);
	free(w->own_memory);
	w->closed = true;
	if (!w->advancing)
		free(w);
}

uint64_t writer_length(const struct writer *w)
{
	return w->draft.s.length;
}

uint64_t writer_version(const struct writer *w)
{
	return w->draft.s.version;
}

bool writer_is_dirty(const struct writer *w)
{
	const struct writer_state *s = &w->draft.s;

	return has_edits(s) || owes_commit(s) || s->owes_storage;
}

bool writer_has_edits(const struct writer *w)
{
	return has_edits(&w->draft.s) || w->draft.s.intent.origin.client;
}

bool writer_owes_storage(const struct writer *w)
{
	return w->draft.s.owes_storage;
}

bool writer_only_appends(const struct writer *w)
{
	return w->draft.s.only_appends;
}

/* A commit that is held back would keep a file in the cache that has to be able
 * to spill to its storage. */
bool writer_may_commit_in_background(const struct writer *w, bool upgraded)
{
	const struct writer_state *s = &w->draft.s;
	const bool may_spill =
		s->type == WRITE_THROUGH || s->type == WRITE_CACHE_THROUGH;

	if (s->last == s->committed || s->lost ||
	    !(s->fresh || (s->extends && !s->anew)))
		return false;
	return s->length < WRITER_LARGE ||
	       (upgraded && (is_log(s) || !may_spill));
}
