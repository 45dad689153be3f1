/*
 * Finds unpersisted files that have too few replicas (durable.h).
 *
 * A scan walks the backlogs of unpersisted files, one slice per loop iteration.
 * On the way it audits the workers that have registered since the last scan.
 *
 * Failures: if a worker does not reply, another scan follows.
 */
#include "master/retention/durable.h"

#include <stdlib.h>

#include "base/mem.h"

#define SLICE           1000 /* files per loop iteration */
#define JOINED_MS       100 /* for the registration reply to reach the worker */
#define RETRY_MS        2000
#define LATE_MS         60000 /* allowed from the sync of a draft to its commit */
#define CALL_TIMEOUT_MS 30000

/* The scan order.  A file either moves between backlogs in this direction, or
 * is checked when it moves, so none is missed. */
static const enum backlog stages[] = {
	BACKLOG_NONE,
	BACKLOG_HELD,
	BACKLOG_QUEUED,
	BACKLOG_CLAIMED,
};

/* The check that one worker has the drafts that are listed for it. */
struct draft_audit {
	struct known_worker *worker;
	bool due;    /* the next scan audits it */
	bool active; /* the current scan audits it */
	bool late;   /* the scan after durable.late audits it again */
	struct draft_info batch[SLICE];
	size_t n;

	/* For a decommissioned worker. */
	bool counting, counted;
	uint64_t open_drafts;
};

struct draft_audit_call {
	struct rpc_pending pending;
	struct durable *d;
	struct draft_audit *audit;
};

static const struct namespace *tree(const struct durable *d)
{
	return journal_namespace(d->repairs.journal);
}

static struct loop *loop_of(const struct durable *d)
{
	return d->repairs.workers->o.loop;
}

/* ---- audits ---- */

static struct draft_audit *audit_of(const struct durable *d, uint32_t worker)
{
	size_t i;

	for (i = 0; i < d->n_audits; i++)
		if (d->audits[i]->worker->id == worker)
			return d->audits[i];
	return NULL;
}

static void audit_call_worker(struct durable *d, struct draft_audit *a,
			      const struct drafts_lacking_request *req,
			      rpc_done_fn done)
{
	struct draft_audit_call *c = mem_alloc(sizeof(*c));

	c->d = d;
	c->audit = a;
	c->pending.fd = -1;
	c->pending.deadline_ms = loop_now_ms(loop_of(d)) + CALL_TIMEOUT_MS;
	rpc_call(peer_rpc(&a->worker->peer), RPC_WORKER_METHOD(drafts_lacking),
		 &c->pending, req, done);
}

static void on_audited(struct rpc_pending *p, int code, const void *reply)
{
	struct draft_audit_call *c =
		container_of(p, struct draft_audit_call, pending);
	const struct drafts_lacking_reply *r = reply;
	struct draft_audit *a = c->audit;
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
		durable_schedule_scan(d, RETRY_MS);
	}
	free(c);
}

static void audit_send(struct durable *d, struct draft_audit *a)
{
	const struct drafts_lacking_request req = {
		.drafts = { a->batch, a->n },
	};

	if (a->n && a->worker->live) {
		d->auditing++;
		audit_call_worker(d, a, &req, on_audited);
	}
	a->n = 0;
}

/* An error reply comes from a release without write support, which has no
 * drafts. */
static void on_counted(struct rpc_pending *p, int code, const void *reply)
{
	struct draft_audit_call *c =
		container_of(p, struct draft_audit_call, pending);
	const struct drafts_lacking_reply *r = reply;

	c->d->counting--;
	c->audit->counting = false;
	c->audit->counted = p->answered;
	c->audit->open_drafts = code ? 0 : r->open;
	if (!p->answered)
		peer_unreached(&c->audit->worker->peer, p, code);
	free(c);
}

static bool is_draining(const struct draft_audit *a)
{
	return a->worker->live && a->worker->retired;
}

static void count_open_drafts(struct durable *d)
{
	const struct drafts_lacking_request req = { .count = true };
	struct draft_audit *a;
	size_t i;

	for (i = 0; i < d->n_audits && !d->stopped; i++) {
		a = d->audits[i];
		a->counted &= is_draining(a);
		if (!is_draining(a) || a->counting)
			continue;
		a->counting = true;
		d->counting++;
		audit_call_worker(d, a, &req, on_counted);
	}
}

struct durable_state durable_state(struct durable *d)
{
	struct durable_state state = {
		.settled = d->begun && !d->stage && !d->auditing &&
			   list_empty(&d->scan.link),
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

/* ---- the scan ---- */

static void scan_file(struct durable *d, uint64_t ino)
{
	struct inode_view v;
	struct draft_audit *a;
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

static void scan_slice(struct timer *t)
{
	struct durable *d = container_of(t, struct durable, scan);
	struct backlog_view now;
	size_t i;

	for (i = 0; !d->stage && i < d->n_audits; i++) {
		d->audits[i]->active = d->audits[i]->due;
		d->audits[i]->due = false;
	}
	d->stage += !d->stage;
	/* The cursor's file may have moved to the end of its backlog meanwhile.
	 */
	if (d->at.ino && (!backlog_get(tree(d), d->at.ino, &now) ||
			  now.since_ms != d->at.since_ms))
		d->at.ino = 0;
	for (i = 0; i < SLICE && d->stage < ARRAY_SIZE(stages); i++) {
		if (backlog_next(tree(d), stages[d->stage], d->at.ino,
				 &d->at)) {
			scan_file(d, d->at.ino);
		} else {
			d->stage++;
			d->at.ino = 0;
		}
	}
	if (d->stage < ARRAY_SIZE(stages)) {
		loop_timer_start(loop_of(d), &d->scan, 1, scan_slice);
		return;
	}
	d->stage = 0;
	for (i = 0; i < d->n_audits; i++)
		audit_send(d, d->audits[i]);
	count_open_drafts(d);
	if (d->again)
		durable_schedule_scan(d, RETRY_MS);
	d->again = false;
}

void durable_check(struct durable *d, uint64_t ino)
{
	struct inode_view v;

	if (d->begun && !namespace_get_ino(tree(d), ino, &v))
		repairs_check(&d->repairs, &v);
}

void durable_schedule_scan(struct durable *d, uint64_t delay_ms)
{
	if (delay_ms < JOINED_MS)
		delay_ms = JOINED_MS;
	d->begun = true;
	d->again |= d->stage != 0;
	if (d->stopped || d->stage ||
	    (!list_empty(&d->scan.link) &&
	     d->scan.at_ms <= loop_now_ms(loop_of(d)) + delay_ms))
		return;
	loop_timer_stop(&d->scan);
	loop_timer_start(loop_of(d), &d->scan, delay_ms, scan_slice);
}

static void on_late(struct timer *t)
{
	struct durable *d = container_of(t, struct durable, late);
	size_t i;

	for (i = 0; i < d->n_audits; i++) {
		d->audits[i]->due |= d->audits[i]->late;
		d->audits[i]->late = false;
	}
	durable_schedule_scan(d, 0);
}

void durable_registered(struct durable *d, uint32_t worker)
{
	struct draft_audit *a = audit_of(d, worker);

	if (!a) {
		a = mem_alloc(sizeof(*a));
		a->worker = workers_get(d->repairs.workers, worker);
		d->audits = mem_resize(d->audits, d->n_audits + 1,
				       sizeof(struct draft_audit *));
		d->audits[d->n_audits++] = a;
	}
	a->due = a->late = true;
	a->counted = false;
	loop_timer_stop(&d->late);
	if (!d->stopped)
		loop_timer_start(loop_of(d), &d->late, LATE_MS, on_late);
	if (d->begun)
		durable_schedule_scan(d, 0);
}

/* ---- lifecycle ---- */

void durable_init(struct durable *d, struct journal *journal,
		  struct workers *workers, unsigned copies)
{
	*d = (struct durable){ 0 };
	repairs_init(&d->repairs, journal, workers, copies);
	list_init(&d->scan.link);
	list_init(&d->late.link);
}

void durable_stop(struct durable *d)
{
	d->stopped = true;
	loop_timer_stop(&d->scan);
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
