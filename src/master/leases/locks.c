/*
 * Grants file locks to mountpoints, and manages their lock sessions (locks.h).
 *
 * A session begins with a journal record.  Each renewal is a long poll that is
 * answered after one second, so the client notices a change of leader at once.
 * Locks are set and tested in memory.
 *
 * A session that is not renewed becomes *silent*.  It keeps its locks until
 * another client needs one or commits a locked file, or for ABANDONED_MS.
 *
 * A session ends with another record.  Its locks are
 * released only when that record is applied; otherwise the next leader might
 * let the client reclaim them.  After an election, calls wait until every
 * inherited session has reported its locks or has ended.
 */
#include "master/leases/locks.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/lock_table.h"
#include "runtime/loop/timeout.h"
#include "runtime/secrets/secret.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum { RENEW_WAIT_MS = LEASE_MS / 5, LOCK_SESSIONS_MAX = 16384 };
enum { ABANDONED_MS = 600000 };

/* Only the leader ends a session, so the client need not know this time. */
#define SILENT_MS timeout_scaled(LEASE_MS)

/* This bit is set in the random numbers of sessions, and in no counted one. */
#define PRIVATE_NUMBER (UINT64_C(1) << 61)

struct lock_session {
	struct lock_keeper *k;
	uint64_t id, sequence;
	struct list link;
	enum {
		SESSION_LIVE,
		/* Another client has committed one of its files since the last
		   renewal. */
		SESSION_CONTESTED,
		SESSION_SILENT,
		SESSION_ENDING, /* no longer in k->sessions */
	} state;
	bool reported;          /* all of its locks are known */
	struct rpc_call *renew; /* the pending renewal; or NULL */
	/* Answers the renewal, or else expires the session. */
	struct awake_timer next;
	struct journal_req record;
};

/* The owners of the locks are sessions. */
struct locked_file {
	struct held_lock *locks;
	size_t n;
};

/* A call that cannot be answered yet.  One of `set` and `test` is set. */
struct waiting_call {
	struct list link;
	struct rpc_call *call;
	const struct set_locks_request *set;
	const struct test_lock_request *test;
};

static void session_revoke(struct lock_session *s);

/* ---- the locks ---- */

/* Returns another session's conflicting lock, or one of type LOCK_NONE.  It is
 * that of a silent session only if there is no other. */
static struct held_lock find_conflict(const struct lock_keeper *k,
				      uint64_t session,
				      const struct range_lock *locks, size_t n)
{
	struct held_lock want = { .owner = session }, other = { 0 };

	for (size_t i = 0; i < n; i++) {
		const struct locked_file *f = map_get(&k->files, locks[i].ino);

		want.range = locks[i];
		for (size_t j = 0; f && j < f->n; j++) {
			const struct lock_session *s;

			if (!lock_table_conflict(&f->locks[j], 1, &want))
				continue;
			other = f->locks[j];
			s = map_get(&k->sessions, other.owner);
			if (!s || s->state != SESSION_SILENT)
				return other;
		}
	}
	return other;
}

static void add_locks(struct lock_keeper *k, uint64_t session,
		      schema_range_lock_array locks)
{
	struct locked_file *f;
	size_t i;

	for (i = 0; i < locks.n; i++) {
		f = map_get(&k->files, locks.at[i].ino);
		if (!f) {
			f = mem_alloc(sizeof(*f));
			map_put(&k->files, locks.at[i].ino, f);
		}
		f->locks = mem_resize(f->locks, f->n + 1, sizeof(*f->locks));
		f->locks[f->n++] = (struct held_lock){ .range = locks.at[i],
						       .owner = session };
	}
}

static void drop_locks(struct lock_keeper *k, uint64_t session, uint64_t ino)
{
	struct locked_file *f = map_get(&k->files, ino);
	size_t i, kept = 0;

	if (!f)
		return;
	for (i = 0; i < f->n; i++)
		if (f->locks[i].owner != session)
			f->locks[kept++] = f->locks[i];
	f->n = kept;
	if (kept)
		return;
	map_remove(&k->files, ino);
	free(f->locks);
	free(f);
}

static bool has_locks(const struct lock_keeper *k, uint64_t session)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&k->files, &at))) {
		const struct locked_file *f = slot->value;

		for (size_t i = 0; i < f->n; i++)
			if (f->locks[i].owner == session)
				return true;
	}
	return false;
}

static void drop_all_locks(struct lock_keeper *k, uint64_t session)
{
	uint64_t *inos = mem_array(k->files.used + 1, sizeof(*inos));
	const struct map_slot *slot;
	size_t at = 0, n = 0;

	while ((slot = map_next(&k->files, &at)))
		inos[n++] = slot->key;
	while (n)
		drop_locks(k, session, inos[--n]);
	free(inos);
}

/* ---- setting and testing ---- */

static void fail_ended(struct rpc_call *call)
{
	rpc_fail(call, -ENOLCK,
		 "the mountpoint's locks are lost: it did not reach a master "
		 "for %u s",
		 SILENT_MS / 1000);
}

/* Ends the session of a conflicting lock if it is silent.  Returns whether the
 * lock is about to be released. */
static bool reclaim_lock(struct lock_keeper *k, const struct held_lock *lock)
{
	struct lock_session *s;

	if (lock->range.type == LOCK_NONE)
		return false;
	s = map_get(&k->sessions, lock->owner);
	if (s && s->state == SESSION_SILENT)
		session_revoke(s);
	return !lock_keeper_has(k, lock->owner);
}

/* Returns false if the call has to wait. */
static bool answer_set(struct lock_keeper *k, struct rpc_call *call,
		       const struct set_locks_request *req)
{
	struct lock_session *s = map_get(&k->sessions, req->session);
	struct set_locks_reply reply = { 0 };
	struct held_lock other;
	struct inode_view v;

	if (!s) {
		fail_ended(call);
		return true;
	}
	if (req->sequence <= s->sequence) {
		rpc_fail(call, -ESTALE,
			 "the request was superseded by a later one");
		return true;
	}
	other = find_conflict(k, s->id, req->locks.at, req->locks.n);
	if (reclaim_lock(k, &other))
		return false;
	s->sequence = req->sequence;
	reply.in_the_way = other.range;
	if (reply.in_the_way.type == LOCK_NONE) {
		drop_locks(k, s->id, req->ino);
		add_locks(k, s->id, req->locks);
	}
	if (namespace_get_ino(journal_namespace(k->journal), req->ino, &v) == 0)
		reply.version = v.id;
	rpc_reply(call, &reply);
	return true;
}

/* Returns false if the call has to wait. */
static bool answer_test(struct lock_keeper *k, struct rpc_call *call,
			const struct test_lock_request *req)
{
	const struct held_lock other =
		find_conflict(k, req->session, &req->lock, 1);

	if (reclaim_lock(k, &other) ||
	    (req->wait && other.range.type != LOCK_NONE))
		return false;
	rpc_reply(call, &(struct test_lock_reply){ other.range });
	return true;
}

static void end_wait(struct waiting_call *w)
{
	list_remove(&w->link);
	free(w);
}

/* Retries the waiting calls after locks on `ino`, or on any file if it is 0,
 * were released.  `set_locks` calls go first, because they may release more. */
static void wake(struct lock_keeper *k, uint64_t ino)
{
	struct waiting_call *w;
	struct list *l, *next;

	if (k->unreported)
		return;
	for (l = k->waiting.next; !ino && l != &k->waiting; l = next) {
		next = l->next;
		w = list_entry(l, struct waiting_call, link);
		if (w->set && answer_set(k, w->call, w->set))
			end_wait(w);
	}
	for (l = k->waiting.next; l != &k->waiting; l = next) {
		next = l->next;
		w = list_entry(l, struct waiting_call, link);
		if (w->test && (!ino || w->test->lock.ino == ino) &&
		    answer_test(k, w->call, w->test))
			end_wait(w);
	}
}

static void on_cancel(void *owner)
{
	struct waiting_call *w = owner;

	rpc_fail_err(w->call, -ECANCELED, NULL);
	end_wait(w);
}

static void begin_wait(struct lock_keeper *k, struct waiting_call what)
{
	struct waiting_call *w = mem_copy(&what, sizeof(what));

	list_push_back(&k->waiting, &w->link);
	rpc_call_on_cancel(w->call, on_cancel, w);
}

static bool locks_are_valid(const struct set_locks_request *req)
{
	size_t i;

	for (i = 0; i < req->locks.n; i++)
		if (req->locks.at[i].ino != req->ino)
			return false;
	return req->locks.n <= LOCKS_OF_FILE_MAX;
}

void lock_keeper_set(struct lock_keeper *k, struct rpc_call *call,
		     const struct set_locks_request *req)
{
	const uint64_t ino = req->ino; /* The answer frees `req`. */

	lock_keeper_confirm(k, req->session);
	if (k->stopped) {
		rpc_fail_err(call, -ESHUTDOWN, NULL);
	} else if (!locks_are_valid(req)) {
		rpc_fail(call, -EINVAL,
			 "a request may set at most %d locks, all on one file",
			 LOCKS_OF_FILE_MAX);
	} else if (k->unreported || !answer_set(k, call, req)) {
		begin_wait(k,
			   (struct waiting_call){ .call = call, .set = req });
	} else {
		wake(k, ino);
	}
}

void lock_keeper_test(struct lock_keeper *k, struct rpc_call *call,
		      const struct test_lock_request *req)
{
	if (k->stopped)
		rpc_fail_err(call, -ESHUTDOWN, NULL);
	else if (k->unreported || !answer_test(k, call, req))
		begin_wait(k,
			   (struct waiting_call){ .call = call, .test = req });
}

/* ---- sessions ---- */

static struct lock_session *session_new(struct lock_keeper *k, uint64_t id)
{
	struct lock_session *s = mem_alloc(sizeof(*s));

	s->k = k;
	s->id = id;
	list_init(&s->next.timer.link);
	list_push_back(&k->all, &s->link);
	return s;
}

static void session_free(struct lock_session *s)
{
	drop_all_locks(s->k, s->id);
	list_remove(&s->link);
	free(s);
}

static void fail_renew(struct lock_session *s, int code)
{
	if (s->renew)
		rpc_fail_err(s->renew, code, NULL);
	s->renew = NULL;
	loop_timer_stop(&s->next.timer);
}

static void on_expired(struct timer *timer);

static void expire_later(struct lock_session *s)
{
	if (!s->k->stopped)
		awake_timer_start(&s->next,
				  journal_serving_clock(s->k->journal),
				  SILENT_MS, on_expired);
}

static void on_ended(struct journal_req *req,
		     const struct namespace_result *res)
{
	struct lock_session *s = container_of(req, struct lock_session, record);
	struct lock_keeper *k = s->k;

	k->records--;
	if (res->code) {
		expire_later(s);
		return;
	}
	k->unreported -= !s->reported;
	session_free(s);
	wake(k, 0);
}

static void session_end(struct lock_session *s)
{
	struct journal_record r = {
		.type = JOURNAL_session,
		.session = { s->id, true },
	};

	fail_renew(s, -ENOLCK);
	s->state = SESSION_ENDING;
	map_remove(&s->k->sessions, s->id);
	s->k->records++;
	journal_submit(s->k->journal, &r, &s->record, on_ended);
}

static void session_revoke(struct lock_session *s)
{
	log_info("releasing the locks of an unreachable mountpoint",
		 "session=%016" PRIx64, s->id);
	session_end(s);
}

static void on_expired(struct timer *timer)
{
	struct lock_session *s =
		container_of(timer, struct lock_session, next.timer);

	if (s->state != SESSION_LIVE || !s->reported ||
	    !has_locks(s->k, s->id)) {
		session_revoke(s);
		return;
	}
	log_info("keeping the locks of an unreachable mountpoint until they "
		 "are needed",
		 "session=%016" PRIx64, s->id);
	s->state = SESSION_SILENT;
	loop_timer_start(s->k->loop, timer, ABANDONED_MS, on_expired);
	wake(s->k, 0);
}

static void answer_renew(struct lock_session *s, bool tell)
{
	rpc_reply(s->renew, &(struct renew_locks_reply){ s->id, tell });
	s->renew = NULL;
	expire_later(s);
}

static void on_reply_due(struct timer *timer)
{
	answer_renew(container_of(timer, struct lock_session, next.timer),
		     false);
}

static void on_begun(struct journal_req *req,
		     const struct namespace_result *res)
{
	struct lock_session *s = container_of(req, struct lock_session, record);

	s->k->records--;
	if (res->code || s->k->stopped) {
		fail_renew(s, res->code);
		session_free(s);
		return;
	}
	map_put(&s->k->sessions, s->id, s);
	answer_renew(s, false);
}

static uint64_t session_choose_id(struct lock_keeper *k,
				  const struct rpc_call *call)
{
	uint64_t random;

	if (!principal_is_restricted(rpc_call_principal(call)))
		return lock_session_number(++k->last_number);
	secret_random(&random, sizeof(random));
	return lock_session_number(PRIVATE_NUMBER | random % PRIVATE_NUMBER);
}

uint64_t lock_session_if_private(uint64_t session)
{
	return !session || session >> 1 & PRIVATE_NUMBER ? session : 1;
}

static void session_begin(struct lock_keeper *k, struct rpc_call *call)
{
	struct lock_session *s = session_new(k, session_choose_id(k, call));
	struct journal_record r = {
		.type = JOURNAL_session,
		.session = { s->id, false },
	};

	s->reported = true;
	s->renew = call;
	k->records++;
	journal_submit(k->journal, &r, &s->record, on_begun);
}

/* Adopts the locks that a client reports.  Returns false if there are too many,
 * or if one conflicts with another session's. */
static bool adopt_locks(struct lock_session *s,
			const struct renew_locks_request *req)
{
	struct lock_keeper *k = s->k;

	if (req->locks.n > LOCKS_MAX ||
	    find_conflict(k, s->id, req->locks.at, req->locks.n).range.type !=
		    LOCK_NONE)
		return false;
	s->sequence = req->sequence;
	drop_all_locks(k, s->id);
	add_locks(k, s->id, req->locks);
	k->unreported -= !s->reported;
	s->reported = true;
	wake(k, 0);
	return true;
}

static void session_renew(struct lock_session *s, struct rpc_call *call,
			  const struct renew_locks_request *req)
{
	const bool overtaken = req->tells && req->sequence <= s->sequence;

	fail_renew(s, -EAGAIN);
	s->state = SESSION_LIVE;
	s->renew = call;
	if (req->leave || (req->tells && !overtaken && !adopt_locks(s, req)))
		session_end(s);
	else if (overtaken || !s->reported)
		answer_renew(s, true);
	else
		loop_timer_start(s->k->loop, &s->next.timer, RENEW_WAIT_MS,
				 on_reply_due);
}

void lock_keeper_renew(struct lock_keeper *k, struct rpc_call *call,
		       const struct renew_locks_request *req)
{
	struct lock_session *s = map_get(&k->sessions, req->session);

	if (k->stopped)
		rpc_fail_err(call, -ESHUTDOWN, NULL);
	else if (s)
		session_renew(s, call, req);
	else if (req->session)
		fail_ended(call);
	else if (k->sessions.used >= LOCK_SESSIONS_MAX)
		rpc_fail(call, -EUSERS,
			 "the limit of %d mountpoints with locks is reached",
			 LOCK_SESSIONS_MAX);
	else
		session_begin(k, call);
}

bool lock_keeper_has(const struct lock_keeper *k, uint64_t session)
{
	return map_get(&k->sessions, session) != NULL;
}

bool lock_keeper_confirm(struct lock_keeper *k, uint64_t session)
{
	struct lock_session *s = map_get(&k->sessions, session);

	if (!s)
		return false;
	if (s->state == SESSION_SILENT) {
		loop_timer_stop(&s->next.timer);
		expire_later(s);
	}
	s->state = SESSION_LIVE;
	return true;
}

void lock_keeper_note_commit(struct lock_keeper *k, uint64_t ino,
			     uint64_t session)
{
	const struct locked_file *f = map_get(&k->files, ino);

	for (size_t i = 0; f && i < f->n && !k->stopped; i++) {
		struct lock_session *s =
			map_get(&k->sessions, f->locks[i].owner);

		if (!s || s->id == session)
			continue;
		if (s->state == SESSION_SILENT)
			session_revoke(s);
		else
			s->state = SESSION_CONTESTED;
	}
}

/* ---- lifecycle ---- */

static void inherit(void *owner, uint64_t id)
{
	struct lock_keeper *k = owner;
	struct lock_session *s;

	if (!is_lock_session(id))
		return;
	s = session_new(k, id);
	map_put(&k->sessions, id, s);
	k->unreported++;
	expire_later(s);
}

void lock_keeper_init(struct lock_keeper *k, struct loop *loop,
		      struct journal *journal)
{
	struct namespace_totals totals;

	/* Each session takes one command, so no later leader reuses its number.
	 */
	namespace_totals(journal_namespace(journal), &totals);
	*k = (struct lock_keeper){ .loop = loop,
				   .journal = journal,
				   .last_number = totals.applied };
	map_init(&k->sessions);
	map_init(&k->files);
	list_init(&k->all);
	list_init(&k->waiting);
	namespace_sessions(journal_namespace(journal), inherit, k);
}

void lock_keeper_stop(struct lock_keeper *k)
{
	struct waiting_call *w;
	struct list *l;

	k->stopped = true;
	while ((l = list_pop_front(&k->waiting))) {
		w = list_entry(l, struct waiting_call, link);
		rpc_fail_err(w->call, -ESHUTDOWN, NULL);
		free(w);
	}
	for (l = k->all.next; l != &k->all; l = l->next)
		fail_renew(list_entry(l, struct lock_session, link),
			   -ESHUTDOWN);
}

bool lock_keeper_idle(const struct lock_keeper *k)
{
	return !k->records;
}

void lock_keeper_close(struct lock_keeper *k)
{
	struct list *l;

	while ((l = list_pop_front(&k->all)))
		session_free(list_entry(l, struct lock_session, link));
	map_close(&k->sessions);
	map_close(&k->files);
}
