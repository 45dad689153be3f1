/*
 * Finds the staged versions that need a repair.
 *
 * When all goes well: a look goes through the backlogs, a slice a turn, and has
 * the workers that have registered since the last one asked for their drafts.
 *
 * What can fail: a worker's answer; then there is another look.
 */
#include "master/retention/durable.h"

#include <stdlib.h>

#include "base/mem.h"

#define SLICE     1000 /* files looked at in a turn */
#define JOINED_MS 100  /* until a worker has heard that it is registered */
#define AGAIN_MS  2000
#define LATE_MS   60000 /* from the seal of a draft to its commit */
#define ASK_MS    30000

/* Where the look goes: files move on in this direction, or are checked as they
 * move. */
static const enum backlog stages[] = {
	BACKLOG_NONE,
	BACKLOG_HELD,
	BACKLOG_QUEUED,
	BACKLOG_CLAIMED,
};

/* What is to be asked of one worker. */
struct audit {
	struct known_worker *worker;
	bool due;    /* the next look asks for its drafts */
	bool active; /* this one does */
	bool late;   /* and so does the one after durable.late */
	struct draft_info batch[SLICE];
	size_t n;

	/* Of one that is decommissioned. */
	bool counting, counted;
	uint64_t open_drafts;
};

struct audit_call {
	struct rpc_pending pending;
	struct durable *d;
	struct audit *audit;
};

static const struct namespace *tree(const struct durable *d)
{
	return journal_namespace(d->repairs.journal);
}

static struct loop *loop_of(const struct durable *d)
{
	return d->repairs.workers->o.loop;
}

/* ---- asking workers ---- */

static struct audit *audit_of(const struct durable *d, uint32_t worker)
{
	size_t i;

	for (i = 0; i < d->n_audits; i++)
		if (d->audits[i]->worker->id == worker)
			return d->audits[i];
	return NULL;
}

static void audit_ask(struct durable *d, struct audit *a,
		      const struct drafts_lacking_request *req,
		      rpc_done_fn done)
{
	struct audit_call *c = mem_alloc(sizeof(*c));

	c->d = d;
	c->audit = a;
	c->pending.fd = -1;
	c->pending.deadline_ms = loop_now_ms(loop_of(d)) + ASK_MS;
	rpc_call(peer_rpc(&a->worker->peer), RPC_WORKER_METHOD(drafts_lacking),
		 &c->pending, req, done);
}

static void on_audited(struct rpc_pending *p, int code, const void *reply)
{
	struct audit_call *c = container_of(p, struct audit_call, pending);
	const struct drafts_lacking_reply *r = reply;
	struct audit *a = c->audit;
	struct durable *d = c->d;
	struct inode_view v;
	size_t i;

	d->auditing--;
	for (i = 0; !code && i < r->lacking.n; i++)
		if (!namespace_get(tree(d), r->lacking.at[i].id, &v) &&
		    v.staged.draft)
			repairs_lacking(&d->repairs, &v, a->worker->id);
	if (!p->answered)
		peer_unreached(&a->worker->peer, p, code);
	if (code && a->worker->live) {
		a->due = true;
		durable_look(d, AGAIN_MS);
	}
	free(c);
}

static void audit_send(struct durable *d, struct audit *a)
{
	const struct drafts_lacking_request req = {
		.drafts = { a->batch, a->n },
	};

	if (a->n && a->worker->live) {
		d->auditing++;
		audit_ask(d, a, &req, on_audited);
	}
	a->n = 0;
}

/* A worker of a release that cannot write has no drafts. */
static void on_counted(struct rpc_pending *p, int code, const void *reply)
{
	struct audit_call *c = container_of(p, struct audit_call, pending);
	const struct drafts_lacking_reply *r = reply;

	c->d->counting--;
	c->audit->counting = false;
	c->audit->counted = p->answered;
	c->audit->open_drafts = code ? 0 : r->open;
	if (!p->answered)
		peer_unreached(&c->audit->worker->peer, p, code);
	free(c);
}

static bool is_draining(const struct audit *a)
{
	return a->worker->live && a->worker->retired;
}

static void count_open_drafts(struct durable *d)
{
	const struct drafts_lacking_request req = { .count = true };
	struct audit *a;
	size_t i;

	for (i = 0; i < d->n_audits && !d->stopped; i++) {
		a = d->audits[i];
		a->counted &= is_draining(a);
		if (!is_draining(a) || a->counting)
			continue;
		a->counting = true;
		d->counting++;
		audit_ask(d, a, &req, on_counted);
	}
}

struct durable_state durable_state(struct durable *d)
{
	struct durable_state state = {
		.settled = d->begun && !d->stage && !d->auditing &&
			   list_empty(&d->turn.link),
		.only = d->repairs.state,
	};
	size_t i;

	for (i = 0; i < d->n_audits; i++)
		if (is_draining(d->audits[i])) {
			state.settled &= d->audits[i]->counted;
			state.open_drafts += d->audits[i]->open_drafts;
		}
	count_open_drafts(d);
	return state;
}

/* ---- the look ---- */

static void look_at(struct durable *d, uint64_t ino)
{
	struct inode_view v;
	struct audit *a;
	size_t i;

	if (namespace_get_ino(tree(d), ino, &v) || !v.staged.draft)
		return;
	repairs_check(&d->repairs, &v);
	for (i = 0; i < v.staged.workers.n; i++) {
		a = audit_of(d, v.staged.workers.at[i]);
		if (!a || !a->active)
			continue;
		a->batch[a->n++] = (struct draft_info){
			.draft = v.staged.draft,
			.id = v.id,
			.mark = v.staged.mark,
		};
		if (a->n == SLICE)
			audit_send(d, a);
	}
}

static void on_turn(struct timer *t)
{
	struct durable *d = container_of(t, struct durable, turn);
	struct backlog_view now;
	size_t i;

	for (i = 0; !d->stage && i < d->n_audits; i++) {
		d->audits[i]->active = d->audits[i]->due;
		d->audits[i]->due = false;
	}
	d->stage += !d->stage;
	/* It may have gone to the end of its backlog since the last turn. */
	if (d->at.ino && (!backlog_get(tree(d), d->at.ino, &now) ||
			  now.since_ms != d->at.since_ms))
		d->at.ino = 0;
	for (i = 0; i < SLICE && d->stage < ARRAY_SIZE(stages); i++) {
		if (backlog_next(tree(d), stages[d->stage], d->at.ino,
				 &d->at)) {
			look_at(d, d->at.ino);
		} else {
			d->stage++;
			d->at.ino = 0;
		}
	}
	if (d->stage < ARRAY_SIZE(stages)) {
		loop_timer_start(loop_of(d), &d->turn, 1, on_turn);
		return;
	}
	d->stage = 0;
	for (i = 0; i < d->n_audits; i++)
		audit_send(d, d->audits[i]);
	count_open_drafts(d);
	if (d->again)
		durable_look(d, AGAIN_MS);
	d->again = false;
}

void durable_check(struct durable *d, uint64_t ino)
{
	struct inode_view v;

	if (d->begun && !namespace_get_ino(tree(d), ino, &v))
		repairs_check(&d->repairs, &v);
}

void durable_look(struct durable *d, uint64_t delay_ms)
{
	if (delay_ms < JOINED_MS)
		delay_ms = JOINED_MS;
	d->begun = true;
	d->again |= d->stage != 0;
	if (d->stopped || d->stage ||
	    (!list_empty(&d->turn.link) &&
	     d->turn.at_ms <= loop_now_ms(loop_of(d)) + delay_ms))
		return;
	loop_timer_stop(&d->turn);
	loop_timer_start(loop_of(d), &d->turn, delay_ms, on_turn);
}

static void on_late(struct timer *t)
{
	struct durable *d = container_of(t, struct durable, late);
	size_t i;

	for (i = 0; i < d->n_audits; i++) {
		d->audits[i]->due |= d->audits[i]->late;
		d->audits[i]->late = false;
	}
	durable_look(d, 0);
}

void durable_registered(struct durable *d, uint32_t worker)
{
	struct audit *a = audit_of(d, worker);

	if (!a) {
		a = mem_alloc(sizeof(*a));
		a->worker = workers_get(d->repairs.workers, worker);
		d->audits = mem_resize(d->audits, d->n_audits + 1,
				       sizeof(struct audit *));
		d->audits[d->n_audits++] = a;
	}
	a->due = a->late = true;
	a->counted = false;
	loop_timer_stop(&d->late);
	if (!d->stopped)
		loop_timer_start(loop_of(d), &d->late, LATE_MS, on_late);
	if (d->begun)
		durable_look(d, 0);
}

/* ---- the ends ---- */

void durable_init(struct durable *d, struct journal *journal,
		  struct workers *workers, unsigned copies)
{
	*d = (struct durable){ 0 };
	repairs_init(&d->repairs, journal, workers, copies);
	list_init(&d->turn.link);
	list_init(&d->late.link);
}

void durable_stop(struct durable *d)
{
	d->stopped = true;
	loop_timer_stop(&d->turn);
	loop_timer_stop(&d->late);
	repairs_stop(&d->repairs);
}

bool durable_idle(const struct durable *d)
{
	return !d->auditing && !d->counting && repairs_idle(&d->repairs);
}

void durable_close(struct durable *d)
{
	size_t i;

	repairs_close(&d->repairs);
	for (i = 0; i < d->n_audits; i++)
		free(d->audits[i]);
	free(d->audits);
}
