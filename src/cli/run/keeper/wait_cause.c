/* Implements wait_cause.h. */
#include "cli/run/keeper/wait_cause.h"

enum {
	/* A wait is long from this length and this part of the job on. */
	LONG_MS = 2000,
	LONG_PART = 5,
	/* Fewer slow requests show a hiccup, and no pattern. */
	REQUESTS_MIN = 20,
	/* Of two epochs, at most half of the bytes are fetched again. */
	OVERFLOW_PART = 4,
	REFETCHED_PART = 10, /* Less than this part is negligible. */
};

static bool wait_is_mostly(const struct wait_facts *f, uint64_t ms)
{
	return ms > f->wait_ms / 2 && ms > f->disk_ms;
}

/* A small cache comes first, since it also causes throttling and misses.
 * Throttling in turn makes lookups and misses slow. */
static enum wait_cause wait_cause_of_mountpoints(const struct wait_facts *f)
{
	if (wait_is_mostly(f, f->storage_ms) &&
	    f->overflow_bytes > f->fetched_bytes / OVERFLOW_PART)
		return WAIT_SMALL_CACHE;
	if (wait_is_mostly(f, f->throttled_ms))
		return WAIT_THROTTLING;
	if (wait_is_mostly(f, f->missing_ms) &&
	    f->missing_ms >= f->unforeseen_ms &&
	    f->missing_names >= REQUESTS_MIN)
		return WAIT_MISSING_NAMES;
	if (wait_is_mostly(f, f->unforeseen_ms) &&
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
