/* Implements worker_table.h: the entries of the worker set, its digest and
 * deltas. */

#include "cluster/worker_table.h"

#include <stdlib.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"

static uint64_t hash_text(uint64_t h, schema_str text)
{
	return XXH3_64bits_withSeed(text.ptr, text.len, h);
}

static uint64_t hash_number(uint64_t h, uint64_t n)
{
	return hash_text(h + n, (schema_str){ "", 0 });
}

uint64_t worker_entry_hash(const struct worker_info *info)
{
	uint64_t h;

	if (!info->live && !info->restarting)
		return 0;
	h = hash_number(0, (uint64_t)info->id << 1 | info->live);
	h = hash_number(h, info->capacity);
	h = hash_number(h, info->node);
	h = hash_number(h, info->restart_ms);
	h = hash_text(h, info->host);
	/* Release 0.3.0 then gets another digest, and asks for the whole set.
	 */
	if (info->zone.len)
		h = hash_text(h, info->zone);
	if (info->pool) /* The same goes for releases up to 0.7.0. */
		h = hash_number(h, info->pool);
	for (size_t i = 0; i < info->addresses.n; i++)
		h = hash_text(h, info->addresses.at[i]);
	return h;
}

/* ---- entries ---- */

static schema_str copy_text(schema_str s)
{
	return (schema_str){ mem_strn(s.ptr, s.len), s.len };
}

static struct worker_info copy_info(const struct worker_info *from)
{
	schema_str *addresses =
		mem_array(from->addresses.n + 1, sizeof(*addresses));

	for (size_t i = 0; i < from->addresses.n; i++)
		addresses[i] = copy_text(from->addresses.at[i]);
	return (struct worker_info){
		.id = from->id,
		.addresses = { addresses, from->addresses.n },
		.host = copy_text(from->host),
		.zone = copy_text(from->zone),
		.capacity = from->capacity,
		.live = from->live,
		.node = from->node,
		.changed = from->changed,
		.restart_ms = from->restart_ms,
		.restarting = from->restarting && !from->live,
		.pool = from->pool,
	};
}

static void free_info(const struct worker_info *info)
{
	for (size_t i = 0; i < info->addresses.n; i++)
		free((char *)(uintptr_t)info->addresses.at[i].ptr);
	free((schema_str *)(uintptr_t)info->addresses.at);
	free((char *)(uintptr_t)info->host.ptr);
	free((char *)(uintptr_t)info->zone.ptr);
}

void worker_table_init(struct worker_table *t)
{
	*t = (struct worker_table){ 0 };
	map_init(&t->by_id);
}

void worker_table_close(struct worker_table *t)
{
	for (size_t i = 0; i < t->n; i++) {
		free_info(&t->at[i]->info);
		free(t->at[i]);
	}
	free(t->at);
	map_close(&t->by_id);
}

struct worker_entry *worker_table_get(const struct worker_table *t, uint32_t id)
{
	return map_get(&t->by_id, id);
}

struct worker_entry *worker_table_put(struct worker_table *t,
				      const struct worker_info *info)
{
	const struct worker_info copy = copy_info(info);
	struct worker_entry *e = worker_table_get(t, copy.id);

	if (!e) {
		e = mem_alloc(sizeof(*e));
		t->at = mem_resize(t->at, t->n + 1,
				   sizeof(struct worker_entry *));
		t->at[t->n++] = e;
		map_put(&t->by_id, copy.id, e);
	}
	free_info(&e->info);
	t->digest -= e->hash;
	e->info = copy;
	e->hash = worker_entry_hash(&copy);
	t->digest += e->hash;
	return e;
}

void worker_table_learn(struct worker_table *t,
			const struct workers_reply *reply)
{
	if (!reply->delta) {
		worker_table_close(t);
		worker_table_init(t);
	}
	for (size_t i = 0; i < reply->workers.n; i++)
		worker_table_put(t, &reply->workers.at[i]);
	t->epoch = reply->epoch;
	t->last_id = reply->last_id;
}

/* ---- deltas ---- */

struct worker_info *worker_table_answer(const struct worker_table *t,
					const struct workers_request *req,
					struct workers_reply *reply)
{
	const bool is_same = req->digest == t->digest;
	struct worker_info *infos;
	size_t i, n = 0;

	*reply = (struct workers_reply){
		.epoch = t->epoch,
		.delta = req->deltas && req->epoch &&
			 (req->epoch < t->epoch || is_same),
		.digest = t->digest,
		.last_id = t->last_id,
	};
	if (reply->delta && req->epoch >= t->epoch)
		return NULL;
	for (i = 0; i < t->n; i++)
		n += !reply->delta || t->at[i]->info.changed > req->epoch;
	/* The changes have cancelled out, as after a failover.  A few are sent
	 * anyway, because a worker needs their epochs for its own deltas. */
	if (reply->delta && is_same && n > t->n / 2)
		return NULL;
	infos = mem_array(n + 1, sizeof(*infos));
	for (i = n = 0; i < t->n; i++)
		if (!reply->delta || t->at[i]->info.changed > req->epoch)
			infos[n++] = t->at[i]->info;
	reply->workers = (schema_worker_info_array){ infos, n };
	return infos;
}
