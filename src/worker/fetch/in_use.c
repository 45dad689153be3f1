/*
 * Tracks the file versions that clients have open, so that a version which is
 * no longer in the storage can be read to its end.
 *
 * Clients report their open files every few seconds, and each report is valid
 * for KEEP_MS.  When the master or a fetch finds a version outdated, it stays
 * cached for that long, so that clients can report it, and then for as long as
 * they do.  An outdated version cannot be fetched again, so it is never evicted
 * while open.  If no client has it open, it is evicted first.
 *
 * The leader polls the holders of a replaced version for its readers.  So a
 * reader of a version that is cached here needs no announcement (announcer.h).
 *
 * This state exists only in memory.  After a restart the master reports the
 * outdated versions again, and clients report their open files.
 */

#include <stdlib.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"
#include "worker/fetch/fetcher.h"

/* Ten times the interval of the clients' reports (CLIENT_IN_USE_MS). */
#define KEEP_MS 30000

/* Versions expired per loop iteration. */
#define EXPIRE_BATCH 1000

/* Versions examined per `stale` call. */
#define STALE_PAGE 4096

struct used_version {
	struct list link; /* in in_use.all */
	uint64_t file;
	uint64_t until_ms;
	bool open;  /* A client has reported it as open. */
	bool stale; /* It is outdated, and cannot be fetched again. */
	bool named; /* The leader was last told that it may be open. */
	bool sure;  /* The master has confirmed that. */
};

static void on_expiry(struct timer *t);

static void schedule_expiry(struct fetcher *fetcher)
{
	struct in_use *u = &fetcher->in_use;
	const struct used_version *v;
	uint64_t now_ms = loop_now_ms(fetcher->loop);

	if (list_empty(&u->all) || u->waiting || fetcher->env->drained)
		return;
	u->waiting = true;
	v = list_entry(u->all.next, struct used_version, link);
	loop_timer_start(fetcher->loop, &u->timer,
			 v->until_ms > now_ms ? v->until_ms - now_ms : 0,
			 on_expiry);
}

static void on_expiry(struct timer *t)
{
	struct fetcher *fetcher = container_of(t, struct fetcher, in_use.timer);
	struct in_use *u = &fetcher->in_use;
	struct used_version *v;
	unsigned i;

	u->waiting = false;
	for (i = 0; i < EXPIRE_BATCH && !list_empty(&u->all); i++) {
		v = list_entry(u->all.next, struct used_version, link);
		if (v->until_ms > loop_now_ms(fetcher->loop))
			break;
		list_remove(&v->link);
		map_remove(&u->by_file, v->file);
		if (v->stale)
			store_drop(fetcher->store, v->file);
		free(v);
	}
	schedule_expiry(fetcher);
}

/* Finds or creates the version's entry, and extends it by KEEP_MS. */
static struct used_version *renew(struct fetcher *fetcher, uint64_t file)
{
	struct in_use *u = &fetcher->in_use;
	struct used_version *v = map_get(&u->by_file, file);

	if (v) {
		list_remove(&v->link);
	} else {
		v = mem_alloc(sizeof(*v));
		v->file = file;
		map_put(&u->by_file, file, v);
	}
	v->until_ms = loop_now_ms(fetcher->loop) + KEEP_MS;
	list_push_back(&u->all, &v->link);
	schedule_expiry(fetcher);
	return v;
}

static void set_eviction(struct fetcher *fetcher, const struct used_version *v)
{
	store_set_eviction(fetcher->store, v->file,
			   !v->stale  ? STORE_EVICTS_BY_POLICY
			   : v->open  ? STORE_EVICTS_NEVER
			   : v->named ? STORE_EVICTS_BY_POLICY
				      : STORE_EVICTS_FIRST);
}

/* Whether the leader counts this worker among the version's holders. */
static bool is_holder(struct fetcher *fetcher, uint64_t file)
{
	struct store_file_state st;

	return !in_use_is_stale(fetcher, file) &&
	       !store_file_state(fetcher->store, file, &st) && st.present;
}

void in_use_renew(struct fetcher *fetcher, uint64_t file)
{
	struct used_version *v = renew(fetcher, file);

	metric_add(METRIC_old_versions_kept, v->stale && !v->open);
	v->open = true;
	if (v->stale)
		set_eviction(fetcher, v);
	/* A substitute for the first block's home may have cached that block
	 * too recently for a block report. */
	if (!is_holder(fetcher, file) ||
	    store_present(fetcher->store, file, 0, 1))
		announcer_note(&fetcher->in_use.announcer, file);
}

void in_use_mark_stale(struct fetcher *fetcher, uint64_t file, bool sure)
{
	struct store_file_state st;
	struct used_version *v = map_get(&fetcher->in_use.by_file, file);

	file_drop(fetcher, file);
	if (v)
		v->sure |= sure;
	if ((v && v->stale) || store_file_state(fetcher->store, file, &st))
		return; /* already known, or not cached here */
	if (!v)
		v = renew(fetcher, file);
	metric_add(METRIC_old_versions_kept, v->open);
	v->stale = true;
	v->sure = sure;
	set_eviction(fetcher, v);
	in_use_note_uncached(fetcher, file);
}

/* Lists outdated versions, except those that a client has recently reported as
 * open. */
void serve_stale(struct fetcher *fetcher, struct rpc_call *call,
		 const struct stale_request *req, schema_ticket_array tickets,
		 bool all)
{
	const uint64_t soon_ms = loop_now_ms(fetcher->loop) + KEEP_MS * 3 / 4;
	uint64_t ids[STALE_PAGE];
	struct stale_reply reply = { .ids.at = ids, .tickets = tickets };
	const struct map_slot *slot;
	const struct used_version *v;
	size_t i, at = (size_t)req->from;

	for (i = 0; i < req->in_use.n; i++)
		in_use_renew(fetcher, req->in_use.at[i]);
	for (i = 0; i < STALE_PAGE; i++) {
		slot = map_next(&fetcher->in_use.by_file, &at);
		if (!slot)
			break;
		v = slot->value;
		if (v->stale && (all || !v->open || v->until_ms < soon_ms))
			ids[reply.ids.n++] = v->file;
	}
	reply.next = at;
	reply.more = i == STALE_PAGE;
	rpc_reply(call, &reply);
}

static size_t open_slot(uint64_t file)
{
	return (file * UINT64_C(0x9e3779b97f4a7c15) >> 40) % IN_USE_OPENS;
}

void in_use_note_open(struct fetcher *fetcher, uint64_t file)
{
	fetcher->in_use.opens[open_slot(file)] =
		(struct in_use_recent_open){ file, loop_now_ms(fetcher->loop) };
	if (!is_holder(fetcher, file))
		announcer_note(&fetcher->in_use.announcer, file);
}

/* Returns whether a client may have it open without having reported that
 * yet. */
static bool was_just_opened(const struct fetcher *fetcher, uint64_t file)
{
	const struct history_entry *h = history_get(&fetcher->history, file);
	const struct in_use_recent_open *o =
		&fetcher->in_use.opens[open_slot(file)];
	const uint64_t now_ms = loop_now_ms(fetcher->loop);

	return (o->file == file && o->at_ms + READERS_MS > now_ms) ||
	       (h && h->open_ms && h->open_loop_ms + READERS_MS > now_ms);
}

/* Returns the time since a client has reported the version as open, or
 * UINT64_MAX. */
static uint64_t report_age_ms(const struct fetcher *fetcher, uint64_t file)
{
	const struct used_version *v = map_get(&fetcher->in_use.by_file, file);

	return v && v->open ? loop_now_ms(fetcher->loop) + KEEP_MS - v->until_ms
			    : UINT64_MAX;
}

void in_use_note_uncached(struct fetcher *fetcher, uint64_t file)
{
	if (report_age_ms(fetcher, file) < READERS_MS ||
	    was_just_opened(fetcher, file))
		announcer_note(&fetcher->in_use.announcer, file);
}

/* The leader asks only about replaced versions, and loads those that may be
 * open.  Their readers may not have reported yet. */
static void note_replaced(struct fetcher *fetcher, uint64_t file, bool named)
{
	struct used_version *v = map_get(&fetcher->in_use.by_file, file);
	struct file *f = map_get(&fetcher->files.by_id, file);

	if (f && named)
		f->replaced = true;
	if (!v && named)
		v = renew(fetcher, file);
	if (!v || v->named == named)
		return;
	v->named = named;
	if (v->stale)
		set_eviction(fetcher, v);
}

void serve_readers(struct fetcher *fetcher, struct rpc_call *call,
		   const struct readers_request *req)
{
	uint64_t *ids = mem_array(req->ids.n + 1, sizeof(*ids)), ago_ms;
	uint32_t *named_ms = mem_array(req->ids.n + 1, sizeof(*named_ms));
	size_t n = 0;
	bool named;

	for (size_t i = 0; i < req->ids.n; i++) {
		ids[n] = req->ids.at[i];
		ago_ms = report_age_ms(fetcher, ids[n]);
		named = ago_ms < READERS_MS || was_just_opened(fetcher, ids[n]);
		named_ms[n] =
			ago_ms < READERS_MS ? (uint32_t)ago_ms : UINT32_MAX;
		note_replaced(fetcher, ids[n], named);
		n += named;
	}
	rpc_reply(call, &(struct readers_reply){ { ids, n }, { named_ms, n } });
	free(ids);
	free(named_ms);
}

struct suspect_call {
	struct cluster_call call;
	struct fetcher *fetcher;
	uint64_t file;
};

/* If the master does not confirm the change, the next fetch that sees it asks
 * again. */
static void on_suspected(struct cluster_call *call, int code, const void *reply)
{
	struct suspect_call *s = container_of(call, struct suspect_call, call);
	const struct suspect_reply *r = reply;
	struct fetcher *fetcher = s->fetcher;
	struct used_version *v = map_get(&fetcher->in_use.by_file, s->file);

	if (!code && r->changed) {
		in_use_mark_stale(fetcher, s->file, true);
	} else if (v && v->stale && !v->sure) {
		v->stale = false;
		set_eviction(fetcher, v);
	}
	free(s);
}

void in_use_suspect(struct fetcher *fetcher, uint64_t file)
{
	const struct suspect_request req = { .id = file };
	struct suspect_call *s = mem_alloc(sizeof(*s));

	s->fetcher = fetcher;
	s->file = file;
	cluster_send(fetcher->cluster, &s->call,
		     &(struct cluster_call_options){ 0 },
		     RPC_MASTER_METHOD(suspect), &req, on_suspected);
	in_use_mark_stale(fetcher, file, false);
}

bool in_use_is_stale(const struct fetcher *fetcher, uint64_t file)
{
	const struct used_version *v = map_get(&fetcher->in_use.by_file, file);

	return v && v->stale;
}

void in_use_init(struct fetcher *fetcher)
{
	map_init(&fetcher->in_use.by_file);
	list_init(&fetcher->in_use.all);
	list_init(&fetcher->in_use.timer.link);
	announcer_init(&fetcher->in_use.announcer, fetcher->env);
}

void in_use_forget(struct fetcher *fetcher)
{
	struct list *link;

	loop_timer_stop(&fetcher->in_use.timer);
	fetcher->in_use.waiting = false;
	while ((link = list_pop_front(&fetcher->in_use.all)))
		free(list_entry(link, struct used_version, link));
	map_close(&fetcher->in_use.by_file);
	map_init(&fetcher->in_use.by_file);
}

void in_use_close(struct fetcher *fetcher)
{
	in_use_forget(fetcher);
	announcer_close(&fetcher->in_use.announcer);
}
