/* Reads the counters from which the leader builds the cluster's activity
 * history (wire/statistics.h). */
#pragma once

#include "runtime/report/metrics.h"
#include "wire/messages.h"

/* Gets the counters of this process.  Any thread. */
static inline void activity_counters_read(uint64_t out[ACTIVITY_COUNTERS])
{
	out[ACTIVITY_HIT_BYTES] = metric_value(METRIC_bytes_local) +
				  metric_value(METRIC_bytes_peer);
	out[ACTIVITY_MISS_BYTES] = metric_value(METRIC_bytes_ufs);
	out[ACTIVITY_GRANTED_BYTES] = metric_value(METRIC_granted_open_bytes);
	out[ACTIVITY_STORAGE_READ_BYTES] = metric_value(METRIC_fetched_bytes);
	out[ACTIVITY_STORAGE_WRITTEN_BYTES] =
		metric_value(METRIC_uploaded_bytes);
	out[ACTIVITY_HIT_OPENS] = metric_value(METRIC_opens_local) +
				  metric_value(METRIC_opens_remote) +
				  metric_value(METRIC_opens_told);
	out[ACTIVITY_MISS_OPENS] = metric_value(METRIC_opens_miss);
	out[ACTIVITY_REQUESTS] = 0;
	for (int kind = 0; kind < BILLED_KINDS; kind++)
		out[ACTIVITY_REQUESTS] +=
			metric_value((enum metric)(METRIC_ufs_get + kind));
	out[ACTIVITY_FAILED_REQUESTS] = metric_value(METRIC_ufs_failed);
}
