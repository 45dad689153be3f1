/*
 * The worker and its cluster: registration, and reports of what is cached.
 *
 * What changed is told with each heartbeat, and the masters that do not lead
 * are told of it too (listeners.h).
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/metrics.h"
#include "runtime/secret.h"
#include "worker/state.h"

#define LOG_MODULE "worker"
#include "runtime/log.h"

#define RETRY_MS     1000
#define SOON_MS      50 /* the first tries: roles start together */
#define SOON_TRIES   40
#define HEARTBEAT_MS 1000 /* until the master says otherwise */
#define NEWS_MS      100  /* from a change to the heartbeat that tells it */
#define LEAVE_MS     500  /* for the master to take note that we leave */

/* How long a call waits for a set that is not known yet. */
#define PATIENCE_MS 1000

static void control_beat_after(struct worker *w, uint64_t ms);

static schema_str str_of(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

/* ---- the set of workers ---- */

static void control_epoch(struct worker *w, uint64_t epoch)
{
	/* Not before we know which of them we are. */
	if (epoch > w->cluster.set.live.epoch && w->control.id)
		cluster_refresh(&w->cluster);
}

bool control_wait(struct worker *w, struct peer_set_wait *wait, uint64_t epoch)
{
	if (epoch <= w->cluster.set.live.epoch || w->cluster.stopped)
		return true;
	peer_set_wait(&w->cluster.set, wait, PATIENCE_MS);
	control_epoch(w, epoch);
	return false;
}

bool control_keeps(const struct worker *w, struct block_id block,
		   uint32_t instead_of)
{
	const struct worker_set *set = &w->cluster.set.live;
	const uint32_t self = w->control.id;
	uint32_t order[2] = { 0 };
	unsigned n;

	if (!self || !set->n)
		return true; /* as far as is known */
	n = placement_order(set, block, order, 2);
	return n == 0 || order[0] == self ||
	       (n == 2 && order[0] == instead_of && order[1] == self);
}

/* ---- reports ---- */

/* The store tells what became of a file later than fetches do: it may be
 * something else by now. */
static void outcome_replace(struct worker *w, uint64_t file, enum outcome from,
			    enum outcome to)
{
	const struct history_entry *r = history_get(&w->history, file);

	if (r && r->outcome == from)
		history_note(w, file, to);
}

static void on_change(void *owner, uint64_t file, enum store_change what)
{
	struct worker *w = owner;

	switch (what) {
	case STORE_ADDED:
		outcome_replace(w, file, OUTCOME_EVICTED, OUTCOME_CACHED);
		outcome_replace(w, file, OUTCOME_DAMAGED, OUTCOME_CACHED);
		break;
	case STORE_COMPLETE:
		break;
	case STORE_DAMAGED:
		history_note(w, file, OUTCOME_DAMAGED);
		return;
	case STORE_REMOVED:
		outcome_replace(w, file, OUTCOME_CACHED, OUTCOME_EVICTED);
		copies_removed(w, file);
		break;
	}
	listeners_add(&w->control.listeners, file, what);
}

/* The counters of the store, as far as they are not counted yet. */
static void count_store(struct worker *w, const struct store_totals *t)
{
	struct control *c = &w->control;

	metric_add(METRIC_evictions, t->evictions - c->evictions);
	metric_add(METRIC_evicted_bytes, t->evicted_bytes - c->evicted_bytes);
	metric_add(METRIC_not_admitted, t->not_admitted - c->not_admitted);
	metric_set(METRIC_cache_capacity, t->capacity);
	metric_set(METRIC_cache_used, t->used);
	metric_set(METRIC_cache_pinned, t->pinned);
	metric_add(METRIC_damaged_files, t->corrupt - c->damaged);
	metric_add(METRIC_scrubbed_files,
		   t->scrubbed_files - c->scrubbed_files);
	metric_add(METRIC_scrubbed_bytes,
		   t->scrubbed_bytes - c->scrubbed_bytes);
	metric_set(METRIC_unverified_files, t->unverified);
	tiers_count(w, t);
	drafting_count(w);
	c->evictions = t->evictions;
	c->evicted_bytes = t->evicted_bytes;
	c->not_admitted = t->not_admitted;
	c->damaged = t->corrupt;
	c->scrubbed_files = t->scrubbed_files;
	c->scrubbed_bytes = t->scrubbed_bytes;
}

/* Once: what is sent next time is newer. */
static void ask_master_once(struct worker *w, const struct rpc_method *method,
			    const void *request, cluster_done_fn done)
{
	const struct cluster_how how = { .once = true };

	w->control.calling = true;
	cluster_ask(&w->cluster, &w->control.call, &how, method, request, done);
}

int control_code(struct cluster_call *call, int code)
{
	if (!code || call->heard || code == -ECANCELED)
		return code;
	return err_set(&call->err, -ESHUTDOWN,
		       "the worker reaches no master: %s", call->err.msg);
}

static void on_reported(struct cluster_call *call, int code, const void *reply);

/* The master knows that we leave, or does not listen. */
static void control_leave_end(struct worker *w)
{
	void (*left)(struct worker * w) = w->control.left;

	loop_timer_stop(&w->control.next_beat);
	w->control.left = NULL;
	if (left)
		left(w);
}

static schema_named_number_array draft_numbers(struct worker *w,
					       struct named_number out[2])
{
	struct store_draft_totals t;

	store_measure_disks(w->store);
	store_draft_totals(w->store, &t);
	out[0] = (struct named_number){ str_of(NUMBER_DRAFT_BYTES), t.bytes };
	out[1] = (struct named_number){ str_of(NUMBER_DRAFT_FREE),
					t.free_drafts ? t.free : 0 };
	return (schema_named_number_array){ out, 2 };
}

static void control_report(struct worker *w)
{
	struct control *c = &w->control;
	struct heartbeat_request req = { .worker = c->id };
	struct listener *master = c->listeners.leader;
	struct holds_request news = { 0 };
	struct tier_info tiers[N_TIERS];
	struct named_number numbers[2];
	struct store_totals t;
	uint64_t *ids;

	if (master->asked) { /* before it began to lead */
		control_beat_after(w, SOON_MS);
		return;
	}
	c->news_waits = false;
	store_take_changes(w->store, on_change, w);
	news_list_all(&master->news, w->store);
	store_totals(w->store, &t);
	count_store(w, &t);
	req.epoch = w->cluster.set.live.epoch;
	req.capacity = t.capacity;
	req.used = t.used;
	req.tiers = tiers_infos(&t, tiers);
	req.numbers = draft_numbers(w, numbers);
	req.life = c->life;
	req.leaving = c->leaving;
	c->leave_reported = c->leaving;
	ids = news_report(&master->news, &news);
	req.number = news.number;
	req.full = news.full;
	req.added = news.added;
	req.complete = news.complete;
	req.removed = news.removed;
	ask_master_once(w, RPC_MASTER_METHOD(heartbeat), &req, on_reported);
	free(ids);
}

static void warn_no_master(struct worker *w, const struct err *err)
{
	if (!w->control.no_master_logged && !w->stopping)
		log_warn("no master, serving what is cached", "error=\"%s\"",
			 err->msg);
	w->control.no_master_logged = true;
}

static void on_reported(struct cluster_call *call, int code, const void *reply)
{
	struct worker *w = container_of(call, struct worker, control.call);
	const struct heartbeat_reply *r = reply;
	struct control *c = &w->control;
	struct news *news = &c->listeners.leader->news;
	bool taken = !code && !r->report && !r->register_again;

	c->calling = false;
	news_answered(news, taken);
	if (c->leaving) {
		if (c->leave_reported || code)
			control_leave_end(w);
		else
			control_report(w); /* that one did not say so */
		return;
	}
	if (code) {
		warn_no_master(w, &call->err);
		control_beat_after(w, RETRY_MS);
		return;
	}
	c->no_master_logged = false;
	control_epoch(w, r->epoch);
	if (c->mounts != r->mounts)
		mounts_changed(w);
	c->mounts = r->mounts;
	if (r->report)
		news_go_on(news, 0);
	if (r->register_again)
		c->id = 0;
	else
		listeners_tell(w);
	keeping_beat(w);
	draft_shares_beat(w);
	control_beat_after(w, news_count(news) || !taken ? 0
			      : c->news_waits            ? NEWS_MS
							 : c->heartbeat_ms);
}

/* ---- registration ---- */

static void bind_cluster(struct worker *w, const uint8_t *cluster)
{
	const bool same = memcmp(store_cluster(w->store), cluster, 16) == 0;
	const bool was_anothers = store_bind(w->store, cluster);

	if (!same)
		drafting_bound(w);
	/* Clients of the other one would get other files by their ids. */
	rpc_server_joined(w->server, cluster);
	if (!was_anothers)
		return;
	log_warn("the cache was another cluster's", "effect=%s", "emptied");
	copies_forget(w);
	files_forget(w);
	in_use_forget(w);
	mounts_forget_all(w);
}

static void on_registered(struct cluster_call *call, int code,
			  const void *reply)
{
	struct worker *w = container_of(call, struct worker, control.call);
	const struct register_worker_reply *r = reply;
	struct control *c = &w->control;

	c->calling = false;
	c->unheard = call->heard ? 0 : c->unheard + 1;
	if (c->unheard && w->o.unheard && !w->stopping &&
	    c->unheard % w->cluster.masters.n == 0)
		w->o.unheard(w->o.owner, code, &call->err);
	if (code && c->tries++ < SOON_TRIES) {
		control_beat_after(w, SOON_MS);
		return;
	}
	if (code) {
		warn_no_master(w, &call->err);
		control_beat_after(w, RETRY_MS);
		return;
	}
	if (r->cluster.len == 16)
		bind_cluster(w, r->cluster.ptr);
	log_info("registered", "id=%" PRIu32 " epoch=%" PRIu64, r->id,
		 r->epoch);
	c->no_master_logged = false;
	if (!c->id && w->o.registered)
		w->o.registered(w->o.owner);
	c->id = w->cluster.self = r->id;
	listeners_lead(w, r->master, r->heard);
	keeping_registered(w);
	c->block_size = r->block_size;
	c->heartbeat_ms = r->heartbeat_ms ? r->heartbeat_ms : HEARTBEAT_MS;
	/* However it is numbered: a master without its state has begun anew. */
	cluster_refresh(&w->cluster);
	control_beat_after(w, 0);
}

static void register_self(struct worker *w)
{
	struct register_worker_request req = {
		.uuid = { w->o.uuid, 16 },
		.host = str_of(w->o.host),
		.life = w->control.life,
		.holds = true,
	};
	schema_str *addresses;
	struct store_totals t;
	size_t n = 0;

	while (w->addresses[n])
		n++;
	addresses = mem_array(n, sizeof(*addresses));
	for (req.addresses.n = 0; req.addresses.n < n; req.addresses.n++)
		addresses[req.addresses.n] =
			str_of(w->addresses[req.addresses.n]);
	req.addresses.at = addresses;
	store_totals(w->store, &t);
	req.capacity = t.capacity;
	req.used = t.used;
	ask_master_once(w, RPC_MASTER_METHOD(register_worker), &req,
			on_registered);
	free(addresses);
}

/* ---- the beat ---- */

static void on_beat(struct timer *t)
{
	struct worker *w = container_of(t, struct worker, control.next_beat);

	if (w->control.calling)
		return;
	if (w->control.id)
		control_report(w);
	else
		register_self(w);
}

static void control_beat_after(struct worker *w, uint64_t ms)
{
	struct control *c = &w->control;

	if (!c->stopped && !c->leaving)
		loop_timer_start(w->loop, &c->next_beat, c->led ? 0 : ms,
				 on_beat);
	c->led = false;
}

void control_led(void *worker)
{
	struct worker *w = worker;
	struct control *c = &w->control;

	c->led = true;
	if (c->calling || c->stopped || c->leaving)
		return;
	loop_timer_stop(&c->next_beat);
	control_beat_after(w, 0);
}

void control_news(struct worker *w)
{
	struct control *c = &w->control;

	c->news_waits = true;
	if (c->calling || c->stopped || c->leaving || !c->id ||
	    c->next_beat.at_ms <= loop_now_ms(w->loop) + NEWS_MS)
		return;
	loop_timer_stop(&c->next_beat);
	control_beat_after(w, NEWS_MS);
}

static void on_leave_late(struct timer *t)
{
	control_leave_end(container_of(t, struct worker, control.next_beat));
}

void control_leave(struct worker *w, void (*left)(struct worker *w))
{
	struct control *c = &w->control;

	c->leaving = true;
	c->left = left;
	loop_timer_stop(&c->next_beat);
	loop_timer_start(w->loop, &c->next_beat, c->id ? LEAVE_MS : 0,
			 on_leave_late);
	if (c->id && !c->calling)
		control_report(w);
}

void control_start(struct worker *w)
{
	struct control *c = &w->control;

	while (!c->life)
		secret_random(&c->life, sizeof(c->life));
	c->heartbeat_ms = HEARTBEAT_MS;
	list_init(&c->next_beat.link);
	control_beat_after(w, 0);
}

void control_stop(struct worker *w)
{
	w->control.stopped = true;
	loop_timer_stop(&w->control.next_beat);
}

void control_close(struct worker *w)
{
	struct control *c = &w->control;

	known_set_free(&c->known_set);
	listeners_close(&c->listeners);
}
