/* Commands become entries, one at a time. */

#include "master/journal/journal_state.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/format.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define WAITING_MAX ((size_t)64 << 20)
#define RETRY_MS    20
#define LEAVE_MS    500   /* then another master is to lead, if there is one */
#define FULL_MS     10000 /* then commands are refused */

void batch_free(struct batch *b)
{
	entry_close(&b->entry);
	free(b);
}

/* Without a callback: only raft_uv calls those, and apply() says it all. */
static int propose(struct journal *j, struct batch *b)
{
	struct raft_buffer buf = { .len = entry_size(&b->entry) };
	struct namespace_totals t;
	int rv;

	namespace_totals(j->ns, &t);
	buf.base = raft_malloc(buf.len);
	if (!buf.base)
		return RAFT_NOMEM;
	entry_write(&b->entry, t.applied ? t.uuid : j->o.uuid,
		    raft_last_index(&j->raft) + 1, buf.base);
	j->flying = b;
	rv = raft_apply(&j->raft, &j->apply, &buf, 1, NULL);
	if (rv) {
		j->flying = NULL;
		raft_free(buf.base);
	}
	return rv;
}

static void on_retry(struct timer *t)
{
	journal_post_flush(container_of(t, struct journal, retry));
}

static void on_left(struct journal_transfer *, int code)
{
	log_info("leadership transfer after a full disk ended", "ok=%d",
		 code == 0);
}

/* To one whose disk has room. */
static void leave(struct journal *j)
{
	j->disk_full_transfer = (struct journal_transfer){ .done = on_left };
	if (journal_transfer_leadership(j, &j->disk_full_transfer) == 0)
		log_warn("transferring leadership", "reason=\"%s\"",
			 "the journal's disk is full");
}

/* Whether to wait for room: the next segment may just not be there yet. */
static bool wait_for_room(struct journal *j, struct batch *b)
{
	uint64_t now_ms = loop_now_ms(j->o.loop);

	if (!j->full_ms) {
		j->full_ms = now_ms;
		log_warn("journal is waiting for free disk space", "entries=%u",
			 b->entry.n);
	}
	if (now_ms - j->full_ms >= LEAVE_MS)
		leave(j);
	if (now_ms - j->full_ms >= FULL_MS)
		return false;
	/* Back to the front. */
	list_push_back(j->batches.next, &b->link);
	loop_timer_start(j->o.loop, &j->retry, RETRY_MS, on_retry);
	return true;
}

static void not_taken(struct journal *j, struct batch *b, int rv)
{
	/* Of a full disk it was said that the journal waits; who leads no more,
	 * or hands over, has said so too. */
	if (rv != RAFT_NOTLEADER && (rv != RAFT_NOSPACE || !j->refusing))
		log_error("Raft rejected a journal entry", "error=\"%s\"",
			  raft_strerror(rv));
	j->refusing = rv == RAFT_NOSPACE;
	j->n.waiting -= b->entry.payload.size;
	journal_finish_all(&b->reqs, rv == RAFT_NOTLEADER ? ERR_NOT_LEADER
				     : rv == RAFT_NOSPACE ? -ENOSPC
							  : -EIO);
	batch_free(b);
	journal_post_flush(j);
}

unsigned journal_waiting(const struct journal *j)
{
	return list_empty(&j->batches)
		       ? 0
		       : list_entry(j->batches.next, struct batch, link)
				 ->entry.n;
}

/* Its commands, as group_commit.h counts them: a full entry has enough. */
static unsigned commands_of(const struct batch *b)
{
	return b->entry.payload.size < ENTRY_FULL ? b->entry.n : UINT_MAX;
}

/* Whether the next entry waits for more commands. */
static bool wait_for_more(struct journal *j)
{
	const struct batch *b = list_entry(j->batches.next, struct batch, link);
	const uint64_t ms = group_commit_delay(&j->group_commit, commands_of(b),
					       loop_now_ms(j->o.loop));

	if (ms)
		loop_timer_start(j->o.loop, &j->retry, ms, on_retry);
	return ms > 0;
}

static void on_flush(struct task *t)
{
	struct journal *j = container_of(t, struct journal, flush);
	struct list *link;
	struct batch *b;
	int rv;

	j->flushing = false;
	if (j->flying || j->broken || j->closing || list_empty(&j->batches) ||
	    wait_for_more(j))
		return;
	link = list_pop_front(&j->batches);
	b = list_entry(link, struct batch, link);
	rv = propose(j, b);
	if (rv == RAFT_NOSPACE && wait_for_room(j, b))
		return;
	if (rv) {
		not_taken(j, b, rv);
		return;
	}
	j->full_ms = 0;
	j->refusing = false;
	j->n.waiting -= b->entry.payload.size;
}

void journal_post_flush(struct journal *j)
{
	if (j->flushing || j->flying || j->closing || list_empty(&j->batches) ||
	    !list_empty(&j->retry.link))
		return;
	j->flushing = true;
	loop_post(j->o.loop, &j->flush, on_flush);
}

static struct batch *batch_to_fill(struct journal *j)
{
	struct batch *b;

	if (!list_empty(&j->batches)) {
		b = list_entry(j->batches.prev, struct batch, link);
		if (b->entry.payload.size < ENTRY_FULL)
			return b;
	}
	b = mem_alloc(sizeof(*b));
	list_init(&b->reqs);
	entry_init(&b->entry);
	list_push_back(&j->batches, &b->link);
	return b;
}

/* A request that cannot be taken, answered on the next turn. */
struct refusal {
	struct task task;
	struct journal_req *req;
	int code;
};

static void on_refusal(struct task *t)
{
	struct refusal *r = container_of(t, struct refusal, task);

	journal_finish(r->req, r->code);
	free(r);
}

static void refuse(struct journal *j, struct journal_req *req, int code)
{
	struct refusal *r = mem_alloc(sizeof(*r));

	r->req = req;
	r->code = code;
	loop_post(j->o.loop, &r->task, on_refusal);
}

static void add_record(struct journal *j, struct journal_record *record,
		       struct journal_req *req)
{
	struct batch *b = batch_to_fill(j);
	const size_t before = b->entry.payload.size;
	struct journal_record marked;
	struct found *entries = NULL;

	record->stamp.time_ms = j->o.wall_ms(j->o.owner);
	if (record->type == JOURNAL_learn) {
		marked = *record;
		record = &marked;
		entries = server_times_mark_rewritten(j->ns, &marked.learn);
	}
	entry_add(&b->entry, record);
	free(entries);
	j->n.waiting += b->entry.payload.size - before;
	list_push_back(&b->reqs, &req->link);
	if (!j->full_ms &&
	    group_commit_is_full(&j->group_commit, commands_of(b)))
		loop_timer_stop(&j->retry); /* it waits for no more */
}

static void on_first_step(struct journal_req *req,
			  const struct namespace_result *)
{
	free(req);
}

/* Gives a new cluster the newest format, before its first record. */
static void add_first_step(struct journal *j)
{
	static const char reason[] = "the cluster is new";
	struct journal_record step =
		format_step_record(format_last_step(FORMAT_NEWEST),
				   (schema_str){ reason, sizeof(reason) - 1 });
	struct journal_req *req = mem_alloc(sizeof(*req));

	req->done = on_first_step;
	add_record(j, &step, req);
}

static bool needs_finalizing(const struct journal *j,
			     const struct journal_record *r)
{
	const struct format_step *step = format_missing_step(
		namespace_format(j->ns), journal_record_needs(r));

	return step && r->type != step->record;
}

static bool all_know(const struct journal *j, enum journal_type type)
{
	return !j->o.all_know || j->o.all_know(j->o.owner, type);
}

void journal_submit(struct journal *j, struct journal_record *record,
		    struct journal_req *req,
		    void (*done)(struct journal_req *req,
				 const struct namespace_result *res))
{
	req->done = done;
	list_init(&req->link);
	if (j->broken || j->stopped) {
		refuse(j, req, -ESHUTDOWN);
		return;
	}
	if (j->n.waiting > WAITING_MAX) {
		refuse(j, req, -EAGAIN);
		return;
	}
	if (needs_finalizing(j, record)) {
		refuse(j, req, ERR_NOT_FINALIZED);
		return;
	}
	if (!all_know(j, journal_record_needs(record))) {
		refuse(j, req, -EOPNOTSUPP);
		return;
	}
	/* Both go into one entry, so a crash cannot separate them. */
	if (record->type == JOURNAL_cluster && j->o.newest_format)
		add_first_step(j);
	add_record(j, record, req);
	journal_post_flush(j);
}
