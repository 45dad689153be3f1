/*
 * Implements monitor.h.
 *
 * A follower keeps up if it acknowledges the leader's messages, and stores the
 * entries that the leader had a moment ago.  The first condition also detects a
 * follower that the leader cannot reach while the journal is idle.
 */
#include "master/health/monitor.h"

#include <assert.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/cluster/worker_ids.h"
#include "core/namespace/policy/rules.h"
#include "master/health/fitness.h"
#include "master/health/mount_reads.h"
#include "master/health/worker_names.h"
#include "master/state/mount_roots.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"
#include "runtime/secrets/validity.h"

enum { UPDATE_MS = 500, MEMBERS_MAX = 64, PATH_SHOWN = 4096 };

static_assert(METRIC_health_down - METRIC_health_healthy == HEALTH_DOWN,
	      "one metric per verdict, in the same order");
static_assert(METRIC_fault_storage_failing - METRIC_fault_no_leader ==
		      HEALTH_FAULTS - 1,
	      "one metric per fault, in the same order");

struct follower_progress {
	raft_id id;
	uint64_t target;   /* the leader's last entry at `since_ms` */
	uint64_t since_ms; /* when the follower reached the previous target */
	uint64_t first_ms; /* when this leader began to watch it */
};

struct health_monitor {
	struct master *m;
	struct timer update;
	uint64_t term; /* to which `followers` refers */
	struct follower_progress followers[MEMBERS_MAX]; /* in member order */
	uint64_t checkpoints, checkpoint_failures;       /* as last seen */
	bool checkpoints_failing;
	struct due_credentials credentials;
};

/* ---- masters ---- */

static uint64_t monitor_lag_ms(struct health_monitor *h,
			       struct follower_progress *p,
			       const struct journal_member *member,
			       uint64_t last_index)
{
	const uint64_t now_ms = loop_now_ms(h->m->o.loop);
	uint64_t ok_ms = peers_followed_ms(h->m->peers, member->id, h->term);

	if (p->id != member->id)
		*p = (struct follower_progress){ .id = member->id,
						 .first_ms = now_ms };
	if (member->index >= p->target) {
		p->target = last_index;
		p->since_ms = now_ms;
	}
	if (ok_ms < p->first_ms)
		ok_ms = p->first_ms;
	if (ok_ms > p->since_ms)
		ok_ms = p->since_ms;
	return now_ms - ok_ms;
}

static size_t monitor_masters(struct health_monitor *h, uint64_t last_index,
			      struct health_master out[MEMBERS_MAX])
{
	const struct master *m = h->m;
	struct journal_member member;
	unsigned n;

	if (h->term != journal_term(m->journal)) {
		h->term = journal_term(m->journal);
		for (n = 0; n < MEMBERS_MAX; n++)
			h->followers[n].id = 0;
	}
	for (n = 0; n < MEMBERS_MAX && journal_member(m->journal, n, &member);
	     n++) {
		out[n] = (struct health_master){
			.id = member.id,
			.address = member_address(&m->roster, &member),
			.leads = member.leads,
			.votes = member.votes,
			.diverged =
				compare_has_diverged(&m->compare, member.id),
		};
		if (member.self)
			continue;
		out[n].silent_ms = peers_silent_ms(m->peers, member.id);
		out[n].lag_ms = monitor_lag_ms(h, &h->followers[n], &member,
					       last_index);
	}
	return n;
}

static void monitor_note_checkpoints(struct health_monitor *h,
				     const struct journal_numbers *j)
{
	if (j->checkpoints != h->checkpoints)
		h->checkpoints_failing = false;
	else if (j->checkpoint_failures != h->checkpoint_failures)
		h->checkpoints_failing = true;
	h->checkpoints = j->checkpoints;
	h->checkpoint_failures = j->checkpoint_failures;
}

static void monitor_on_probed(struct journal_req *req,
			      const struct namespace_result *)
{
	free(req);
}

/* The journal notices free space only when it writes, so give it a record that
 * changes nothing. */
static void monitor_probe_journal(struct health_monitor *h)
{
	struct journal_record record = { .type = JOURNAL_reclaim };

	journal_submit(h->m->journal, &record,
		       mem_alloc(sizeof(struct journal_req)),
		       monitor_on_probed);
}

/* ---- workers and mounts ---- */

static void monitor_note_worker(void *workers, uint32_t id, bool decommissioned)
{
	struct health_worker *w = (struct health_worker *)workers + (id - 1);

	w->decommissioned = decommissioned;
	w->forgotten = false;
}

struct health_worker *health_monitor_workers(const struct health_monitor *h,
					     size_t *n)
{
	const struct namespace *ns = journal_namespace(h->m->journal);
	const struct workers *registered = &h->m->term->workers;
	struct namespace_totals totals;
	struct health_worker *all;

	namespace_totals(ns, &totals);
	*n = totals.workers;
	all = mem_array(*n + 1, sizeof(*all));
	for (uint32_t id = 1; id <= *n; id++) {
		const struct worker_name *name =
			worker_names_get(h->m->worker_names, id);

		all[id - 1] = (struct health_worker){
			.id = id,
			.host = name->host,
			.address = name->address,
			.forgotten = true,
		};
	}
	worker_ids_each(ns, monitor_note_worker, all);
	for (uint32_t id = 1; id <= *n; id++)
		all[id - 1].forgotten |=
			departures_has_forgotten(&h->m->term->departures, id);
	for (size_t i = 0; i < registered->n; i++) {
		const struct known_worker *k = registered->at[i];

		assert(k->id >= 1 && k->id <= *n);
		all[k->id - 1].live = k->live;
		all[k->id - 1].unreachable = k->unreachable;
		all[k->id - 1].dir_failed = k->dirs_failed > 0;
		all[k->id - 1].failed_dirs = k->failed_dirs;
		all[k->id - 1].no_capacity = k->capacity == 0;
	}
	return all;
}

/* A worker's report that requests to a storage fail. */
static char *monitor_worker_cause(const struct known_worker *k, uint32_t mount)
{
	for (size_t i = 0; k && i < k->n_storage_faults; i++)
		if (k->storage_faults[i].mount == mount)
			return mem_printf("worker %u (%s): %s", k->id, k->host,
					  k->storage_faults[i].why.ptr);
	return NULL;
}

/* Returns NULL if there is no such mount.  The caller frees the result. */
static char *monitor_mount_path(const struct term *t, uint32_t mount)
{
	const struct namespace *ns = journal_namespace(t->o.journal);
	char path[PATH_SHOWN];
	struct mount_view v;

	if (namespace_mount(ns, mount, &v) ||
	    namespace_path(ns, v.root, path, sizeof(path)) < 0)
		return NULL;
	return mem_str(path);
}

/* Marks the workers that are cut off.  `failing` gets, by mount, a worker whose
 * requests fail without another worker to make them. */
static void monitor_storage_faults(const struct term *t,
				   struct health_worker *workers,
				   struct map *failing)
{
	for (size_t i = 0; i < t->workers.n; i++) {
		struct known_worker *k = t->workers.at[i];
		struct health_worker *w = &workers[k->id - 1];

		for (size_t j = 0; k->live && j < k->n_storage_faults; j++) {
			const struct storage_fault *f = &k->storage_faults[j];

			if (!f->cut_off && f->mount) {
				map_put(failing, f->mount, k);
			} else if (!w->cut_off_from) {
				w->cut_off_from =
					monitor_mount_path(t, f->mount);
				w->cut_off_cause = f->why.ptr;
			}
		}
	}
}

/* Maps each mount to the longest time for which its storage has been throttling
 * a worker, in place of a pointer. */
static void monitor_throttling(const struct term *t, struct map *longest)
{
	for (size_t i = 0; i < t->workers.n; i++) {
		const struct known_worker *k = t->workers.at[i];

		for (size_t j = 0; k->live && j < k->n_throttled; j++) {
			const struct throttled_mount m = k->throttled[j];

			if (m.mount &&
			    m.ms > (uintptr_t)map_get(longest, m.mount))
				map_put(longest, m.mount,
					(void *)(uintptr_t)m.ms);
		}
	}
}

/* Returns the mounts that have a fault.  The caller frees the array, the paths
 * and the causes. */
static struct health_mount *monitor_mounts(struct term *t, bool persist_stalled,
					   const struct map *failing, size_t *n)
{
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct health_mount *all = NULL, mount;
	struct mount_view v = { 0 };
	struct map throttled = { 0 };

	*n = 0;
	monitor_throttling(t, &throttled);
	while (namespace_next_mount(ns, v.id, &v) == 0) {
		const struct known_worker *k = map_get(failing, v.id);
		const char *cause = outage_cause(&t->loader, v.id);
		const struct storage *own = map_get(&t->mounts.by_id, v.id);

		mount.throttled_ms = (uintptr_t)map_get(&throttled, v.id);
		if (own && !mount.throttled_ms)
			mount.throttled_ms = storage_throttling_ms(own);
		if (own && !cause && !mount.throttled_ms &&
		    storage_silent_ms(own) >= STORAGE_SILENT_MS)
			cause = "the storage does not answer the leader";
		mount.persist_stalled =
			persist_stalled &&
			persister_is_stalled(&t->persister, v.id);
		mount.storage_failing = cause || k;
		if ((!mount.persist_stalled && !mount.storage_failing &&
		     !mount.throttled_ms) ||
		    !(mount.path = monitor_mount_path(t, v.id)))
			continue;
		mount.cause =
			cause ? mem_str(cause) : monitor_worker_cause(k, v.id);
		all = mem_resize(all, *n + 1, sizeof(*all));
		all[(*n)++] = mount;
	}
	map_close(&throttled);
	return all;
}

/* Returns the paths of the pins that still exist, and whose files a live worker
 * has evicted.  The caller frees them and the array. */
static char **monitor_evicted_pins(const struct term *t, size_t *n)
{
	const struct namespace *ns = journal_namespace(t->o.journal);
	char path[PATH_SHOWN], **all = NULL;
	struct map seen = { 0 };
	struct rules rules;

	*n = 0;
	for (size_t i = 0; i < t->workers.n; i++) {
		struct known_worker *k = t->workers.at[i];

		for (size_t j = 0; k->live && j < WORKERS_EVICTED_PINS; j++) {
			const uint64_t pin = k->evicted_pins[j];

			if (!pin || map_put(&seen, pin, k) ||
			    namespace_rules(ns, pin, &rules) || !rules.pinned ||
			    namespace_path(ns, pin, path, sizeof(path)) < 0)
				continue;
			all = mem_resize(all, *n + 1, sizeof(*all));
			all[(*n)++] = mem_str(path);
		}
	}
	map_close(&seen);
	return all;
}

/* ---- the verdict ---- */

/* With NULL, this process has no verdict. */
static void monitor_publish(const struct health_result *r)
{
	for (unsigned i = 0; i < HEALTH_VERDICTS; i++)
		metric_set(METRIC_health_healthy + i, r && r->verdict == i);
	for (unsigned i = 0; i < HEALTH_FAULTS; i++)
		metric_set(METRIC_fault_no_leader + i,
			   r ? r->faults[i].count : 0);
}

bool health_monitor_is_waiting(const struct health_monitor *h)
{
	struct health_worker *workers;
	bool missing = false;
	size_t n;

	if (!h->m->term->worker_wait.registering)
		return false;
	workers = health_monitor_workers(h, &n);
	for (size_t i = 0; i < n; i++)
		missing |= health_worker_is_lost(&workers[i]);
	free(workers);
	return missing;
}

const struct due_credentials *health_monitor_credentials(
	const struct health_monitor *h)
{
	return &h->credentials;
}

void health_monitor_assess(struct health_monitor *h, struct health_result *out)
{
	struct term *t = h->m->term;
	const struct persist_numbers persist = persister_numbers(&t->persister);
	struct health_facts facts = { .source = HEALTH_FROM_LEADER,
				      .timeout_scale = timeout_scale() };
	struct health_master masters[MEMBERS_MAX];
	struct health_worker *workers;
	struct health_mount *mounts;
	struct map failing = { 0 };
	const char *expired[CREDENTIALS_LISTED];
	char **pins = monitor_evicted_pins(t, &facts.n_evicted_pins);
	struct journal_numbers journal;

	journal_numbers(h->m->journal, &journal);
	monitor_note_checkpoints(h, &journal);
	facts.masters = masters;
	facts.n_masters = monitor_masters(h, journal.index, masters);
	facts.leader_unfit = fitness_complaint(h->m->fitness);
	facts.journal_full = journal.disk_full;
	facts.checkpoints_failing = h->checkpoints_failing;
	facts.namespace_full = memory_limit_is_exhausted(&t->loader.memory);
	facts.workers = workers = health_monitor_workers(h, &facts.n_workers);
	facts.expired = expired;
	for (; facts.n_expired < h->credentials.n_expired; facts.n_expired++)
		expired[facts.n_expired] =
			h->credentials.at[facts.n_expired].text;
	facts.evicted_pins = (const char *const *)pins;
	facts.lost_files = persist.lost;
	/* Leave out the causes of a stall that are reasons of their own. */
	facts.persist_stalled = persist.stalls & ~(1U << STALL_WORKERLESS) &
				~(persist.lost ? 1U << STALL_LOST : 0);
	monitor_storage_faults(t, workers, &failing);
	facts.mounts = mounts = monitor_mounts(t, facts.persist_stalled,
					       &failing, &facts.n_mounts);
	health_assess(&facts, out);
	monitor_publish(out);
	for (size_t i = 0; i < facts.n_mounts; i++) {
		free((char *)(uintptr_t)mounts[i].path);
		free((char *)(uintptr_t)mounts[i].cause);
	}
	for (size_t i = 0; i < facts.n_workers; i++)
		free((char *)(uintptr_t)workers[i].cut_off_from);
	for (size_t i = 0; i < facts.n_evicted_pins; i++)
		free(pins[i]);
	free(pins);
	map_close(&failing);
	free(mounts);
	free(workers);
}

static void monitor_assess_leaderless(struct health_monitor *h)
{
	struct health_master masters[MEMBERS_MAX];
	struct health_facts facts = { .source = HEALTH_FROM_FOLLOWER,
				      .timeout_scale = timeout_scale(),
				      .masters = masters };
	struct health_result result;

	facts.n_masters = monitor_masters(h, 0, masters);
	health_assess(&facts, &result);
	monitor_publish(&result);
}

static void monitor_on_update(struct timer *timer)
{
	struct health_monitor *h =
		container_of(timer, struct health_monitor, update);
	const struct master *m = h->m;
	struct journal_numbers journal;
	struct health_result result;

	mount_reads_publish(m->stopped ? NULL : m->term);
	metric_set(METRIC_under_replicated_files,
		   m->term && !m->stopped ? durable_under_replicated(
						    &m->term->retention.durable)
					  : 0);
	if (m->stopped) {
		monitor_publish(NULL);
		return;
	}
	loop_timer_start(m->o.loop, timer, UPDATE_MS, monitor_on_update);
	due_credentials_update(&h->credentials, m);
	if (m->term) {
		outages_check(&m->term->loader);
		mount_roots_renew(m->term);
	}
	if (m->term && !health_monitor_is_waiting(h))
		health_monitor_assess(h, &result);
	else if (!m->term && !m->leader && !m->removed)
		monitor_assess_leaderless(h);
	else
		monitor_publish(NULL);
	journal_numbers(m->journal, &journal);
	if (m->term && journal.disk_full && !journal.waiting)
		monitor_probe_journal(h);
}

struct health_monitor *health_monitor_new(struct master *m)
{
	struct health_monitor *h = mem_alloc(sizeof(*h));

	h->m = m;
	list_init(&h->update.link);
	loop_timer_start(m->o.loop, &h->update, UPDATE_MS, monitor_on_update);
	return h;
}

void health_monitor_free(struct health_monitor *h)
{
	loop_timer_stop(&h->update);
	validity_clear(&h->credentials);
	free(h);
}
