/*
 * Tracks the drafts (files being written) on this worker: whether their writers
 * are still active, and their removal.
 *
 * A draft is open from its first call until its writer closes it.  It is
 * dropped later, once it is no longer needed, and the store removes it when the
 * last reference is released.  The data of a persisted draft is kept as an
 * ordinary cached file.  If it was written sequentially it is converted in
 * place, and otherwise it is copied into the cache first.
 *
 * Failures: if the writer disappears, a timeout closes the draft
 * (draft_is_abandoned()).  If the copy fails, the file is later fetched like
 * any other.
 */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "runtime/report/metrics.h"
#include "worker/write/draft.h"
#include "worker/write/retention.h"

/* Concurrent removals; few, so that syncs do not queue behind them. */
#define ENDING_MAX        4
#define LOW_SPACE_PERCENT 50
/* A live writer renews its drafts more often than this. */
#define LIVE_WRITER_MS (DRAFT_OPEN_MS + timeout_scaled(3000))
/* A writer that is silent for this long has missed a renewal. */
#define OVERDUE_MS       (DRAFT_OPEN_MS + timeout_scaled(5000))
#define DISCONNECTED_MS  120000
#define HEARTBEAT_GAP_MS timeout_scaled(4000)

/* Background work on a draft: updating its closed flag, or removing it. */
struct draft_task {
	struct worker_draft *draft;
	struct store_draft_req req;
	struct store_req fill;
	struct read_buffer buf;
};

static void on_writer_timeout(struct timer *t);
static void end_next(struct drafts *drafts);

static struct worker_draft *find(const struct drafts *drafts, uint64_t id)
{
	return map_get(&drafts->by_id, id);
}

/* ---- open and closed ---- */

static void arm_writer_timeout(struct drafts *drafts)
{
	const uint64_t now_ms = loop_now_ms(drafts->loop);
	uint64_t due_ms;

	if (drafts->stopped || list_empty(&drafts->open) ||
	    !list_empty(&drafts->writer_timeout.link))
		return;
	due_ms = list_entry(drafts->open.next, struct worker_draft, renewed)
			 ->renewed_ms +
		 DRAFT_SILENT_MS;
	loop_timer_start(drafts->loop, &drafts->writer_timeout,
			 due_ms > now_ms ? due_ms - now_ms : 0,
			 on_writer_timeout);
}

static void set_open(struct worker_draft *d)
{
	d->flag_dirty |= !d->open;
	d->open = true;
	d->file_removed = false;
	d->dropped = false;
	list_remove(&d->leaving);
	d->renewed_ms = d->drafts->writer_ms = loop_now_ms(d->drafts->loop);
	list_remove(&d->renewed);
	list_push_back(&d->drafts->open, &d->renewed);
	arm_writer_timeout(d->drafts);
}

static void set_closed(struct worker_draft *d)
{
	d->open = false;
	d->touched_ms = d->drafts->writer_ms = loop_now_ms(d->drafts->loop);
	list_remove(&d->renewed);
	draft_retention_queue(d->drafts, d->id);
	drafts_update_metrics(d->drafts);
}

static void on_writer_timeout(struct timer *t)
{
	struct drafts *drafts = container_of(t, struct drafts, writer_timeout);
	struct worker_draft *d;

	while (!list_empty(&drafts->open)) {
		d = list_entry(drafts->open.next, struct worker_draft, renewed);
		if (d->renewed_ms + DRAFT_SILENT_MS > loop_now_ms(drafts->loop))
			break;
		set_closed(d);
	}
	arm_writer_timeout(drafts);
}

/*
 * Whether to close the draft of an overdue writer before DRAFT_SILENT_MS.  If
 * the writer returns after the draft is dropped, its next call fails.
 *
 * No commit may refer to a dropped draft.  A removed file takes no commit.  A
 * draft that was never synced must be synced first.  After any sync, a commit
 * may still be on its way, even if the writer has sent further edits.
 */
static bool draft_is_abandoned(const struct worker_draft *d, uint64_t silent_ms)
{
	const unsigned signs = !d->session + d->file_removed +
			       (d->drafts->n_awaiting_space > 0);
	struct store_draft_state st;

	if (d->busy || !store_draft_state(d->drafts->store, d->id, &st) ||
	    (!d->file_removed && (st.synced_seq || !st.edit_seq)))
		return false;
	return signs >= 2 || (!d->session && silent_ms >= DISCONNECTED_MS);
}

bool drafts_lack_master(const struct drafts *drafts)
{
	return loop_now_ms(drafts->loop) >
	       drafts->heartbeat_ms + HEARTBEAT_GAP_MS;
}

/* Silence counts only while this worker is in touch with the cluster. */
static void close_abandoned(struct drafts *drafts)
{
	const uint64_t now_ms = loop_now_ms(drafts->loop);
	struct worker_draft *d;
	struct list *l, *next;
	uint64_t silent_ms;

	if (drafts_lack_master(drafts))
		drafts->in_touch_ms = now_ms;
	drafts->heartbeat_ms = now_ms;
	for (l = drafts->open.next; l != &drafts->open; l = next) {
		next = l->next;
		d = list_entry(l, struct worker_draft, renewed);
		silent_ms = now_ms - (d->renewed_ms > drafts->in_touch_ms
					      ? d->renewed_ms
					      : drafts->in_touch_ms);
		if (silent_ms < OVERDUE_MS)
			break;
		if (draft_is_abandoned(d, silent_ms))
			set_closed(d);
		else if (!d->file_removed &&
			 (!d->session || drafts->n_awaiting_space))
			draft_retention_queue(drafts, d->id);
	}
}

void drafts_session_ended(struct drafts *drafts, const struct rpc_session *s)
{
	struct worker_draft *d;

	for (struct list *l = drafts->open.next; l != &drafts->open;
	     l = l->next) {
		d = list_entry(l, struct worker_draft, renewed);
		if (d->session == 1 + rpc_session_number(s))
			d->session = 0;
	}
}

void draft_mark_closed(struct drafts *drafts, uint64_t id)
{
	struct worker_draft *d = find(drafts, id);

	if (!d)
		return;
	set_closed(d);
	d->flag_dirty = true;
	draft_run_next(d);
}

/* A decommissioned worker has no weight. */
bool drafts_should_move(const struct drafts *drafts)
{
	const struct peer *self =
		peer_set_get_live(&drafts->env->cluster->set, drafts->env->id);

	return drafts->evacuating || (self && !self->weight);
}

void serve_draft_use(struct drafts *drafts, struct rpc_call *call,
		     const struct draft_use_request *req)
{
	struct worker_draft *d;
	size_t i;

	for (i = 0; i < req->open.n; i++) {
		d = find(drafts, req->open.at[i]);
		if (spill_renew(drafts, req->open.at[i]) || !d)
			continue;
		set_open(d);
		d->session = 1 + rpc_session_number(rpc_call_session(call));
		draft_run_next(d);
	}
	for (i = 0; i < req->closed.n; i++) {
		spill_closed(drafts, req->closed.at[i]);
		draft_mark_closed(drafts, req->closed.at[i]);
	}
	rpc_reply(call, &(struct draft_use_reply){
				.taken = true,
				.stopping = drafts_should_move(drafts) });
}

static struct worker_draft *draft_new(struct drafts *drafts, uint64_t id)
{
	struct worker_draft *d = mem_alloc(sizeof(*d));

	d->drafts = drafts;
	d->id = id;
	d->touched_ms = loop_now_ms(drafts->loop);
	list_init(&d->calls);
	list_init(&d->renewed);
	list_init(&d->leaving);
	map_put(&drafts->by_id, id, d);
	return d;
}

bool drafts_check_bound(struct drafts *drafts, struct rpc_call *call)
{
	if (!store_is_bound(drafts->store))
		rpc_fail(call, -ESHUTDOWN,
			 "the worker has not registered with a master yet");
	return store_is_bound(drafts->store);
}

struct worker_draft *draft_note_call(struct drafts *drafts, uint64_t id,
				     bool by_writer)
{
	struct worker_draft *d = find(drafts, id);

	if (!d)
		d = draft_new(drafts, id);
	d->dropped = false;
	list_remove(&d->leaving);
	d->touched_ms = loop_now_ms(drafts->loop);
	if (by_writer)
		set_open(d);
	else
		d->flag_dirty |= !d->open;
	return d;
}

/* ---- background work between calls ---- */

static struct draft_task *task_new(struct worker_draft *d)
{
	struct draft_task *c = mem_alloc(sizeof(*c));

	c->draft = d;
	c->req.draft = d->id;
	d->busy = true;
	env_hold(d->drafts->env);
	return c;
}

static void on_task_done(struct store_draft_req *req, int)
{
	struct draft_task *c = container_of(req, struct draft_task, req);
	struct worker_draft *d = c->draft;
	struct drafts *drafts = d->drafts;

	free(c);
	d->busy = d->ending = false;
	draft_run_next(d);
	env_release(drafts->env);
}

/* Saves in the store whether the draft is open.  A write without edits reopens
 * it. */
static void save_open_flag(struct worker_draft *d)
{
	struct draft_task *c = task_new(d);

	c->req.first = 1;
	if (d->open)
		store_draft_write(d->drafts->store, &c->req, on_task_done);
	else
		store_draft_close(d->drafts->store, &c->req, on_task_done);
}

void draft_run_next(struct worker_draft *d)
{
	struct drafts *drafts = d->drafts;
	struct store_draft_state st;

	if (d->busy)
		return;
	draft_shares_update(drafts, d->id);
	if (!list_empty(&d->calls)) {
		d->busy = true;
		draft_change_begin(d->calls.next);
	} else if (!store_draft_state(drafts->store, d->id, &st)) {
		list_remove(&d->renewed);
		list_remove(&d->leaving);
		drafts_update_metrics(drafts);
		if (!d->holds)
			free(map_remove(&drafts->by_id, d->id));
	} else if (drafts->env->drained) {
		return;
	} else if (d->dropped && !d->holds && list_empty(&d->leaving)) {
		list_push_back(&drafts->leaving, &d->leaving);
		end_next(drafts);
	} else if (d->flag_dirty && !d->dropped) {
		d->flag_dirty = false;
		if (st.closed == d->open)
			save_open_flag(d);
	}
}

/* ---- removal ---- */

static void on_ended(struct store_draft_req *req, int code)
{
	struct drafts *drafts =
		container_of(req, struct draft_task, req)->draft->drafts;

	drafts->ending--;
	draft_shares_update(drafts, req->draft);
	if (req->file)
		saves_add(&drafts->saves, req->file);
	if (req->file && (req->rules.pinned || req->rules.partial))
		drafts->o.pinned(drafts->o.owner, req->file);
	draft_changes_progress(drafts, true);
	drafts->o.removed(drafts->o.owner);
	end_next(drafts);
	on_task_done(req, code);
}

static void end_in_store(struct draft_task *c)
{
	struct worker_draft *d = c->draft;

	read_buffer_close(d->drafts->budget, &c->buf);
	if (!d->dropped || d->holds) {
		d->drafts->ending--;
		end_next(d->drafts);
		on_task_done(&c->req, 0);
		return;
	}
	d->dropped = false;
	d->ending = true;
	c->req.edit_seq = d->as.mark;
	c->req.file = d->as.file;
	c->req.mount = d->as.mount;
	c->req.place = d->as.place;
	c->req.rules = d->as.rules;
	store_draft_drop(d->drafts->store, &c->req, on_ended);
}

static void cache_next(struct draft_task *c);

static void on_cached(struct store_req *req, ssize_t result)
{
	struct draft_task *c = container_of(req, struct draft_task, fill);

	c->req.offset += req->len;
	saves_note_progress(&c->draft->drafts->saves);
	if (result < 0)
		end_in_store(c);
	else
		cache_next(c);
}

static void on_cache_read(struct store_draft_req *req, int code)
{
	struct draft_task *c = container_of(req, struct draft_task, req);
	const struct worker_draft *d = c->draft;

	if (code || !d->dropped || !d->as.file || d->as.mark != req->edit_seq) {
		end_in_store(c);
		return;
	}
	c->fill = (struct store_req){
		.loop = d->drafts->loop,
		.file = d->as.file,
		.file_size = req->length,
		.offset = req->offset,
		.buf = req->buf,
		.len = req->len,
		.rules = d->as.rules,
		.mount = d->as.mount,
		.place = d->as.place,
		.purpose = STORE_FOR_WRITE,
	};
	store_fill(d->drafts->store, &c->fill, on_cached);
}

/* Copies the next range into the cache.  Gives up if writers wait for space. */
static void cache_next(struct draft_task *c)
{
	struct store_draft_req *req = &c->req;
	struct drafts *drafts = c->draft->drafts;

	req->offset += store_present(drafts->store, c->draft->as.file,
				     req->offset, UINT64_MAX);
	if (req->offset >= req->length || drafts->stopped ||
	    drafts->n_awaiting_space) {
		end_in_store(c);
		return;
	}
	req->buf = c->buf.at;
	req->len = c->buf.len;
	store_draft_read(drafts->store, req, on_cache_read);
}

static void on_cache_buffer(struct read_buffer *b)
{
	cache_next(container_of(b, struct draft_task, buf));
}

/* A draft that is mostly holes is not copied, since the copy would store the
 * holes as bytes. */
static void end_draft(struct worker_draft *d)
{
	struct draft_task *c = task_new(d);
	struct store *s = d->drafts->store;
	struct store_draft_state st;

	d->drafts->ending++;
	if (!d->as.file || !store_draft_state_at(s, d->id, d->as.mark, &st) ||
	    !st.length || st.length > 2 * st.bytes + FETCH_UNIT ||
	    store_draft_is_contiguous(s, d->id, d->as.mark)) {
		end_in_store(c);
		return;
	}
	c->req.edit_seq = d->as.mark;
	c->req.length = st.length;
	c->buf.granted = on_cache_buffer;
	if (read_buffer_take(d->drafts->budget, &c->buf, PARTY_CACHING,
			     st.length < FETCH_UNIT ? st.length : FETCH_UNIT))
		cache_next(c);
}

static void end_next(struct drafts *drafts)
{
	struct list *l;

	while (drafts->ending < ENDING_MAX && !drafts->stopped &&
	       (l = list_pop_front(&drafts->leaving)))
		end_draft(list_entry(l, struct worker_draft, leaving));
	saves_note_progress(&drafts->saves);
}

void drafts_drop(struct drafts *drafts, uint64_t draft, uint64_t mark,
		 const struct file_info *as)
{
	struct worker_draft *d = find(drafts, draft);
	struct store_draft_state st;

	if (!d || d->open || d->dropped || d->ending || !list_empty(&d->calls))
		return;
	d->dropped = true;
	d->as.file = 0;
	if (as && as->rules.write_type == WRITE_THROUGH) {
		store_drop(drafts->store, as->id);
	} else if (as &&
		   store_draft_state_at(drafts->store, draft, mark, &st) &&
		   st.length == as->length) {
		d->as.mark = mark;
		d->as.mount = as->mount;
		d->as.place = file_place(as->mount, as->path);
		d->as.rules = file_rules(&as->rules);
		d->as.file = d->as.rules.never ? 0 : as->id;
	}
	draft_run_next(d);
}

/* ---- queries and holds ---- */

bool drafts_hold(struct drafts *drafts, uint64_t draft)
{
	struct worker_draft *d = find(drafts, draft);
	struct store_draft_state st;

	if (!d || d->ending || !store_draft_state(drafts->store, draft, &st))
		return false;
	d->holds++;
	list_remove(&d->leaving);
	return true;
}

void drafts_release(struct drafts *drafts, uint64_t draft)
{
	struct worker_draft *d = find(drafts, draft);

	d->holds--;
	draft_run_next(d);
}

bool drafts_get(const struct drafts *drafts, uint64_t draft,
		struct draft_state *out)
{
	const struct worker_draft *d = find(drafts, draft);
	struct store_draft_state st;

	if (!d || d->dropped || d->ending ||
	    !store_draft_state(drafts->store, draft, &st))
		return false;
	*out = (struct draft_state){
		.draft = draft,
		.ino = st.ino,
		.bytes = st.bytes,
		.sealed = st.synced_seq,
		.open = d->open,
		.damaged = st.damaged,
		.touched_ms = d->touched_ms,
	};
	return true;
}

struct draft_state *drafts_list(const struct drafts *drafts, size_t *n)
{
	const struct map *all = &drafts->by_id;
	struct draft_state *states = mem_array(all->used + 1, sizeof(*states));
	const struct map_slot *slot;
	size_t at = 0;

	*n = 0;
	while ((slot = map_next(all, &at)))
		*n += drafts_get(drafts, slot->key, &states[*n]);
	return states;
}

bool drafts_have_writers(const struct drafts *drafts, uint64_t since_ms)
{
	const struct list *all = &drafts->open;

	return drafts->writer_ms >= since_ms || spills_count(drafts) ||
	       (!list_empty(all) &&
		list_entry(all->prev, struct worker_draft, renewed)
					->renewed_ms +
				LIVE_WRITER_MS >
			loop_now_ms(drafts->loop));
}

bool drafts_are_low_on_space(const struct drafts *drafts)
{
	struct store_draft_totals t;

	store_draft_totals(drafts->store, &t);
	return t.percent >= LOW_SPACE_PERCENT || drafts->n_awaiting_space;
}

void drafts_end_space_wait(struct drafts *drafts, uint64_t began_ms)
{
	drafts->n_awaiting_space--;
	metric_add(METRIC_space_wait_us,
		   wait_clock_note(&drafts->space_waits, began_ms * 1000,
				   loop_now_ms(drafts->loop) * 1000));
}

/* ---- the module ---- */

void drafts_update_metrics(const struct drafts *drafts)
{
	struct store_draft_totals t;

	store_draft_totals(drafts->store, &t);
	metric_set(METRIC_drafts, t.drafts);
	metric_set(METRIC_draft_bytes, t.bytes);
	metric_set(METRIC_writes_roomless, drafts->n_awaiting_space);
}

void drafts_reload(struct drafts *drafts)
{
	const struct map *all = &drafts->by_id;
	uint64_t *ids = mem_array(all->used + 1, sizeof(*ids));
	struct store_draft_state st;
	const struct map_slot *slot;
	struct worker_draft *d;
	size_t at = 0, n = 0;

	while ((slot = map_next(all, &at)))
		ids[n++] = slot->key;
	/* A restored cluster inherits the drafts, but neither their writers nor
	 * the ids under which they were to be cached. */
	for (size_t i = 0; i < n; i++) {
		d = find(drafts, ids[i]);
		d->dropped = false;
		list_remove(&d->leaving);
		if (d->open)
			set_closed(d);
	}
	while (n > 0)
		if ((d = find(drafts, ids[--n])))
			draft_run_next(d);
	free(ids);
	for (n = store_list_drafts(drafts->store, &ids); n > 0;) {
		if (find(drafts, ids[--n]))
			continue;
		d = draft_new(drafts, ids[n]);
		draft_shares_update(drafts, d->id);
		if (store_draft_state(drafts->store, d->id, &st) && !st.closed)
			set_open(d);
	}
	free(ids);
}

void drafts_heartbeat(struct drafts *drafts)
{
	close_abandoned(drafts);
	draft_retention_heartbeat(drafts);
	draft_shares_heartbeat(drafts);
	saves_heartbeat(&drafts->saves);
}

void drafts_init(struct drafts *drafts, struct worker_env *env,
		 const struct drafts_options *o)
{
	drafts->env = env;
	drafts->loop = env->loop;
	drafts->store = env->store;
	drafts->cluster = env->cluster;
	drafts->budget = o->budget;
	drafts->mounts = o->mounts;
	drafts->fetcher = o->fetcher;
	drafts->o = *o;
	draft_retention_init(drafts);
	saves_init(&drafts->saves, env, o->mounts, &drafts->ending);
	list_init(&drafts->open);
	list_init(&drafts->writer_timeout.link);
	list_init(&drafts->leaving);
	list_init(&drafts->awaiting_space);
	list_init(&drafts->space_retry.link);
	draft_shares_open(drafts);
	drafts_reload(drafts);
	spills_open(drafts);
}

void drafts_stop(struct drafts *drafts)
{
	draft_retention_stop(drafts);
	drafts->stopped = true;
	loop_timer_stop(&drafts->writer_timeout);
	draft_changes_progress(drafts, true);
	spills_stop(drafts);
}

void drafts_close(struct drafts *drafts)
{
	struct map_slot *slot;
	size_t at = 0;

	loop_timer_stop(&drafts->writer_timeout);
	while ((slot = map_next(&drafts->by_id, &at)))
		free(slot->value);
	map_close(&drafts->by_id);
	draft_shares_close(drafts);
	spills_close(drafts);
	draft_retention_close(drafts);
	saves_close(&drafts->saves);
}
