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
#include "store/drafts.h"
#include "worker/heartbeat/heartbeat.h"
#include "worker/heartbeat/tiers.h"

#define LOG_MODULE "worker"
#include "runtime/log.h"

#define RETRY_MS     1000
#define SOON_MS      50 /* the first tries: roles start together */
#define SOON_TRIES   40
#define HEARTBEAT_MS 1000 /* until the master says otherwise */
#define NEWS_MS      100  /* from a change to the heartbeat that tells it */
#define LEAVE_MS     500  /* for the master to take note that we leave */

static void control_beat_after(struct heartbeat *hb, uint64_t ms);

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
		listeners_add(&hb->listeners, file, what);
}

/* The counters of the store, as far as they are not counted yet. */
static void count_store(struct heartbeat *hb, const struct store_totals *t)
{
	metric_add(METRIC_evictions, t->evictions - hb->evictions);
	metric_add(METRIC_evicted_bytes, t->evicted_bytes - hb->evicted_bytes);
	metric_add(METRIC_not_admitted, t->not_admitted - hb->not_admitted);
	metric_set(METRIC_cache_capacity, t->capacity);
	metric_set(METRIC_cache_used, t->used);
	metric_set(METRIC_cache_pinned, t->pinned);
	metric_add(METRIC_damaged_files, t->corrupt - hb->damaged);
	metric_add(METRIC_scrubbed_files,
		   t->scrubbed_files - hb->scrubbed_files);
	metric_add(METRIC_scrubbed_bytes,
		   t->scrubbed_bytes - hb->scrubbed_bytes);
	metric_set(METRIC_unverified_files, t->unverified);
	tiers_count(hb, t);
	hb->o.sending(hb->o.owner);
	hb->evictions = t->evictions;
	hb->evicted_bytes = t->evicted_bytes;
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
	const struct cluster_how how = { .once = true };

	hb->calling = true;
	cluster_ask(hb->cluster, &hb->call, &how, method, request, done);
}

static void on_reported(struct cluster_call *call, int code, const void *reply);

/* The master knows that we leave, or does not listen. */
static void control_leave_end(struct heartbeat *hb)
{
	void (*left)(void *owner) = hb->left;

	loop_timer_stop(&hb->next_beat);
	hb->left = NULL;
	if (left)
		left(hb->o.owner);
}

static schema_named_number_array draft_numbers(struct heartbeat *hb,
					       struct named_number out[2])
{
	struct store_draft_totals t;

	store_measure_disks(hb->store);
	store_draft_totals(hb->store, &t);
	out[0] = (struct named_number){ str_of(NUMBER_DRAFT_BYTES), t.bytes };
	out[1] = (struct named_number){ str_of(NUMBER_DRAFT_FREE),
					t.free_drafts ? t.free : 0 };
	return (schema_named_number_array){ out, 2 };
}

static void control_report(struct heartbeat *hb)
{
	struct heartbeat_request req = { .worker = hb->env->id };
	struct listener *master = hb->listeners.leader;
	struct holds_request news = { 0 };
	struct tier_info tiers[N_TIERS];
	struct named_number numbers[2];
	struct store_totals t;
	uint64_t *ids;

	if (master->asked) { /* before it began to lead */
		control_beat_after(hb, SOON_MS);
		return;
	}
	hb->news_waits = false;
	store_take_changes(hb->store, on_change, hb);
	news_list_all(&master->news, hb->store);
	store_totals(hb->store, &t);
	count_store(hb, &t);
	req.epoch = hb->cluster->set.live.epoch;
	req.capacity = t.capacity;
	req.used = t.used;
	req.tiers = tiers_infos(&t, tiers);
	req.numbers = draft_numbers(hb, numbers);
	req.life = hb->life;
	req.leaving = hb->leaving;
	hb->leave_reported = hb->leaving;
	ids = news_report(&master->news, &news);
	req.number = news.number;
	req.full = news.full;
	req.added = news.added;
	req.complete = news.complete;
	req.removed = news.removed;
	ask_master_once(hb, RPC_MASTER_METHOD(heartbeat), &req, on_reported);
	free(ids);
}

static void warn_no_master(struct heartbeat *hb, const struct err *err)
{
	if (!hb->no_master_logged && !hb->env->stopping)
		log_warn("no master, serving what is cached", "error=\"%s\"",
			 err->msg);
	hb->no_master_logged = true;
}

static void on_reported(struct cluster_call *call, int code, const void *reply)
{
	struct heartbeat *hb = container_of(call, struct heartbeat, call);
	const struct heartbeat_reply *r = reply;
	struct news *news = &hb->listeners.leader->news;
	bool taken = !code && !r->report && !r->register_again;

	hb->calling = false;
	news_answered(news, taken);
	if (hb->leaving) {
		if (hb->leave_reported || code)
			control_leave_end(hb);
		else
			control_report(hb); /* that one did not say so */
		return;
	}
	if (code) {
		warn_no_master(hb, &call->err);
		control_beat_after(hb, RETRY_MS);
		return;
	}
	hb->no_master_logged = false;
	env_note_epoch(hb->env, r->epoch);
	if (r->report)
		news_go_on(news, 0);
	if (r->register_again)
		hb->env->id = 0;
	else
		listeners_tell(hb);
	hb->o.replied(hb->o.owner, r);
	control_beat_after(hb, news_count(news) || !taken ? 0
			       : hb->news_waits           ? NEWS_MS
							  : hb->heartbeat_ms);
}

/* ---- registration ---- */

static void on_registered(struct cluster_call *call, int code,
			  const void *reply)
{
	struct heartbeat *hb = container_of(call, struct heartbeat, call);
	const struct register_worker_reply *r = reply;

	hb->calling = false;
	hb->unheard = call->heard ? 0 : hb->unheard + 1;
	if (hb->unheard && !hb->env->stopping &&
	    hb->unheard % hb->cluster->masters.n == 0)
		hb->o.unheard(hb->o.owner, code, &call->err);
	if (code && hb->tries++ < SOON_TRIES) {
		control_beat_after(hb, SOON_MS);
		return;
	}
	if (code) {
		warn_no_master(hb, &call->err);
		control_beat_after(hb, RETRY_MS);
		return;
	}
	log_info("registered", "id=%" PRIu32 " epoch=%" PRIu64, r->id,
		 r->epoch);
	hb->no_master_logged = false;
	hb->o.registered(hb->o.owner,
			 r->cluster.len == 16 ? r->cluster.ptr : NULL);
	hb->env->id = hb->cluster->self = r->id;
	listeners_lead(hb, r->master, r->heard);
	hb->env->block_size = r->block_size;
	hb->heartbeat_ms = r->heartbeat_ms ? r->heartbeat_ms : HEARTBEAT_MS;
	/* However it is numbered: a master without its state has begun anew. */
	cluster_refresh(hb->cluster);
	control_beat_after(hb, 0);
}

static void register_self(struct heartbeat *hb)
{
	struct register_worker_request req = {
		.uuid = { hb->o.uuid, 16 },
		.host = str_of(hb->o.host),
		.life = hb->life,
		.holds = true,
	};
	schema_str *addresses;
	struct store_totals t;
	size_t n = 0;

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
	if (hb->env->id)
		control_report(hb);
	else
		register_self(hb);
}

static void control_beat_after(struct heartbeat *hb, uint64_t ms)
{
	if (!hb->stopped && !hb->leaving)
		loop_timer_start(hb->loop, &hb->next_beat, hb->led ? 0 : ms,
				 on_beat);
	hb->led = false;
}

void control_led(struct heartbeat *hb)
{
	hb->led = true;
	if (hb->calling || hb->stopped || hb->leaving)
		return;
	loop_timer_stop(&hb->next_beat);
	control_beat_after(hb, 0);
}

void control_news(struct heartbeat *hb)
{
	hb->news_waits = true;
	if (hb->calling || hb->stopped || hb->leaving || !hb->env->id ||
	    hb->next_beat.at_ms <= loop_now_ms(hb->loop) + NEWS_MS)
		return;
	loop_timer_stop(&hb->next_beat);
	control_beat_after(hb, NEWS_MS);
}

static void on_leave_late(struct timer *t)
{
	control_leave_end(container_of(t, struct heartbeat, next_beat));
}

void control_leave(struct heartbeat *hb, void (*left)(void *owner))
{
	hb->leaving = true;
	hb->left = left;
	loop_timer_stop(&hb->next_beat);
	loop_timer_start(hb->loop, &hb->next_beat, hb->env->id ? LEAVE_MS : 0,
			 on_leave_late);
	if (hb->env->id && !hb->calling)
		control_report(hb);
}

void control_start(struct heartbeat *hb, struct worker_env *env,
		   const struct heartbeat_options *o)
{
	hb->env = env;
	hb->loop = env->loop;
	hb->store = env->store;
	hb->cluster = env->cluster;
	hb->o = *o;
	listeners_init(&hb->listeners);
	while (!hb->life)
		secret_random(&hb->life, sizeof(hb->life));
	hb->heartbeat_ms = HEARTBEAT_MS;
	list_init(&hb->next_beat.link);
	control_beat_after(hb, 0);
}

void control_stop(struct heartbeat *hb)
{
	hb->stopped = true;
	loop_timer_stop(&hb->next_beat);
}

void control_close(struct heartbeat *hb)
{
	if (!hb->env) /* never started */
		return;
	known_set_free(&hb->known_set);
	listeners_close(&hb->listeners);
}
