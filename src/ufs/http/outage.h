/*
 * Measures for how long a storage has held up requests by failing or by staying
 * silent, as acached_ufs_outage_seconds_total.  Concurrent requests count once.
 *
 * Reads that a program waits for are counted apart, since a job may compute
 * through an outage that hits only its read-ahead or its uploads.
 *
 * It has no clock, timer or lock: the caller passes the time.
 */
#pragma once

#include <stdint.h>

/* Initialize to zero. */
struct outage {
	uint64_t heard_ms; /* when the storage last sent or took data */
	uint64_t awaited_ms, other_ms; /* Earlier times have been counted. */
	uint64_t upload_failed_ms;     /* 0 if the last upload has succeeded */
};

void outage_note_data(struct outage *o, uint64_t ms);
/* A request has been without data from `since_ms` until now.  It may only be
 * queued in the server, so this counts only if all others are silent too. */
void outage_note_silence(struct outage *o, bool is_awaited, uint64_t since_ms,
			 uint64_t now_ms);
/* An attempt has failed.  It has cost the time from `since_ms` until its retry
 * at `until_ms`. */
void outage_note_failure(struct outage *o, bool is_awaited, uint64_t since_ms,
			 uint64_t until_ms);
/* Persisting pauses between its attempts, unknown to this layer.  So the time
 * from a failed upload to the next upload counts too. */
void outage_note_upload(struct outage *o, bool has_failed, uint64_t sent_ms,
			uint64_t now_ms);
