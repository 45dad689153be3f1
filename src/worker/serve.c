/*
 * The worker's table of call handlers, and the handlers of the administrative
 * calls `drop`, `explain`, `worker_report` and `scrub`.
 */

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "store/drafts/drafts.h"
#include "store/verify/removals.h"
#include "worker/heartbeat/tiers.h"
#include "worker/state.h"

/* ---- drop, explain, report ---- */

#define REPLICAS_REPORTED 100
#define EXPLAIN_LOOKUP_MS timeout_scaled(1000)

static void serve_drop(void *role, struct rpc_call *call, const void *request)
{
	const struct drop_request *req = request;
	const enum outcome why = req->cause == DROP_TTL       ? OUTCOME_EXPIRED
				 : req->cause == DROP_SURPLUS ? OUTCOME_SURPLUS
							      : OUTCOME_FREED;
	struct drop_reply reply = { 0 };
	struct worker *w = role;
	uint64_t freed;
	size_t i;

	if (req->moved.n) {
		serve_drop_moved(&w->replicas, call, req);
		return;
	}
	for (i = 0; i < req->ids.n; i++) {
		if (req->stale) {
			in_use_mark_stale(&w->fetcher, req->ids.at[i], true);
			continue;
		}
		freed = store_drop(w->env.store, req->ids.at[i]);
		reply.files += freed > 0;
		reply.bytes += freed;
		if (freed)
			history_note_drop(&w->fetcher, req->ids.at[i], why);
		file_drop(&w->fetcher, req->ids.at[i]);
	}
	if (req->blocks.n)
		serve_drop_blocks(&w->replicas, call, req->blocks, &reply);
	else
		rpc_reply(call, &reply);
}

/* The leader asks about deleted and replaced files, but not unmounted ones. */
static void forward_readers(void *role, struct rpc_call *call,
			    const void *request)
{
	const struct readers_request *req = request;
	struct worker *w = role;

	saves_note_ended(&w->drafts.saves, req->ids);
	serve_readers(&w->fetcher, call, req);
}

static uint64_t bytes_in(struct worker *w, uint64_t file, uint64_t at,
			 uint64_t end)
{
	uint64_t sum = 0, n;

	while (at < end) {
		n = store_present(w->env.store, file, at, end - at);
		sum += n;
		at += n ? n : STORE_PAGE;
	}
	return sum;
}

/* The bytes of each block that are here; the caller frees them. */
static schema_u64_array list_blocks(struct worker *w, uint64_t file,
				    uint64_t size)
{
	uint64_t block = w->env.block_size, at, end, *bytes;
	size_t n = 0;

	if (!block)
		block = size ? size : 1;
	bytes = mem_array(size / block + 1, sizeof(*bytes));
	for (at = 0; at < size; at = end) {
		end = size - at < block ? size : at + block;
		bytes[n++] = bytes_in(w, file, at, end);
	}
	return (schema_u64_array){ bytes, n };
}

static schema_str str_of(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

/* Returns the id of the local replica if that has more of the file. */
static uint64_t explained_id(struct worker *w, uint64_t file)
{
	struct store_file_state own = { 0 }, replica = { 0 };

	store_file_state(w->env.store, file, &own);
	store_file_state(w->env.store, store_replica_id(file), &replica);
	return replica.present > own.present ? store_replica_id(file) : file;
}

void explain(struct worker *w, struct rpc_call *call, uint64_t id)
{
	const struct history_entry *r = history_get(&w->fetcher.history, id);
	char open[HISTORY_TEXT], why[HISTORY_TEXT], copies[REPLICAS_TEXT];
	struct store_file_state st = { .dir = "" };
	const uint64_t stored = explained_id(w, id);
	struct explain_reply reply = { 0 };

	/* An empty file has nothing to cache. */
	if (store_file_state(w->env.store, stored, &st))
		st.complete = st.verified = file_is_empty(&w->fetcher, id);
	reply.length = st.size;
	reply.present = st.present;
	reply.complete = st.complete;
	reply.verified = st.verified;
	reply.granted = st.granted;
	reply.tier = str_of(st.dir[0] ? tier_name(st.tier) : "");
	reply.dir = str_of(st.dir);
	reply.blocks = list_blocks(w, stored, st.size);
	history_last_open(&w->fetcher, id, open);
	reply.last_open = str_of(open);
	reply.last_open_ms = r ? r->open_ms : 0;
	reply.home = env_is_home(&w->env, (struct block_id){ .file = id }, 0);
	history_state(&w->fetcher, id, st.present > 0, why);
	if (!st.complete)
		reply.why = str_of(why);
	replicas_explain(&w->replicas, id, st.role, copies);
	reply.copies = str_of(copies);
	rpc_reply(call, &reply);
	free((uint64_t *)(uintptr_t)reply.blocks.at);
}

/* An `explain` call that waits for the file's length and current policy. */
struct explain_lookup {
	struct worker *w;
	struct rpc_call *call;
	struct file *file;
	struct file_wait wait;
	struct timer limit;
};

static void explain_lookup_end(void *lookup)
{
	struct explain_lookup *l = lookup;
	struct worker *w = l->w;

	list_remove(&l->wait.link);
	loop_timer_stop(&l->limit);
	explain(w, l->call, l->file->id);
	file_put(l->file);
	free(l);
	env_release(&w->env);
}

/* If the lookup has failed, the history alone explains the file. */
static void explain_on_lookup(struct file_wait *wait, int, const struct err *)
{
	explain_lookup_end(container_of(wait, struct explain_lookup, wait));
}

static void explain_on_limit(struct timer *t)
{
	explain_lookup_end(container_of(t, struct explain_lookup, limit));
}

static void explain_look_up(struct worker *w, struct rpc_call *call,
			    uint64_t id)
{
	struct explain_lookup *l;
	struct store_file_state st;

	if (w->env.stopping ||
	    !env_is_home(&w->env, (struct block_id){ .file = id }, 0) ||
	    (!store_file_state(w->env.store, id, &st) && st.complete)) {
		explain(w, call, id);
		return;
	}
	l = mem_alloc(sizeof(*l));
	l->w = w;
	l->call = call;
	l->file = file_get(&w->fetcher, id);
	l->wait.done = explain_on_lookup;
	env_hold(&w->env);
	rpc_call_on_cancel(call, explain_lookup_end, l);
	list_init(&l->limit.link);
	loop_timer_start(w->env.loop, &l->limit, EXPLAIN_LOOKUP_MS,
			 explain_on_limit);
	file_refresh_info(l->file, &l->wait);
}

static void serve_explain(void *role, struct rpc_call *call,
			  const void *request)
{
	const struct explain_request *req = request;

	if (req->verify)
		verify(role, call, req->id);
	else if (req->look_up)
		explain_look_up(role, call, req->id);
	else
		explain(role, call, req->id);
}

/* The caller frees them, and `texts`. */
static schema_str_array list_replicas(const struct worker *w, char **texts)
{
	schema_str *all = mem_array(REPLICAS_REPORTED, sizeof(*all));
	const struct replica_plan *at = NULL;
	char *text;
	size_t n = 0;

	*texts = mem_array(REPLICAS_REPORTED, REPLICAS_TEXT);
	for (; n < REPLICAS_REPORTED; n++) {
		text = *texts + n * REPLICAS_TEXT;
		if (!hot_replicas_describe_next(&w->replicas, &at, text))
			break;
		all[n] = str_of(text);
	}
	return (schema_str_array){ all, n };
}

static void serve_worker_report(void *role, struct rpc_call *call, const void *)
{
	struct worker *w = role;
	struct tier_numbers tiers;
	struct store_draft_totals drafts;
	struct store_totals t;
	char *texts;

	store_draft_totals(w->env.store, &drafts);
	store_totals(w->env.store, &t);
	tiers_numbers(&t, &tiers);
	const struct named_number own[] = {
		{ str_of("capacity"), t.capacity },
		{ str_of("used"), t.used },
		{ str_of("files"), t.files },
		{ str_of("granted"), t.granted },
		{ str_of("unverified"), t.unverified },
		{ str_of("damaged"), t.corrupt },
		{ str_of("evictions"), t.evictions },
		{ str_of("evicted bytes"), t.evicted_bytes },
		{ str_of("not admitted"), t.not_admitted },
		{ str_of("bytes being fetched"),
		  w->fetcher.fetches.shares.bytes },
		{ str_of("directories out of service"), t.dirs_failed },
		{ str_of("memory of cached files"), t.memory_used },
		{ str_of("copies made elsewhere"), w->replicas.made },
		{ str_of("bytes of them"), w->replicas.made_bytes },
		{ str_of("copies that have cooled"), w->replicas.released },
		{ str_of("copies kept for others"),
		  t.roles[STORE_HOT_REPLICA] + t.roles[STORE_LOADED_REPLICA] +
			  t.roles[STORE_SPARE_REPLICA] },
		{ str_of("local replicas"), t.roles[STORE_LOCAL_REPLICA] },
		{ str_of("bytes of local replicas"), t.replica_bytes },
		{ str_of("drafts"), drafts.drafts },
		{ str_of("bytes of drafts"), drafts.bytes },
	};
	struct named_number numbers[ARRAY_SIZE(own) + ARRAY_SIZE(tiers.at)];
	schema_str warnings[2];
	char removals[1024];
	struct worker_report_reply reply = {
		.numbers = { numbers, ARRAY_SIZE(own) + tiers.n },
		.warnings.at = warnings,
	};

	memcpy(numbers, own, sizeof(own));
	memcpy(numbers + ARRAY_SIZE(own), tiers.at,
	       tiers.n * sizeof(tiers.at[0]));
	if (t.dirs_failed)
		warnings[reply.warnings.n++] =
			str_of("a cache directory is full or out of service: "
			       "see the worker's log");
	if (store_describe_removals(w->env.store, removals, sizeof(removals)))
		warnings[reply.warnings.n++] = str_of(removals);
	reply.copies = list_replicas(w, &texts);
	rpc_reply(call, &reply);
	free((schema_str *)(uintptr_t)reply.copies.at);
	free(texts);
}

static void serve_scrub(void *role, struct rpc_call *call, const void *request)
{
	const struct scrub_request *req = request;
	struct store_scrub_state st;
	struct worker *w = role;

	if (req->start)
		store_scrub(w->env.store, req->rate);
	store_scrub_state(w->env.store, &st);
	const struct scrub_reply reply = {
		.running = st.running,
		.passes = st.passes,
		.files = st.files,
		.bytes = st.bytes,
		.damaged = st.damaged,
		.to_do = st.to_do,
	};
	rpc_reply(call, &reply);
}

/* ---- calls that a module serves ---- */

/* Defines forward_NAME(), which passes a call to the module's serve_NAME(). */
#define FORWARD(name, module)                                                  \
	static void forward_##name(void *role, struct rpc_call *call,          \
				   const void *request)                        \
	{                                                                      \
		serve_##name(&((struct worker *)role)->module, call, request); \
	}

FORWARD(open, reads)
FORWARD(busiest, reads)
FORWARD(load, loads)
FORWARD(load_files, loads)
FORWARD(preload_files, loads)
FORWARD(known_set, heartbeat)
FORWARD(names, names)
FORWARD(pool_list, pools)
FORWARD(pool_find, pools)
FORWARD(pool_read, pools)
FORWARD(copy, replicas)
FORWARD(busy, replicas)
FORWARD(describe_primary, replicas)
FORWARD(check_primaries, replicas)
FORWARD(drop_replicas, replicas)
FORWARD(carry_out, executor)
FORWARD(drafts_spare, drafts)
FORWARD(drafts_lacking, drafts)
FORWARD(draft_write, drafts)
FORWARD(draft_read, drafts)
FORWARD(draft_edits, drafts)
FORWARD(draft_use, drafts)
FORWARD(draft_copy, drafts)
FORWARD(draft_join, drafts)

static void forward_read(void *role, struct rpc_call *call, const void *request)
{
	struct read_request req = *(const struct read_request *)request;
	struct worker *w = role;

	if (store_is_replica(req.id)) { /* No file has such an id. */
		rpc_fail(call, -ESTALE, "read: %s", err_text(-ESTALE));
		return;
	}
	local_replicas_redirect(&w->replicas, &req);
	serve_read(&w->reads, call, &req);
}

static void forward_fetch_ahead(void *role, struct rpc_call *call,
				const void *request)
{
	const struct fetch_ahead_request *req = request;
	struct worker *w = role;

	if (!req->window &&
	    local_replicas_find(&w->replicas, req->id, 0, req->len))
		rpc_reply(call, &(struct fetch_ahead_reply){ .cached = true });
	else
		serve_fetch_ahead(&w->fetcher, call, req);
}

static void forward_release(void *role, struct rpc_call *call,
			    const void *request)
{
	serve_release(&((struct worker *)role)->reads, call, request,
		      (schema_ticket_array){ 0 });
}

static void forward_stale(void *role, struct rpc_call *call,
			  const void *request)
{
	serve_stale(&((struct worker *)role)->fetcher, call, request,
		    (schema_ticket_array){ 0 }, false);
}

static const rpc_handler unguarded_handlers[] = {
	[WORKER_CALL_open] = forward_open,
	[WORKER_CALL_read] = forward_read,
	[WORKER_CALL_release] = forward_release,
	[WORKER_CALL_load] = forward_load,
	[WORKER_CALL_load_files] = forward_load_files,
	[WORKER_CALL_preload_files] = forward_preload_files,
	[WORKER_CALL_drop] = serve_drop,
	[WORKER_CALL_explain] = serve_explain,
	[WORKER_CALL_worker_report] = serve_worker_report,
	[WORKER_CALL_busiest] = forward_busiest,
	[WORKER_CALL_scrub] = serve_scrub,
	[WORKER_CALL_worker_work] = serve_worker_work,
	[WORKER_CALL_known_set] = forward_known_set,
	[WORKER_CALL_names] = forward_names,
	[WORKER_CALL_pool_list] = forward_pool_list,
	[WORKER_CALL_pool_find] = forward_pool_find,
	[WORKER_CALL_pool_read] = forward_pool_read,
	[WORKER_CALL_fsck_store] = serve_fsck_store,
	[WORKER_CALL_heed] = serve_heed,
	[WORKER_CALL_copy] = forward_copy,
	[WORKER_CALL_busy] = forward_busy,
	[WORKER_CALL_describe_primary] = forward_describe_primary,
	[WORKER_CALL_check_primaries] = forward_check_primaries,
	[WORKER_CALL_drop_replicas] = forward_drop_replicas,
	[WORKER_CALL_fetch_ahead] = forward_fetch_ahead,
	[WORKER_CALL_carry_out] = forward_carry_out,
	[WORKER_CALL_carry_out_if] = forward_carry_out, /* the same tables */
	[WORKER_CALL_carry_out_links] = forward_carry_out,
	[WORKER_CALL_carry_out_staged] = forward_carry_out,
	[WORKER_CALL_carry_out_seen] = forward_carry_out,
	[WORKER_CALL_stale] = forward_stale,
	[WORKER_CALL_drafts_spare] = forward_drafts_spare,
	[WORKER_CALL_drafts_lacking] = forward_drafts_lacking,
	[WORKER_CALL_readers] = forward_readers,
	[WORKER_CALL_worker_probe] = serve_worker_probe,
	[WORKER_CALL_storage_read] = serve_storage_read,
	[WORKER_CALL_fill] = serve_fill,
	[WORKER_CALL_draft_write] = forward_draft_write,
	[WORKER_CALL_draft_read] = forward_draft_read,
	[WORKER_CALL_draft_edits] = forward_draft_edits,
	[WORKER_CALL_draft_use] = forward_draft_use,
	[WORKER_CALL_draft_copy] = forward_draft_copy,
	[WORKER_CALL_draft_join] = forward_draft_join,
};

/* ---- the entry of every call ---- */

static void dispatch(struct worker *w, struct rpc_call *call, unsigned number,
		     const void *request)
{
	assert(number < ARRAY_SIZE(unguarded_handlers) &&
	       unguarded_handlers[number]);
	if (principal_is_restricted(rpc_call_principal(call)))
		guard_serve(w, call, number, request,
			    unguarded_handlers[number]);
	else
		unguarded_handlers[number](w, call, request);
}

#define DISPATCH(number, name, req, rep)                               \
	static void dispatch_##name(void *role, struct rpc_call *call, \
				    const void *request)               \
	{                                                              \
		dispatch(role, call, number, request);                 \
	}
WORKER_CALLS(DISPATCH)

#define DISPATCH_ROW(number, name, req, rep) [number] = dispatch_##name,
const rpc_handler worker_handlers[] = { WORKER_CALLS(DISPATCH_ROW) };
const unsigned worker_n_handlers = ARRAY_SIZE(worker_handlers);
