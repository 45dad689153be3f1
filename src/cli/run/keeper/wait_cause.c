/* Implements wait_cause.h. */
#include "cli/run/keeper/wait_cause.h"

#include "base/wait_clock.h"

enum {
	/* A wait is long from this length and this part of the job on. */
	LONG_MS = 2000,
	LONG_PART = 5,
	/* Fewer slow requests show a hiccup, and no pattern. */
	REQUESTS_MIN = 20,
	/* Of two epochs, at most half of the bytes are fetched again. */
	OVERFLOW_PART = 4,
	REFETCHED_PART = 10, /* Less than this part is negligible. */
	/* A link is fast from this rate on, or if the job has sent one request
	 * at a time, from the second. */
	FAST_BYTES_PER_MS = 250000,
	ONE_REQUEST_BYTES_PER_MS = 10000,
	SMALL_WRITE_BYTES = 32 << 10, /* on average, for each change */
};

static bool wait_is_mostly(const struct wait_facts *f, uint64_t ms)
{
	return ms > f->wait_ms / 2 && ms > f->disk_ms;
}

/* A master also asks the storage while nobody waits.  So its outage counts only
 * as far as the job has waited for something other than data. */
static uint64_t wait_lookup_outage_ms(const struct wait_facts *f)
{
	return least(f->lookup_outage_ms,
		     excess(f->wait_ms, f->storage_ms + f->changes_ms));
}

static uint64_t wait_upload_outage_ms(const struct wait_facts *f)
{
	return least(f->upload_outage_ms,
		     least(f->changes_ms, f->write_through_ms + f->space_ms));
}

uint64_t wait_cause_outage_ms(const struct wait_facts *f)
{
	return least(f->wait_ms, f->read_outage_ms + wait_lookup_outage_ms(f) +
					 wait_upload_outage_ms(f));
}

/* Reads that come one by one do not fill a fast link, and announcing them
 * helps. A slow disk or an unusual latency would pass for a transfer. */
static bool wait_link_is_slow(const struct wait_facts *f)
{
	return !f->disk_ms && f->latency_ms <= WAIT_LATENCY_MAX_MS &&
	       f->bytes_per_ms < (wait_is_mostly(f, f->unforeseen_ms)
					  ? ONE_REQUEST_BYTES_PER_MS
					  : FAST_BYTES_PER_MS);
}

static enum wait_cause wait_cause_of_changes(const struct wait_facts *f)
{
	if (f->space_ms > most(f->changes_ms / 2, f->write_through_ms))
		return WAIT_WRITE_SPACE;
	if (f->write_through_ms > f->changes_ms / 2)
		return WAIT_WRITE_THROUGH;
	if (f->disk_ms || f->changes < REQUESTS_MIN ||
	    f->write_through_ms + f->space_ms > f->changes_ms / 2)
		return WAIT_UNKNOWN;
	return f->changed_bytes / f->changes < SMALL_WRITE_BYTES
		       ? WAIT_SMALL_WRITES
		       : WAIT_LARGE_WRITES;
}

/* The waits overlap, so a cause comes before those that it brings about.  A
 * small cache also causes throttling and misses.  Throttling and outages in
 * turn make all requests slow.  The time of an outage counts for no other
 * cause. */
static enum wait_cause wait_cause_of_mountpoints(const struct wait_facts *f)
{
	const uint64_t storage_ms = excess(f->storage_ms, f->read_outage_ms);
	const uint64_t transfer_ms = excess(f->transfer_ms, f->read_outage_ms);
	const uint64_t unforeseen_ms =
		excess(f->unforeseen_ms, f->read_outage_ms);
	const uint64_t missing_ms =
		excess(f->missing_ms, wait_lookup_outage_ms(f));
	const uint64_t changes_ms =
		excess(f->changes_ms, wait_upload_outage_ms(f));

	if (wait_is_mostly(f, storage_ms) &&
	    f->overflow_bytes > f->fetched_bytes / OVERFLOW_PART)
		return WAIT_SMALL_CACHE;
	if (wait_is_mostly(f, f->throttled_ms))
		return WAIT_THROTTLING;
	if (wait_is_mostly(f, wait_cause_outage_ms(f)))
		return WAIT_OUTAGE;
	if (wait_is_mostly(f, changes_ms) &&
	    changes_ms > most(storage_ms, missing_ms))
		return wait_cause_of_changes(f);
	if (wait_is_mostly(f, missing_ms) && missing_ms >= unforeseen_ms &&
	    f->missing_names >= REQUESTS_MIN)
		return WAIT_MISSING_NAMES;
	if (wait_is_mostly(f, transfer_ms) && wait_link_is_slow(f))
		return WAIT_SLOW_LINK;
	if (wait_is_mostly(f, unforeseen_ms) &&
	    f->unforeseen_reads >= REQUESTS_MIN &&
	    f->refetched_bytes <= f->fetched_bytes / REFETCHED_PART)
		return WAIT_UNFORESEEN_READS;
	return WAIT_UNKNOWN;
}

enum wait_cause wait_cause_find(const struct wait_facts *f)
{
	enum wait_cause cause = WAIT_UNKNOWN;

	if (f->wait_ms >= LONG_MS && f->wait_ms >= f->job_ms / LONG_PART)
		cause = wait_cause_of_mountpoints(f);
	return cause == WAIT_UNKNOWN && f->disk_ms ? WAIT_SLOW_DISK : cause;
}
