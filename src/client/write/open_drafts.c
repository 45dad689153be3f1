/*
 * Reports to workers which drafts (the data of files being written) are still
 * open, and which have been closed and can be deleted.
 *
 * Open drafts are reported periodically, as a keep-alive.  Closed drafts are
 * reported after a short delay, in batches.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "client/internal.h"
#include "client/write/draft.h"
#include "runtime/loop/timeout.h"

enum {
	CLOSED_MS = 20, /* delay for batching closed drafts */
	IDS_MAX = 4096, /* drafts per call */
	ANSWER_MS = 2000,
};

struct draft_use_call {
	struct cluster_call call;
	struct client *client;
	bool awaited; /* by writers_finish() */
};

static void notify_if_finished(struct open_drafts *o)
{
	void (*finished)(void *owner) = o->finished;

	if (!finished || o->calls)
		return;
	o->finished = NULL;
	finished(o->finished_owner);
}

/* Errors are ignored.  A worker eventually treats a draft that is no longer
 * reported as closed. */
static void on_reported(struct cluster_call *call, int code, const void *reply)
{
	struct draft_use_call *u =
		container_of(call, struct draft_use_call, call);
	struct open_drafts *o = &u->client->drafts;
	const struct draft_use_reply *r = reply;

	if (!code && r->stopping)
		drafts_note_stopping(u->client, call->worker, u->awaited);
	o->calls -= u->awaited;
	free(u);
	notify_if_finished(o);
}

static void add_use(struct draft_uses *uses, uint32_t worker, uint64_t draft)
{
	if (uses->n == uses->room) {
		uses->room = uses->room ? 2 * uses->room : 64;
		uses->at = mem_resize(uses->at, uses->room, sizeof(*uses->at));
	}
	uses->at[uses->n++] = (struct draft_use){ worker, draft };
}

static int by_worker(const void *a, const void *b)
{
	const struct draft_use *x = a, *y = b;

	return (x->worker > y->worker) - (x->worker < y->worker);
}

/* Sends one batch to each worker, and empties `uses`. */
static void report_drafts(struct client *c, struct draft_uses *uses, bool open)
{
	struct draft_use_request req = { 0 };
	schema_u64_array *list = open ? &req.open : &req.closed;
	struct cluster_call_options how = { CLUSTER_WORKER,
					    .answer_ms =
						    timeout_scaled(ANSWER_MS) };
	uint64_t ids[IDS_MAX];
	struct draft_use_call *u;

	if (uses->n)
		qsort(uses->at, uses->n, sizeof(*uses->at), by_worker);
	list->at = ids;
	for (size_t i = 0; i < uses->n; i++) {
		how.worker = uses->at[i].worker;
		ids[list->n++] = uses->at[i].draft;
		if (i + 1 < uses->n && uses->at[i + 1].worker == how.worker &&
		    list->n < IDS_MAX)
			continue;
		/* An exiting process does not wait for an unreachable worker.
		 */
		how.once = open || c->drafts.finished;
		u = mem_alloc(sizeof(*u));
		u->client = c;
		u->awaited = how.once;
		c->drafts.calls += u->awaited;
		cluster_send(&c->cluster, &u->call, &how,
			     RPC_WORKER_METHOD(draft_use), &req, on_reported);
		list->n = 0;
	}
	free(uses->at);
	*uses = (struct draft_uses){ 0 };
}

/* A writer may need a new draft after its file was removed, when the leader can
 * no longer issue the ticket for that. */
static void keep_write_tickets(struct client *c)
{
	const struct list *all = &c->drafts.open, *l;
	struct client_file *files;
	size_t n = 0;

	if (ticket_table_is_unused(c->cluster.tickets.table))
		return;
	for (l = all->next; l != all; l = l->next)
		n++;
	files = mem_array(n + 1, sizeof(*files));
	for (l = all->next, n = 0; l != all; l = l->next)
		files[n++].id = list_entry(l, struct draft, link)->s.ino;
	in_use_report_writing(c, files, n);
	free(files);
}

static void on_open_due(struct timer *t)
{
	struct client *c = container_of(t, struct client, drafts.open_timer);
	const struct list *all = &c->drafts.open;
	struct draft_uses uses = { 0 };
	const struct draft_location *p;

	for (struct list *l = all->next; l != all; l = l->next) {
		p = &list_entry(l, struct draft, link)->s.place;
		for (unsigned i = 0; i < p->n_workers; i++)
			add_use(&uses, p->workers[i], p->draft);
	}
	report_drafts(c, &uses, true);
	keep_write_tickets(c);
	if (!list_empty(all))
		loop_timer_start(c->loop, t, DRAFT_OPEN_MS, on_open_due);
}

static void on_closed_due(struct timer *t)
{
	struct client *c = container_of(t, struct client, drafts.closed_timer);

	report_drafts(c, &c->drafts.closed, false);
	notify_if_finished(&c->drafts);
}

void open_drafts_init(struct client *c)
{
	list_init(&c->drafts.open);
	list_init(&c->drafts.open_timer.link);
	list_init(&c->drafts.closed_timer.link);
}

void open_drafts_end(struct client *c)
{
	loop_timer_stop(&c->drafts.open_timer);
	loop_timer_stop(&c->drafts.closed_timer);
	free(c->drafts.closed.at);
	c->drafts.closed = (struct draft_uses){ 0 };
}

void open_drafts_add(struct client *c, struct draft *d)
{
	list_push_back(&c->drafts.open, &d->link);
	if (list_empty(&c->drafts.open_timer.link) && !c->closed)
		loop_timer_start(c->loop, &c->drafts.open_timer, DRAFT_OPEN_MS,
				 on_open_due);
}

void open_drafts_close(struct client *c, uint32_t worker, uint64_t draft)
{
	if (c->closed)
		return;
	add_use(&c->drafts.closed, worker, draft);
	if (list_empty(&c->drafts.closed_timer.link))
		loop_timer_start(c->loop, &c->drafts.closed_timer, CLOSED_MS,
				 on_closed_due);
}

void writers_finish(struct client *c, void (*done)(void *owner), void *owner)
{
	c->drafts.finished = done;
	c->drafts.finished_owner = owner;
	loop_timer_stop(&c->drafts.closed_timer);
	loop_timer_start(c->loop, &c->drafts.closed_timer, 0, on_closed_due);
}
