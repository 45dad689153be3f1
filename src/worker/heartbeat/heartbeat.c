/*
 * Registers the worker with the leading master and sends heartbeats.
 *
 * Each heartbeat carries an incremental block report: the files that were
 * cached or removed since the last one.  Followers get the same reports
 * (report_targets.h).
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "cluster/activity_counters.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"
#include "runtime/secrets/secret.h"
#include "store/drafts/drafts.h"
#include "worker/common/storage_watch.h"
#include "worker/heartbeat/heartbeat.h"
#include "worker/heartbeat/tiers.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

#define RETRY_MS        1000
#define DEFERRED_MS     250
#define SOON_MS         50 /* the first tries: roles start together */
#define SOON_TRIES      40
#define HEARTBEAT_MS    1000 /* until the master says otherwise */
#define CHANGE_DELAY_MS 100  /* from a change to the heartbeat that tells it */
/* For the master to take note that we leave. */
#define LEAVE_MS timeout_scaled(500)

static void heartbeat_schedule(struct heartbeat *hb, uint64_t ms);

static schema_str str_of(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

/* ---- reports ---- */

static void on_change(void *owner, uint64_t file, enum store_change what)
{
	struct heartbeat *hb = owner;

	hb->o.store_changed(hb->o.owner, file, what);
	if (what != STORE_DAMAGED)
		report_targets_add_change(&hb->targets, file, what);
}

/* The counters of the store, as far as they are not counted yet. */
static void count_store(struct heartbeat *hb, const struct store_totals *t)
{
	metric_add(METRIC_evictions, t->evictions - hb->evictions);
	metric_add(METRIC_evicted_bytes, t->evicted_bytes - hb->evicted_bytes);
	metric_add(METRIC_evicted_unread_bytes,
		   t->evicted_unread_bytes - hb->evicted_unread_bytes);
	metric_add(METRIC_not_admitted, t->not_admitted - hb->not_admitted);
	metric_set(METRIC_cache_capacity, t->capacity);
	metric_set(METRIC_cache_withheld, t->withheld);
	metric_set(METRIC_cache_used, t->used);
	metric_set(METRIC_cache_pinned, t->pinned + t->kept);
	metric_set(METRIC_local_replicas, t->roles[STORE_LOCAL_REPLICA]);
	metric_set(METRIC_local_replica_bytes, t->replica_bytes);
	metric_add(METRIC_damaged_files, t->corrupt - hb->damaged);
	metric_add(METRIC_scrubbed_files,
		   t->scrubbed_files - hb->scrubbed_files);
	metric_add(METRIC_scrubbed_bytes,
		   t->scrubbed_bytes - hb->scrubbed_bytes);
	metric_set(METRIC_unverified_files, t->unverified);
	tiers_update_metrics(hb, t);
	hb->o.sending(hb->o.owner);
	hb->evictions = t->evictions;
	hb->evicted_bytes = t->evicted_bytes;
	hb->evicted_unread_bytes = t->evicted_unread_bytes;
	hb->not_admitted = t->not_admitted;
	hb->damaged = t->corrupt;
	hb->scrubbed_files = t->scrubbed_files;
	hb->scrubbed_bytes = t->scrubbed_bytes;
}

/* Once: what is sent next time is newer. */
static void ask_master_once(struct heartbeat *hb,
			    const struct rpc_method *method,
			    const void *request, cluster_done_fn done)
{
	const struct cluster_call_options how = { .once = true };

	hb->calling = true;
	cluster_send(hb->cluster, &hb->call, &how, method, request, done);
}

static void heartbeat_call_ended(struct heartbeat *hb, int code)
{
	hb->calling = false;
	if (code == -EXDEV && !hb->call.heard)
		hb->o.other_cluster(hb->o.owner);
}

static void on_reported(struct cluster_call *call, int code, const void *reply);

/* The master knows that we leave, or does not listen. */
static void heartbeat_leave_end(struct heartbeat *hb)
{
	void (*left)(void *owner) = hb->left;

	loop_timer_stop(&hb->next_beat);
	hb->left = NULL;
	if (left)
		left(hb->o.owner);
}

static schema_named_number_array heartbeat_numbers(
	struct heartbeat *hb, const struct store_totals *totals,
	struct named_number out[6])
{
	struct store_draft_totals t;
	size_t n = 3;

	store_measure_disks(hb->store);
	store_draft_totals(hb->store, &t);
	out[0] = (struct named_number){ str_of(NUMBER_DRAFT_BYTES), t.bytes };
	out[1] = (struct named_number){ str_of(NUMBER_DRAFT_FREE),
					t.free_drafts ? t.free : 0 };
	out[2] = (struct named_number){ str_of(NUMBER_DIRS_FAILED),
					totals->dirs_failed +
						totals->dirs_starved };
	if (totals->withheld)
		out[n++] = (struct named_number){ str_of(NUMBER_WITHHELD),
						  totals->withheld };
	if (hb->handover)
		out[n++] = (struct named_number){ str_of(NUMBER_HANDOVER), 1 };
	if (hb->env->has_local_replicas || totals->roles[STORE_LOCAL_REPLICA])
		out[n++] = (struct named_number){ str_of(NUMBER_LOCAL_REPLICAS),
						  1 };
	return (schema_named_number_array){ out, n };
}

static void heartbeat_send(struct heartbeat *hb)
{
	struct heartbeat_request req = { .worker = hb->env->id };
	struct report_target *master = hb->targets.leader;
	struct holds_request changes = { 0 };
	struct tier_info tiers[N_TIERS];
	struct named_number numbers[6];
	char failed_dirs[256];
	uint64_t pins[STORE_EVICTED_PINS];
	struct storage_fault faults[STORAGE_FAULTS_MAX];
	struct throttled_mount throttled[STORAGE_FAULTS_MAX];
	uint64_t activity[ACTIVITY_COUNTERS];
	struct store_totals t;
	uint64_t *ids;

	if (master->asked) { /* before it began to lead */
		heartbeat_schedule(hb, SOON_MS);
		return;
	}
	store_take_changes(hb->store, on_change, hb);
	/* Some may wait for the index. */
	hb->changes_pending = store_backlog(hb->store).has_changes;
	block_report_build_full_list(&master->changes, hb->store);
	store_totals(hb->store, &t);
	count_store(hb, &t);
	req.epoch = hb->cluster->set.live.epoch;
	req.capacity = t.capacity;
	req.used = t.used;
	req.tiers = tiers_infos(&t, tiers);
	req.numbers = heartbeat_numbers(hb, &t, numbers);
	store_name_failed_dirs(hb->store, failed_dirs, sizeof(failed_dirs));
	req.failed_dirs = str_of(failed_dirs);
	req.life = hb->life;
	req.pool = hb->env->pool;
	req.leaving = hb->leaving;
	hb->leave_reported = hb->leaving;
	if (hb->handover == HANDOVER_DUE)
		hb->handover = HANDOVER_SENT;
	ids = block_report_next(&master->changes, &changes);
	req.number = changes.number;
	req.full = changes.full;
	req.added = changes.added;
	req.complete = changes.complete;
	req.removed = changes.removed;
	req.blocks = block_lists_next(&master->lists, hb->store, &req.added);
	open_mounts_count_requests(hb->o.mounts);
	mount_report_build(&hb->mounts, hb->env, &req);
	if (hb->flush == FLUSH_DUE && !hb->env->mount_counts.first_changed)
		hb->flush = FLUSH_SENT;
	req.storage_faults = storage_watches_report(hb->o.mounts, faults);
	req.throttled = open_mounts_throttled(hb->o.mounts, throttled);
	req.evicted_pins =
		(schema_u64_array){ pins, store_evicted_pins(hb->store, pins) };
	activity_counters_read(activity);
	req.activity = (schema_u64_array){ activity, ACTIVITY_COUNTERS };
	ask_master_once(hb, RPC_MASTER_METHOD(heartbeat), &req, on_reported);
	free(ids);
}

static void warn_no_master(struct heartbeat *hb, const struct err *err)
{
	if (!hb->no_master_logged && !hb->env->stopping)
		log_warn("no master is reachable, serving cached data only",
			 "error=\"%s\"", err->msg);
	hb->no_master_logged = true;
}

static void on_reported(struct cluster_call *call, int code, const void *reply)
{
	struct heartbeat *hb = container_of(call, struct heartbeat, call);
	const struct heartbeat_reply *r = reply;
	struct block_report *changes = &hb->targets.leader->changes;
	bool taken = !code && !r->report && !r->register_again;

	heartbeat_call_ended(hb, code);
	if (hb->handover == HANDOVER_SENT)
		hb->handover = HANDOVER_TOLD;
	if (hb->flush == FLUSH_SENT)
		hb->flush = taken ? FLUSH_NONE : FLUSH_DUE;
	block_report_answered(changes, taken);
	mount_report_answered(&hb->mounts, hb->env, code ? NULL : r);
	block_lists_answered(&hb->targets.leader->lists, taken);
	if (hb->leaving) {
		if (hb->leave_reported || code)
			heartbeat_leave_end(hb);
		else
			heartbeat_send(hb); /* that one did not say so */
		return;
	}
	if (code) {
		warn_no_master(hb, &call->err);
		heartbeat_schedule(hb, RETRY_MS);
		return;
	}
	hb->no_master_logged = false;
	env_note_epoch(hb->env, r->epoch);
	if (!r->register_again)
		hb->policy_version = r->policy_version;
	if (r->report)
		block_report_resume(changes, 0);
	if (r->register_again)
		hb->env->id = 0;
	else
		report_targets_send(hb);
	hb->o.replied(hb->o.owner, r);
	heartbeat_schedule(hb, block_report_count(changes) || !taken ? 0
			       : hb->changes_pending || hb->flush
				       ? CHANGE_DELAY_MS
				       : hb->heartbeat_ms);
}

/* ---- registration ---- */

static void on_registered(struct cluster_call *call, int code,
			  const void *reply)
{
	struct heartbeat *hb = container_of(call, struct heartbeat, call);
	const struct register_worker_reply *r = reply;

	heartbeat_call_ended(hb, code);
	hb->unheard = call->heard ? 0 : hb->unheard + 1;
	if (hb->unheard && !hb->env->stopping &&
	    hb->unheard % hb->cluster->masters.n == 0)
		hb->o.unheard(hb->o.owner, code, &call->err);
	if (call->heard && code == -EINPROGRESS) {
		if (!hb->deferred_ms)
			hb->deferred_ms = loop_now_ms(hb->loop);
		hb->o.unheard(hb->o.owner, code, &call->err);
		heartbeat_schedule(hb, DEFERRED_MS);
		return;
	}
	hb->deferred_ms = 0;
	if (call->heard && code == -EEXIST)
		hb->o.cloned(hb->o.owner);
	if (code && hb->tries++ < SOON_TRIES) {
		heartbeat_schedule(hb, SOON_MS);
		return;
	}
	if (code) {
		warn_no_master(hb, &call->err);
		heartbeat_schedule(hb, RETRY_MS);
		return;
	}
	log_info("registered", "id=%" PRIu32 " epoch=%" PRIu64, r->id,
		 r->epoch);
	hb->no_master_logged = hb->addresses_changed = false;
	hb->o.registered(hb->o.owner,
			 r->cluster.len == 16 ? r->cluster.ptr : NULL);
	hb->env->id = hb->cluster->self = r->id;
	report_targets_set_leader(hb, r->master, r->heard);
	mount_report_registered(&hb->mounts, hb->env);
	hb->env->block_size = r->block_size;
	store_set_cluster_block_size(hb->store, r->block_size);
	hb->heartbeat_ms = r->heartbeat_ms ? r->heartbeat_ms : HEARTBEAT_MS;
	/* However it is numbered: a master without its state has begun anew. */
	cluster_refresh(hb->cluster);
	heartbeat_schedule(hb, 0);
}

static void register_self(struct heartbeat *hb)
{
	const struct worker_entry *own =
		worker_table_get(&hb->known_set, hb->cluster->self);
	struct register_worker_request req = {
		.uuid = { hb->o.uuid, 16 },
		.host = str_of(hb->o.host),
		.life = hb->life,
		.holds = true,
		.pool = hb->env->pool,
		.node = hb->o.node,
		.restart_ms = hb->o.restart_ms,
		.zone = str_of(hb->o.zone ? hb->o.zone : ""),
		.weight = own ? own->info.capacity : 0,
		.policy_version = hb->policy_version,
	};
	schema_str *addresses;
	struct store_totals t;
	size_t n = 0;

	if (hb->o.lineage) {
		req.place = hb->o.lineage->place;
		req.former_place = hb->o.lineage->former_place;
		req.run = hb->o.lineage->run;
	}
	if (hb->deferred_ms)
		req.deferred_ms = loop_now_ms(hb->loop) - hb->deferred_ms;
	while (hb->o.addresses[n])
		n++;
	addresses = mem_array(n, sizeof(*addresses));
	for (req.addresses.n = 0; req.addresses.n < n; req.addresses.n++)
		addresses[req.addresses.n] =
			str_of(hb->o.addresses[req.addresses.n]);
	req.addresses.at = addresses;
	store_totals(hb->store, &t);
	req.capacity = t.capacity;
	req.used = t.used;
	ask_master_once(hb, RPC_MASTER_METHOD(register_worker), &req,
			on_registered);
	free(addresses);
}

/* ---- the beat ---- */

static void on_beat(struct timer *t)
{
	struct heartbeat *hb = container_of(t, struct heartbeat, next_beat);

	if (hb->calling)
		return;
	if (hb->env->id && !hb->addresses_changed)
		heartbeat_send(hb);
	else
		register_self(hb);
}

static void heartbeat_schedule(struct heartbeat *hb, uint64_t ms)
{
	if (!hb->stopped && !hb->leaving)
		loop_timer_start(hb->loop, &hb->next_beat,
				 hb->is_urgent ? 0 : ms, on_beat);
	hb->is_urgent = false;
}

void heartbeat_set_addresses(struct heartbeat *hb, char *const *addresses)
{
	hb->o.addresses = addresses;
	hb->addresses_changed = true;
}

void heartbeat_hurry(struct heartbeat *hb)
{
	hb->is_urgent = true;
	if (hb->calling || hb->stopped || hb->leaving)
		return;
	loop_timer_stop(&hb->next_beat);
	heartbeat_schedule(hb, 0);
}

void heartbeat_flush(struct heartbeat *hb)
{
	hb->flush = FLUSH_DUE;
	heartbeat_hurry(hb);
}

void heartbeat_note_new_leader(struct heartbeat *hb)
{
	heartbeat_hurry(hb);
}

void heartbeat_announce_handover(struct heartbeat *hb)
{
	hb->handover = HANDOVER_DUE;
	hb->handover_until_ms = loop_now_ms(hb->loop) + LEAVE_MS;
	heartbeat_hurry(hb);
}

bool heartbeat_handover_is_announced(const struct heartbeat *hb)
{
	return hb->handover == HANDOVER_TOLD || !hb->env->id ||
	       loop_now_ms(hb->loop) >= hb->handover_until_ms;
}

void heartbeat_note_change(struct heartbeat *hb)
{
	hb->changes_pending = true;
	if (hb->calling || hb->stopped || hb->leaving || !hb->env->id ||
	    hb->next_beat.at_ms <= loop_now_ms(hb->loop) + CHANGE_DELAY_MS)
		return;
	loop_timer_stop(&hb->next_beat);
	heartbeat_schedule(hb, CHANGE_DELAY_MS);
}

static void on_leave_late(struct timer *t)
{
	heartbeat_leave_end(container_of(t, struct heartbeat, next_beat));
}

void heartbeat_leave(struct heartbeat *hb, void (*left)(void *owner))
{
	hb->leaving = true;
	hb->left = left;
	loop_timer_stop(&hb->next_beat);
	loop_timer_start(hb->loop, &hb->next_beat, hb->env->id ? LEAVE_MS : 0,
			 on_leave_late);
	if (hb->env->id && !hb->calling)
		heartbeat_send(hb);
}

void heartbeat_start(struct heartbeat *hb, struct worker_env *env,
		     const struct heartbeat_options *o)
{
	hb->env = env;
	hb->loop = env->loop;
	hb->store = env->store;
	hb->cluster = env->cluster;
	hb->o = *o;
	report_targets_init(&hb->targets);
	worker_table_init(&hb->known_set);
	while (!hb->life)
		secret_random(&hb->life, sizeof(hb->life));
	hb->heartbeat_ms = HEARTBEAT_MS;
	list_init(&hb->next_beat.link);
	heartbeat_schedule(hb, 0);
}

void heartbeat_stop(struct heartbeat *hb)
{
	hb->stopped = true;
	loop_timer_stop(&hb->next_beat);
}

void heartbeat_close(struct heartbeat *hb)
{
	if (!hb->env) /* never started */
		return;
	worker_table_close(&hb->known_set);
	report_targets_close(&hb->targets);
	mount_report_close(&hb->mounts);
}
