/* Checkpoints: raft's snapshots are markers of them. */

#include "master/journal/journal_state.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "master/journal/raft_files.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define RETRY_MS 1000
#define LATE_MS  30000 /* raft tries by itself, and says nothing */

/* What a small entry costs in memory and at a restart, as bytes of log. */
#define ENTRY_COST_BYTES 512

/* What is kept of the log before a checkpoint, so that who was away for a while
 * needs no checkpoint. */
static unsigned trailing(const struct journal *j)
{
	const unsigned n = recent_within(&j->recent, j->o.checkpoint_bytes / 4);

	return n ? n : 1;
}

/*
 * The bytes of log after which a checkpoint is due: 1 MiB for every 8 MiB of
 * the namespace.  So checkpoints write a constant multiple of the log's bytes.
 * A longer log would cost memory, since Raft keeps it there, and a restart
 * would take longer to replay it than to load the checkpoint.
 */
static uint64_t interval_bytes(const struct journal *j)
{
	const void *image;
	const uint64_t bytes = namespace_image(j->ns, &image) >> 23 << 20;

	return bytes > j->o.checkpoint_bytes ? bytes : j->o.checkpoint_bytes;
}

/* The number of entries after which one is due, however small they are. */
static unsigned interval_entries(const struct journal *j)
{
	const unsigned n = (unsigned)(interval_bytes(j) / ENTRY_COST_BYTES);

	return n > JOURNAL_CHECKPOINT_ENTRIES ? n : JOURNAL_CHECKPOINT_ENTRIES;
}

/* Whether it is time for raft to take a snapshot. */
void journal_watch_growth(struct journal *j)
{
	bool due = j->checkpoint == IDLE &&
		   loop_now_ms(j->o.loop) >= j->not_before_ms &&
		   (j->wanted || j->n.bytes >= interval_bytes(j));

	raft_set_snapshot_threshold(&j->raft, due ? 1 : interval_entries(j));
	if (due)
		raft_set_snapshot_trailing(&j->raft, trailing(j));
}

void journal_finish_saves(struct journal *j, int code)
{
	struct journal_save *s;
	struct list *l, *next;

	for (l = j->saves.next; l != &j->saves; l = next) {
		next = l->next;
		s = list_entry(l, struct journal_save, link);
		if (!code && (!j->saved || s->least > j->saved))
			continue;
		list_remove(l);
		s->done(s, code, j->saved);
	}
}

static void checkpoint_failed(struct journal *j, int code)
{
	j->n.checkpoint_failures++;
	metric_add(METRIC_checkpoints_failed, 1);
	j->not_before_ms = loop_now_ms(j->o.loop) + RETRY_MS;
	journal_finish_saves(j, code);
}

/* Whether raft's snapshot would have the members of before: a change that is
 * applied is noted only afterwards, and the log behind it may be cut. */
static bool members_settle(const struct journal *j)
{
	const raft_index change = j->raft.configuration_uncommitted_index;

	return change && change <= j->raft.last_applied;
}

int journal_snapshot(struct raft_fsm *fsm, struct raft_buffer *bufs[],
		     unsigned *n_bufs)
{
	struct journal *j = fsm->data;
	struct raft_marker m;
	const void *image;
	struct err err;
	size_t len;

	if (j->broken || j->closing || j->checkpoint != IDLE ||
	    j->install.state != INSTALL_NOTHING || members_settle(j) ||
	    loop_now_ms(j->o.loop) < j->not_before_ms)
		return RAFT_BUSY;
	m = raft_marker(raft_last_applied(&j->raft));
	len = namespace_image(j->ns, &image);
	if (j->o.checkpoints->ops->begin(j->o.checkpoints, m.index, image, len,
					 &err)) {
		log_error("cannot start a checkpoint", "error=\"%s\"", err.msg);
		checkpoint_failed(j, err.code);
		return RAFT_BUSY;
	}
	j->checkpoint = WRITING;
	j->wanted = false;
	j->saving = m.index;
	for (struct list *l = j->saves.next; l != &j->saves; l = l->next) {
		struct journal_save *s =
			list_entry(l, struct journal_save, link);

		if (s->begins)
			s->begins(s);
	}
	j->at_bytes = j->n.bytes;
	*bufs = raft_malloc(sizeof(**bufs));
	(*bufs)[0].base = raft_malloc(sizeof(m));
	(*bufs)[0].len = sizeof(m);
	memcpy((*bufs)[0].base, &m, sizeof(m));
	*n_bufs = 1;
	return 0;
}

static void checkpoint_over(struct journal *j, int code)
{
	j->checkpoint = IDLE;
	loop_timer_stop(&j->late);
	if (!code) {
		j->saved = j->saving;
		j->n.checkpoints++;
		metric_add(METRIC_checkpoints, 1);
		j->n.bytes -= j->at_bytes;
		j->o.checkpoints->ops->trim(j->o.checkpoints);
		journal_finish_saves(j, 0);
	} else if (!j->closing) {
		checkpoint_failed(j, code);
	}
	journal_watch_growth(j);
	install_continue(j);
}

/* raft has its snapshot, the marker. */
static void on_put(struct raft_io_snapshot_put *req, int status)
{
	struct raft *r = req->data; /* see journal_hold_put() */
	struct journal *j = r->data;
	struct raft_io_snapshot_put *held = j->held.req;

	free(req);
	checkpoint_over(j, status ? -EIO : 0);
	j->held.cb(held, status);
}

static void on_late(struct timer *t)
{
	struct journal *j = container_of(t, struct journal, late);

	log_error("Raft has not written its snapshot",
		  "for_ms=%d effect=\"%s\"", LATE_MS,
		  "the journal keeps growing; check that its directory is "
		  "writable");
	j->n.checkpoint_failures++;
	metric_add(METRIC_checkpoints_failed, 1);
	loop_timer_start(j->o.loop, &j->late, LATE_MS, on_late);
}

static void put_now(struct journal *j)
{
	struct raft_io_snapshot_put *req = mem_alloc(sizeof(*req));
	int rv;

	j->checkpoint = PUTTING;
	loop_timer_start(j->o.loop, &j->late, LATE_MS, on_late);
	req->data = &j->raft;
	rv = j->disk.snapshot_put(j->o.io, j->held.trailing, req,
				  j->held.snapshot, on_put);
	if (rv) {
		free(req);
		checkpoint_over(j, -EIO);
		j->held.cb(j->held.req, rv);
	}
}

static void on_waited(struct task *t)
{
	struct journal *j = container_of(t, struct journal, waited);
	int rv = (int)t->status;

	j->o.checkpoints->ops->end(j->o.checkpoints);
	if (!rv && !j->closing) {
		put_now(j);
		return;
	}
	if (rv && !j->closing)
		log_error("checkpoint not written", "error=\"%s\"",
			  err_text(rv));
	checkpoint_over(j, rv ? rv : -ECANCELED);
	j->held.cb(j->held.req, RAFT_CANCELED);
	if (j->closing)
		journal_close_raft(j);
}

static ssize_t wait_work(struct task *t)
{
	struct journal *j = container_of(t, struct journal, waited);

	return j->o.checkpoints->ops->wait(j->o.checkpoints);
}

/* raft's snapshot waits until the checkpoint is durable. */
int journal_hold_put(struct raft_io *io, unsigned trailing,
		     struct raft_io_snapshot_put *req,
		     const struct raft_snapshot *snapshot,
		     raft_io_snapshot_put_cb cb)
{
	struct raft *r = io->data;
	struct journal *j = r->data;

	if (j->checkpoint != WRITING) /* not ours: an installed one */
		return j->disk.snapshot_put(io, trailing, req, snapshot, cb);
	j->held.req = req;
	j->held.snapshot = snapshot;
	j->held.cb = cb;
	j->held.trailing = trailing;
	workpool_submit(j->o.pool, j->o.loop, &j->waited, wait_work, on_waited);
	return 0;
}

int journal_restore(struct raft_fsm *fsm, struct raft_buffer *buf)
{
	struct journal *j = fsm->data;
	struct arena *a = j->o.arena;
	struct raft_marker m;
	ssize_t len;

	if (!raft_marker_ok(buf->base, buf->len)) {
		err_set(&j->err, -EBADMSG, "journal: damaged snapshot");
		return RAFT_CORRUPT;
	}
	memcpy(&m, buf->base, sizeof(m));
	if (install_restore(j, m.index)) {
		raft_free(buf->base);
		return 0;
	}
	len = j->o.checkpoints->ops->load(j->o.checkpoints, m.index, a->base,
					  a->size, &j->err);
	if (len < 0 ||
	    namespace_open(&j->ns, a->base, a->size, (size_t)len, &j->err)) {
		if (j->receive) /* it runs, and would go on */
			journal_broken(j);
		return RAFT_CORRUPT;
	}
	server_times_attach(j->ns, &j->times);
	saved_times_offer(&j->saved_times, j->ns, &j->times);
	raft_free(buf->base);
	j->saved = m.index;
	return 0;
}

void journal_checkpoint(struct journal *j)
{
	j->wanted = true;
	journal_watch_growth(j);
}

void journal_save(struct journal *j, struct journal_save *s,
		  void (*done)(struct journal_save *s, int code,
			       uint64_t index))
{
	s->done = done;
	s->least = j->n.index;
	list_push_back(&j->saves, &s->link);
	if (s->begins &&
	    (j->checkpoint == IDLE ? j->saved : j->saving) >= s->least)
		s->begins(s);
	if (j->stopped || j->broken)
		journal_finish_saves(j, -ESHUTDOWN);
	else if (j->saved && j->saved >= s->least)
		journal_finish_saves(j, 0);
	else
		journal_checkpoint(j);
}

void journal_keep_checkpoint(struct journal *j, uint64_t ms)
{
	const uint64_t until_ms = loop_now_ms(j->o.loop) + ms;

	if (j->not_before_ms < until_ms)
		j->not_before_ms = until_ms;
	journal_watch_growth(j);
}
