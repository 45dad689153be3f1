/*
 * Begins, renews and ends the sessions of clients (sessions.h, session.h).
 *
 * A client's first `renew` call is answered once its session is journalled.
 * Each later one is a long poll, answered when a leased directory changes or
 * after one second.  The next `renew` acknowledges the changes, which releases
 * the replies that were delayed for them.
 *
 * A client that has not renewed for LEASE_MS has stopped using its cache, by
 * its own clock.  Its session then ends, which counts as acknowledging
 * everything.  A broken connection does not end a session, since the client may
 * still use its cache.  Only the kernel can tell that a program has exited, and
 * only on this host.
 *
 * A restricted client is not trusted to acknowledge.  If it does not within
 * ACKNOWLEDGE_MS, its renewals are refused, so that its session ends.
 */
#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/leases/session.h"
#include "master/leases/shared_dirs.h"
#include "runtime/report/metrics.h"
#include "runtime/system/pid_space.h"
#include "runtime/system/syscalls.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	RENEW_WAIT_MS = LEASE_MS / 5,
	ACKNOWLEDGE_MS = LEASE_MS,
	EXIT_CHECK_MS = 20,
	/* A program gets a session only while fewer holders are taken.  Those
	 * include ended sessions until the next sweep, so this also bounds the
	 * journal records of short programs. */
	PROGRAM_HOLDERS = 4096,
};

/* ---- replies to `renew` ---- */

/* Whether the client has no cache that this session can account for: it has
 * just started, or its cache is from an earlier session, or from journal
 * entries that were lost together with a majority of the masters. */
static bool is_new_client(const struct client_session *s)
{
	return !s->heard || s->heard < s->begun ||
	       s->heard > s->t->o.log->position;
}

static bool needs_reset(const struct client_session *s)
{
	return is_new_client(s) || s->heard < s->reset;
}

static void on_reply_due(struct timer *timer)
{
	struct client_session *s =
		container_of(timer, struct client_session, reply);
	const struct sessions_options *o = &s->t->o;
	struct rpc_call *call = s->renew;
	struct change changes[SESSION_CHANGES_MAX];
	/* A client offers no more than a batch in one request. */
	uint64_t recalled[LEASE_BATCH];
	struct renew_reply reply = {
		.position = o->log->position,
		.all = needs_reset(s),
		.tell_held = s->report == REPORT_NONE,
		.late = syncer_is_late(o->syncer) ||
			syncer_has_parked(o->syncer, &s->kept),
		.report = s->report == REPORT_COMPLETE ? 0 : s->report_number,
		.recalled = { recalled, 0 },
		.census = session_census_due(s),
		.sharers = s->may_share ? s->t->n_sharers : 0,
		.outdated = { s->outdated, s->n_outdated },
	};

	if (!reply.all)
		session_list_changes(s, changes, &reply);
	s->asked_for_held = true;
	while (s->recalled.n && reply.recalled.n < LEASE_BATCH)
		recalled[reply.recalled.n++] = s->recalled.at[--s->recalled.n];
	if (!s->recalled.n) {
		free(s->recalled.at);
		s->recalled = (struct dir_list){ 0 };
	}
	s->renew = NULL;
	rpc_reply(call, &reply);
}

void session_plan_reply(struct client_session *s)
{
	const bool has_changes = needs_reset(s) || s->report == REPORT_NONE ||
				 s->owed > s->heard || s->n_queued;
	const uint64_t now_ms = loop_now_ms(s->t->o.loop);

	loop_timer_stop(&s->reply);
	if (s->renew && !s->beginning)
		loop_timer_start(s->t->o.loop, &s->reply,
				 has_changes || now_ms > s->reply_by_ms
					 ? 0
					 : s->reply_by_ms - now_ms,
				 on_reply_due);
}

static void fail_renew(struct client_session *s, int code)
{
	struct rpc_call *call = s->renew;

	s->renew = NULL;
	loop_timer_stop(&s->reply);
	if (call)
		rpc_fail_err(call, code, NULL);
}

/* ---- sessions ---- */

size_t sessions_count(const struct sessions *t)
{
	return t->n_begun;
}

uint64_t sessions_position(const struct sessions *t)
{
	return t->o.log->position;
}

/* Returns NULL if the lease table has no number for it. */
static struct client_session *session_new(struct sessions *t, uint64_t id)
{
	const int holder = lease_table_join(&t->table);
	struct client_session *s;

	if (holder < 0)
		return NULL;
	s = mem_alloc(sizeof(*s));
	s->t = t;
	s->id = id;
	s->report_number = t->report;
	s->holder = (unsigned)holder;
	list_init(&s->behind);
	list_init(&s->returning);
	list_init(&s->expiry.timer.link);
	list_init(&s->reply.link);
	list_init(&s->exit_check.link);
	map_init(&s->endings);
	list_push_back(&t->all, &s->link);
	map_put(&t->by_id, id, s);
	t->holders[holder] = s;
	return s;
}

static void session_free(struct client_session *s)
{
	session_free_leases(s);
	scoped_changes_free(s->scoped);
	free(s->user_name);
	free(s->queue);
	free(s->outdated);
	free(s->acks);
	free(s);
}

static void session_unlink(struct client_session *s, int code)
{
	struct sessions *t = s->t;

	fail_renew(s, code);
	loop_timer_stop(&s->exit_check);
	t->n_programs -= s->program;
	t->n_sharers -= s->may_share;
	shares_leave(s, true);
	map_remove(&t->by_id, s->id);
	map_remove(&t->connections, s->connection);
	list_remove(&s->link);
	list_remove(&s->behind);
	list_remove(&s->returning);
	t->holders[s->holder] = NULL;
	holder_set_remove(&t->unreported, s->holder);
	lease_table_leave(&t->table, s->holder);
	sessions_plan_sweep(t);
	session_release_replies(s, 0);
}

/* A failure is harmless: the next leader waits for the session to expire again.
 */
static void on_ended(struct journal_req *req, const struct namespace_result *)
{
	struct client_session *s =
		container_of(req, struct client_session, record);

	s->t->records--;
	session_free(s);
}

static void on_expired(struct timer *timer)
{
	struct client_session *s =
		container_of(timer, struct client_session, expiry.timer);
	struct journal_record r = {
		.type = JOURNAL_session,
		.session = { s->id, true },
	};

	if (s->n_acks)
		log_info(s->program ? "changes were delayed by a program that "
				      "has stopped or exited"
				    : "changes were delayed by an unreachable "
				      "mountpoint",
			 "session=%016" PRIx64, s->id);
	session_note_absent(s);
	session_unlink(s, -EAGAIN);
	s->t->n_begun--;
	s->t->records++;
	journal_submit(s->t->o.journal, &r, &s->record, on_ended);
}

static const struct awake_clock *session_clock(const struct client_session *s)
{
	return journal_serving_clock(s->t->o.journal);
}

static void expire_in(struct client_session *s, uint64_t ms)
{
	loop_timer_stop(&s->expiry.timer);
	if (!s->beginning && !s->t->stopped)
		awake_timer_start(&s->expiry, session_clock(s), ms, on_expired);
}

static bool process_has_exited(pid_t pid)
{
	struct sys_process p;
	const int rv = sys_process_open(&p, pid);
	const bool exited = rv ? rv == -ESRCH : sys_process_wait(&p, 0);

	sys_process_close(&p);
	return exited;
}

static void on_exit_check(struct timer *timer)
{
	struct client_session *s =
		container_of(timer, struct client_session, exit_check);

	if (!s->pid || list_empty(&s->behind))
		return;
	if (process_has_exited(s->pid))
		expire_in(s, 0);
	else
		session_watch_exit(s);
}

void session_watch_exit(struct client_session *s)
{
	if (s->pid && !s->t->stopped && list_empty(&s->exit_check.link))
		loop_timer_start(s->t->o.loop, &s->exit_check, EXIT_CHECK_MS,
				 on_exit_check);
}

static void on_begun(struct journal_req *req,
		     const struct namespace_result *res)
{
	struct client_session *s =
		container_of(req, struct client_session, record);

	s->t->records--;
	s->beginning = false;
	if (res->code) {
		session_unlink(s, res->code);
		session_free(s);
		return;
	}
	s->t->n_begun++;
	s->begun = s->t->o.log->position;
	s->heard = 0;
	expire_in(s, LEASE_MS);
	session_plan_reply(s);
}

static struct client_session *session_begin(struct sessions *t, uint64_t id)
{
	struct client_session *s = session_new(t, id);
	struct journal_record r = {
		.type = JOURNAL_session,
		.session = { id, false },
	};

	if (!s)
		return NULL;
	s->beginning = true;
	t->records++;
	journal_submit(t->o.journal, &r, &s->record, on_begun);
	return s;
}

static void take_renewal(struct client_session *s,
			 const struct renew_request *req)
{
	s->heard = req->heard;
	if (is_new_client(s)) {
		/* It may be of a release that gives no leases back. */
		session_keep_returned(s);
	} else {
		session_trim_queue(s);
		shares_trim(s);
		if (req->done > s->done && req->done <= s->heard) {
			s->done = req->done;
			session_end_leases(s);
		}
	}
	if (s->done >= s->owed)
		list_remove(&s->behind);
	session_release_replies(s, 0);
	session_take_leases(s, req);
	session_take_census(s, req);
}

/* Returns false if the renewal must be refused. */
static bool acknowledges_in_time(struct client_session *s)
{
	const uint64_t now_ms = awake_clock_ms(session_clock(s));

	if (list_empty(&s->behind)) {
		s->due = 0;
	} else if (s->done >= s->due) {
		s->due = s->owed;
		s->due_ms = now_ms + ACKNOWLEDGE_MS;
	}
	return !s->due || now_ms < s->due_ms;
}

/* A restricted client must not keep its session by leaving again and again. */
static bool postpones_expiry(const struct client_session *s,
			     const struct principal *p,
			     const struct renew_request *req)
{
	return principal_is_restricted(p) &&
	       awake_clock_ms(session_clock(s)) + req->leave_ms >
		       s->expiry.due_ms;
}

static bool sessions_admit(const struct sessions *t, bool program)
{
	const struct holder_set *taken = &t->table.taken;
	int n = 0;

	if (!program)
		return t->by_id.used - t->n_programs < SESSIONS_MAX;
	for (unsigned i = 0; i < taken->words; i++)
		n += __builtin_popcountll(taken->bits[i]);
	return n < PROGRAM_HOLDERS;
}

/* Call for the first renewal on each connection of a program. */
static void take_program(struct client_session *s, const struct rpc_call *call,
			 const struct renew_request *req)
{
	const pid_t pid = (pid_t)req->pid;
	const bool visible = rpc_call_peer(call)->local && pid > 0 &&
			     req->pid_space && req->pid_space == pid_space() &&
			     !process_has_exited(pid);

	s->pid = visible ? pid : 0;
	if (s->program)
		return;
	s->program = true;
	s->t->n_programs++;
	/* Its user may have changed since the last leader told it. */
	if (s->user_name)
		s->reset = s->t->o.log->position;
}

/* No directory of an ended share is forgotten until the reports are complete.
 * Those for a new leader can take their time. */
static uint64_t renew_wait_ms(const struct client_session *s,
			      const struct renew_request *req)
{
	return req->report == s->report_number && req->report != s->t->report
		       ? 0
		       : RENEW_WAIT_MS;
}

void sessions_renew(struct sessions *t, struct rpc_call *call,
		    const struct renew_request *req)
{
	const uint64_t connection = rpc_session_number(rpc_call_session(call));
	const struct principal *caller = rpc_call_principal(call);
	const uint64_t id = req->program ? req->program : req->session;
	struct client_session *s = map_get(&t->by_id, id);

	if (req->leave_ms) {
		/* A successor of the fuse process may have taken the session
		 * over. */
		if (s && s->connection == connection &&
		    req->leave_ms < LEASE_MS &&
		    !postpones_expiry(s, caller, req)) {
			s->no_kernel |= req->unmounted;
			expire_in(s, req->leave_ms);
		}
		rpc_reply(call, &(struct renew_reply){ 0 });
		return;
	}
	if (!id) {
		rpc_fail(call, -EINVAL, "0 is not a valid session id");
		return;
	}
	if (!s && sessions_admit(t, req->program != 0))
		s = session_begin(t, id);
	if (!s) {
		rpc_fail(call, -EUSERS,
			 "the limit of %d %s with leases is reached",
			 req->program ? PROGRAM_HOLDERS : SESSIONS_MAX,
			 req->program ? "clients" : "mountpoints");
		return;
	}
	if (principal_is_restricted(caller) && caller->paths.n && !s->scoped)
		s->scoped = scoped_changes_new(sessions_tree(t), caller->paths);
	if ((caller->role == PRINCIPAL_USER ||
	     (req->program && caller->user)) &&
	    !s->user_name) {
		s->user_name = mem_strn(caller->name.ptr, caller->name.len);
		s->user = caller->user;
	}
	if (req->program && (!s->program || s->connection != connection))
		take_program(s, call, req);
	fail_renew(s, -EAGAIN);
	s->renew = call;
	s->reply_by_ms = loop_now_ms(t->o.loop) + renew_wait_ms(s, req);
	map_remove(&t->connections, s->connection);
	map_put(&t->connections, connection, t);
	s->connection = connection;
	s->no_kernel = rpc_call_peer(call)->role != RPC_FUSE;
	t->n_sharers -= s->may_share;
	s->may_share = !s->no_kernel && !principal_is_restricted(caller);
	t->n_sharers += s->may_share;
	take_renewal(s, req);
	if (principal_is_restricted(caller) && !acknowledges_in_time(s)) {
		fail_renew(s, -EAGAIN);
		return;
	}
	expire_in(s, LEASE_MS);
	session_plan_reply(s);
}

/* ---- lifecycle ---- */

static void inherit(void *owner, uint64_t id)
{
	struct sessions *t = owner;
	struct client_session *s;

	if (is_lock_session(id))
		return;
	/* The journal has about SESSIONS_MAX + PROGRAM_HOLDERS at most. */
	s = session_new(t, id);
	assert(s);
	t->n_begun++;
	s->report = REPORT_NONE;
	s->queued_from = t->o.log->position;
	holder_set_add(&t->unreported, s->holder);
	session_fall_behind(s);
	expire_in(s, LEASE_MS);
}

void sessions_init(struct sessions *t, const struct sessions_options *o)
{
	struct journal_numbers numbers;

	journal_numbers(o->journal, &numbers);
	*t = (struct sessions){
		.o = *o,
		.holders = mem_array(HOLDERS_MAX, sizeof(void *)),
		.report = numbers.begun + 1,
	};
	map_init(&t->by_id);
	list_init(&t->all);
	list_init(&t->behind);
	list_init(&t->returning);
	list_init(&t->absentees);
	list_init(&t->shares);
	list_init(&t->sweep.link);
	lease_table_init(&t->table);
	change_log_catch_up(o->log, sessions_tree(t));
	namespace_sessions(sessions_tree(t), inherit, t);
}

void sessions_stop(struct sessions *t)
{
	struct client_session *s;
	struct list *l;

	t->stopped = true;
	loop_timer_stop(&t->sweep);
	metric_set(METRIC_leased_dirs, 0);
	for (l = t->all.next; l != &t->all; l = l->next) {
		s = list_entry(l, struct client_session, link);
		loop_timer_stop(&s->expiry.timer);
		loop_timer_stop(&s->exit_check);
		fail_renew(s, -ESHUTDOWN);
		session_release_replies(s, -ESHUTDOWN);
	}
}

bool sessions_idle(const struct sessions *t)
{
	return !t->records;
}

void sessions_close(struct sessions *t)
{
	struct list *l;

	while ((l = list_pop_front(&t->all)))
		session_free(list_entry(l, struct client_session, link));
	sessions_drop_absentees(t, 0);
	shares_free_all(t);
	map_close(&t->by_id);
	map_close(&t->connections);
	lease_table_close(&t->table);
	free(t->holders);
}
