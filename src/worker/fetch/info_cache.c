/*
 * Counts the misses in each range of ids, scans a range for this worker's ids,
 * and stores the master's reply about them.
 *
 * With 1,000 workers a range has a million ids, so it is scanned in slices.
 * Failures are not reported: the files are then looked up one by one.
 */
#include "worker/fetch/info_cache.h"

#include <stdlib.h>
#include <string.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/mem.h"
#include "runtime/report/metrics.h"

enum {
	/* Misses for one fetch of a range.  The price rises while fetches bring
	 * fewer than USEFUL_FILES. */
	PRICE_MIN = 3,
	PRICE_THRASHING = 128,
	PRICE_MAX = 4096,
	USEFUL_FILES = 64,
	RANGE_BITS_MAX = 24,
	SLICE_IDS = 16384, /* scanned in one loop iteration */
	FETCHES_MAX = 4,
	RANGES_MEMORY = 4 << 20,
	TEXT_MAX = 8192, /* bytes of a path and a version */
};

/* Followed by struct rules if `has_rules`, the duplicates, the holders, the
 * version and the path. */
struct info {
	uint64_t id, length, epoch, server_time;
	uint32_t mount, generation;
	uint16_t path_len, version_len;
	uint8_t n_holders, n_duplicates;
	bool has_rules;
};

struct id_range {
	uint64_t first;
	uint32_t count;
	uint16_t misses, price;
};

struct range_fetch {
	struct list link;
	struct info_cache *cache;
	uint64_t first;
	uint32_t count, scanned;
	uint64_t missed; /* the id that has triggered it */
	uint32_t generation;
	struct timer slice; /* runs until the call is sent */
	struct cluster_call call;
	size_t n;
	uint64_t ids[FILE_OTHERS_MAX];
};

static void info_on_evicting(struct record_cache *, const void *)
{
	metric_add(METRIC_metadata_evictions, 1);
}

void info_cache_init(struct info_cache *c, struct worker_env *env,
		     const struct region_options *space)
{
	*c = (struct info_cache){ .env = env };
	record_cache_init(&c->infos, space);
	c->infos.evicting = info_on_evicting;
	record_cache_init(&c->ranges,
			  &(struct region_options){ .memory = RANGES_MEMORY });
	list_init(&c->fetches);
}

void info_cache_close(struct info_cache *c)
{
	assert(!c->n_fetches);
	record_cache_close(&c->infos);
	record_cache_close(&c->ranges);
}

/* ---- the infos ---- */

static uint32_t hash_id(uint64_t id)
{
	return (uint32_t)XXH3_64bits(&id, sizeof(id));
}

/* The record may be invalid. */
static struct info *info_find(const struct info_cache *c, uint64_t id)
{
	struct info *i = NULL;

	while ((i = record_cache_find(&c->infos, 0, hash_id(id), i)))
		if (i->id == id)
			break;
	return i;
}

static struct info *info_find_valid(const struct info_cache *c, uint64_t id)
{
	struct info *i = info_find(c, id);

	return i && i->generation == c->generation ? i : NULL;
}

bool info_cache_get(struct info_cache *c, uint64_t id, struct cached_info *out)
{
	struct info *i = info_find_valid(c, id);
	const struct rules *rules;
	const struct duplicate *duplicates;
	const uint32_t *holders;
	const char *text;

	if (!i)
		return false;
	record_cache_note_use(i);
	rules = (const void *)(i + 1);
	duplicates = (const void *)(rules + i->has_rules);
	holders = (const void *)(duplicates + i->n_duplicates);
	text = (const void *)(holders + i->n_holders);
	*out = (struct cached_info){
		.file = { .id = id,
			  .mount = i->mount,
			  .length = i->length,
			  .server_time = i->server_time,
			  .version = { text, i->version_len },
			  .path = { text + i->version_len, i->path_len },
			  .duplicates = { duplicates, i->n_duplicates } },
		.holders = { holders, i->n_holders },
		.epoch = i->epoch,
	};
	if (i->has_rules)
		out->file.rules = *rules;
	return true;
}

void info_cache_invalidate(struct info_cache *c, uint64_t id)
{
	struct info *i = info_find(c, id);

	if (i)
		record_cache_unlink(&c->infos, i, 0);
}

void info_cache_invalidate_all(struct info_cache *c)
{
	c->generation++;
}

schema_u32_array file_other_holders(const struct file_reply *r, size_t i)
{
	schema_u32_array holders = { 0 };

	if (r->other_holders.n >= (i + 1) * FILE_HOLDERS)
		holders.at = r->other_holders.at + i * FILE_HOLDERS;
	while (holders.at && holders.n < FILE_HOLDERS && holders.at[holders.n])
		holders.n++;
	return holders;
}

static bool has_rules(const struct rules *r)
{
	return r->pinned || r->partial || r->tiers || r->min || r->max ||
	       r->never || r->ttl_end_ms || r->quota || r->write_type;
}

static bool info_may_be_kept(const struct info_cache *c,
			     const struct file_info *f)
{
	return f->version.len && f->path.len &&
	       f->version.len + f->path.len <= TEXT_MAX && !f->staged.draft &&
	       f->duplicates.n <= FILE_DUPLICATES && !f->changing &&
	       f->length <= c->env->block_size;
}

static void info_store(struct info_cache *c, const struct file_info *f,
		       schema_u32_array holders, uint64_t epoch)
{
	const size_t rules_bytes = has_rules(&f->rules) * sizeof(f->rules);
	const size_t holders_bytes = holders.n * sizeof(*holders.at);
	const size_t duplicates_bytes =
		f->duplicates.n * sizeof(*f->duplicates.at);
	struct info *i;
	char *to;

	info_cache_invalidate(c, f->id);
	i = record_cache_add(&c->infos,
			     sizeof(*i) + rules_bytes + duplicates_bytes +
				     holders_bytes + f->version.len +
				     f->path.len,
			     true);
	*i = (struct info){
		.id = f->id,
		.length = f->length,
		.server_time = f->server_time,
		.epoch = epoch,
		.mount = f->mount,
		.generation = c->generation,
		.path_len = (uint16_t)f->path.len,
		.version_len = (uint16_t)f->version.len,
		.n_holders = (uint8_t)holders.n,
		.n_duplicates = (uint8_t)f->duplicates.n,
		.has_rules = rules_bytes > 0,
	};
	to = mempcpy(i + 1, &f->rules, rules_bytes);
	if (duplicates_bytes)
		to = mempcpy(to, f->duplicates.at, duplicates_bytes);
	if (holders_bytes)
		to = mempcpy(to, holders.at, holders_bytes);
	to = mempcpy(to, f->version.ptr, f->version.len);
	memcpy(to, f->path.ptr, f->path.len);
	record_cache_link(&c->infos, i, 0, hash_id(f->id));
}

/* ---- fetching a range ---- */

static struct id_range *range_get(struct info_cache *c, uint64_t first,
				  uint32_t count)
{
	struct id_range *r = NULL;

	while ((r = record_cache_find(&c->ranges, 0, hash_id(first), r)))
		if (r->first == first && r->count == count)
			return r;
	r = record_cache_add(&c->ranges, sizeof(*r), false);
	*r = (struct id_range){ first, count, .price = PRICE_MIN };
	record_cache_link(&c->ranges, r, 0, hash_id(first));
	return r;
}

/* `stored` is the number of files that it has brought. */
static void range_fetch_end(struct range_fetch *fetch, size_t stored)
{
	struct info_cache *c = fetch->cache;
	struct id_range *r = range_get(c, fetch->first, fetch->count);

	r->misses = 0;
	if (stored >= USEFUL_FILES)
		r->price = PRICE_MIN;
	else
		r->price = r->price < PRICE_MAX / 4 ? 4 * r->price : PRICE_MAX;
	list_remove(&fetch->link);
	c->n_fetches--;
	free(fetch);
}

static void on_range(struct cluster_call *call, int code, const void *reply)
{
	struct range_fetch *fetch =
		container_of(call, struct range_fetch, call);
	struct info_cache *c = fetch->cache;
	const struct file_reply *r = reply;
	const size_t n =
		code || fetch->generation != c->generation ? 0 : r->others.n;
	size_t stored = 0;

	for (size_t i = 0; i < n; i++) {
		if (!info_may_be_kept(c, &r->others.at[i]))
			continue;
		info_store(c, &r->others.at[i], file_other_holders(r, i),
			   r->epoch);
		stored++;
	}
	metric_add(METRIC_metadata_prefetched, stored);
	metric_set(METRIC_metadata_bytes, record_cache_bytes(&c->infos));
	range_fetch_end(fetch, stored);
}

/* Returns this worker in the present set, or NULL if it gets no blocks.  Sets
 * `total` to the weight of all workers. */
static const struct placement_worker *find_self(const struct worker_env *env,
						uint64_t *total)
{
	const struct worker_set *set = &env->cluster->set.live;
	const struct placement_worker *self = NULL;

	*total = 0;
	for (unsigned i = 0; i < set->n; i++) {
		*total += set->workers[i].weight;
		if (set->workers[i].id == env->id && set->workers[i].weight)
			self = &set->workers[i];
	}
	return self;
}

static void range_fetch_send(struct range_fetch *fetch)
{
	const struct cluster_call_options how = { .once = true };
	const struct file_request req = {
		.id = fetch->missed,
		.others = { fetch->ids, fetch->n },
	};

	fetch->generation = fetch->cache->generation;
	cluster_send(fetch->cache->env->cluster, &fetch->call, &how,
		     RPC_MASTER_METHOD(file), &req, on_range);
}

static void on_slice(struct timer *t)
{
	struct range_fetch *fetch = container_of(t, struct range_fetch, slice);
	const struct info_cache *c = fetch->cache;
	uint64_t total;
	const struct placement_worker *self = find_self(c->env, &total);
	struct block_id block = { 0 };

	for (unsigned i = 0; self && i < SLICE_IDS; i++) {
		block.file = fetch->first + fetch->scanned++;
		if (placement_is_home(&c->env->cluster->set.live, block,
				      self) &&
		    !info_find_valid(c, block.file))
			fetch->ids[fetch->n++] = block.file;
		if (fetch->scanned == fetch->count ||
		    fetch->n == FILE_OTHERS_MAX)
			self = NULL;
	}
	if (self)
		loop_timer_start(c->env->loop, t, 1, on_slice);
	else if (fetch->n)
		range_fetch_send(fetch);
	else
		range_fetch_end(fetch, 0);
}

static void range_fetch_start(struct info_cache *c, const struct id_range *r,
			      uint64_t missed)
{
	struct range_fetch *fetch;
	struct list *l;

	for (l = c->fetches.next; l != &c->fetches; l = l->next)
		if (list_entry(l, struct range_fetch, link)->first == r->first)
			return;
	fetch = mem_alloc(sizeof(*fetch));
	fetch->cache = c;
	fetch->first = r->first;
	fetch->count = r->count;
	fetch->missed = missed;
	list_push_back(&c->fetches, &fetch->link);
	c->n_fetches++;
	list_init(&fetch->slice.link);
	on_slice(&fetch->slice);
}

/* A miss of a file whose home is elsewhere predicts no reads of ours. */
void info_cache_note_miss(struct info_cache *c, uint64_t id)
{
	uint64_t total;
	const struct placement_worker *self = find_self(c->env, &total);
	uint32_t count = FILE_OTHERS_MAX;
	struct id_range *r;

	if (!self || c->env->stopping ||
	    !placement_is_home(&c->env->cluster->set.live,
			       (struct block_id){ .file = id }, self))
		return;
	for (uint64_t share = total / self->weight;
	     share > 1 && count < 1 << RANGE_BITS_MAX; share /= 2)
		count *= 2;
	r = range_get(c, id - id % count, count);
	r->misses += r->misses < PRICE_MAX;
	if (r->misses >= r->price && c->n_fetches < FETCHES_MAX &&
	    (r->misses >= PRICE_THRASHING ||
	     !record_cache_is_thrashing(&c->infos)))
		range_fetch_start(c, r, id);
}

/* The calls in flight end when the cluster stops. */
void info_cache_stop(struct info_cache *c)
{
	struct range_fetch *fetch;
	struct list *l, *next;

	for (l = c->fetches.next; l != &c->fetches; l = next) {
		next = l->next;
		fetch = list_entry(l, struct range_fetch, link);
		if (list_empty(&fetch->slice.link))
			continue;
		loop_timer_stop(&fetch->slice);
		range_fetch_end(fetch, 0);
	}
}
