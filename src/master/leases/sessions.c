/*
 * Sends metadata invalidations to clients, and delays replies until these are
 * acknowledged (sessions.h).
 *
 * A client's first `renew` call is answered once its session is journalled.
 * Each later one is a long poll, answered when a leased directory changes or
 * after one second.  The next `renew` acknowledges the changes, which releases
 * the replies that were delayed for them.
 *
 * A client that has not renewed for LEASE_MS has stopped using its cache, by
 * its own clock.  Its session then ends, which counts as acknowledging
 * everything.  A broken connection does not end a session, since the client may
 * still use its cache.
 *
 * A restricted client is not trusted to acknowledge.  If it does not within
 * ACKNOWLEDGE_MS, its renewals are refused, so that its session ends.
 */
#include "master/leases/sessions.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/leases/scoped_changes.h"

#define LOG_MODULE "master"
#include "runtime/log.h"

enum {
	RENEW_WAIT_MS = LEASE_MS / 5,
	ACKNOWLEDGE_MS = LEASE_MS,
	REPLY_CHANGES =
		4096, /* beyond this, the client invalidates everything */
};

struct client_session {
	struct sessions *t;
	uint64_t id;
	struct list link, behind;
	struct timer expiry; /* runs once the journal has the session */
	uint64_t connection; /* of the last renewal */

	struct journal_req record;
	bool beginning; /* its record is not yet applied */

	/* Positions in the change log. */
	uint64_t begun; /* of its record; older cached data is invalid */
	uint64_t owed;  /* of the last change that affects it */
	uint64_t heard; /* it has received the changes up to here */
	uint64_t done;  /* it has acknowledged the changes up to here */
	struct rpc_call *renew; /* which waits for `reply`; or NULL */
	struct timer reply;
	uint64_t reply_by_ms; /* even if nothing has changed */
	uint64_t owed_before; /* the previous value of `owed` */

	/* `inherited`: `held` lacks the leases granted by an earlier leader.
	 * The client's list of them counts only after this leader has asked for
	 * it; before that, it was meant for the earlier leader. */
	bool inherited, asked_for_held;
	struct lease_set held;

	struct scoped_changes *scoped; /* NULL if its client has no scope */
	/* A restricted client must acknowledge position `due` by `due_ms`. */
	uint64_t due, due_ms;
};

struct held_answer {
	struct list link;
	struct rpc_call *call;
	uint64_t position; /* of the namespace when the reply was made */
	/* The sessions that have yet to acknowledge it; NULL: all that are
	 * behind. */
	uint64_t *ids;
	size_t n_ids;
};

/* ---- held replies ---- */

static bool is_acknowledged(const struct sessions *t, struct held_answer *a,
			    uint64_t seen_by_all)
{
	const struct client_session *s;

	for (; a->n_ids; a->n_ids--) {
		s = map_get(&t->by_id, a->ids[a->n_ids - 1]);
		if (s && s->done < a->position && !list_empty(&s->behind))
			break;
	}
	return a->position <= seen_by_all || (a->ids && !a->n_ids);
}

static void release_answers(struct sessions *t, uint64_t seen_by_all, int code)
{
	struct list all, *link;
	struct held_answer *a;

	list_take(&all, &t->answers);
	while ((link = list_pop_front(&all))) {
		a = list_entry(link, struct held_answer, link);
		if (!is_acknowledged(t, a, seen_by_all)) {
			list_push_back(&t->answers, link);
			continue;
		}
		rpc_call_release(a->call, code);
		free(a->ids);
		free(a);
	}
}

static void on_release(struct timer *timer)
{
	struct sessions *t = container_of(timer, struct sessions, release);
	uint64_t seen_by_all = UINT64_MAX;
	const struct client_session *s;
	const struct list *l;

	for (l = t->behind.next; l != &t->behind; l = l->next) {
		s = list_entry(l, struct client_session, behind);
		if (s->done < seen_by_all)
			seen_by_all = s->done;
	}
	release_answers(t, seen_by_all, 0);
}

/* Runs once for all acknowledgements of a loop iteration. */
static void schedule_release(struct sessions *t)
{
	if (!list_empty(&t->answers) && list_empty(&t->release.link))
		loop_timer_start(t->o.loop, &t->release, 0, on_release);
}

static void on_answer(void *owner, struct rpc_call *call)
{
	struct sessions *t = owner;
	struct held_answer *a;

	if (list_empty(&t->behind)) {
		rpc_call_release(call, 0);
	} else if (t->stopped) {
		rpc_call_release(call, -ESHUTDOWN);
	} else {
		a = mem_alloc(sizeof(*a));
		a->call = call;
		a->position = t->o.log->position;
		list_push_back(&t->answers, &a->link);
	}
}

void sessions_hold_answer(struct sessions *t, struct rpc_call *call)
{
	rpc_call_hold(call, on_answer, t);
}

static void on_change_answered(void *owner, struct rpc_call *call)
{
	struct held_answer *a = owner;

	a->call = call;
}

static void exempt_author(struct sessions *t, uint64_t author);

void sessions_hold_change(struct sessions *t, struct rpc_call *call,
			  uint64_t author, bool just_applied)
{
	const uint64_t position = t->o.log->position;
	struct held_answer *a = NULL;
	const struct client_session *s;

	if (t->stopped) {
		sessions_hold_answer(t, call);
		return;
	}
	if (just_applied && author)
		exempt_author(t, author);
	for (struct list *l = t->behind.next; l != &t->behind; l = l->next) {
		s = list_entry(l, struct client_session, behind);
		if (s->id == author || (just_applied && s->owed < position))
			continue;
		if (!a) {
			a = mem_alloc(sizeof(*a));
			a->ids = mem_array(t->by_id.used, sizeof(*a->ids));
			a->position = position;
			list_push_back(&t->answers, &a->link);
			rpc_call_hold(call, on_change_answered, a);
		}
		a->ids[a->n_ids++] = s->id;
	}
}

/* ---- sending invalidations ---- */

static const struct lease_set *leases_of(const struct client_session *s)
{
	return s->inherited ? NULL : &s->held;
}

/* Whether the client must start with an empty cache: it has none, or its cache
 * is from an earlier session, or from journal entries that were lost together
 * with a majority of the masters. */
static bool needs_reset(const struct client_session *s)
{
	return !s->heard || s->heard < s->begun ||
	       s->heard > s->t->o.log->position;
}

static void on_reply_due(struct timer *timer)
{
	struct client_session *s =
		container_of(timer, struct client_session, reply);
	const struct sessions_options *o = &s->t->o;
	struct rpc_call *call = s->renew;
	struct change changes[REPLY_CHANGES];
	struct renew_reply reply = {
		.position = o->log->position,
		.changes.at = changes,
		.all = needs_reset(s),
		.tell_held = s->inherited,
		.late = syncer_is_late(o->syncer),
	};

	if (!reply.all && s->owed > s->heard)
		reply.changes.n =
			change_log_since(o->log, s->heard, s->id, leases_of(s),
					 changes, REPLY_CHANGES, &reply.all);
	if (s->scoped)
		scoped_changes_filter(s->scoped, journal_namespace(o->journal),
				      s->heard, changes, &reply);
	s->asked_for_held = true;
	s->renew = NULL;
	rpc_reply(call, &reply);
}

static void plan_reply(struct client_session *s)
{
	const bool has_changes =
		needs_reset(s) || s->inherited || s->owed > s->heard;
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

static void fall_behind(struct client_session *s)
{
	s->owed_before = s->owed;
	s->owed = s->t->o.log->position;
	if (list_empty(&s->behind))
		list_push_back(&s->t->behind, &s->behind);
	plan_reply(s);
}

/* The author of a command learns of it from the reply, and need not acknowledge
 * it. */
static void exempt_author(struct sessions *t, uint64_t author)
{
	struct client_session *s = map_get(&t->by_id, author);

	change_log_set_author(t->o.log, author);
	if (!s || s->owed != t->o.log->position)
		return;
	s->owed = s->owed_before;
	if (s->done >= s->owed)
		list_remove(&s->behind);
	plan_reply(s);
}

static bool concerns_session(struct client_session *s,
			     const struct namespace_result *res)
{
	const struct sessions_options *o = &s->t->o;
	bool concerns = res->changed_all;

	if (s->scoped)
		return scoped_changes_note(s->scoped,
					   journal_namespace(o->journal),
					   leases_of(s), res, o->log->position);
	for (size_t i = 0; !concerns && i < res->n_changes; i++)
		concerns = change_concerns(&res->changes[i], leases_of(s));
	return concerns;
}

void sessions_applied(struct sessions *t, const struct namespace_result *res)
{
	struct client_session *s;
	struct list *l;

	if (!res->n_changes && !res->changed_all)
		return;
	for (l = t->all.next; l != &t->all; l = l->next) {
		s = list_entry(l, struct client_session, link);
		if (concerns_session(s, res) && !s->beginning)
			fall_behind(s);
	}
}

uint64_t sessions_lease(struct sessions *t, uint64_t session, uint64_t key)
{
	struct client_session *s = map_get(&t->by_id, session);

	if (!s || s->beginning || t->stopped)
		return 0;
	if (s->scoped && !lease_set_has(&s->held, key))
		scoped_changes_leased(s->scoped,
				      journal_namespace(t->o.journal));
	lease_set_add(&s->held, key);
	return t->o.log->position;
}

bool sessions_has_lease(const struct sessions *t, uint64_t session,
			uint64_t key)
{
	const struct client_session *s = map_get(&t->by_id, session);

	return s && lease_set_has(&s->held, key);
}

bool sessions_dir_is_leased(const struct sessions *t, uint64_t dir)
{
	const struct client_session *s;
	const struct list *l;

	for (l = t->all.next; l != &t->all; l = l->next) {
		s = list_entry(l, struct client_session, link);
		if (s->inherited || lease_set_has(&s->held, dir))
			return true;
	}
	return false;
}

/* No client gives leases back yet. */
void sessions_recall(struct sessions *t ATTR_UNUSED, uint64_t dir ATTR_UNUSED)
{
}

size_t sessions_count(const struct sessions *t)
{
	const struct list *l;
	size_t n = 0;

	for (l = t->all.next; l != &t->all; l = l->next)
		n += !list_entry(l, struct client_session, link)->beginning;
	return n;
}

uint64_t sessions_position(const struct sessions *t)
{
	return t->o.log->position;
}

bool sessions_have_received(const struct sessions *t, uint64_t position)
{
	const struct client_session *s;
	const struct list *l;

	for (l = t->behind.next; l != &t->behind; l = l->next) {
		s = list_entry(l, struct client_session, behind);
		if (s->heard < position && s->heard < s->owed)
			return false;
	}
	return true;
}

/* ---- sessions ---- */

static struct client_session *session_new(struct sessions *t, uint64_t id)
{
	struct client_session *s = mem_alloc(sizeof(*s));

	s->t = t;
	s->id = id;
	list_init(&s->behind);
	list_init(&s->expiry.link);
	list_init(&s->reply.link);
	list_push_back(&t->all, &s->link);
	map_put(&t->by_id, id, s);
	return s;
}

static void session_free(struct client_session *s)
{
	scoped_changes_free(s->scoped);
	free(s);
}

static void session_unlink(struct client_session *s, int code)
{
	fail_renew(s, code);
	map_remove(&s->t->by_id, s->id);
	list_remove(&s->link);
	list_remove(&s->behind);
	schedule_release(s->t);
}

/* A failure is harmless: the next leader waits for the session to expire again.
 */
static void on_ended(struct journal_req *req,
		     const struct namespace_result *res ATTR_UNUSED)
{
	struct client_session *s =
		container_of(req, struct client_session, record);

	s->t->records--;
	session_free(s);
}

static void on_expired(struct timer *timer)
{
	struct client_session *s =
		container_of(timer, struct client_session, expiry);
	struct journal_record r = {
		.type = JOURNAL_session,
		.session = { s->id, true },
	};

	if (!list_empty(&s->behind) && !list_empty(&s->t->answers))
		log_info("changes were delayed by an unreachable mountpoint",
			 "session=%016" PRIx64, s->id);
	session_unlink(s, -EAGAIN);
	s->t->records++;
	journal_submit(s->t->o.journal, &r, &s->record, on_ended);
}

/* Uses the clock, because the loop's cached time may be stale. */
static void expire_in(struct client_session *s, uint64_t ms)
{
	struct loop *loop = s->t->o.loop;
	const uint64_t at_ms = loop_clock_us(loop) / 1000 + ms;

	loop_timer_stop(&s->expiry);
	if (!s->beginning && !s->t->stopped)
		loop_timer_start(loop, &s->expiry, at_ms - loop_now_ms(loop),
				 on_expired);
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
	s->begun = s->t->o.log->position;
	s->heard = 0;
	expire_in(s, LEASE_MS);
	plan_reply(s);
}

static struct client_session *session_begin(struct sessions *t, uint64_t id)
{
	struct client_session *s = session_new(t, id);
	struct journal_record r = {
		.type = JOURNAL_session,
		.session = { id, false },
	};

	s->beginning = true;
	t->records++;
	journal_submit(t->o.journal, &r, &s->record, on_begun);
	return s;
}

static void take_renewal(struct client_session *s,
			 const struct renew_request *req)
{
	const uint8_t *held = req->held.ptr;
	size_t i;

	s->heard = req->heard;
	if (req->done > s->done && !needs_reset(s))
		s->done = req->done;
	if (s->done >= s->owed)
		list_remove(&s->behind);
	schedule_release(s->t);
	if (req->held.len != sizeof(s->held.bits) || !s->asked_for_held)
		return;
	for (i = 0; i < req->held.len; i++)
		s->held.bits[i] |= held[i];
	s->inherited = false;
}

/* Returns false if the renewal must be refused. */
static bool take_restricted(struct client_session *s, const struct principal *p,
			    const struct renew_request *req)
{
	const struct sessions_options *o = &s->t->o;
	const uint64_t now_ms = loop_now_ms(o->loop);

	if (p->paths.n && !s->scoped)
		s->scoped = scoped_changes_new(journal_namespace(o->journal),
					       p->paths, o->log->position);
	if (s->scoped)
		scoped_changes_heard(s->scoped, req->heard);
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
	       loop_now_ms(s->t->o.loop) + req->leave_ms > s->expiry.at_ms;
}

void sessions_renew(struct sessions *t, struct rpc_call *call,
		    const struct renew_request *req)
{
	const uint64_t connection = rpc_session_number(rpc_call_session(call));
	const struct principal *caller = rpc_call_principal(call);
	struct client_session *s = map_get(&t->by_id, req->session);

	if (req->leave_ms) {
		/* A successor of the fuse process may have taken the session
		 * over. */
		if (s && s->connection == connection &&
		    req->leave_ms < LEASE_MS &&
		    !postpones_expiry(s, caller, req))
			expire_in(s, req->leave_ms);
		rpc_reply(call, &(struct renew_reply){ 0 });
		return;
	}
	if (!req->session) {
		rpc_fail(call, -EINVAL, "0 is not a valid session id");
		return;
	}
	if (!s && t->by_id.used >= SESSIONS_MAX) {
		rpc_fail(call, -EUSERS,
			 "the limit of %d mountpoints with leases is reached",
			 SESSIONS_MAX);
		return;
	}
	if (!s)
		s = session_begin(t, req->session);
	fail_renew(s, -EAGAIN);
	s->renew = call;
	s->reply_by_ms = loop_now_ms(t->o.loop) + RENEW_WAIT_MS;
	s->connection = connection;
	take_renewal(s, req);
	if (principal_is_restricted(caller) &&
	    !take_restricted(s, caller, req)) {
		fail_renew(s, -EAGAIN);
		return;
	}
	expire_in(s, LEASE_MS);
	plan_reply(s);
}

/* ---- lifecycle ---- */

static void inherit(void *owner, uint64_t id)
{
	struct client_session *s;

	if (is_lock_session(id))
		return;
	s = session_new(owner, id);
	s->inherited = true;
	fall_behind(s);
	expire_in(s, LEASE_MS);
}

void sessions_init(struct sessions *t, const struct sessions_options *o)
{
	*t = (struct sessions){ .o = *o };
	map_init(&t->by_id);
	list_init(&t->all);
	list_init(&t->behind);
	list_init(&t->answers);
	list_init(&t->release.link);
	change_log_catch_up(o->log, journal_namespace(o->journal));
	namespace_sessions(journal_namespace(o->journal), inherit, t);
}

void sessions_stop(struct sessions *t)
{
	struct client_session *s;
	struct list *l;

	t->stopped = true;
	loop_timer_stop(&t->release);
	release_answers(t, UINT64_MAX, -ESHUTDOWN);
	for (l = t->all.next; l != &t->all; l = l->next) {
		s = list_entry(l, struct client_session, link);
		loop_timer_stop(&s->expiry);
		fail_renew(s, -ESHUTDOWN);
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
	map_close(&t->by_id);
}
