/* Implements use.h. */

#include "worker/fetch/origins.h"
#include "worker/read/reads.h"

#define REPORT_MAX_MS 3000
/* The eviction policy takes an eighth of the idle time without use for a pause.
 * Files that stay open would then look like a reader that moves between their
 * directories, and would keep all neighbours from becoming idle. */
#define REPORTS_PER_IDLE 16

void use_note(struct reads *reads, const struct use *use)
{
	bool known = true;

	switch (use->kind) {
	case USE_OPEN:
		known = store_touch(reads->store, use->file);
		in_use_note_open(reads->fetcher, use->file);
		busiest_note(reads, use->file);
		hot_replicas_note_open(reads->replicas, use->file);
		scans_note_use(reads->fetcher, use->file);
		throttle_note_reader(reads->loads, THROTTLE_READ_MS);
		break;
	case USE_READ:
		known = store_note_read(reads->store, use->file, use->offset,
					use->len);
		throttle_note_reader(reads->loads, THROTTLE_READ_MS);
		break;
	case USE_ONGOING:
		known = store_note_still_open(reads->store, use->file);
		scans_note_use(reads->fetcher, use->file);
		throttle_note_reader(reads->loads, THROTTLE_IN_USE_MS);
		break;
	}
	if (!known)
		origin_note_use(reads->fetcher, use->file, use->offset,
				use->len);
}

uint32_t use_report_ms(const struct reads *reads)
{
	const uint64_t ms = store_idle_ms(reads->store) / REPORTS_PER_IDLE;

	return ms < REPORT_MAX_MS ? (uint32_t)ms : REPORT_MAX_MS;
}
