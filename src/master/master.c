/*
 * Starts and stops a master.
 *
 * A shutdown first ends the term, with time for the calls in progress.  Then it
 * stops writing to the journal, and waits for outstanding storage requests,
 * which point to the master.  The journal is closed last.
 */
#include "master/master.h"

#include <stdlib.h>

#include "base/mem.h"
#include "master/access/guard.h"
#include "master/health/fitness.h"
#include "master/health/monitor.h"
#include "master/health/worker_names.h"
#include "master/master_private.h"
#include "master/security/psk.h"
#include "master/security/rights.h"
#include "master/serve/serve.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define DRAIN_MS 5000 /* for what is under way to end */
#define IDLE_MS  3000 /* then for under-storage */

static void on_fetched(void *owner, int code, const struct err *err)
{
	struct master *m = owner;

	journal_fetched(m->journal, code, err);
}

static void open_locator(struct master *m)
{
	m->locator = (struct locator){
		.loop = m->o.loop,
		.identity = &m->identity,
		.self = m->o.member,
		.address = own_address(m),
		.addresses = own_addresses(m),
		.seeds = m->o.seeds,
		.book = { .loop = m->o.loop,
			  .pool = m->o.pool,
			  .file = m->o.members_file },
	};
	locator_open(&m->locator);
	m->roster.locator = &m->locator;
}

static enum credential_psk_kind find_psk(void *owner, const char *name,
					 uint8_t psk[SECRET_KEY_LEN],
					 struct principal *p,
					 msgpack_zone *zone,
					 struct err *refusal)
{
	struct master *m = owner;
	const struct namespace *ns = journal_namespace(m->journal);
	const enum credential_psk_kind kind =
		psk_find(&m->identity, ns, name, psk, p, zone);
	struct rights rights;
	struct err err;

	if (kind != CREDENTIAL_PSK_UNKNOWN &&
	    rights_of(&rights, ns, p, wall_ms(m), &err))
		*refusal = err;
	return kind;
}

static void open_security(struct master *m)
{
	m->trust = (struct trust_publisher){
		.loop = m->o.loop,
		.journal = m->journal,
		.credential = m->o.credential,
		.grace_ms = m->o.credential_grace_ms,
	};
	trust_publisher_start(&m->trust);
	if (m->o.credential)
		credential_accept_psk(m->o.credential, find_psk, m);
}

static bool is_active(void *owner)
{
	const struct master *m = owner;

	return m->serves && !m->stopped;
}

/* A call that has passed the lease may run at any later time in the term: its
 * caller sent it before any other leader existed. */
static void on_call_admitted(void *owner, struct rpc_call *call,
			     const void *request, rpc_handler handler)
{
	struct master *m = owner;

	if (master_accepts_calls(m))
		call_queue_add(&m->calls, call, request, handler);
	else
		master_refuse(m, call);
}

static void init_quorum(struct master *m)
{
	m->calls = (struct call_queue){
		.loop = m->o.loop,
		.dispatch = master_dispatch,
		.owner = m,
	};
	call_queue_init(&m->calls);
	m->lease = (struct leader_lease){
		.loop = m->o.loop,
		.roster = &m->roster,
		.leads = master_accepts_calls,
		.dispatch = on_call_admitted,
		.owner = m,
	};
	leader_lease_init(&m->lease);
	m->compare = (struct compare){
		.loop = m->o.loop,
		.pool = m->o.pool,
		.identity = &m->identity,
		.roster = &m->roster,
		.self = m->o.member,
		.active = is_active,
		.owner = m,
	};
	compare_init(&m->compare);
	m->transfer = (struct transfer){
		.loop = m->o.loop,
		.pool = m->o.pool,
		.identity = &m->identity,
		.checkpoints = m->o.checkpoints,
		.done = on_fetched,
		.owner = m,
	};
}

struct master *master_start(const struct master_options *o)
{
	struct master *m = mem_alloc(sizeof(*m));

	m->o = *o;
	m->o.storage.loop = o->loop;
	m->identity.role = RPC_MASTER;
	m->identity.key = o->key;
	m->identity.node = o->member;
	m->identity.credential = o->credential;
	m->started_ms = loop_now_ms(o->loop);
	init_quorum(m);
	root_wait_init(m);
	migration_init(m);
	reports_init(&m->reports);
	report_pacer_init(&m->report_pacer, o->loop, worker_report_waits, m);
	m->worker_names = worker_names_new(o->loop, o->pool, o->workers_file);
	m->health = health_monitor_new(m);
	m->fitness = fitness_new(m);
	change_log_init(&m->changes);
	ended_log_init(&m->ended);
	resume_notes_init(&m->notes);
	list_init(&m->past);
	list_init(&m->leader_waits);
	list_init(&m->page_calls);
	list_init(&m->look.link);
	master_open_server(m);
	open_locator(m);
	master_open_peers(m);
	master_begin_to_join(m);
	master_open_journal(m);
	open_security(m);
	locator_start(&m->locator, m->journal);
	return m;
}

/* Stopping, in the order in which it goes. */

static void on_journal_closed(void *owner)
{
	struct master *m = owner;
	void (*stopped)(void *owner, bool clean) = m->stopped;
	void *stopped_owner = m->stopped_owner;

	if (m->server || !list_empty(&m->past) || m->transfer.busy ||
	    m->join.busy || m->compare.state != COMPARE_IDLE ||
	    !locator_stop(&m->locator) || !fitness_stop(m->fitness)) {
		stopped(stopped_owner, false);
		return;
	}
	free(m->leader);
	free(m->block_size_warning);
	free(m->appendices[0].bytes);
	free(m->appendices[1].bytes);
	locator_close(&m->locator);
	trust_publisher_close(&m->trust);
	reports_close(&m->reports);
	health_monitor_free(m->health);
	fitness_free(m->fitness);
	worker_names_free(m->worker_names);
	guard_peers_free(m->guard_peers);
	change_log_close(&m->changes);
	ended_log_close(&m->ended);
	resume_notes_close(&m->notes);
	free(m);
	stopped(stopped_owner, true);
}

static void on_idle_look(struct timer *t)
{
	struct master *m = container_of(t, struct master, look);

	master_free_past_terms(t);
	loop_timer_stop(&m->look);
	if ((!locator_stop(&m->locator) || m->server || !list_empty(&m->past) ||
	     !transfer_stop(&m->transfer) || !join_stop(&m->join) ||
	     !compare_stop(&m->compare) || !fitness_stop(m->fitness)) &&
	    loop_now_ms(m->o.loop) < m->idle_until_ms) {
		loop_timer_start(m->o.loop, &m->look, LOOK_MS, on_idle_look);
		return;
	}
	peers_close(m->peers);
	journal_close(m->journal, on_journal_closed, m);
}

static void on_term_ended(void *owner)
{
	struct master *m = owner;

	m->term = NULL;
	journal_stop(m->journal);
	loop_timer_stop(&m->advertise);
	report_pacer_stop(&m->report_pacer);
	rpc_server_close(m->server);
	m->idle_until_ms = loop_now_ms(m->o.loop) + IDLE_MS;
	loop_timer_stop(&m->look);
	loop_timer_start(m->o.loop, &m->look, 0, on_idle_look);
}

static void stop_term(struct master *m, uint64_t drain_ms)
{
	migration_cancel(m);
	fitness_stop(m->fitness);
	root_wait_resume(m);
	compare_follow(&m->compare);
	call_queue_flush(&m->calls);
	leader_lease_update(&m->lease);
	trust_publisher_stop(&m->trust);
	quorum_changed(m);
	if (!m->term) {
		on_term_ended(m);
		return;
	}
	list_push_back(&m->past, &m->term->link);
	term_end(m->term, drain_ms, on_term_ended, m);
}

static void on_transferred(struct journal_transfer *h, int code)
{
	log_info("leadership transferred before shutdown", "ok=%d", code == 0);
	stop_term(container_of(h, struct master, leader_transfer), DRAIN_MS);
}

/* Another one leads first, if there is one: writers wait for milliseconds. */
void master_end(struct master *m, void (*stopped)(void *owner, bool clean),
		void *owner)
{
	m->stopped = stopped;
	m->stopped_owner = owner;
	m->leader_transfer.done = on_transferred;
	if (!m->term ||
	    journal_transfer_leadership(m->journal, &m->leader_transfer))
		stop_term(m, DRAIN_MS);
}

bool master_drain_persisting(struct master *m)
{
	return !m->term || persister_drain(&m->term->persister);
}

void master_kill(struct master *m, void (*stopped)(void *owner, bool clean),
		 void *owner)
{
	m->stopped = stopped;
	m->stopped_owner = owner;
	stop_term(m, 0);
}
