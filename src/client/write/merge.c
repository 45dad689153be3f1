/*
 * Replays a writer's uncommitted edits on top of a version of the file that
 * another host has committed.
 *
 * The merge gets the current version from the master, and the list of edits
 * from the writer's worker, one page at a time.  The data of each write is read
 * from the final content of the writer's draft.  That is correct even where a
 * later edit has overwritten the data, because that edit is replayed too.
 * Leading writes that cover one range are replayed as one, without the list,
 * which a worker lacks if it has received the draft as a copy.
 */
#include "client/write/merge.h"

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/operations.h"

struct merge {
	struct draft *from;
	struct draft onto;
	void *memory;       /* of `onto`; NULL until `onto` is initialized */
	merge_done_fn done; /* NULL once it has been called */
	void *owner;
	struct cluster_call call;
	bool call_pending; /* `call` is in flight */

	uint64_t listed;    /* sequence number of the last edit listed */
	struct edit *edits; /* the current page of edits */
	size_t n_edits, at;
	uint64_t shift; /* added to each offset, modulo 2^64 */
	char *buf;
};

static void merge_continue(struct merge *m);

static void merge_end(struct merge *m, int code, const struct err *err)
{
	const merge_done_fn done = m->done;

	m->done = NULL;
	done(m->owner, code, &m->onto, err);
}

static void on_listed(struct cluster_call *call, int code, const void *reply)
{
	struct merge *m = container_of(call, struct merge, call);
	const struct draft_edits_reply *r = reply;

	m->call_pending = false;
	if (!code && !r->edits.n)
		code = err_set(&call->err, -EIO,
			       "cannot merge with another host's changes: the "
			       "worker is missing some of the written data");
	if (code) {
		merge_end(m, code, &call->err);
		return;
	}
	free(m->edits);
	m->edits = mem_copy(r->edits.at, r->edits.n * sizeof(*m->edits));
	m->n_edits = r->edits.n;
	m->at = 0;
	m->listed += r->edits.n;
	merge_continue(m);
}

static void list_edits(struct merge *m)
{
	const struct writer_state *s = &m->from->s;
	const struct draft_edits_request req = { s->place.draft,
						 m->listed - s->before_draft };
	const struct cluster_call_options how = draft_any_worker(m->from);

	m->call_pending = true;
	cluster_send(&m->from->client->cluster, &m->call, &how,
		     RPC_WORKER_METHOD(draft_edits), &req, on_listed);
}

static size_t next_len(const struct edit *e)
{
	return e->len < WRITE_BYTES_MAX ? e->len : WRITE_BYTES_MAX;
}

/* A short read is harmless: a later edit truncates the missing part. */
static void on_read(struct cluster_call *call, int code, const void *)
{
	struct merge *m = container_of(call, struct merge, call);
	struct edit *e = &m->edits[m->at];
	const struct edit write = {
		.kind = EDIT_WRITE,
		.offset = e->offset + m->shift,
		.bytes = { m->buf, call->pending.data_got },
	};

	m->call_pending = false;
	if (code) {
		merge_end(m, code, &call->err);
		return;
	}
	if (write.bytes.len)
		draft_add(&m->onto, &write);
	e->offset += next_len(e);
	e->len -= next_len(e);
	m->at += !e->len;
	merge_continue(m);
}

static void merge_continue(struct merge *m)
{
	const struct edit *e;
	int rv = 0;

	while (m->done && !m->call_pending &&
	       !(rv = draft_reach_space(&m->onto))) {
		e = m->at < m->n_edits ? &m->edits[m->at] : NULL;
		if (e && e->kind == EDIT_WRITE) {
			m->call_pending = true;
			draft_read(m->from, &m->call, e->offset, m->buf,
				   next_len(e), false, on_read);
		} else if (e) {
			draft_add(&m->onto, &(struct edit){ e->kind,
							    e->offset,
							    e->len,
							    { NULL, 0 } });
			m->at++;
		} else if (m->listed < m->from->s.last) {
			list_edits(m);
		} else {
			rv = draft_reach_synced(&m->onto);
			break;
		}
	}
	if (rv == -ESTALE) { /* The base version is gone, not the file. */
		m->onto.s.baseless = true;
		rv = 0;
	}
	if (m->done && !m->call_pending && rv != -EINPROGRESS)
		merge_end(m, rv, &m->onto.err);
}

static void on_draft_progress(struct draft *d)
{
	merge_continue(container_of(d, struct merge, onto));
}

static void on_write_ticket(struct cluster_call *call, int code,
			    const void *reply)
{
	struct merge *m = container_of(call, struct merge, call);
	const struct tickets_reply *r = reply;

	if (!code && r->tickets.n && !r->tickets.at[0].mac)
		code = err_set(&call->err, -EACCES,
			       "the credential does not give access to the "
			       "file, which may have been moved");
	else if (!code)
		code = err_set(&call->err, -ESTALE, "the file was removed");
	merge_end(m, code, &call->err);
}

/* The edits of a removed file are discarded without an error.  To a restricted
 * client, a file that has left its scope looks removed too, but the leader
 * issues a write ticket only for one that really is. */
static void merge_confirm_removed(struct merge *m)
{
	struct cluster *c = &m->from->client->cluster;
	const struct ticket ticket = { .id = m->from->s.ino,
				       .right = TICKET_WRITE };

	if (ticket_table_is_unused(c->tickets.table))
		merge_end(m, -ESTALE, &m->call.err);
	else
		cluster_send(c, &m->call, &(struct cluster_call_options){ 0 },
			     RPC_MASTER_METHOD(tickets),
			     &(struct tickets_request){ { &ticket, 1 } },
			     on_write_ticket);
}

static void on_planned(struct cluster_call *call, int code, const void *reply)
{
	struct merge *m = container_of(call, struct merge, call);
	const struct writer_state *own = &m->from->s;
	const struct plan_write_reply *r = reply;
	struct writer_state s;

	if (code == -ENOENT || code == -ESTALE) {
		merge_confirm_removed(m);
		return;
	}
	if (code) {
		merge_end(m, code, &call->err);
		return;
	}
	s = draft_first_state(&r->attr, &r->plan);
	m->memory = mem_resize(NULL, WRITER_MEMORY, 1);
	m->buf = mem_resize(NULL, WRITE_BYTES_MAX, 1);
	draft_init(&m->onto, m->from->client, writer_memory_init(m->memory), &s,
		   on_draft_progress);
	/* A draft needs at least one edit. */
	draft_add(&m->onto,
		  &(struct edit){ .kind = EDIT_RESIZE, .offset = s.length });
	m->edits = mem_alloc(sizeof(*m->edits));
	m->listed = draft_first_edits(m->from, m->edits);
	if (m->listed)
		m->n_edits = 1;
	else
		m->listed = own->committed;
	if (state_only_appends(own)) {
		m->edits->offset = own->committed_length;
		m->edits->len = own->length - own->committed_length;
		m->n_edits = 1;
		m->listed = own->last;
		m->shift = s.length - own->committed_length;
	}
	merge_continue(m);
}

struct merge *merge_start(struct draft *from, merge_done_fn done, void *owner)
{
	struct merge *m = mem_alloc(sizeof(*m));

	m->from = from;
	m->done = done;
	m->owner = owner;
	client_run(from->client, &m->call, client_plan_write(from->s.ino),
		   on_planned);
	return m;
}

void merge_free(struct merge *m, bool undecided)
{
	if (m->memory) {
		if (undecided)
			m->onto.s.intent = m->from->s.intent;
		draft_close(&m->onto);
	}
	free(m->memory);
	free(m->edits);
	free(m->buf);
	free(m);
}
