/* Implements outage.h. */
#include "ufs/http/outage.h"

#include "base/amount.h"
#include "runtime/report/metrics.h"

/* A shorter silence may be a slow response. */
constexpr uint64_t SILENCE_MS = 5000;
/* After a longer pause, an upload is no retry. */
constexpr uint64_t PAUSE_MAX_MS = 30000;

void outage_note_failure(struct outage *o, bool is_awaited, uint64_t since_ms,
			 uint64_t until_ms)
{
	uint64_t *counted_ms = is_awaited ? &o->awaited_ms : &o->other_ms;

	metric_add(is_awaited ? METRIC_outage_awaited_us
			      : METRIC_outage_other_us,
		   1000 * excess(until_ms, most(since_ms, *counted_ms)));
	*counted_ms = most(*counted_ms, until_ms);
}

void outage_note_data(struct outage *o, uint64_t ms)
{
	o->heard_ms = most(o->heard_ms, ms);
}

/* A program may have begun to wait only lately, so this looks back no further
 * than it must. */
void outage_note_silence(struct outage *o, bool is_awaited, uint64_t since_ms,
			 uint64_t now_ms)
{
	if (now_ms >= most(since_ms, o->heard_ms) + SILENCE_MS)
		outage_note_failure(o, is_awaited, now_ms - SILENCE_MS, now_ms);
}

void outage_note_upload(struct outage *o, bool has_failed, uint64_t sent_ms,
			uint64_t now_ms)
{
	if (o->upload_failed_ms &&
	    sent_ms <= o->upload_failed_ms + PAUSE_MAX_MS)
		outage_note_failure(o, false, o->upload_failed_ms, sent_ms);
	o->upload_failed_ms = has_failed ? now_ms : 0;
}
