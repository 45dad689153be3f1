/*
 * Starts the modules that only the leader runs when this master is elected, and
 * stops them when it loses leadership or shuts down.
 *
 * On a graceful shutdown the term drains first: calls, jobs and storage
 * requests in flight may finish, which is polled every 10 ms.  When they have,
 * or at the deadline, the term ends.
 */
#include "master/state/term.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/leftovers/leftovers.h"
#include "master/metadata/own_options.h"
#include "master/metadata/write_plan.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"

#define LOG_MODULE "master"
#include "runtime/report/log_job.h"

/* Time allowed for a worker to restart. */
#define RESTART_MS timeout_scaled(3000)
#define POLL_MS    10 /* while draining */

static struct namespace *tree(const struct term *t)
{
	return journal_namespace(t->o.journal);
}

/* Callbacks for the modules that the term owns. */

static struct namespace *tree_of(void *owner)
{
	return tree(owner);
}

static unsigned storage_limit(void *owner, uint32_t mount)
{
	return own_options_of(tree(owner), mount).background_requests;
}

static uint64_t wall_ms(void *owner)
{
	const struct term *t = owner;

	return t->o.wall_ms(t->o.owner);
}

/* Repairs are delayed, because a worker that restarts returns quickly. */
static void on_workers_changed(void *owner)
{
	struct term *t = owner;

	persister_workers_changed(&t->persister);
	replaced_workers_changed(&t->retention.replaced);
	if (t->worker_wait.registering)
		return;
	replicator_workers_changed(&t->replicator);
	durable_schedule_scan(&t->retention.durable, RESTART_MS);
}

/* Reactions to applied records. */

/* A rename can move entries under other policies. */
static void renamed(struct term *t, const struct namespace_result *res)
{
	jobs_renamed(&t->jobs);
	for (size_t i = 0; i < res->n_changes; i++) {
		const struct change *c = &res->changes[i];

		if (!namespace_move_changes_rules(tree(t), c))
			continue;
		policy_updater_moved(&t->policy_updater, c->id);
		replicator_moved(&t->replicator, c->id);
	}
}

bool term_may_list_unasked(const struct term *t)
{
	return !t->o.leftovers || !leftovers_are_inherited(t->o.leftovers);
}

static void update_syncer(struct term *t)
{
	if (term_may_list_unasked(t))
		syncer_update(&t->syncer);
}

void term_applied(struct term *t, const struct journal_record *record,
		  const struct namespace_result *res)
{
	struct namespace_totals totals;

	if (res->code)
		return;
	sessions_applied(&t->sessions, record, res);
	retention_applied(&t->retention, record, res);
	reclaimer_run(&t->reclaimer);
	forgetter_applied(&t->forgetter, record, res);
	persister_applied(&t->persister, record, res);
	namespace_totals(tree(t), &totals);
	metric_set(METRIC_inodes, totals.inodes);
	if (record->type == JOURNAL_decommission) {
		workers_retire(&t->workers, record->decommission.worker,
			       !record->decommission.back);
		durable_schedule_scan(&t->retention.durable, 0);
		replicator_retry(&t->replicator);
	}
	if (record->type == JOURNAL_rule &&
	    (record->rule.given & (GIVEN_MIN | GIVEN_MAX)))
		replicator_policy_changed(&t->replicator, res->id);
	if (record->type == JOURNAL_mount || record->type == JOURNAL_unmount) {
		mounts_forget(&t->mounts, tree(t), (uint32_t)res->id);
		freshness_forget(&t->loader.fresh, (uint32_t)res->id);
		duplicates_reset(&t->duplicates);
		t->mount_changes++;
		if (t->state == TERM_SERVES)
			update_syncer(t);
	}
	if ((record->type == JOURNAL_rule || record->type == JOURNAL_expire) &&
	    res->id)
		policy_updater_changed(&t->policy_updater, res->id);
	/* The end of a persist operation can undo a rename after a conflict. */
	if (record->type == JOURNAL_rename || record->type == JOURNAL_persist ||
	    record->type == JOURNAL_recover)
		renamed(t, res);
	if (record->type == JOURNAL_revoke)
		jobs_revoked(&t->jobs);
	if (res->n_stale) {
		t->workers.revocations++;
		workers_drop_stale(&t->workers);
	}
}

/* Checks that a mounted storage is reachable, and logs a warning if not. */
struct mount_probe {
	struct storage *storage;
	struct storage_req req;
	char *uri;
};

static void on_mount_probed(struct storage_req *req)
{
	struct mount_probe *r = container_of(req, struct mount_probe, req);

	if (req->code)
		log_job_warn(LOG_JOB_UNREACHABLE, "storage is unreachable",
			     "uri=%s error=\"%s\" effect=\"cached metadata is "
			     "served\"",
			     r->uri, req->err.msg);
	storage_req_close(req);
	storage_put(r->storage);
	free(r->uri);
	free(r);
}

static void probe_mounts(struct term *t)
{
	struct mount_view v = { 0 };
	struct mount_probe *r;
	struct err err;

	while (namespace_next_mount(tree(t), v.id, &v) == 0) {
		r = mem_alloc(sizeof(*r));
		if (mounts_storage(&t->mounts, tree(t), v.id, &r->storage,
				   &err)) {
			log_warn("cannot open a mount", "error=\"%s\"",
				 err.msg);
			free(r);
			continue;
		}
		r->uri = mem_strn(v.uri.ptr, v.uri.len);
		storage_get(r->storage);
		storage_list(r->storage, &r->req, "", 1, on_mount_probed);
	}
}

static uint64_t invalidation_position(void *sessions)
{
	return sessions_position(sessions);
}

static bool invalidations_received(void *sessions, uint64_t position)
{
	return sessions_have_received(sessions, position);
}

/* Startup. */

static bool dir_is_leased(void *sessions, uint64_t dir)
{
	return sessions_dir_is_leased(sessions, dir);
}

static unsigned recall_leases(void *sessions, uint64_t dir)
{
	return sessions_poll_holders(sessions, dir);
}

static bool dir_is_shared(void *sessions, uint64_t dir)
{
	return sessions_dir_is_shared(sessions, dir);
}

static void unshare_dir(void *sessions, uint64_t dir)
{
	sessions_unshare(sessions, dir);
}

static void init_parts(struct term *t)
{
	const struct loader_options loader = {
		.loop = t->o.loop,
		.journal = t->o.journal,
		.mounts = &t->mounts,
		.notes = t->o.notes,
		.negative_ttl_ms = t->o.negative_ttl_ms,
		.memory_limit = t->o.memory_limit,
		.memory_ceiling = t->o.memory_ceiling,
		.wall_ms = wall_ms,
		.owner = t,
	};
	const struct workers_options workers = {
		.loop = t->o.loop,
		.clock = journal_serving_clock(t->o.journal),
		.identity = t->o.identity,
		.tree = tree_of,
		.wall_ms = wall_ms,
		.owner = t,
		.host = t->o.host,
		.reports = t->o.reports,
		.changed = on_workers_changed,
	};
	const struct jobs_options jobs = {
		.loop = t->o.loop,
		.journal = t->o.journal,
		.loader = &t->loader,
		.workers = &t->workers,
		.dispatcher = &t->dispatcher,
		.replicator = &t->replicator,
		.durable = t->o.durable,
	};
	const struct sessions_options sessions = {
		.loop = t->o.loop,
		.journal = t->o.journal,
		.log = t->o.changes,
		.syncer = &t->syncer,
		.use = &t->loader.use,
	};
	const struct lease_holders holders = { dir_is_leased, recall_leases,
					       dir_is_shared, unshare_dir,
					       &t->sessions };
	struct journal_numbers numbers;

	list_init(&t->mount_turns);
	worker_wait_init(&t->worker_wait);
	list_init(&t->poll.link);
	mounts_init(&t->mounts, t->o.storage, t->o.identity->key);
	t->mounts.credential = t->o.identity->credential;
	t->began_ms = t->key_activated_ms = loop_now_ms(t->o.loop);
	t->mount_changes = wall_ms(t);
	loader_init(&t->loader, &loader);
	objects_init(&t->objects, &t->loader, t->o.answers_file);
	syncer_init(&t->syncer, &t->loader, &holders, t->o.most_workers != 0);
	sessions_init(&t->sessions, &sessions);
	lock_keeper_init(&t->locks, t->o.loop, t->o.journal);
	workers_init(&t->workers, &workers);
	t->duplicates = (struct duplicates){ .mounts = &t->mounts,
					     .workers = &t->workers };
	load_dispatcher_init(&t->dispatcher, &t->workers, &t->duplicates,
			     storage_limit, t);
	replicator_init(&t->replicator, &t->workers, &t->dispatcher);
	t->replicator.is_for_job = t->o.most_workers != 0;
	gateways_init(&t->gateways, &t->workers);
	journal_numbers(t->o.journal, &numbers);
	workers_lead(&t->workers, numbers.begun);
	resume_notes_lead(t->o.notes, numbers.installs);
	retention_init(&t->retention, t->o.journal, &t->workers,
		       (struct invalidation_progress){ invalidation_position,
						       invalidations_received,
						       &t->sessions },
		       t->o.durable);
	policy_updater_init(&t->policy_updater, t->o.loop, &t->workers);
	expiry_init(&t->expiry, t->o.loop, t->o.journal, &t->workers);
	jobs_init(&t->jobs, &jobs);
	preloader_init(&t->preloader, &t->loader, &t->workers, &t->dispatcher);
	reclaimer_init(&t->reclaimer, t->o.loop, t->o.journal);
}

static bool delays_persist_op(void *owner, const struct persist_op_view *op,
			      bool awaited)
{
	const struct term *t = owner;

	return replaced_holds(&t->retention.replaced, op,
			      awaited ? HOLD_AWAITED : HOLD_PATIENT);
}

static bool loads_for_persist_op(void *owner, const struct persist_op_view *op)
{
	const struct term *t = owner;

	return replaced_holds(&t->retention.replaced, op, HOLD_LOADING);
}

static int admit_persist_op(void *owner, const struct persist_op_view *op,
			    struct persist_op_condition *condition,
			    struct err *err)
{
	struct term *t = owner;

	return leftovers_admit(t->o.leftovers ? t->o.leftovers : t->o.backups,
			       &t->mounts, tree(t), op, condition, err);
}

static bool suspends_persisting(void *owner, uint32_t mount)
{
	const struct term *t = owner;

	return leftovers_stay(t->o.leftovers, mount);
}

static void begin_persisting(struct term *t)
{
	const struct persister_options o = {
		.loop = t->o.loop,
		.journal = t->o.journal,
		.loader = &t->loader,
		.workers = &t->workers,
		.times = t->o.times,
		.admit = t->o.leftovers || t->o.backups ? admit_persist_op
							: NULL,
		.suspends = t->o.leftovers ? suspends_persisting : NULL,
		.holds = delays_persist_op,
		.is_loading = loads_for_persist_op,
		.owner = t,
	};

	persister_init(&t->persister, &o);
}

static void begin_forgetting(struct term *t)
{
	const struct forgetter_options o = {
		.loader = &t->loader,
		.sessions = &t->sessions,
		.workers = &t->workers,
		.locks = &t->locks,
	};

	forgetter_init(&t->forgetter, &o);
}

static void cut_off(struct term *t)
{
	t->state = TERM_ENDED;
	worker_wait_end(t);
	workers_stop(&t->workers);
	loader_stop(&t->loader);
	objects_end_claims(&t->objects);
}

struct term *term_begin(const struct term_options *o)
{
	struct term *t = mem_alloc(sizeof(*t));
	struct namespace_totals totals;

	t->o = *o;
	t->o.durable = durable_in_effect(tree(t), t->o.durable);
	init_parts(t);
	begin_persisting(t);
	begin_forgetting(t);
	worker_wait_begin(t);
	departures_begin(t);
	if (!t->o.most_workers) /* `acached run` checks those that it keeps. */
		probe_mounts(t);
	update_syncer(t);
	reclaimer_run(&t->reclaimer);
	namespace_totals(tree(t), &totals);
	metric_set(METRIC_inodes, totals.inodes);
	log_info("elected leader", "inodes=%" PRIu64 " mounts=%" PRIu64,
		 totals.inodes, totals.mounts);
	return t;
}

/* Calls. */

static void on_answered(void *owner)
{
	struct term *t = owner;

	t->calls--;
}

void term_answer(struct term *t, struct rpc_call *call, const void *req,
		 rpc_handler handler)
{
	t->calls++;
	rpc_call_on_answered(call, on_answered, t);
	handler(t, call, req);
}

/* Shutdown. */

static bool is_quiet(const struct term *t)
{
	return !t->calls && list_empty(&t->mount_turns) &&
	       !t->reclaimer.waiting && jobs_idle(&t->jobs) &&
	       preloader_idle(&t->preloader) &&
	       load_dispatcher_idle(&t->dispatcher) &&
	       lock_keeper_idle(&t->locks) && forgetter_idle(&t->forgetter) &&
	       policy_updater_idle(&t->policy_updater) &&
	       expiry_idle(&t->expiry) && persister_idle(&t->persister) &&
	       retention_idle(&t->retention) && loader_idle(&t->loader) &&
	       syncer_idle(&t->syncer) && replicator_idle(&t->replicator) &&
	       sessions_idle(&t->sessions) && !t->worker_wait.fetching &&
	       !t->departures.records && !t->objects.scans;
}

static void on_drain_poll(struct timer *timer)
{
	struct term *t = container_of(timer, struct term, poll);

	if (t->state == TERM_DRAINS && !is_quiet(t) &&
	    loop_now_ms(t->o.loop) < t->drain_until_ms) {
		loop_timer_start(t->o.loop, &t->poll, POLL_MS, on_drain_poll);
		return;
	}
	if (t->state == TERM_DRAINS)
		cut_off(t);
	if (t->ended)
		t->ended(t->ended_owner);
}

void term_end(struct term *t, uint64_t drain_ms, void (*ended)(void *owner),
	      void *owner)
{
	t->ended = ended;
	t->ended_owner = owner;
	t->drain_until_ms = loop_now_ms(t->o.loop) + drain_ms;
	jobs_stop(&t->jobs);
	preloader_stop(&t->preloader);
	load_dispatcher_stop(&t->dispatcher);
	persister_stop(&t->persister);
	policy_updater_stop(&t->policy_updater);
	retention_stop(&t->retention);
	syncer_stop(&t->syncer);
	sessions_stop(&t->sessions);
	lock_keeper_stop(&t->locks);
	gateways_stop(&t->gateways);
	departures_stop(&t->departures);
	expiry_stop(&t->expiry);
	reclaimer_stop(&t->reclaimer);
	forgetter_stop(&t->forgetter);
	replicator_stop(&t->replicator);
	if (drain_ms) {
		t->state = TERM_DRAINS;
		worker_wait_end(t);
	} else {
		cut_off(t);
	}
	loop_timer_start(t->o.loop, &t->poll, 0, on_drain_poll);
}

bool term_idle(const struct term *t)
{
	return t->state == TERM_ENDED && list_empty(&t->poll.link) &&
	       is_quiet(t);
}

void term_free(struct term *t)
{
	forgetter_close(&t->forgetter);
	sessions_close(&t->sessions);
	syncer_close(&t->syncer);
	page_demand_close(&t->page_demand);
	lock_keeper_close(&t->locks);
	policy_updater_close(&t->policy_updater);
	partial_pins_close(&t->partial_pins);
	mount_sums_close(&t->mount_sums);
	upload_progress_close(&t->upload_progress);
	persister_close(&t->persister);
	retention_close(&t->retention);
	replicator_close(&t->replicator);
	load_dispatcher_close(&t->dispatcher);
	workers_close(&t->workers);
	departures_close(&t->departures);
	objects_close(&t->objects);
	loader_close(&t->loader);
	duplicates_reset(&t->duplicates);
	mounts_end(&t->mounts);
	free(t);
}
