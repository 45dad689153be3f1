/* Implements accounting.h. */

#include "worker/fetch/accounting.h"

#include "rpc/server.h"
#include "runtime/report/metrics.h"
#include "store/drafts/drafts.h"
#include "worker/fetch/fetcher.h"

void accounting_note_open(struct fetcher *fetcher, uint64_t file)
{
	struct file *f = file_find(fetcher, file);

	if (f && list_empty(&f->fetches))
		f->misses_due = 0;
}

void accounting_note_served(const struct rpc_call *call, uint64_t bytes)
{
	const enum rpc_role role = rpc_call_peer(call)->role;

	if (role == RPC_FUSE)
		metric_add(METRIC_served_mountpoints, bytes);
	else if (role == RPC_CLIENT)
		metric_add(METRIC_served_others, bytes);
}

void accounting_note_direct_open(struct fetcher *fetcher,
				 const struct rpc_call *call, uint64_t file)
{
	struct mount_counts *counts = &fetcher->env->mount_counts;
	struct file *f = file_find(fetcher, file);
	const struct block_id first = { .file = file };
	struct store_file_state st;

	if (store_file_state(fetcher->store, file, &st))
		st = (struct store_file_state){ .mount = f ? f->mount : 0,
						.size = f ? f->length : 0 };
	/* The open may be reported to every worker that has a block. */
	if (st.complete || env_is_home(fetcher->env, first, 0)) {
		mount_counts_add_read(counts, st.mount, false, st.size);
		accounting_note_served(call, st.size);
	}
	if (f)
		f->hits_due = 0;
}

void accounting_note_late_grant(struct fetcher *fetcher, uint64_t file)
{
	struct file *f = file_find(fetcher, file);

	if (!f || !f->hits_due)
		return;
	mount_counts_add_read(&fetcher->env->mount_counts, f->mount, false,
			      f->hits_due < f->length ? f->hits_due
						      : f->length);
	f->hits_due = 0;
}

void accounting_note_read(struct fetcher *fetcher, uint64_t file,
			  const struct accounted_read *read)
{
	struct mount_counts *counts = &fetcher->env->mount_counts;
	struct file *f = file_find(fetcher, file);
	const bool is_miss = read->needed_storage || (f && f->misses_due > 0);
	struct store_file_state st = { .mount = f ? f->mount : 0 };

	if (!st.mount && store_file_state(fetcher->store, file, &st))
		return;
	/* The home has counted the open of a replica that is being copied. */
	if (!is_miss && read->from_this_host && f && f->copies_locally)
		return;
	if (f && !is_miss)
		f->hits_due -=
			read->bytes < f->hits_due ? read->bytes : f->hits_due;
	if (read->bytes || read->needed_storage)
		mount_counts_add_read(counts, st.mount, is_miss, read->bytes);
	if (!is_miss)
		return;
	mount_counts_add(counts, st.mount, MOUNT_WAIT_US, read->wait_us);
	if (f)
		f->misses_due -= (int64_t)read->bytes;
}

void accounting_note_wait(const struct fetch *fetch, uint64_t began_us,
			  bool is_unforeseen)
{
	constexpr uint64_t UNFORESEEN_MAX_US = 2000000;
	struct fetcher *fetcher = fetch->file->fetcher;
	const uint64_t now_us = loop_clock_us(fetcher->loop);

	metric_add(METRIC_storage_wait_us,
		   wait_clock_note(&fetcher->storage_waits, began_us, now_us));
	if (fetch->transfer_us && fetch->awaited)
		metric_add(METRIC_transfer_us,
			   wait_clock_note(&fetcher->transfer_waits,
					   most(began_us, fetch->transfer_us),
					   now_us));
	if (!is_unforeseen || now_us - began_us > UNFORESEEN_MAX_US)
		return;
	metric_add(METRIC_unforeseen_reads, 1);
	metric_add(
		METRIC_unforeseen_us,
		wait_clock_note(&fetcher->unforeseen_waits, began_us, now_us));
}

void accounting_note_admission(struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;

	fetch->admitted_us = loop_clock_us(fetcher->loop);
	if (fetch->relayed)
		return;
	busy_clock_begin(&fetcher->fetching, fetch->admitted_us);
	fetcher->fetching_bytes += fetch->len;
}

void accounting_note_landing(const struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;

	if (fetch->relayed)
		return;
	metric_add(METRIC_fetching_us,
		   busy_clock_end(&fetcher->fetching,
				  loop_clock_us(fetcher->loop)));
	fetcher->fetching_bytes -= fetch->len;
}

/* Whether a first byte that took `us` has probably queued behind other data on
 * the link.  With little data in flight, latencies vary for other reasons. */
static bool accounting_has_queued(const struct fetch *fetch, uint64_t us)
{
	constexpr uint64_t QUEUE_MIN = 512 << 10;
	constexpr uint64_t SLOW_BYTES_PER_US = 10;
	const uint64_t bytes = fetch->file->fetcher->fetching_bytes;

	return fetch->len >= STORAGE_REQUEST_MIN ||
	       (bytes >= QUEUE_MIN && bytes < us * SLOW_BYTES_PER_US);
}

/* The latency of a fetch that has queued is that of the quickest response.  It
 * has a bound, since a proxy may hold a large range until it has all of it. */
void accounting_note_progress(struct fetch *fetch)
{
	if (fetch->transfer_us || !fetch->needs_storage)
		return;

	struct fetcher *fetcher = fetch->file->fetcher;
	struct mount_traffic *t =
		mount_traffic(fetcher->mounts, fetch->file->mount);
	uint64_t us =
		most(loop_clock_us(fetcher->loop) - fetch->admitted_us, 1);

	if (fetch->source == SOURCE_UFS &&
	    (!t->least_latency_us || us < t->least_latency_us))
		t->least_latency_us = us;
	if (t->least_latency_us && accounting_has_queued(fetch, us))
		us = least(us, least(t->least_latency_us,
				     WAIT_LATENCY_MAX_MS * 1000));
	fetch->transfer_us = fetch->admitted_us + us;
}

void accounting_note_arrival(const struct fetch *fetch)
{
	struct file *f = fetch->file;

	if (fetch->source == SOURCE_UFS) {
		metric_add(METRIC_fetched_bytes, fetch_gap(fetch));
		if (!fetch->is_for_miss)
			metric_add(METRIC_fetched_ahead, fetch_gap(fetch));
		mount_counts_add(&f->fetcher->env->mount_counts, f->mount,
				 MOUNT_FETCHED_BYTES, fetch_gap(fetch));
	}
	if (fetch->background || fetch->load)
		f->hits_due += fetch->len;
	else if (fetch->needs_storage)
		f->misses_due += (int64_t)fetch->len;
}

static uint64_t accounting_refetched_bytes(const struct fetch *fetch)
{
	struct fetcher *fetcher = fetch->file->fetcher;
	const uint64_t now_ms = loop_now_ms(fetcher->loop);
	uint64_t bytes = 0, len;

	for (uint64_t at = fetch->offset; at < fetch->end; at += len) {
		len = fetch->end - at < STORE_PAGE ? fetch->end - at
						   : STORE_PAGE;
		bytes += len * refetches_note(&fetcher->refetches,
					      fetch->file->id, at / STORE_PAGE,
					      now_ms);
	}
	return bytes;
}

/* Why a range that was fetched before has not stayed in the cache. */
static enum mount_counter accounting_refetch_cause(const struct file *f)
{
	struct store *store = f->fetcher->store;
	struct store_draft_totals drafts;
	struct store_totals t;

	if (store_quota_is_full(store, &f->rules))
		return MOUNT_OVERFLOW_QUOTA;
	store_totals(store, &t);
	store_draft_totals(store, &drafts);
	if (!f->rules.partial)
		t.pinned += t.kept;
	if (t.pinned + drafts.bytes <= (t.capacity - t.withheld) / 2)
		return MOUNT_OVERFLOW_CAPACITY;
	return t.pinned >= drafts.bytes ? MOUNT_OVERFLOW_PINS
					: MOUNT_OVERFLOW_UNPERSISTED;
}

/* While idle data is cached, the data in use fits.  A data set is then fetched
 * again only because it has been idle itself. */
static bool accounting_has_idle_data(const struct file *f)
{
	struct store *store = f->fetcher->store;
	struct store_totals t;

	store_totals(store, &t);
	t.capacity -= t.withheld;
	return store_preload_room(store, &f->rules) >
	       (t.capacity > t.used ? t.capacity - t.used : 0);
}

/* A full cache may refuse new data in its first epoch and admit it later, so
 * that refusal counts only if it is repeated.  The others count at once. */
void accounting_note_fill(const struct fetch *fetch)
{
	const struct file *f = fetch->file;
	struct mount_counts *counts = &f->fetcher->env->mount_counts;
	enum mount_counter cause = MOUNT_COUNTERS; /* none */
	uint64_t refetched, overflow = fetch->len;

	if (fetch->source != SOURCE_UFS || fetch->fill.spare_space_only ||
	    fetch->fill.purpose != STORE_FOR_READ)
		return;
	refetched = accounting_refetched_bytes(fetch);
	if (fetch->fill.refusal == STORE_REFUSED_PINS) {
		cause = MOUNT_OVERFLOW_PINS;
	} else if (fetch->fill.refusal == STORE_REFUSED_QUOTA) {
		cause = MOUNT_OVERFLOW_QUOTA;
	} else if (fetch->fill.refusal == STORE_REFUSED_UNPERSISTED) {
		cause = MOUNT_OVERFLOW_UNPERSISTED;
	} else if (refetched &&
		   !history_was_dropped(&f->fetcher->history, f->id) &&
		   !accounting_has_idle_data(f)) {
		cause = accounting_refetch_cause(f);
		overflow = refetched;
	}
	if (cause != MOUNT_COUNTERS)
		mount_counts_add(counts, f->mount, cause, overflow);
	metric_add(cause == MOUNT_COUNTERS || cause == MOUNT_OVERFLOW_QUOTA
			   ? METRIC_refetched_other
			   : METRIC_refetched_space,
		   refetched);
}
