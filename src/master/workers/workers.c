#include "master/workers/workers.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/namespace/policy/rules.h"
#include "master/workers/epochs.h"
#include "runtime/loop/timeout.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

#define DROPS_A_CALL   1000
#define DROP_MS        30000
#define AGAIN_MS       1000
#define HOLDERS_MAX    64
#define VERSIONS_MAX   256 /* of one file */
#define ORPHANS_SLICE  4000
#define CHECK_MS       500
#define UNREACHABLE_MS timeout_scaled(3000)
#define DROPS_MAX      1000000 /* that are remembered for a lost worker */
/* The number of `drop` calls per CHECK_MS that are sent at once.  Further calls
 * wait until they are full, or for the worker's next heartbeat. */
#define PROMPT_DROPS 256

static void send_drops(struct known_worker *k);

struct known_worker *workers_get(const struct workers *w, uint32_t id)
{
	return map_get(&w->by_id, id);
}

uint64_t workers_weight(const struct known_worker *k)
{
	return k->retired ? 0 : k->weight;
}

unsigned workers_holders(const struct workers *w, uint64_t file, uint32_t *out,
			 unsigned max)
{
	uint32_t all[FILE_HOLDERS_MAX];
	unsigned n = holders_get(&w->o.reports->holders, file, all,
				 max > HOLDERS_MAX ? FILE_HOLDERS_MAX
						   : HOLDERS_MAX),
		 i, k = 0;
	const struct known_worker *worker;

	for (i = 0; i < n && k < max; i++) {
		worker = workers_get(w, all[i]);
		if (worker && worker->live)
			out[k++] = all[i];
	}
	return k;
}

enum cached_share workers_cached(const struct workers *w, uint64_t file,
				 const uint32_t *holders, unsigned n)
{
	unsigned i;

	for (i = 0; i < n; i++)
		if (holders_is_complete(&w->o.reports->holders, file,
					holders[i]))
			return CACHED_ALL;
	return n > 0 ? CACHED_PART : CACHED_NOTHING;
}

unsigned workers_having(const struct workers *w, const struct inode_view *v,
			uint32_t *out, unsigned max, uint32_t *cached)
{
	const schema_u32_array *staged = &v->staged.workers;
	unsigned n = workers_holders(w, v->id, out, max), at;
	const struct known_worker *k;
	size_t i;

	*cached = workers_cached(w, v->id, out, n);
	for (i = staged->n; max && i-- > 0;) {
		k = workers_get(w, staged->at[i]);
		if (!k || !k->live)
			continue;
		*cached = CACHED_ALL;
		for (at = 0; at < n && out[at] != k->id; at++)
			;
		if (at == max)
			at--;
		else if (at == n)
			n++;
		memmove(out + 1, out, at * sizeof(*out));
		out[0] = k->id;
	}
	return n;
}

/* Life and death. */

static void forget_addresses(struct known_worker *k)
{
	size_t i;

	for (i = 0; i < k->n_addresses; i++)
		free(k->addresses[i]);
	free(k->addresses);
	free(k->host);
	free(k->zone);
	k->addresses = NULL;
	k->host = k->zone = NULL;
	k->n_addresses = 0;
}

static bool same_str(const char *a, const schema_str *b)
{
	return a && strlen(a) == b->len &&
	       (!b->len || memcmp(a, b->ptr, b->len) == 0);
}

static bool same_addresses(const struct known_worker *k,
			   const struct register_worker_request *req)
{
	size_t i;

	if (k->n_addresses != req->addresses.n || k->node != req->node ||
	    !same_str(k->host, &req->host) || !same_str(k->zone, &req->zone))
		return false;
	for (i = 0; i < k->n_addresses; i++)
		if (!same_str(k->addresses[i], &req->addresses.at[i]))
			return false;
	return true;
}

static void set_addresses(struct known_worker *k,
			  const struct register_worker_request *req)
{
	size_t i;

	/* The same process may be a new one: what is in flight is lost. */
	peer_forget(&k->peer);
	peer_set_addresses(&k->peer, req->host, &req->addresses, req->node);
	k->node = req->node;
	forget_addresses(k);
	k->host = mem_strn(req->host.ptr, req->host.len);
	k->zone = mem_strn(req->zone.ptr, req->zone.len);
	k->domain.host = placement_label(req->host.ptr, req->host.len);
	k->domain.zone = placement_label(req->zone.ptr, req->zone.len);
	k->n_addresses = req->addresses.n;
	k->addresses = mem_array(k->n_addresses + 1, sizeof(char *));
	for (i = 0; i < k->n_addresses; i++)
		k->addresses[i] = mem_strn(req->addresses.at[i].ptr,
					   req->addresses.at[i].len);
}

static struct known_worker *worker_new(struct workers *w, uint32_t id)
{
	struct known_worker *k = mem_alloc(sizeof(*k));

	k->id = id;
	k->w = w;
	peer_init(&k->peer, &w->env, id);
	list_init(&k->again.link);
	list_init(&k->new_drops);
	w->at = mem_resize(w->at, w->n + 1, sizeof(struct known_worker *));
	w->at[w->n++] = k;
	map_put(&w->by_id, id, k);
	return k;
}

void workers_seen(struct known_worker *k)
{
	k->seen_awake_ms = awake_clock_ms(k->w->o.clock);
	k->seen_ms = loop_now_ms(k->w->o.loop);
	k->seen_wall_ms = k->w->o.wall_ms(k->w->o.owner);
}

/* The weight that the worker had before this registration, or 0. */
static uint64_t former_weight(const struct known_worker *k,
			      const struct register_worker_request *req)
{
	const struct worker_entry *e = worker_table_get(&k->w->table, k->id);

	if (k->weight)
		return k->weight;
	return e ? e->info.capacity : req->weight;
}

int workers_identify(const struct known_worker *k,
		     const struct register_worker_request *req)
{
	const uint64_t silent_ms = loop_now_ms(k->w->o.loop) - k->seen_ms;

	if (req->life == k->life)
		return 0;
	/* A process that was replaced or disowned is still running. */
	if ((k->live || !k->life) && req->life && req->life == k->former_life)
		return -EEXIST;
	if (!k->place || req->place == k->place)
		return 0;
	/* The worker has gone on since its directory was copied. */
	if (req->former_place != k->place || req->run < k->run)
		return -EEXIST;
	if (!k->live)
		return 0;
	return silent_ms + WORKERS_HEARTBEAT_MS < req->deferred_ms
		       ? -EEXIST
		       : -EINPROGRESS;
}

uint64_t workers_register(struct workers *w, uint32_t id,
			  const struct register_worker_request *req)
{
	struct known_worker *k = workers_get(w, id);
	uint64_t heard, weight;
	bool changed;

	if (!k) {
		k = worker_new(w, id);
		w->newcomers = true;
		if (!req->holds) /* it told only who led before us */
			reports_forget(w->o.reports, id);
	}
	weight = epochs_steady_weight(former_weight(k, req), req->capacity);
	changed = !k->live || !same_addresses(k, req) || k->weight != weight ||
		  k->restart_ms != req->restart_ms || k->pool != req->pool;
	k->pool = req->pool;
	k->weight = weight;
	k->restart_ms = req->restart_ms;
	set_addresses(k, req);
	k->retired = namespace_worker_retired(w->o.tree(w->o.owner), id);
	k->capacity = req->capacity;
	k->used = req->used;
	k->live = k->reporting = true;
	k->forgotten = k->removed = k->hands_over = false;
	k->fenced &= k->life == req->life;
	k->evacuating &= k->life == req->life;
	if (k->life != req->life) {
		k->former_life = k->life;
		k->moved = req->former_place && req->former_place != req->place;
		k->was_restarting = workers_is_restarting(w, id);
	}
	k->life = req->life;
	k->place = req->place;
	k->run = req->run;
	workers_seen(k);
	heard = reports_last_number(w->o.reports, id, req->life);
	if (changed)
		epochs_publish(k, false);
	else if (w->o.changed)
		w->o.changed(w->o.owner);
	log_info("worker registered",
		 "worker=%" PRIu32 " address=%s capacity=%" PRIu64
		 " epoch=%" PRIu64 " kept_reports=%d",
		 id, k->n_addresses ? k->addresses[0] : "", k->capacity,
		 w->epoch, heard > 0);
	workers_drop_stale(w);
	return heard;
}

bool workers_begin_commit(struct workers *w, const struct staged *staged,
			  unsigned *counted)
{
	struct known_worker *k;
	size_t fenced = 0;

	*counted = 0;
	if (!staged->draft || staged->workers.n > DURABLE_MAX)
		return true;
	for (size_t i = 0; i < staged->workers.n; i++) {
		k = workers_get(w, staged->workers.at[i]);
		fenced += k && k->fenced;
		if (!k || k->fenced)
			continue;
		k->commits++;
		*counted |= 1U << i;
	}
	return !fenced || fenced < staged->workers.n;
}

void workers_end_commit(struct workers *w, const struct staged *staged,
			unsigned counted)
{
	for (size_t i = 0; counted >> i; i++)
		if (counted >> i & 1)
			workers_get(w, staged->workers.at[i])->commits--;
}

void workers_retire(struct workers *w, uint32_t id, bool retired)
{
	struct known_worker *k = workers_get(w, id);

	if (retired)
		epochs_end_restart(w, id);
	if (!k || k->retired == retired)
		return;
	k->retired = retired;
	epochs_publish(k, false);
	log_info(retired ? "worker decommissioned" : "worker recommissioned",
		 "worker=%" PRIu32 " epoch=%" PRIu64, id, w->epoch);
}

/* What it has reported is kept: it may be back soon. */
static void take_out(struct known_worker *k, bool restarting)
{
	k->live = false;
	peer_forget(&k->peer);
	loop_timer_stop(&k->again);
	epochs_publish(k, restarting && k->restart_ms && !k->retired);
}

void workers_expel(struct workers *w, uint32_t id)
{
	struct known_worker *k = workers_get(w, id);

	epochs_end_restart(w, id);
	if (!k || !k->live)
		return;
	take_out(k, false);
	log_warn("worker revoked", "worker=%" PRIu32 " epoch=%" PRIu64, id,
		 w->epoch);
}

void workers_disown(struct known_worker *k)
{
	log_warn("worker lacks the unpersisted files of its ID",
		 "worker=%" PRIu32 " host=%s effect=\"%s\"", k->id, k->host,
		 "it counts as a clone, and gets a new ID");
	k->former_life = k->life;
	k->life = k->place = 0;
	take_out(k, k->was_restarting);
}

static void die(struct known_worker *k)
{
	take_out(k, k->hands_over);
	log_warn("worker lost", "worker=%" PRIu32 " silent_ms=%" PRIu64, k->id,
		 awake_clock_ms(k->w->o.clock) - k->seen_awake_ms);
}

/* Heartbeats after the first failure tell a closed port from a dead worker. */
static bool is_unreachable(struct known_worker *k)
{
	const uint64_t since_ms = k->live ? peer_probe(&k->peer) : 0;

	return since_ms && k->seen_ms >= since_ms + UNREACHABLE_MS;
}

static void on_check(struct timer *t)
{
	struct workers *w = container_of(t, struct workers, check);
	const uint64_t now_ms = loop_now_ms(w->o.loop);
	const uint64_t awake_ms = awake_clock_ms(w->o.clock);
	struct known_worker *k;
	size_t i;

	for (i = 0; i < w->n; i++) {
		k = w->at[i];
		if (k->live && awake_ms >= k->seen_awake_ms + WORKERS_DEAD_MS)
			die(k);
		k->unreachable = is_unreachable(k);
	}
	w->drop_calls = 0;
	epochs_expire_restarts(w);
	reports_expire(w->o.reports, now_ms);
	if (w->newcomers) /* the next heartbeat looks at these orphans again */
		w->newcomers = !reports_resume_deferred(w->o.reports);
	loop_timer_start(w->o.loop, &w->check, CHECK_MS, on_check);
}

/* Reports. */

static void drop_later(struct known_worker *k, uint64_t id)
{
	/* One that is lost: its report will show what it still has. */
	if (!k->live && k->n_drops == DROPS_MAX) {
		k->n_drops = 0;
		reports_forget(k->w->o.reports, k->id);
	}
	if (k->n_drops == k->room) {
		k->room = k->room ? 2 * k->room : 64;
		k->drops = mem_resize(k->drops, k->room, sizeof(*k->drops));
	}
	k->drops[k->n_drops++] = id;
	if (list_empty(&k->new_drops))
		list_push_back(&k->w->with_new_drops, &k->new_drops);
}

/* Whether one that has not registered has the file too: that is for later. */
static bool drop_file(struct workers *w, uint64_t file)
{
	struct holders *h = &w->o.reports->holders;
	uint32_t at[HOLDERS_MAX];
	struct known_worker *k;
	unsigned i, n, dropped;

	do {
		n = holders_get(h, file, at, HOLDERS_MAX);
		for (i = dropped = 0; i < n; i++) {
			k = workers_get(w, at[i]);
			if (!k)
				continue;
			holders_remove(h, file, k->id);
			drop_later(k, file);
			dropped++;
		}
	} while (dropped && n == HOLDERS_MAX);
	return n > dropped;
}

static void send_drops_if_due(struct known_worker *k)
{
	if (k->w->drop_calls < PROMPT_DROPS || k->n_drops >= DROPS_A_CALL)
		send_drops(k);
}

static void on_more_orphans(struct timer *t)
{
	workers_drop_stale(container_of(t, struct workers, orphans));
}

void workers_drop_stale(struct workers *w)
{
	const struct namespace *ns = w->o.tree(w->o.owner);
	struct reports *r = w->o.reports;
	uint64_t files[VERSIONS_MAX];
	struct list *link;
	size_t i;

	if (!r->orphans.n || !list_empty(&w->orphans.link))
		return;
	for (i = 0; i < ORPHANS_SLICE && r->orphans.n; i++)
		for (unsigned n =
			     reports_take_orphans(r, ns, files, VERSIONS_MAX);
		     n-- > 0;)
			if (drop_file(w, files[n]))
				slot_set_add(&r->deferred, (uint32_t)files[n]);
	if (r->orphans.n && !list_empty(&w->check.link))
		loop_timer_start(w->o.loop, &w->orphans, 0, on_more_orphans);
	while ((link = list_pop_front(&w->with_new_drops)))
		send_drops_if_due(
			list_entry(link, struct known_worker, new_drops));
}

static void take_tiers(struct known_worker *k,
		       const schema_tier_info_array *tiers)
{
	char name[16];
	enum tier t;
	size_t i;

	k->n_tiers = 0;
	for (i = 0; i < tiers->n && k->n_tiers < N_TIERS; i++) {
		snprintf(name, sizeof(name), "%.*s", (int)tiers->at[i].name.len,
			 tiers->at[i].name.ptr);
		t = tier_find(name);
		if (t == TIER_AUTO)
			continue;
		k->tiers[k->n_tiers] = tiers->at[i];
		k->tiers[k->n_tiers].name =
			(schema_str){ tier_name(t), strlen(tier_name(t)) };
		k->n_tiers++;
	}
}

static uint64_t number_named(const schema_named_number_array *numbers,
			     const char *name, uint64_t otherwise)
{
	const schema_str wanted = { name, strlen(name) };
	size_t i;

	for (i = 0; i < numbers->n; i++)
		if (schema_str_same(&numbers->at[i].name, &wanted))
			return numbers->at[i].value;
	return otherwise;
}

/* A file that has been removed is no longer missed. */
static void take_evicted_pins(struct known_worker *k, schema_u64_array files)
{
	const struct namespace *ns = k->w->o.tree(k->w->o.owner);
	uint64_t by[RULE_KINDS];

	memset(k->evicted_pins, 0, sizeof(k->evicted_pins));
	for (size_t i = 0; i < files.n && i < WORKERS_EVICTED_PINS; i++)
		if (!namespace_ruled_by(ns, files.at[i], by))
			k->evicted_pins[i] = by[RULE_PIN];
}

/* A worker whose disks have all failed can still read from the storage.  So it
 * gets a token weight for as long as no worker with a disk is in service. */
static uint64_t due_weight(const struct known_worker *k)
{
	if (k->capacity || !k->dirs_failed)
		return epochs_steady_weight(k->weight, k->capacity);
	for (size_t i = 0; i < k->w->n; i++) {
		const struct known_worker *other = k->w->at[i];

		if (other->live && other->capacity && !other->retired)
			return 0;
	}
	return 1;
}

static void take_storage_faults(struct known_worker *k,
				schema_storage_fault_array faults)
{
	const size_t n =
		faults.n < STORAGE_FAULTS_MAX ? faults.n : STORAGE_FAULTS_MAX;
	const size_t max = sizeof(struct err);

	free(k->storage_faults);
	k->storage_faults = n ? mem_array(n, sizeof(*faults.at) + max) : NULL;
	k->n_storage_faults = n;
	for (size_t i = 0; i < n; i++) {
		struct storage_fault f = faults.at[i];
		char *why = (char *)(k->storage_faults + n) + i * max;

		f.why.len = f.why.len < max ? f.why.len : max - 1;
		if (f.why.len)
			memcpy(why, f.why.ptr, f.why.len);
		f.why.ptr = why;
		k->storage_faults[i] = f;
	}
}

void workers_heartbeat(struct workers *w, const struct heartbeat_request *req,
		       struct heartbeat_reply *reply)
{
	struct known_worker *k = workers_get(w, req->worker);
	uint64_t weight;

	*reply = (struct heartbeat_reply){ .epoch = w->epoch,
					   .revocations = w->revocations };
	if (!k || !k->live || (k->life && req->life && k->life != req->life)) {
		reply->register_again = true;
		return;
	}
	workers_seen(k);
	k->heartbeats++;
	k->used = req->used;
	k->draft_bytes = number_named(&req->numbers, NUMBER_DRAFT_BYTES, 0);
	k->draft_free =
		number_named(&req->numbers, NUMBER_DRAFT_FREE, req->capacity);
	k->dirs_failed = number_named(&req->numbers, NUMBER_DIRS_FAILED, 0);
	snprintf(k->failed_dirs, sizeof(k->failed_dirs), "%.*s",
		 (int)req->failed_dirs.len,
		 req->failed_dirs.len ? req->failed_dirs.ptr : "");
	k->has_local_replicas =
		number_named(&req->numbers, NUMBER_LOCAL_REPLICAS, 0);
	k->hands_over = number_named(&req->numbers, NUMBER_HANDOVER, 0);
	k->withheld = number_named(&req->numbers, NUMBER_WITHHELD, 0);
	take_evicted_pins(k, req->evicted_pins);
	take_tiers(k, &req->tiers);
	take_storage_faults(k, req->storage_faults);
	k->n_throttled = 0;
	for (size_t i = 0; i < req->throttled.n && i < STORAGE_FAULTS_MAX; i++)
		k->throttled[k->n_throttled++] = req->throttled.at[i];
	k->capacity = req->capacity;
	weight = due_weight(k);
	if (k->weight != weight) {
		k->weight = weight;
		epochs_publish(k, false);
		reply->epoch = w->epoch;
	}
	if (k->pool < req->pool) {
		k->pool = req->pool;
		epochs_publish(k, false);
		reply->epoch = w->epoch;
	}
	reply->report = !reports_apply(w->o.reports, w->o.tree(w->o.owner),
				       &(struct holds_request){
					       .worker = req->worker,
					       .life = req->life,
					       .number = req->number,
					       .full = req->full,
					       .added = req->added,
					       .complete = req->complete,
					       .removed = req->removed,
					       .blocks = req->blocks,
				       },
				       k->seen_ms);
	if (reply->report || req->added.n + req->complete.n < REPORT_MANY_FILES)
		k->reporting = reply->report;
	if (req->leaving) {
		take_out(k, true);
		worker_table_get(&w->table, k->id)->stopped = true;
		k->run++;
		reply->epoch = w->epoch;
		log_info("worker is leaving",
			 "worker=%" PRIu32 " epoch=%" PRIu64, k->id, w->epoch);
		return;
	}
	workers_drop_stale(w);
	send_drops(k);
}

bool workers_have_reported(const struct workers *w)
{
	size_t i;

	for (i = 0; i < w->n; i++)
		if (w->at[i]->live && w->at[i]->reporting)
			return false;
	return true;
}

/* Calls. */

static void on_again(struct timer *t)
{
	send_drops(container_of(t, struct known_worker, again));
}

static void on_dropped(struct rpc_pending *p, int code, const void *)
{
	struct known_worker *k = container_of(p, struct known_worker, pending);
	size_t sent = k->sent;

	k->sent = 0;
	if (!k->live)
		return;
	if (!p->answered)
		peer_unreached(&k->peer, p, code);
	if (code) {
		log_warn("cannot drop files on worker",
			 "worker=%" PRIu32 " error=\"%s\"", k->id, p->err.msg);
		loop_timer_stop(&k->again);
		loop_timer_start(k->w->o.loop, &k->again, AGAIN_MS, on_again);
		return;
	}
	k->w->revocations++;
	k->n_drops -= sent;
	memmove(k->drops, k->drops + sent, k->n_drops * sizeof(*k->drops));
	send_drops_if_due(k);
}

static void send_drops(struct known_worker *k)
{
	struct drop_request req = { .stale = true };

	if (k->sent || k->n_drops == 0 || !k->live ||
	    !list_empty(&k->again.link))
		return;
	k->sent = k->n_drops < DROPS_A_CALL ? k->n_drops : DROPS_A_CALL;
	k->w->drop_calls++;
	req.ids.at = k->drops;
	req.ids.n = k->sent;
	k->pending = (struct rpc_pending){
		.deadline_ms = loop_now_ms(k->w->o.loop) + DROP_MS,
		.fd = -1,
	};
	rpc_call(peer_rpc(&k->peer), RPC_WORKER_METHOD(drop), &k->pending, &req,
		 on_dropped);
}

void workers_init(struct workers *w, const struct workers_options *o)
{
	*w = (struct workers){ .o = *o };
	map_init(&w->by_id);
	worker_table_init(&w->table);
	list_init(&w->with_new_drops);
	w->env = (struct peer_env){
		.loop = o->loop,
		.identity = o->identity,
		.host = o->host,
		.probes_sockets = true,
	};
	list_init(&w->orphans.link);
	loop_timer_start(o->loop, &w->check, CHECK_MS, on_check);
}

/* What is still to be dropped is for who leads next: that may be this master.
 */
void workers_stop(struct workers *w)
{
	struct known_worker *k;
	size_t i;

	loop_timer_stop(&w->check);
	loop_timer_stop(&w->orphans);
	for (i = 0; i < w->n; i++) {
		k = w->at[i];
		k->live = false;
		peer_forget(&k->peer);
		loop_timer_stop(&k->again);
		reports_not_dropped(w->o.reports, w->o.tree(w->o.owner), k->id,
				    k->drops, k->n_drops);
		k->n_drops = 0;
	}
}

void workers_close(struct workers *w)
{
	struct known_worker *k;
	size_t i;

	for (i = 0; i < w->n; i++) {
		k = w->at[i];
		peer_close(&k->peer);
		forget_addresses(k);
		free(k->drops);
		free(k->storage_faults);
		free(k);
	}
	map_close(&w->by_id);
	worker_table_close(&w->table);
	free(w->at);
	free(w->live);
}

bool workers_is_cut_off(const struct known_worker *k, uint32_t mount)
{
	for (size_t i = 0; i < k->n_storage_faults; i++)
		if (k->storage_faults[i].mount == mount)
			return k->storage_faults[i].cut_off;
	return false;
}
