/*
 * Implements draft_shares.h: accounts unpersisted bytes per mount, and admits
 * writes within the mount's share.
 */

#include "worker/write/draft_shares.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/mem.h"
#include "runtime/loop/timeout.h"
#include "worker/write/draft.h"

enum {
	/* Mounts are looked up once drafts take this percentage of the space.
	 * Limits apply from 75%. */
	ASK_PERCENT = 50,
	ANSWER_MS = 2000,
	FAILED_MS = 5000,
	/* The drafts of files that were just removed are freed by then. */
	FUTILE_MS = 400,
	FUTILE_BYTES = 1 << 20, /* A smaller draft frees next to nothing. */
	/* A mount is no longer stuck after this long without a refusal. */
	FORGET_MS = 20000,
};

struct mount_share {
	uint32_t mount;
	uint64_t drafts, bytes;
	bool stalled;
	/* When writers began to exceed the share without progress, and when one
	 * was last refused; or 0. */
	uint64_t stuck_ms, refused_ms;
};

struct shared_draft {
	uint64_t id, ino, bytes;
	struct mount_share *share; /* NULL while the draft is in `unknown` */
	struct list link;
};

static struct draft_shares *shares_of(struct drafts *drafts)
{
	return &drafts->shares;
}

static struct shared_draft *draft_get(struct draft_shares *all, uint64_t id,
				      uint64_t ino)
{
	struct shared_draft *d = map_get(&all->drafts, id);

	if (d)
		return d;
	d = mem_alloc(sizeof(*d));
	d->id = id;
	d->ino = ino;
	list_push_back(&all->unknown, &d->link);
	map_put(&all->drafts, id, d);
	return d;
}

static void draft_assign(struct draft_shares *all, struct shared_draft *d,
			 uint32_t mount)
{
	d->share = map_get(&all->mounts, mount + UINT64_C(1));
	if (!d->share) {
		d->share = mem_alloc(sizeof(*d->share));
		d->share->mount = mount;
		map_put(&all->mounts, mount + UINT64_C(1), d->share);
	}
	d->share->drafts++;
	d->share->bytes += d->bytes;
	list_remove(&d->link);
}

static void draft_forget(struct draft_shares *all, struct shared_draft *d)
{
	struct mount_share *share = d->share;

	if (d->bytes >= FUTILE_BYTES)
		all->futile_from_ms = all->futile_to_ms = 0;
	if (share) {
		share->bytes -= d->bytes;
		if (d->bytes)
			share->stuck_ms = 0;
		if (!--share->drafts)
			free(map_remove(&all->mounts,
					share->mount + UINT64_C(1)));
	}
	list_remove(&d->link);
	free(map_remove(&all->drafts, d->id));
}

void draft_shares_update(struct drafts *drafts, uint64_t draft)
{
	struct draft_shares *all = shares_of(drafts);
	struct shared_draft *d = map_get(&all->drafts, draft);
	struct store_draft_state st;

	if (!store_draft_state(drafts->store, draft, &st)) {
		if (d)
			draft_forget(all, d);
		return;
	}
	d = draft_get(all, draft, st.ino);
	if (d->share)
		d->share->bytes += st.bytes - d->bytes;
	d->bytes = st.bytes;
}

void draft_shares_progress(struct drafts *drafts, uint64_t draft)
{
	const struct shared_draft *d =
		map_get(&shares_of(drafts)->drafts, draft);

	if (d && d->share)
		d->share->stuck_ms = 0;
}

/* ---- looking up mounts at the leader ---- */

static void lookup_mounts(struct drafts *drafts);

static void apply_reply(struct draft_shares *all,
			const struct draft_mounts_reply *r)
{
	struct mount_share *share;
	struct shared_draft *d;
	struct map_slot *slot;
	size_t i, at = 0;

	for (i = 0; i < all->n_asked; i++) {
		d = map_get(&all->drafts, all->asked[i]);
		if (d && !d->share)
			draft_assign(all, d,
				     i < r->mounts.n ? r->mounts.at[i] : 0);
	}
	while ((slot = map_next(&all->mounts, &at)))
		((struct mount_share *)slot->value)->stalled = false;
	for (i = 0; i < r->stalled.n; i++) {
		share = map_get(&all->mounts, r->stalled.at[i] + UINT64_C(1));
		if (share)
			share->stalled = true;
	}
	all->n_writable = r->writable.n;
	all->futile_to_ms = r->frees_nothing ? all->asked_ms : 0;
	if (!all->futile_from_ms || !r->frees_nothing)
		all->futile_from_ms = all->futile_to_ms;
	all->answered = true;
	all->failed_until_ms = 0;
}

static void on_mounts(struct cluster_call *call, int code, const void *reply)
{
	struct drafts *drafts = container_of(call, struct drafts, shares.call);
	struct draft_shares *all = shares_of(drafts);

	if (code)
		all->failed_until_ms = loop_now_ms(drafts->loop) + FAILED_MS;
	else
		apply_reply(all, reply);
	free(all->asked);
	all->asked = NULL;
	if (!code && !list_empty(&all->unknown))
		lookup_mounts(drafts);
	draft_changes_retry(drafts);
}

/* Looks up the newest drafts first, as their writers may be waiting. */
static void lookup_mounts(struct drafts *drafts)
{
	const struct cluster_call_options how = {
		.once = true, .answer_ms = timeout_scaled(ANSWER_MS)
	};
	struct draft_shares *all = shares_of(drafts);
	uint64_t inos[KEEP_DRAFTS_MAX];
	const struct shared_draft *d;
	struct list *l;
	size_t n = 0;

	if (all->asked || drafts->stopped)
		return;
	all->asked = mem_array(KEEP_DRAFTS_MAX, sizeof(*all->asked));
	for (l = all->unknown.prev; l != &all->unknown && n < KEEP_DRAFTS_MAX;
	     l = l->prev) {
		d = list_entry(l, struct shared_draft, link);
		all->asked[n] = d->id;
		inos[n++] = d->ino;
	}
	all->n_asked = n;
	all->asked_ms = loop_now_ms(drafts->loop);
	cluster_send(drafts->cluster, &all->call, &how,
		     RPC_MASTER_METHOD(draft_mounts),
		     &(struct draft_mounts_request){ { inos, n } }, on_mounts);
}

void draft_shares_heartbeat(struct drafts *drafts)
{
	struct store_draft_totals t;

	store_draft_totals(drafts->store, &t);
	if (t.bytes &&
	    (t.bytes * 100 >= (t.bytes + t.free) * ASK_PERCENT ||
	     t.drafts * 100 >= (t.drafts + t.free_drafts) * ASK_PERCENT))
		lookup_mounts(drafts);
}

/* ---- admission ---- */

/* Returns how long the mount has exceeded its share without progress. */
static uint64_t note_refusal(struct mount_share *share, uint64_t now_ms)
{
	if (!share->stuck_ms || now_ms > share->refused_ms + FORGET_MS)
		share->stuck_ms = now_ms;
	share->refused_ms = now_ms;
	return now_ms - share->stuck_ms;
}

static bool may_grow(struct drafts *drafts, uint64_t draft, uint64_t ino,
		     uint64_t bytes, bool evicts_pins,
		     struct share_refusal *why)
{
	const uint64_t now_ms = loop_now_ms(drafts->loop);
	struct draft_shares *all = shares_of(drafts);
	const uint64_t more = all->admitted + bytes;
	struct store_draft_totals t;
	struct shared_draft *d;
	uint64_t limit, most_drafts;

	store_draft_totals(drafts->store, &t);
	if (evicts_pins)
		t.free += t.pinned;
	limit = t.free > more ? MOUNT_SHARE * (t.free - more) : 0;
	most_drafts = MOUNT_SHARE * t.free_drafts;
	if (!bytes || (t.bytes + more <= limit && t.drafts <= most_drafts))
		return true;
	if (all->answered && all->n_writable < 2)
		return true;
	d = draft_get(all, draft, ino);
	if (!d->share && (drafts->stopped || now_ms < all->failed_until_ms))
		return true;
	if (!d->share) {
		lookup_mounts(drafts);
		return false;
	}
	/* A draft that is not empty has already allocated its tables. */
	if (d->share->bytes + bytes <= limit &&
	    (d->bytes || d->share->drafts <= most_drafts))
		return true;
	why->stuck_ms = note_refusal(d->share, now_ms + 1);
	why->stalled = d->share->stalled;
	why->never_fits = (d->bytes + bytes) * (MOUNT_SHARE + 1) >
			  (t.bytes + t.free) * MOUNT_SHARE;
	return false;
}

bool draft_shares_admit(struct drafts *drafts, uint64_t draft, uint64_t ino,
			uint64_t bytes, bool evicts_pins,
			struct share_refusal *why)
{
	*why = (struct share_refusal){ 0 };
	if (!may_grow(drafts, draft, ino, bytes, evicts_pins, why))
		return false;
	shares_of(drafts)->admitted += bytes;
	return true;
}

const char *draft_shares_explain(uint64_t draft,
				 const struct share_refusal *why)
{
	static_assert(MOUNT_SHARE == 3, "The message names the share.");

	if (draft_id_is_scratch(draft))
		return "scratch files get at most three quarters of the cache "
		       "if the job also has a writable storage: write less, or "
		       "raise --cache-size";
	return why->never_fits
		       ? "the file is larger than one mount's share of the "
			 "cache: see worker.dirs"
		       : "unpersisted files of this mount fill its share of "
			 "the cache";
}

void draft_shares_written(struct drafts *drafts, uint64_t bytes)
{
	shares_of(drafts)->admitted -= bytes;
}

/* With few drafts, the space is taken by cached files that are in use. */
int draft_shares_check_wait(struct drafts *drafts, uint64_t draft,
			    uint64_t since_ms, struct err *err)
{
	const struct draft_shares *all = shares_of(drafts);
	struct store_draft_totals t;

	store_draft_totals(drafts->store, &t);
	if (!draft_id_is_scratch(draft) || t.bytes < t.free)
		return 0;
	if (all->futile_to_ms >=
		    MAX(since_ms, all->futile_from_ms) + FUTILE_MS &&
	    !drafts->ending && !drafts->retention.asked &&
	    list_empty(&drafts->retention.queue))
		return err_set(err, -ENOSPC,
			       "scratch files fill the cache: remove some, or "
			       "raise --cache-size");
	if (loop_now_ms(drafts->loop) >= all->asked_ms + FUTILE_MS / 2)
		lookup_mounts(drafts);
	return 0;
}

void draft_shares_open(struct drafts *drafts)
{
	list_init(&shares_of(drafts)->unknown);
}

static void free_values(struct map *m)
{
	struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(m, &at)))
		free(slot->value);
	map_close(m);
}

void draft_shares_close(struct drafts *drafts)
{
	free_values(&shares_of(drafts)->drafts);
	free_values(&shares_of(drafts)->mounts);
}
