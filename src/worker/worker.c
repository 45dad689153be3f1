/*
 * Starts and stops a worker, and connects its modules (state.h).  An event that
 * one module must pass to a higher one arrives here as a callback.
 */

#include "worker/worker.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "runtime/memory/job_memory.h"
#include "runtime/memory/memory.h"
#include "runtime/network/address.h"
#include "store/drafts/drafts.h"
#include "worker/state.h"
#include "worker/write/spill_note.h"

#define LOG_MODULE "worker"
#include "runtime/report/log.h"

/* What calls in flight get to end when the worker stops, then to tell that they
 * have failed, then what was cancelled to end. */
#define DRAIN_MS   5000
#define LAST_MS    1000
#define GIVE_UP_MS 2000

/* For a master that is missing, and for its answer: who asks us goes on
 * waiting, or asks another. */
#define MASTER_MS timeout_scaled(5000)

/* ---- events of the cluster ---- */

static void on_call_begun(void *owner)
{
	env_hold(&((struct worker *)owner)->env);
}

static void on_call_ended(void *owner)
{
	env_release(&((struct worker *)owner)->env);
}

static void on_workers_learned(void *owner, const struct workers_reply *reply)
{
	struct worker *w = owner;

	pools_workers_changed(&w->pools);
	if (known_set_update(&w->heartbeat, reply))
		replicas_workers_changed(&w->replicas);
}

static void on_new_leader(void *owner)
{
	heartbeat_note_new_leader(&((struct worker *)owner)->heartbeat);
}

static void on_peer_unreachable(void *owner, uint32_t peer)
{
	fetches_peer_unreachable(&((struct worker *)owner)->fetcher, peer);
}

static void on_session_lost(void *role, struct rpc_session *s)
{
	struct worker *w = role;

	grants_session_ended(&w->reads, s);
	guard_session_ended(&w->guard, s);
	drafts_session_ended(&w->drafts, s);
}

/* ---- events of the heartbeat module ---- */

static void bind_cluster(struct worker *w, const uint8_t *cluster)
{
	const bool same = memcmp(store_cluster(w->env.store), cluster, 16) == 0;
	const bool was_foreign = store_bind(w->env.store, cluster);

	if (!same)
		drafts_reload(&w->drafts);
	/* Disconnects the old cluster's clients, whose ids mean other files. */
	rpc_server_joined(w->server, cluster);
	if (!was_foreign)
		return;
	log_warn("the cache belonged to another cluster", "effect=%s",
		 "emptied");
	hot_replicas_forget(&w->replicas);
	fetcher_forget_files(&w->fetcher);
	patterns_forget(&w->fetcher);
	open_mounts_forget(&w->mounts);
}

static bool worker_holds_data(struct worker *w)
{
	struct store_draft_totals drafts;
	struct store_totals cache;

	store_totals(w->env.store, &cache);
	store_draft_totals(w->env.store, &drafts);
	return cache.files || drafts.drafts;
}

/* A master that was started without its state has founded a new cluster.
 * Joining that would empty the cache, so only a restart of the worker does. */
static void on_other_cluster(void *owner)
{
	struct worker *w = owner;

	if (w->membership == WORKER_NEW || !worker_holds_data(w)) {
		memset(w->joined, 0, sizeof(w->joined));
	} else if (w->membership == WORKER_JOINED) {
		w->membership = WORKER_REFUSING;
		w->o.refusing(w->o.owner, true);
	}
}

static void worker_note_joined(struct worker *w)
{
	memcpy(w->joined, store_cluster(w->env.store), sizeof(w->joined));
	if (w->membership == WORKER_REFUSING)
		w->o.refusing(w->o.owner, false);
	w->membership = WORKER_JOINED;
}

static void on_registered(void *owner, const uint8_t *cluster)
{
	struct worker *w = owner;

	if (cluster)
		bind_cluster(w, cluster);
	worker_note_joined(w);
	if (w->o.registered)
		w->o.registered(w->o.owner);
	draft_retention_registered(&w->drafts);
	announcer_registered(&w->fetcher.in_use.announcer);
}

/* Derived from the uuid, so it is known before the worker has registered. */
static uint64_t node_of(const uint8_t uuid[16])
{
	uint64_t node = 0;

	for (unsigned i = 0; i < 16; i++)
		node = (node ^ uuid[i]) * UINT64_C(0x100000001b3); /* FNV-1a */
	return node ? node : 1;
}

/* The cache and the drafts stay, since their ids are valid in the whole
 * cluster. Retention drops the drafts that no file needs. */
static void on_cloned(void *owner)
{
	struct worker *w = owner;

	if (w->env.stopping || !w->o.renew_uuid || !w->o.renew_uuid(w->o.owner))
		return;
	w->env.id = w->cluster.self = 0;
	w->heartbeat.o.node = w->identity.node = node_of(w->o.uuid);
	rpc_server_set_node(w->server, w->identity.node);
	spill_notes_disown(&w->drafts);
}

static void on_unheard(void *owner, int code, const struct err *err)
{
	const struct worker *w = owner;

	if (w->o.unheard)
		w->o.unheard(w->o.owner, code, err);
}

static void on_store_changed(void *owner, uint64_t file, enum store_change what)
{
	struct worker *w = owner;

	history_note_store_change(&w->fetcher, file, what);
	saves_note_change(&w->drafts.saves, file, what);
	if (what == STORE_REMOVED)
		in_use_note_uncached(&w->fetcher, file);
}

static void free_addresses(char **addresses)
{
	for (char **a = addresses; a && *a; a++)
		free(*a);
	free(addresses);
}

/* Sets w->advertised to the unix sockets and the current TCP addresses. Returns
 * whether that has changed it. */
static bool update_advertised(struct worker *w)
{
	char tcp[RPC_ADDRESSES_LEN], **all;
	const char *at = tcp;
	size_t n = 0;

	rpc_server_addresses(w->server, w->o.advertise, tcp);
	if (w->advertised && strcmp(tcp, w->advertised_tcp) == 0)
		return false;
	while (w->addresses[n])
		n++;
	all = mem_array(n + strlen(tcp) + 1, sizeof(*all));
	n = 0;
	for (char **a = w->addresses; *a; a++)
		if (address_is_unix(*a))
			all[n++] = mem_str(*a);
	while ((all[n] = address_list_next(&at)))
		n++;
	free_addresses(w->advertised);
	w->advertised = all;
	strcpy(w->advertised_tcp, tcp);
	return true;
}

static void on_heartbeat_sending(void *owner)
{
	struct worker *w = owner;

	history_note_heartbeat(&w->fetcher);
	drafts_update_metrics(&w->drafts);
	if (w->env.stopping || !update_advertised(w))
		return;
	log_info("the worker's addresses have changed", "addresses=%s",
		 w->advertised_tcp);
	heartbeat_set_addresses(&w->heartbeat, w->advertised);
}

static void on_heartbeat_reply(void *owner, const struct heartbeat_reply *reply)
{
	struct worker *w = owner;

	if (!reply->register_again)
		worker_note_joined(w);
	if (reply->format > w->env.format) {
		w->env.format = reply->format;
		log_info("cluster format", "format=%u", reply->format);
	}
	open_mounts_note_changes(&w->mounts, reply->mounts);
	pools_heartbeat(&w->pools);
	drafts_heartbeat(&w->drafts);
	replicas_heartbeat(&w->replicas, reply->revocations);
	announcer_heartbeat(&w->fetcher.in_use.announcer);
}

/* ---- events of the fetch and write modules ---- */

static void on_cache_changed(void *owner)
{
	heartbeat_note_change(&((struct worker *)owner)->heartbeat);
}

static void on_storage_fault(struct open_mounts *mounts)
{
	heartbeat_hurry(
		&container_of(mounts, struct worker, mounts)->heartbeat);
}

static void on_arrived(void *owner, struct fetch *fetch)
{
	local_replicas_note_fetched(&((struct worker *)owner)->replicas, fetch);
}

static void on_filled(void *owner, struct block_id block, bool is_stand_in_copy)
{
	replicas_note_filled(&((struct worker *)owner)->replicas, block,
			     is_stand_in_copy);
	on_cache_changed(owner);
}

static void on_loaded(void *owner, uint64_t file, bool is_hot)
{
	replicas_note_loaded(&((struct worker *)owner)->replicas, file, is_hot);
}

static void on_draft_damaged(void *owner, uint64_t draft)
{
	draft_retention_queue(&((struct worker *)owner)->drafts, draft);
}

static bool get_draft_touched(void *owner, uint64_t draft, uint64_t *ms)
{
	const struct worker *w = owner;
	struct draft_state st;

	if (!drafts_get(&w->drafts, draft, &st))
		return false;
	*ms = st.touched_ms;
	return true;
}

static void on_pinned(void *owner, uint64_t file)
{
	replicas_update_role(&((struct worker *)owner)->replicas, file);
}

/* ---- startup ---- */

static void on_idle(struct worker_env *env);

static void open_cluster(struct worker *w)
{
	const struct cluster_options o = {
		.loop = w->o.loop,
		.identity = &w->identity,
		.login = w->o.login,
		.masters = w->o.masters,
		.host = w->o.host,
		.wait_ms = MASTER_MS,
		.answer_ms = MASTER_MS,
		.owner = w,
		.hold = on_call_begun,
		.release = on_call_ended,
		.learned = on_workers_learned,
		.led = on_new_leader,
		.away = on_peer_unreachable,
	};

	cluster_init(&w->cluster, &o);
}

static void init_common(struct worker *w)
{
	const struct fetch_limits limits = {
		.max_fetching = w->o.max_fetching,
		.max_kept = w->o.max_kept,
		.max_filling = w->o.max_filling,
		.max_ahead = w->o.max_ahead,
	};
	const struct open_mounts_options mounts = {
		.key = w->identity.key,
		.pool = w->o.pool,
		.fetch_loops = w->o.fetch_loops,
		.mount_pool = w->o.mount_pool,
		.owner = w->o.owner,
		.own = w->o.own,
		.open_ufs = w->o.open_ufs,
		.fault_changed = on_storage_fault,
	};

	w->env = (struct worker_env){
		.loop = w->o.loop,
		.store = w->o.store,
		.cluster = &w->cluster,
		.wall_ms = w->o.wall_ms,
		.idle = on_idle,
	};
	budget_open(&w->budget, w->o.memory, &limits);
	open_mounts_init(&w->mounts, &w->env, &mounts);
}

static void init_read_path(struct worker *w)
{
	const uint64_t memory = w->o.memory ? w->o.memory : MEMORY_USUAL;
	const struct fetcher_options fetcher = {
		.budget = &w->budget,
		.mounts = &w->mounts,
		.pools = &w->pools,
		.hooks = &readahead_hooks,
		.scan_rate = w->o.scan_rate,
		.restart_ms = w->o.restart_ms,
		.info_space = { .memory = memory / 16,
				.disk = w->o.info_disk / 4 * 3,
				.dir = w->o.info_dir },
		.owner = w,
		.arrived = on_arrived,
		.cached = on_filled,
		.draft_damaged = on_draft_damaged,
		.draft_touched = get_draft_touched,
	};
	const struct reads_options reads = {
		.budget = &w->budget,
		.fetcher = &w->fetcher,
		.loads = &w->loads,
		.replicas = &w->replicas,
	};
	const struct region_options names = {
		.memory = memory / 16,
		.disk = w->o.info_disk / 4,
		.dir = w->o.info_dir,
	};

	name_pages_init(&w->names, &w->env, &names);
	pools_init(&w->pools, &w->env, &w->budget,
		   (job_memory_budget() ? job_memory_budget() : memory) / 8);
	fetcher_init(&w->fetcher, &w->env, &fetcher);
	readahead_init(&w->readahead, &w->fetcher);
	loads_init(&w->loads, &w->env, &w->fetcher,
		   w->budget.limits.max_fetching, on_loaded, w);
	replicas_init(&w->replicas, &w->env, &w->fetcher, &w->loads,
		      w->o.local_replicas);
	reads_init(&w->reads, &w->env, &reads);
}

static void init_write_path(struct worker *w)
{
	const struct drafts_options drafts = {
		.budget = &w->budget,
		.mounts = &w->mounts,
		.fetcher = &w->fetcher,
		.spill_dir = w->o.spill_dir,
		.pool = w->o.pool,
		.owner = w,
		.pinned = on_pinned,
		.removed = on_cache_changed,
	};
	const struct executor_options executor = {
		.budget = &w->budget,
		.mounts = &w->mounts,
		.drafts = &w->drafts,
		.state_dir = w->o.own ? w->o.own[0] : NULL,
	};

	drafts_init(&w->drafts, &w->env, &drafts);
	executor_init(&w->executor, &w->env, &executor);
}

static int listen_all(struct worker *w, struct err *err)
{
	char bound[300];
	unsigned n = 0;
	int rv = 0;

	while (w->o.listen[n])
		n++;
	w->addresses = mem_array(n + 1, sizeof(*w->addresses));
	for (n = 0; w->o.listen[n] && !rv; n++) {
		rv = rpc_server_listen(w->server, w->o.listen[n], bound, err);
		if (!rv)
			w->addresses[n] = mem_str(bound);
	}
	return rv;
}

static void start_server(struct worker *w)
{
	const struct rpc_service service = {
		.name = "worker",
		.methods = rpc_worker_methods,
		.handlers = worker_handlers,
		.n_methods = worker_n_handlers,
		.role = w,
		.lost = on_session_lost,
	};
	struct rpc_identity identity = w->identity;

	identity.joined = NULL;
	w->server = rpc_server_new(w->env.loop, &service, &identity);
	rpc_server_joined(w->server, store_cluster(w->env.store));
}

static void start_heartbeat(struct worker *w)
{
	const struct heartbeat_options o = {
		.uuid = w->o.uuid,
		.lineage = w->o.lineage,
		.cloned = on_cloned,
		.host = w->o.host,
		.addresses = w->advertised,
		.mounts = &w->mounts,
		.zone = w->o.zone,
		.node = w->identity.node,
		.restart_ms = w->o.restart_ms,
		.owner = w,
		.registered = on_registered,
		.unheard = on_unheard,
		.other_cluster = on_other_cluster,
		.store_changed = on_store_changed,
		.sending = on_heartbeat_sending,
		.replied = on_heartbeat_reply,
	};

	heartbeat_start(&w->heartbeat, &w->env, &o);
}

int worker_start(struct worker **out, const struct worker_options *o,
		 struct err *err)
{
	struct worker *w = mem_alloc(sizeof(*w));
	int rv;

	w->o = *o;
	w->identity = *o->identity;
	w->identity.lanes = o->lanes ? o->lanes : 1;
	w->identity.node = node_of(o->uuid);
	w->identity.joined = o->refusing ? w->joined : NULL;
	w->guard.credential = w->identity.credential;
	open_cluster(w);
	init_common(w);
	init_read_path(w);
	init_write_path(w);
	list_init(&w->verifies.waiting);
	list_init(&w->stop_timeout.link);
	start_server(w);
	rv = listen_all(w, err);
	if (rv) {
		rpc_server_close(w->server);
		worker_free(w);
		return rv;
	}
	store_on_recall(w->env.store, grants_recall, &w->reads);
	update_advertised(w);
	start_heartbeat(w);
	*out = w;
	return 0;
}

const char *worker_address(const struct worker *w, unsigned i)
{
	return w->addresses[i];
}

/* ---- the end ---- */

static void on_all_over(struct task *t)
{
	struct worker *w = container_of(t, struct worker, stop_task);

	if (w->given_up)
		return;
	loop_timer_stop(&w->stop_timeout);
	w->stopped(w->stopped_owner, true);
}

static void on_idle(struct worker_env *env)
{
	struct worker *w = container_of(env, struct worker, env);

	loop_post(env->loop, &w->stop_task, on_all_over);
}

/* A system call that hangs. */
static void on_given_up(struct timer *t)
{
	struct worker *w = container_of(t, struct worker, stop_timeout);

	if (!w->env.busy)
		return;
	w->given_up = true;
	log_warn("worker is stopping without waiting for hung operations",
		 "left=%u", w->env.busy);
	w->stopped(w->stopped_owner, false);
}

/* Nobody is served any more; what nobody waits for ends too. */
static void worker_end_work(struct worker *w)
{
	loop_timer_stop(&w->stop_timeout);
	store_on_recall(w->env.store, NULL, NULL);
	reads_stop(&w->reads);
	env_hold(&w->env);
	fetches_stop(&w->fetcher);
	heartbeat_stop(&w->heartbeat);
	hot_replicas_stop(&w->replicas);
	cluster_stop(&w->cluster);
	w->env.drained = true;
	in_use_forget(&w->fetcher);
	loop_timer_start(w->env.loop, &w->stop_timeout, GIVE_UP_MS,
			 on_given_up);
	env_release(&w->env);
}

static void on_drained(void *owner)
{
	struct worker *w = owner;

	rpc_server_close(w->server);
	worker_end_work(w);
}

/* Somebody takes no answer. */
static void on_last(struct timer *t)
{
	on_drained(container_of(t, struct worker, stop_timeout));
}

static void on_stop_timeout(struct timer *t)
{
	struct worker *w = container_of(t, struct worker, stop_timeout);

	fetches_stop(&w->fetcher);
	cluster_stop(&w->cluster);
	loop_timer_start(w->env.loop, &w->stop_timeout, LAST_MS, on_last);
}

static void on_left(void *owner)
{
	struct worker *w = owner;

	rpc_server_drain(w->server, on_drained, w);
}

static void worker_begin_stop(struct worker *w,
			      void (*stopped)(void *owner, bool all),
			      void *owner)
{
	w->env.stopping = true;
	w->stopped = stopped;
	w->stopped_owner = owner;
	readahead_stop(&w->fetcher);
	replicas_stop_checks(&w->replicas);
	drafts_stop(&w->drafts);
	executor_stop(&w->executor);
	storage_watches_stop(&w->mounts);
}

/* The connections close first, so that no client sees a cancelled call. */
void worker_stop_for_restart(struct worker *w,
			     void (*stopped)(void *owner, bool all),
			     void *owner)
{
	rpc_server_close(w->server);
	worker_begin_stop(w, stopped, owner);
	worker_end_work(w);
}

void worker_stop(struct worker *w, void (*stopped)(void *owner, bool all),
		 void *owner)
{
	worker_begin_stop(w, stopped, owner);
	loop_timer_start(w->env.loop, &w->stop_timeout, DRAIN_MS,
			 on_stop_timeout);
	heartbeat_leave(&w->heartbeat, on_left);
}

void worker_free(struct worker *w)
{
	fsck_close(w);
	guard_close(&w->guard);
	drafts_close(&w->drafts);
	replicas_close(&w->replicas);
	open_mounts_close(&w->mounts);
	patterns_close(&w->fetcher);
	fetcher_close(&w->fetcher);
	pools_close(&w->pools);
	name_pages_close(&w->names);
	mount_counts_close(&w->env.mount_counts);
	executor_close(&w->executor);
	first_reads_close(&w->loads);
	reads_close(&w->reads);
	budget_close(&w->budget);
	heartbeat_close(&w->heartbeat);
	cluster_close(&w->cluster);
	free_addresses(w->addresses);
	free_addresses(w->advertised);
	free(w);
}
