/*
 * Implements pool.h.
 *
 * A fetch claims its range (store/pool/claims.h), and then reads the pool.  The
 * storage is asked only for the part between the pages that were found.  If
 * another job has the claim, the fetch waits until that ends, and reads the
 * pool again.  It waits a second time only if the first wait has brought pages.
 * Otherwise jobs with full caches would take turns.
 *
 * Failures:
 * - The other job is frozen, or its request stalls: its claim expires.
 * - The disk stalls: the read is abandoned, and no fetch uses the pool until it
 *   has ended.  Its buffer leaves the memory budget, or no fetch could start.
 */

#include "worker/fetch/sources/pool.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "runtime/memory/buffer.h"
#include "runtime/report/metrics.h"
#include "store/cache/sharing.h"
#include "worker/fetch/fetcher.h"

/* A disk has stalled if it ends no read for this long. */
#define STALL_MS timeout_scaled(1000)

enum {
	/* A claim is not renewed after this time without a new byte. */
	SILENT_MS = 3000,
	WAIT_MAX_MS = 10000,
	/* Waits that bring nothing may take this long in all, and then this
	 * part of the time. */
	WASTE_MS = 4000,
	WASTE_PART = 20,
	/* Polling adds at most this part to a wait. */
	POLL_PART = 8,
	POLL_MIN_MS = 2,
	POLL_MAX_MS = 50,
};

enum pool_step {
	POOL_OPENING,   /* the mount */
	POOL_READING,   /* with the claim, unless `is_contested` */
	POOL_WAITING,   /* for another job's claim to end */
	POOL_REREADING, /* after that, without a claim */
	POOL_MISSED,    /* Another source fills the range. */
	POOL_ABANDONED, /* The read has no fetch, and owns the buffer. */
};

struct pool_source {
	struct fetcher *fetcher;
	struct fetch *fetch;
	enum pool_step step;
	struct mount_wait mount_wait;
	struct claim claim;
	struct store_pool_read read;
	struct timer timer;
	bool is_contested, may_wait;
	size_t had; /* bytes that were found or had arrived at `since_ms` */
	uint64_t since_ms;
};

/* The steps, in order. */
static void pool_source_on_mount(struct mount_wait *wait, struct open_mount *m,
				 int code, const struct err *err);
static void pool_source_claim(struct pool_source *s);
static void pool_source_read(struct pool_source *s, enum pool_step step);
static void pool_source_on_stall(struct timer *t);
static void pool_source_on_read(struct store_req *req, ssize_t result);
static void pool_source_poll(struct timer *t);
static void pool_source_missed(struct pool_source *s);
static void pool_source_renew(struct timer *t);

void pool_sources_open(struct fetcher *fetcher)
{
	fetcher->pool.is_open = store_pool(fetcher->store) >= 0;
	if (fetcher->pool.is_open)
		claims_open(&fetcher->pool.claims, store_pool(fetcher->store));
}

void pool_sources_close(struct fetcher *fetcher)
{
	if (fetcher->pool.is_open)
		claims_close(&fetcher->pool.claims);
}

/* Whether the storage has the file's bytes at its path and version. */
static bool pool_source_is_stored(const struct file *f)
{
	return !f->staged.draft && !f->changing && !f->replaced && !f->dropped;
}

/* Asking the master again for each range would be in vain. */
static bool pool_source_lacks_mount(const struct file *f)
{
	struct open_mounts *mounts = f->fetcher->mounts;

	return !map_get(&mounts->by_id, f->mount) &&
	       storage_watch_relay(mounts, f->mount);
}

static bool pool_source_choose(struct fetch *fetch)
{
	assert(!fetch->pool.source && !fetch->kept_tail);
	return fetch->file->fetcher->pool.is_open && !fetch->cancelled &&
	       !pool_source_lacks_mount(fetch->file);
}

static void pool_source_start(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	struct pool_source *s = mem_alloc(sizeof(*s));

	fetch->pool.source = s;
	*s = (struct pool_source){ fetcher, fetch, .may_wait = true };
	list_init(&s->timer.link);
	s->mount_wait.done = pool_source_on_mount;
	mount_get(fetcher->mounts, &s->mount_wait, fetch->file->mount);
}

static void pool_source_on_mount(struct mount_wait *wait, struct open_mount *m,
				 int code, const struct err *err)
{
	struct pool_source *s =
		container_of(wait, struct pool_source, mount_wait);
	struct fetch *fetch = s->fetch;
	const struct file *f = fetch->file;

	if (m && m->id == f->mount && pool_source_is_stored(f)) {
		fetch->key = mount_pool_key(m, f->path, &f->version, f->length);
		fetch->pool.key_needs_read =
			ufs_identity_needs_read(&m->identity);
	}
	if (m)
		mount_put(m);
	s->claim.range = (struct pool_range){ fetch->key, f->length,
					      fetch->offset, fetch->len };
	if (!m && code != -ENODEV)
		fetch->report->failed(fetch, code, err);
	else if (pool_key_is_set(fetch->key) && !fetch->kept &&
		 !s->fetcher->pool.abandoned)
		pool_source_claim(s);
	else
		fetch->report->missed(fetch, NULL);
}

/* Nobody should wait for a range that is unlikely to be cached. */
static void pool_source_claim(struct pool_source *s)
{
	const struct claims *all = &s->fetcher->pool.claims;
	const uint64_t period = claims_period();

	if (s->fetch->wants_caching && !s->fetch->file->rules.never &&
	    !s->fetcher->pool.is_full)
		s->is_contested = !claim_take(all, &s->claim, period);
	else
		s->is_contested = claims_overlap(all, &s->claim.range, period);
	pool_source_read(s, POOL_READING);
}

static void pool_source_read(struct pool_source *s, enum pool_step step)
{
	struct fetcher *fetcher = s->fetcher;

	s->step = step;
	s->read.req = (struct store_req){
		.loop = fetcher->loop,
		.key = s->fetch->key,
		.server_time = s->fetch->file->server_time,
		.file_size = s->claim.range.size,
		.offset = s->fetch->offset,
		.buf = s->fetch->buf,
		.len = s->fetch->len,
	};
	loop_timer_start(fetcher->loop, &s->timer, STALL_MS,
			 pool_source_on_stall);
	store_read_pool(fetcher->store, &s->read, pool_source_on_read);
}

static void pool_source_on_stall(struct timer *t)
{
	struct pool_source *s = container_of(t, struct pool_source, timer);
	struct fetcher *fetcher = s->fetcher;
	struct fetch *fetch = s->fetch;

	if (loop_now_ms(fetcher->loop) < fetcher->pool.read_ms + STALL_MS) {
		loop_timer_start(fetcher->loop, t, STALL_MS,
				 pool_source_on_stall);
		return;
	}
	assert(!fetch->got); /* No reader uses the buffer. */
	claim_release(&fetcher->pool.claims, &s->claim);
	fetch->pool.source = NULL;
	s->step = POOL_ABANDONED;
	fetcher->pool.abandoned++;
	env_hold(fetcher->env);
	fetch->buf = buffer_get(fetch->len);
	fetch->is_untimed = true;
	fetch->report->missed(fetch, NULL);
}

static void pool_source_free_abandoned(struct pool_source *s)
{
	struct fetcher *fetcher = s->fetcher;

	buffer_put(s->read.req.buf, s->read.req.len);
	free(s);
	fetcher->pool.abandoned--;
	env_release(fetcher->env);
}

static void pool_source_hit(struct pool_source *s)
{
	struct fetch *fetch = s->fetch;

	metric_add(METRIC_pool_read_bytes, fetch->len);
	pool_source_end(fetch);
	/* After a wait for the storage, clients must go on fetching ahead. */
	fetch->source = fetch->needs_storage ? SOURCE_UFS : SOURCE_LOCAL;
	fetch->kept_tail = fetch->len;
	fetch->report->arrived(fetch);
}

/* Parallel waits count once. */
static void pool_source_note_waste(const struct pool_source *s)
{
	struct pool_sources *all = &s->fetcher->pool;
	const uint64_t now_ms = loop_now_ms(s->fetcher->loop);

	all->forgotten_ms =
		MAX(all->forgotten_ms, now_ms) +
		WASTE_PART * (now_ms - MAX(s->since_ms, all->wasted_ms));
	all->wasted_ms = now_ms;
}

static bool pool_source_may_wait(const struct pool_source *s)
{
	return s->may_wait && s->fetcher->pool.forgotten_ms <
				      loop_now_ms(s->fetcher->loop) +
					      (uint64_t)WASTE_PART * WASTE_MS;
}

static void pool_source_on_read(struct store_req *req, ssize_t)
{
	struct pool_source *s = container_of(req, struct pool_source, read.req);
	const size_t found = s->read.found.head + s->read.found.tail;
	struct loop *loop = s->fetcher->loop;

	s->fetcher->pool.read_ms = loop_now_ms(loop);
	loop_timer_stop(&s->timer);
	if (s->step == POOL_ABANDONED) {
		pool_source_free_abandoned(s);
		return;
	}
	s->fetch->is_untimed |= found || s->is_contested;
	if (found < req->len || s->read.is_whole)
		s->fetch->file->is_pooled = s->read.is_whole;
	if (found == req->len) {
		pool_source_hit(s);
	} else if (s->step == POOL_REREADING) {
		s->may_wait = found > s->had;
		if (!s->may_wait)
			pool_source_note_waste(s);
		pool_source_claim(s);
	} else if (s->is_contested && pool_source_may_wait(s)) {
		s->step = POOL_WAITING;
		s->had = found;
		s->since_ms = loop_now_ms(loop);
		s->fetch->needs_storage = true;
		pool_source_poll(&s->timer);
	} else {
		pool_source_missed(s);
	}
}

static void pool_source_poll(struct timer *t)
{
	struct pool_source *s = container_of(t, struct pool_source, timer);
	struct fetcher *fetcher = s->fetcher;
	const uint64_t waited_ms = loop_now_ms(fetcher->loop) - s->since_ms;

	assert(s->step == POOL_WAITING);
	if (s->fetch->cancelled || fetcher->pool.abandoned)
		pool_source_missed(s);
	else if (waited_ms >= WAIT_MAX_MS ||
		 !claims_overlap(&fetcher->pool.claims, &s->claim.range,
				 claims_period()))
		pool_source_read(s, POOL_REREADING);
	else
		loop_timer_start(
			fetcher->loop, t,
			MIN(POLL_MIN_MS + waited_ms / POLL_PART, POLL_MAX_MS),
			pool_source_poll);
}

static void pool_source_missed(struct pool_source *s)
{
	const struct pool_found found = s->read.found;
	struct fetch *fetch = s->fetch;

	s->step = POOL_MISSED;
	s->had = found.head;
	s->since_ms = loop_now_ms(s->fetcher->loop);
	if (s->claim.period)
		pool_source_renew(&s->timer);
	metric_add(METRIC_pool_read_bytes, found.head + found.tail);
	fetch->kept = found.head;
	fetch->kept_tail = found.tail;
	fetch->source = SOURCE_UFS;
	if (found.head)
		fetch->report->progress(fetch, found.head);
	fetch->report->missed(fetch, NULL);
}

static void pool_source_renew(struct timer *t)
{
	struct pool_source *s = container_of(t, struct pool_source, timer);
	struct fetcher *fetcher = s->fetcher;
	const uint64_t now_ms = loop_now_ms(fetcher->loop);

	if (s->fetch->got > s->had) {
		s->had = s->fetch->got;
		s->since_ms = now_ms;
	}
	if (now_ms < s->since_ms + SILENT_MS &&
	    claim_take(&fetcher->pool.claims, &s->claim, claims_period()))
		loop_timer_start(fetcher->loop, t, CLAIM_PERIOD_MS / 4,
				 pool_source_renew);
	else
		claim_release(&fetcher->pool.claims, &s->claim);
}

/* A wait for a claim checks `fetch->cancelled` at each poll. */
const struct source source_pool = {
	.choose = pool_source_choose,
	.start = pool_source_start,
	.is_tried_once = true,
};

bool pool_source_has_missed(struct fetch *fetch)
{
	return fetch->pool.source && fetch->pool.source->step == POOL_MISSED;
}

/* A relay does not report a weak version. */
struct pool_key pool_source_key(const struct fetch *fetch)
{
	const bool is_doubtful =
		fetch->unsettled || fetch->storage.ufs.stat.weak ||
		(fetch->storage.use.relay && fetch->pool.key_needs_read);

	return is_doubtful ? (struct pool_key){ 0 } : fetch->key;
}

void pool_source_end(struct fetch *fetch)
{
	struct pool_source *s = fetch->pool.source;

	if (!s)
		return;
	if (fetch->fill.file_size && fetch->fill.purpose == STORE_FOR_READ)
		s->fetcher->pool.is_full =
			fetch->fill.refusal != STORE_NOT_REFUSED;
	claim_release(&s->fetcher->pool.claims, &s->claim);
	loop_timer_stop(&s->timer);
	free(s);
	fetch->pool.source = NULL;
}
