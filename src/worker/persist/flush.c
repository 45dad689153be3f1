/*
 * Waits at shutdown until the data that only this worker has is persisted.
 *
 * It repeats the `flush_worker` call until nothing is pending.  A second pass
 * covers the files committed during the first; later ones are reported as
 * remaining.
 *
 * It waits until its time limit, since a storage, a master or a peer may
 * recover at any moment.  If changes are still pending after a short time,
 * whatever the cause, the leader also copies this worker's committed drafts to
 * other workers (master/retention/repairs.h), which ends the wait for them.
 *
 * An evacuation begins with those copies, and writers move their open drafts
 * too (client/write/draft_move.c).  While another worker keeps running, it
 * waits until no file depends on this worker and no writer uses it.  Even the
 * last worker waits for its spills, which would not survive a restart.
 */

#include "worker/persist/flush.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "store/drafts/drafts.h"
#include "worker/write/drafts.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

enum {
	TICK_MS = 1000,
	RETRY_MS = 100,
	PASSES = 2,

	ANSWER_MS = 5000,
	/* The time until drafts are copied, or a quarter of a short limit. */
	COPY_AFTER_MS = 3000,
	/* Without a time limit, a stall of this length ends the wait. */
	STALL_MS = 45000,
	/* A storage reports no progress while it completes a large file. */
	SILENT_BYTES_PER_MS = 8 << 10,

	/* Timeout for a worker without drafts, which loses little by not
	 * waiting. */
	BRIEF_ANSWER_MS = 1500,
	/* A new leader may not know the other workers for this long. */
	OTHERS_MS = 3000,
};

struct flush {
	struct worker_env *env;
	struct flush_options o;
	struct stop_status status;
	struct cluster_call call;
	bool calling;
	struct timer tick, retry;
	uint64_t begun_ms, since;
	/* Time of the last reply, and of the last one without failures. */
	uint64_t answered_ms, not_failing_ms;
	uint64_t sent_ms;   /* of the last call */
	uint64_t others_ms; /* of the last reply with `others`; 0: none */
	unsigned passes;
	bool wants_copies;
	bool waited;           /* Some reply has reported pending work. */
	const char *cut_short; /* the reason to end now, or NULL */
};

static void flush_send(struct flush *f);

static bool flush_gives_up(const struct flush *f, uint64_t stalled_ms)
{
	return f->o.limit_ms == UINT64_MAX && stalled_ms >= STALL_MS;
}

static uint64_t count_drafts(const struct flush *f)
{
	struct store_draft_totals t;

	store_draft_totals(f->env->store, &t);
	return t.drafts;
}

static void flush_log(const struct flush *f)
{
	const struct stop_status *s = &f->status;

	if (f->o.evacuate && drafts_have_writers(f->o.evacuate, UINT64_MAX))
		log_warn("worker is stopping while files are being written",
			 "fix=\"%s\"", "start it again within 30 s");
	if (!s->known && count_drafts(f))
		log_warn("worker is stopping and may have unpersisted data",
			 "drafts=%" PRIu64 " why=\"%s\" fix=\"keep its "
			 "directories and start it again\"",
			 count_drafts(f), s->why);
	else if (s->files || s->pending)
		log_warn("worker is stopping with unpersisted data",
			 "files=%" PRIu64 " bytes=%" PRIu64 " changes=%" PRIu64
			 " why=\"%s\" fix=\"keep its directories and start it "
			 "again\"",
			 s->files, s->bytes, s->pending, s->why);
	else if (s->known && count_drafts(f))
		log_info("all files held only by this worker are persisted",
			 "ms=%" PRIu64,
			 loop_now_ms(f->env->loop) - f->begun_ms);
}

/* `why` is used unless the master has given a better reason. */
static void flush_end(struct flush *f, const char *why)
{
	const struct flush_options o = f->o;

	if (!f->status.why[0])
		snprintf(f->status.why, sizeof(f->status.why), "%s", why);
	loop_timer_stop(&f->tick);
	loop_timer_stop(&f->retry);
	flush_log(f);
	o.status(o.owner, &f->status);
	free(f);
	o.done(o.owner);
}

static void on_retry(struct timer *t)
{
	flush_send(container_of(t, struct flush, retry));
}

/* A stopping master exits once it has replied that nothing is pending. */
static bool flush_needs_master(const struct flush *f)
{
	if (f->status.pending)
		return true;
	return count_drafts(f) &&
	       (!f->status.known || (f->o.evacuate && f->others_ms));
}

static void flush_unanswered(struct flush *f, int code)
{
	const uint64_t now_ms = loop_now_ms(f->env->loop);

	snprintf(f->status.why, sizeof(f->status.why),
		 "no master is available to persist the files: %.300s",
		 f->call.err.msg);
	if (code != -EOPNOTSUPP && code != -EACCES && flush_needs_master(f) &&
	    !flush_gives_up(f, now_ms - f->answered_ms)) {
		loop_timer_start(f->env->loop, &f->retry, RETRY_MS, on_retry);
		return;
	}
	flush_end(f, "");
}

static void flush_apply_reply(struct flush *f,
			      const struct flush_worker_reply *r)
{
	f->status = (struct stop_status){
		.known = true,
		.pending = r->pending,
		.files = r->files,
		.bytes = r->bytes,
		.cluster_files = r->cluster_files,
		.cluster_bytes = r->cluster_bytes,
	};
	snprintf(f->status.why, sizeof(f->status.why), "%.*s", (int)r->why.len,
		 r->why.len ? r->why.ptr : "");
	f->since = r->since;
	f->answered_ms = loop_now_ms(f->env->loop);
	if (r->others)
		f->others_ms = f->answered_ms;
	if (!r->failing)
		f->not_failing_ms = f->answered_ms;
	if (r->pending && !f->waited)
		log_info("persisting files before shutdown",
			 "files=%" PRIu64 " bytes=%" PRIu64 " changes=%" PRIu64,
			 r->files, r->bytes, r->pending);
	f->waited |= r->pending != 0;
}

/* A writer that was active after the call may have committed files that the
 * reply does not count. */
static bool flush_is_evacuating(const struct flush *f)
{
	if (!f->o.evacuate)
		return false;
	if (spills_count(f->o.evacuate))
		return true;
	return f->others_ms &&
	       f->answered_ms < f->others_ms + timeout_scaled(OTHERS_MS) &&
	       (f->status.files ||
		drafts_have_writers(f->o.evacuate, f->sent_ms));
}

/* For how long the pending changes have failed, or made no progress. */
static uint64_t flush_stalled_ms(const struct flush *f,
				 const struct flush_worker_reply *r)
{
	const uint64_t silent_ms = r->bytes / SILENT_BYTES_PER_MS;
	const uint64_t failing_ms = f->answered_ms - f->not_failing_ms;

	return r->idle_ms > silent_ms + failing_ms ? r->idle_ms - silent_ms
						   : failing_ms;
}

/* `stop --persist` prefers the storage for as long as that makes progress. */
static bool flush_needs_copies(const struct flush *f,
			       const struct flush_worker_reply *r)
{
	const uint64_t waited_ms = f->answered_ms - f->begun_ms;

	return waited_ms >= f->o.limit_ms / 4 ||
	       (f->o.all ? flush_stalled_ms(f, r) : waited_ms) >= COPY_AFTER_MS;
}

static void on_flushed(struct cluster_call *call, int code, const void *reply)
{
	struct flush *f = container_of(call, struct flush, call);
	const struct flush_worker_reply *r = reply;

	f->calling = false;
	if (!code)
		flush_apply_reply(f, r);
	if (f->cut_short) {
		flush_end(f, f->cut_short);
	} else if (code) {
		flush_unanswered(f, code);
	} else if (flush_is_evacuating(f)) {
		if (!r->pending)
			f->since = 0;
		loop_timer_start(f->env->loop, &f->retry, RETRY_MS, on_retry);
	} else if (!r->pending && r->files && ++f->passes < PASSES) {
		f->since = 0;
		flush_send(f);
	} else if (!r->pending) {
		flush_end(f, !r->files
				     ? ""
				     : "the files are must_cache, are outside "
				       "any mount, are still being written, or "
				       "cannot be persisted");
	} else if (flush_gives_up(f, flush_stalled_ms(f, r))) {
		flush_end(f, "persisting makes no progress");
	} else {
		f->wants_copies |= flush_needs_copies(f, r);
		flush_send(f);
	}
}

static void flush_send(struct flush *f)
{
	const struct flush_worker_request req = {
		.worker = f->env->id,
		.all = f->o.all,
		.since = f->since,
		.evacuate = f->o.evacuate || f->wants_copies,
	};
	const struct cluster_call_options how = {
		.once = true,
		.answer_ms = timeout_scaled(BRIEF_ANSWER_MS) +
			     (count_drafts(f) ? ANSWER_MS : 0),
	};

	if (f->cut_short) {
		flush_end(f, f->cut_short);
		return;
	}
	f->calling = true;
	f->sent_ms = loop_now_ms(f->env->loop);
	cluster_send(f->env->cluster, &f->call, &how,
		     RPC_MASTER_METHOD(flush_worker), &req, on_flushed);
}

static void cut_short(struct flush *f, const char *why)
{
	if (f->calling && !f->cut_short)
		cluster_cancel(&f->call);
	f->cut_short = why;
}

static void on_tick(struct timer *t)
{
	struct flush *f = container_of(t, struct flush, tick);

	loop_timer_start(f->env->loop, &f->tick, TICK_MS, on_tick);
	f->o.status(f->o.owner, &f->status);
	/* Wait briefly for the first reply, which reports what remains. */
	if (loop_now_ms(f->env->loop) - f->begun_ms >= f->o.limit_ms &&
	    (f->status.known || loop_now_ms(f->env->loop) - f->begun_ms >
					timeout_scaled(BRIEF_ANSWER_MS)))
		cut_short(f, "the time limit for persisting has expired");
}

struct flush *flush_start(struct worker_env *env, const struct flush_options *o)
{
	struct flush *f = mem_alloc(sizeof(*f));

	f->env = env;
	f->o = *o;
	f->begun_ms = f->answered_ms = f->not_failing_ms =
		loop_now_ms(env->loop);
	if (o->evacuate)
		o->evacuate->evacuating = true;
	if (!o->limit_ms)
		f->cut_short = "worker.stop-timeout is 0";
	loop_timer_start(env->loop, &f->tick, TICK_MS, on_tick);
	loop_timer_start(env->loop, &f->retry, 0, on_retry);
	return f;
}

void flush_cancel(struct flush *f)
{
	cut_short(f, "a second signal interrupted the wait");
}
