/*
 * Implements fitness.h.
 *
 * A survey has up to three rounds, and each waits for all masters:
 *
 * 1. They test the storages at which the leader's requests fail.
 * 2. If that suggests a handover, they test all storages.  The leader so tests
 *    a failing one again after a follower has reached it, and does not mistake
 *    the end of an outage for a fault of its own.
 * 3. The followers learn of the new hold.  Then the leadership is transferred.
 *
 * A follower that does not answer, such as one of release 0.9.0, is left out of
 * later rounds, and is never chosen.  If the transfer fails, the next survey
 * tries again.
 */
#include "master/health/fitness.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "base/amount.h"
#include "base/mem.h"
#include "master/health/storage_tests.h"
#include "runtime/loop/timeout.h"
#include "runtime/system/clock.h"
#include "runtime/system/proc.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define CALL_MS (STORAGE_TEST_MS + timeout_scaled(4000))

enum {
	SURVEY_EVERY_MS = 15000,
	SEARCH_EVERY_MS = 1000, /* for a failing mount, or a second master */
	FOLLOWERS_MAX = 64,
	BEHIND_ENTRIES = 100, /* A transfer could not catch up with more. */
	PATH_SHOWN = 4096,
};

struct fitness {
	struct master *m;
	struct storage_tests *tests;
	struct timer tick;
	struct pause_meter meter;
	struct succession_hold hold;
	struct list calls; /* struct fitness_call */
	bool stopped;

	/* On the leader.  These fields refer to `term`. */
	uint64_t term;
	uint64_t next_search_ms, next_survey_ms;
	uint32_t holds; /* begun or renewed */
	bool has_tried; /* to hand over, so the hold is for its successor */
	char complaint[700];
	struct survey *survey; /* or NULL; it may be of an earlier term */
	struct journal_transfer transfer;
};

/* A `fitness` call to a follower. */
struct fitness_call {
	struct rpc_pending pending;
	struct list link;
	struct fitness *f;
	uint64_t member;
	size_t n_mounts;
	/* `reply` is NULL if the follower has not answered. */
	void (*done)(void *owner, uint64_t member,
		     const struct fitness_reply *reply);
	void *owner;
};

enum survey_round { SURVEY_FAILING, SURVEY_ALL, SURVEY_ANNOUNCE };

struct survey {
	struct fitness *f;
	enum survey_round round;
	uint64_t term, mount_changes, index; /* when it began */
	uint32_t *mounts;                    /* all, the failing ones first */
	size_t n_mounts;
	unsigned awaited; /* masters, in this round */
	struct succession_facts facts;
	struct succession_master followers[FOLLOWERS_MAX];
	uint32_t *uses; /* a row for each follower, and then the leader's */
};

static uint64_t fitness_now_ms(const struct fitness *f)
{
	return loop_clock_us(f->m->o.loop) / 1000;
}

/* A kernel without scheduler statistics leaves `queued_ms` at 0. */
struct thread_use fitness_thread_use(void)
{
	struct thread_use use = { .cpu_ms = clock_thread_cpu_us() / 1000 };
	struct rusage usage;
	const char *second;
	char text[80];

	if (!getrusage(RUSAGE_THREAD, &usage))
		use.preemptions = (uint64_t)usage.ru_nivcsw;
	proc_read(text, sizeof(text), "/proc/thread-self/schedstat");
	if ((second = strchr(text, ' ')))
		use.queued_ms = strtoull(second, NULL, 10) / 1000000;
	return use;
}

static struct pauses fitness_pauses(struct fitness *f)
{
	const uint64_t now_ms = fitness_now_ms(f);

	if (f->m->o.thread_use) {
		const struct thread_use use = f->m->o.thread_use();

		pause_meter_sample(&f->meter, now_ms, &use, timeout_scale());
	}
	return pause_meter_read(&f->meter, now_ms, timeout_scale());
}

/* The fields of FITNESS_HOLD, for the initializer of a message. */
#define HOLD_FIELDS(f)                                            \
	.hold_id = (f)->hold.id,                                  \
	.hold_ms = excess((f)->hold.until_ms, fitness_now_ms(f)), \
	.hold_successor = (f)->hold.successor, .hold_mount = (f)->hold.mount

static void fitness_hear_hold(struct fitness *f, uint64_t id, uint64_t left_ms,
			      uint64_t successor, uint32_t mount)
{
	const struct succession_hold heard = {
		.id = id,
		.until_ms =
			fitness_now_ms(f) + least(left_ms, SUCCESSION_HOLD_MS),
		.successor = successor,
		.mount = mount,
	};

	if (left_ms)
		succession_hold_merge(&f->hold, &heard);
}

/* ---- the follower's side ---- */

struct fitness_answer {
	struct fitness *f;
	struct rpc_call *call;
};

static void fitness_on_tested(void *owner, schema_u32_array uses,
			      const char *error)
{
	struct fitness_answer *a = owner;
	const struct pauses pauses = fitness_pauses(a->f);
	const struct fitness_reply reply = {
		.uses = uses,
		.error = { error, strlen(error) },
		.paused_ms = pauses.ms,
		.keeps_pausing = pauses.keep_coming,
		HOLD_FIELDS(a->f),
	};

	if (a->f->m->stopped)
		rpc_fail(a->call, -ESHUTDOWN, "this master is stopping");
	else
		rpc_reply(a->call, &reply);
	free(a);
}

static bool fitness_knows_mounts(const struct fitness *f,
				 schema_u32_array mounts)
{
	struct mount_view v;

	for (size_t i = 0; i < mounts.n; i++)
		if (namespace_mount(journal_namespace(f->m->journal),
				    mounts.at[i], &v))
			return false;
	return true;
}

void fitness_answer(struct fitness *f, struct rpc_call *call,
		    const struct fitness_request *req)
{
	const struct fitness_answer a = { f, call };

	if (f->m->stopped || !f->m->serves || req->member != f->m->o.member) {
		rpc_fail(call, -ENXIO,
			 "this master has a different member id, or is "
			 "starting or stopping");
		return;
	}
	fitness_hear_hold(f, req->hold_id, req->hold_ms, req->hold_successor,
			  req->hold_mount);
	if (fitness_knows_mounts(f, req->mounts))
		storage_tests_run(f->tests, req->mounts, fitness_on_tested,
				  mem_copy(&a, sizeof(a)));
	else
		rpc_fail(call, -EAGAIN, "this master is behind the leader");
}

/* ---- asking a follower ---- */

static void fitness_on_reply(struct rpc_pending *p, int code, const void *reply)
{
	struct fitness_call *c = container_of(p, struct fitness_call, pending);
	const struct fitness_reply *r = code ? NULL : reply;

	list_remove(&c->link);
	if (r)
		fitness_hear_hold(c->f, r->hold_id, r->hold_ms,
				  r->hold_successor, r->hold_mount);
	c->done(c->owner, c->member, r && r->uses.n == c->n_mounts ? r : NULL);
	free(c);
}

/* Returns false, and does not call `done`, if there is no connection. */
static bool fitness_ask(struct fitness *f, uint64_t member,
			schema_u32_array mounts,
			void (*done)(void *owner, uint64_t member,
				     const struct fitness_reply *reply),
			void *owner)
{
	const struct fitness_request req = { .member = member,
					     .mounts = mounts,
					     HOLD_FIELDS(f) };
	struct rpc_client *rpc = peers_connection(f->m->peers, member);
	struct fitness_call *c;

	if (!rpc || f->stopped)
		return false;
	c = mem_alloc(sizeof(*c));
	*c = (struct fitness_call){
		.pending = { .deadline_ms = fitness_now_ms(f) + CALL_MS,
			     .fd = -1 },
		.f = f,
		.member = member,
		.n_mounts = mounts.n,
		.done = done,
		.owner = owner,
	};
	list_push_back(&f->calls, &c->link);
	rpc_call(rpc, RPC_MASTER_METHOD(fitness), &c->pending, &req,
		 fitness_on_reply);
	return true;
}

static void fitness_on_probed(void *call, uint64_t member,
			      const struct fitness_reply *r)
{
	struct probe_reply reply = { .done = true };

	if (r && r->uses.at[0] < STORAGE_USE_EMPTY) {
		rpc_fail(call, -EIO, "%.*s", (int)r->error.len, r->error.ptr);
		return;
	}
	if (r) {
		reply.member = member;
		reply.has_names = r->uses.at[0] == STORAGE_USE_HAS_NAMES;
	}
	rpc_reply(call, &reply);
}

void fitness_probe_follower(struct fitness *f, struct rpc_call *call,
			    const struct probe_request *req)
{
	if (peers_silent_ms(f->m->peers, req->member) >
		    timeout_scaled(MEMBER_SILENT_MS) ||
	    !fitness_ask(f, req->member, (schema_u32_array){ &req->mount, 1 },
			 fitness_on_probed, call))
		fitness_on_probed(call, req->member, NULL);
}

/* ---- acting on a decision ---- */

static void fitness_begin_hold(struct fitness *f, uint64_t successor,
			       uint32_t mount)
{
	f->hold = (struct succession_hold){
		.id = f->term << 32 | ++f->holds,
		.until_ms = fitness_now_ms(f) + SUCCESSION_HOLD_MS,
		.successor = successor,
		.mount = mount,
	};
}

/* Returns the predicate of a sentence about the leader.  The caller frees it.
 */
static char *fitness_trouble(const struct fitness *f, uint32_t mount)
{
	const struct namespace *ns = journal_namespace(f->m->journal);
	char path[PATH_SHOWN];
	struct mount_view v;

	if (!mount)
		return mem_str("keeps pausing");
	if (namespace_mount(ns, mount, &v) ||
	    namespace_path(ns, v.root, path, sizeof(path)) < 0)
		return mem_str("cannot use a storage");
	return mem_printf("cannot use the storage of %.160s", path);
}

static void fitness_complain(struct fitness *f, const struct succession *d)
{
	static const char *const why[] = {
		[SUCCESSION_HAND_OVER] = "its last handover has failed",
		[SUCCESSION_NO_CANDIDATE] =
			"no other master is known to be a better leader",
		[SUCCESSION_HELD] = "it waits because leaders hand over at "
				    "most once in ten minutes",
		[SUCCESSION_NO_BETTER] = "handovers have stopped because the "
					 "previous leader had the same trouble",
	};
	char *trouble = fitness_trouble(f, d->mount);
	char text[sizeof(f->complaint)];

	snprintf(text, sizeof(text),
		 "the leader %016llx (%.140s) %.200s, and %s", f->m->o.member,
		 own_address(f->m), trouble, why[d->verdict]);
	if (strcmp(text, f->complaint) != 0)
		log_warn("the leader does not hand over", "reason=\"%s\"",
			 text);
	memcpy(f->complaint, text, sizeof(text));
	free(trouble);
}

static void fitness_on_transferred(struct journal_transfer *h, int code)
{
	log_info("leadership transfer to a better master ended",
		 "member=%016llx ok=%d", h->id, code == 0);
}

static void fitness_begin_transfer(struct fitness *f)
{
	char *trouble = fitness_trouble(f, f->hold.mount);
	int rv;

	log_warn("transferring leadership",
		 "member=%016" PRIx64 " reason=\"this master %s\"",
		 f->hold.successor, trouble);
	free(trouble);
	f->transfer.id = f->hold.successor;
	rv = journal_transfer_leadership(f->m->journal, &f->transfer);
	if (rv)
		fitness_on_transferred(&f->transfer, rv);
}

/* ---- the survey ---- */

static void survey_begin_round(struct survey *s, enum survey_round round);

static void survey_end(struct survey *s)
{
	s->f->survey = NULL;
	if (s->term == s->f->term)
		s->f->next_survey_ms = fitness_now_ms(s->f) + SURVEY_EVERY_MS;
	free(s->mounts);
	free(s->uses);
	free(s);
}

static struct succession_master *survey_follower(struct survey *s, uint64_t id)
{
	for (size_t k = 0; k < s->facts.n_followers; k++)
		if (s->followers[k].id == id)
			return &s->followers[k];
	return NULL;
}

static bool survey_can_lead(const struct survey *s, uint64_t id)
{
	const struct master *m = s->f->m;
	struct journal_member member;

	for (unsigned i = 0; journal_member(m->journal, i, &member); i++)
		if (member.id == id)
			return member.votes &&
			       member.index + BEHIND_ENTRIES >= s->index &&
			       !compare_has_diverged(&m->compare, id);
	return false;
}

static void survey_decide(struct survey *s)
{
	struct fitness *f = s->f;
	struct succession d;

	s->facts.now_ms = fitness_now_ms(f);
	s->facts.hold = f->has_tried ? (struct succession_hold){ 0 } : f->hold;
	s->facts.leader.pauses = fitness_pauses(f);
	d = succession_decide(&s->facts);
	if (d.verdict == SUCCESSION_HAND_OVER && s->round == SURVEY_FAILING) {
		survey_begin_round(s, SURVEY_ALL);
		return;
	}
	if (d.verdict == SUCCESSION_HAND_OVER) {
		if (f->has_tried)
			fitness_complain(f, &d);
		f->has_tried = true;
		fitness_begin_hold(f, d.successor, d.mount);
		survey_begin_round(s, SURVEY_ANNOUNCE);
		return;
	}
	if (d.verdict == SUCCESSION_NO_BETTER)
		fitness_begin_hold(f, f->m->o.member, d.mount);
	if (d.verdict == SUCCESSION_STAY)
		f->complaint[0] = '\0';
	else
		fitness_complain(f, &d);
	survey_end(s);
}

static void survey_count_answer(struct survey *s)
{
	const struct master *m = s->f->m;
	const struct succession_master *successor;

	if (--s->awaited)
		return;
	if (m->stopped || !m->term || journal_term(m->journal) != s->term ||
	    m->term->mount_changes != s->mount_changes) {
		survey_end(s);
	} else if (s->round != SURVEY_ANNOUNCE) {
		survey_decide(s);
	} else {
		successor = survey_follower(s, s->f->hold.successor);
		if (successor && successor->can_lead)
			fitness_begin_transfer(s->f);
		survey_end(s);
	}
}

static const uint32_t *survey_keep(struct survey *s, size_t row,
				   schema_u32_array uses)
{
	uint32_t *to = s->uses + row * s->n_mounts;

	for (size_t i = 0; i < uses.n; i++)
		to[i] = uses.at[i];
	return to;
}

static void survey_on_own_tests(void *owner, schema_u32_array uses,
				const char *)
{
	struct survey *s = owner;

	s->facts.leader.uses = survey_keep(s, s->facts.n_followers, uses);
	survey_count_answer(s);
}

static void survey_on_reply(void *owner, uint64_t member,
			    const struct fitness_reply *r)
{
	struct survey *s = owner;
	struct succession_master *follower = survey_follower(s, member);

	if (r && !s->f->m->stopped) {
		follower->can_lead = survey_can_lead(s, member);
		follower->pauses =
			(struct pauses){ r->paused_ms, r->keeps_pausing };
		follower->uses = survey_keep(
			s, (size_t)(follower - s->followers), r->uses);
	}
	survey_count_answer(s);
}

static void survey_begin_round(struct survey *s, enum survey_round round)
{
	const size_t tested[] = { [SURVEY_FAILING] = s->facts.n_failing,
				  [SURVEY_ALL] = s->n_mounts,
				  [SURVEY_ANNOUNCE] = 0 };
	const schema_u32_array mounts = { s->mounts, tested[round] };

	s->round = round;
	s->facts.n_mounts = mounts.n;
	s->awaited = 1;
	storage_tests_run(s->f->tests, mounts, survey_on_own_tests, s);
	for (size_t k = 0; k < s->facts.n_followers; k++) {
		struct succession_master *follower = &s->followers[k];

		if (round == SURVEY_FAILING || follower->uses)
			s->awaited += fitness_ask(s->f, follower->id, mounts,
						  survey_on_reply, s);
		*follower = (struct succession_master){ .id = follower->id };
	}
}

/* Throttling is no fault of one master. */
static bool fitness_mount_fails(struct term *t, uint32_t mount)
{
	const struct storage *own = map_get(&t->mounts.by_id, mount);

	if (own && storage_throttling_ms(own))
		return false;
	return outage_cause(&t->loader, mount) ||
	       (own && storage_silent_ms(own) >= STORAGE_SILENT_MS);
}

/* Appends the mounts that fail, or those that do not. */
static void survey_add_mounts(struct survey *s, bool failing)
{
	struct master *m = s->f->m;
	struct mount_view v = { 0 };

	while (!namespace_next_mount(journal_namespace(m->journal), v.id, &v)) {
		if (fitness_mount_fails(m->term, v.id) != failing)
			continue;
		s->mounts = mem_resize(s->mounts, s->n_mounts + 1,
				       sizeof(*s->mounts));
		s->mounts[s->n_mounts++] = v.id;
	}
}

static void survey_begin(struct fitness *f)
{
	struct survey *s = f->survey = mem_alloc(sizeof(*s));
	struct journal_numbers journal;
	struct journal_member member;
	size_t n = 0;

	journal_numbers(f->m->journal, &journal);
	s->f = f;
	s->term = f->term;
	s->mount_changes = f->m->term->mount_changes;
	s->index = journal.index;
	survey_add_mounts(s, true);
	s->facts.n_failing = s->n_mounts;
	survey_add_mounts(s, false);
	for (unsigned i = 0;
	     n < FOLLOWERS_MAX && journal_member(f->m->journal, i, &member);
	     i++)
		if (!member.self)
			s->followers[n++].id = member.id;
	s->facts.mounts = s->mounts;
	s->facts.leader.id = f->m->o.member;
	s->facts.followers = s->followers;
	s->facts.n_followers = n;
	s->uses = mem_array((n + 1) * s->n_mounts + 1, sizeof(*s->uses));
	survey_begin_round(s, SURVEY_FAILING);
}

/* ---- watching this master ---- */

static bool fitness_any_mount_fails(const struct master *m)
{
	struct mount_view v = { 0 };

	while (!namespace_next_mount(journal_namespace(m->journal), v.id, &v))
		if (fitness_mount_fails(m->term, v.id))
			return true;
	return false;
}

static void fitness_watch_leader(struct fitness *f, bool keeps_pausing)
{
	const uint64_t now_ms = fitness_now_ms(f);

	if (f->term != journal_term(f->m->journal)) {
		f->term = journal_term(f->m->journal);
		f->next_survey_ms = 0;
		f->has_tried = false;
		f->complaint[0] = '\0';
	}
	if (now_ms < f->next_search_ms)
		return;
	f->next_search_ms = now_ms + SEARCH_EVERY_MS;
	if (!keeps_pausing && !fitness_any_mount_fails(f->m))
		f->complaint[0] = '\0';
	else if (!f->survey && now_ms >= f->next_survey_ms)
		survey_begin(f);
}

static void fitness_on_tick(struct timer *t)
{
	struct fitness *f = container_of(t, struct fitness, tick);
	const struct master *m = f->m;
	struct pauses pauses;

	if (!m->serves || roster_is_single(&m->roster)) {
		f->meter = (struct pause_meter){ 0 };
		f->complaint[0] = '\0';
		loop_timer_start(m->o.loop, t, SEARCH_EVERY_MS,
				 fitness_on_tick);
		return;
	}
	loop_timer_start(m->o.loop, t, PAUSE_SAMPLE_MS, fitness_on_tick);
	pauses = fitness_pauses(f);
	if (m->term && !m->stopped)
		fitness_watch_leader(f, pauses.keep_coming);
}

const char *fitness_complaint(const struct fitness *f)
{
	return f->complaint[0] && f->term == journal_term(f->m->journal)
		       ? f->complaint
		       : NULL;
}

/* ---- lifecycle ---- */

struct fitness *fitness_new(struct master *m)
{
	struct fitness *f = mem_alloc(sizeof(*f));

	f->m = m;
	f->tests = storage_tests_new(m);
	f->transfer.done = fitness_on_transferred;
	list_init(&f->calls);
	list_init(&f->tick.link);
	loop_timer_start(m->o.loop, &f->tick, PAUSE_SAMPLE_MS, fitness_on_tick);
	return f;
}

bool fitness_stop(struct fitness *f)
{
	loop_timer_stop(&f->tick);
	for (struct list *l = f->calls.next; !f->stopped && l != &f->calls;
	     l = l->next)
		rpc_cancel(&list_entry(l, struct fitness_call, link)->pending);
	f->stopped = true;
	return storage_tests_stop(f->tests) && list_empty(&f->calls);
}

void fitness_free(struct fitness *f)
{
	storage_tests_free(f->tests);
	free(f);
}
