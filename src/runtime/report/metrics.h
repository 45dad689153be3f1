/*
 * Counters, gauges and histograms of this process: one table gives their names,
 * labels and help, and the Prometheus text (exposition format 0.0.4).
 * A MICROS row counts microseconds, and is shown in seconds.
 *
 * Any thread; each update is one relaxed atomic addition, of a histogram three.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* A row for each tier, in the order of core/policy/tiers.h. */
#define METRIC_TIERS(M, kind, field, name, help)               \
	M(kind, field##_memory, name, "tier=\"memory\"", help) \
	M(kind, field##_ssd, name, "tier=\"ssd\"", "")         \
	M(kind, field##_hdd, name, "tier=\"hdd\"", "")

/* The rows are in the order of base/billing.h. */
#define METRIC_MOUNT_REQUESTS(M, kind, help)                              \
	M(BY_MOUNT_COUNTER, mount_##kind, "acached_mount_requests_total", \
	  "mount=\"MOUNT\",kind=\"" #kind "\"", help)

/* Rows for each gateway and the web UI; `ROWS` generates the rows of one. */
#define METRIC_GATEWAYS(M, ROWS, help) \
	ROWS(M, s3, help)              \
	ROWS(M, web, "")               \
	ROWS(M, webhdfs, "")
#define METRIC_OF_GATEWAY(M, kind, field, name, face, labels, help) \
	M(kind, field##_##face, name, "face=\"" #face "\"" labels, help)
#define METRIC_ANSWER(M, face, status, help)                  \
	METRIC_OF_GATEWAY(M, COUNTER, api_##status,           \
			  "acached_api_requests_total", face, \
			  ",status=\"" #status "\"", help)
#define METRIC_ANSWERS(M, face, help)     \
	METRIC_ANSWER(M, face, 2xx, help) \
	METRIC_ANSWER(M, face, 3xx, "")   \
	METRIC_ANSWER(M, face, 4xx, "")   \
	METRIC_ANSWER(M, face, 5xx, "")   \
	METRIC_ANSWER(M, face, none, "")
#define METRIC_REFUSALS(M, face, help)              \
	METRIC_OF_GATEWAY(M, COUNTER, api_refusals, \
			  "acached_api_refusals_total", face, "", help)
#define METRIC_BODIES(M, face, help)                                           \
	METRIC_OF_GATEWAY(M, COUNTER, api_in, "acached_api_bytes_total", face, \
			  ",direction=\"in\"", help)                           \
	METRIC_OF_GATEWAY(M, COUNTER, api_out, "acached_api_bytes_total",      \
			  face, ",direction=\"out\"", "")
#define METRIC_DURATIONS(M, face, help)                                        \
	METRIC_OF_GATEWAY(M, HISTOGRAM, api_us, "acached_api_request_seconds", \
			  face, "", help)

/* Rows for the results of one call of the CSI driver. */
#define METRIC_CSI_CALL(M, method, help)                             \
	M(COUNTER, csi_##method##_ok, "acached_csi_calls_total",     \
	  "method=\"" #method "\",result=\"ok\"", help)              \
	M(COUNTER, csi_##method##_failed, "acached_csi_calls_total", \
	  "method=\"" #method "\",result=\"failed\"", "")

/* kind, field, name, labels (or ""), help.  Rows of one name stand together. */
#define METRICS(M)                                                             \
	M(COUNTER, opens_local, "acached_opens_total", "mode=\"local\"",       \
	  "Files opened through mountpoints and gateways. local: read "        \
	  "directly from this host's cache; remote: cached, and read "         \
	  "through a worker; miss: not fully cached.")                         \
	M(COUNTER, opens_remote, "acached_opens_total", "mode=\"remote\"", "") \
	M(COUNTER, opens_miss, "acached_opens_total", "mode=\"miss\"", "")     \
	M(COUNTER, opens_told, "acached_opens_told_total", "",                 \
	  "Opens of cached files that clients served without contacting the "  \
	  "worker, and reported to it afterwards.")                            \
	M(COUNTER, granted_open_bytes, "acached_granted_open_bytes_total", "", \
	  "Total size of the cached files that clients on the worker's host "  \
	  "opened to read them directly. The worker does not see those "       \
	  "reads.")                                                            \
	M(COUNTER, reads_local, "acached_reads_total", "source=\"local\"",     \
	  "Reads by the source of the data: the local cache, another "         \
	  "worker, or the storage (ufs). Excludes reads that the kernel "      \
	  "serves by passthrough or from its page cache.")                     \
	M(COUNTER, reads_peer, "acached_reads_total", "source=\"peer\"", "")   \
	M(COUNTER, reads_ufs, "acached_reads_total", "source=\"ufs\"", "")     \
	M(COUNTER, bytes_local, "acached_read_bytes_total",                    \
	  "source=\"local\"",                                                  \
	  "Bytes read, by the source of the data; see acached_reads_total.")   \
	M(COUNTER, bytes_peer, "acached_read_bytes_total", "source=\"peer\"",  \
	  "")                                                                  \
	M(COUNTER, bytes_ufs, "acached_read_bytes_total", "source=\"ufs\"",    \
	  "")                                                                  \
	M(COUNTER, ufs_ok, "acached_ufs_requests_total", "status=\"2xx\"",     \
	  "HTTP requests to storages, by response status. error: no "          \
	  "response.")                                                         \
	M(COUNTER, ufs_4xx, "acached_ufs_requests_total", "status=\"4xx\"",    \
	  "")                                                                  \
	M(COUNTER, ufs_5xx, "acached_ufs_requests_total", "status=\"5xx\"",    \
	  "")                                                                  \
	M(COUNTER, ufs_error, "acached_ufs_requests_total",                    \
	  "status=\"error\"", "")                                              \
	M(COUNTER, ufs_failed, "acached_ufs_failed_requests_total", "",        \
	  "HTTP requests to storages that got an error or no response. "       \
	  "Expected responses, such as 404 to a lookup or 412 to a "           \
	  "condition, do not count.")                                          \
	M(COUNTER, ufs_get, "acached_ufs_calls_total", "kind=\"get\"",         \
	  "HTTP requests to storages, by the request types that providers "    \
	  "bill. A copy counts as a put or a post.")                           \
	M(COUNTER, ufs_head, "acached_ufs_calls_total", "kind=\"head\"", "")   \
	M(COUNTER, ufs_list, "acached_ufs_calls_total", "kind=\"list\"", "")   \
	M(COUNTER, ufs_put, "acached_ufs_calls_total", "kind=\"put\"", "")     \
	M(COUNTER, ufs_post, "acached_ufs_calls_total", "kind=\"post\"", "")   \
	M(COUNTER, ufs_delete, "acached_ufs_calls_total", "kind=\"delete\"",   \
	  "")                                                                  \
	M(COUNTER, objects_deleted, "acached_ufs_destroyed_objects_total",     \
	  "by=\"delete\"",                                                     \
	  "Objects that this process has deleted from storages, or replaced "  \
	  "with other content. Directories and the sources of renames do not " \
	  "count.")                                                            \
	M(COUNTER, objects_replaced, "acached_ufs_destroyed_objects_total",    \
	  "by=\"replace\"", "")                                                \
	M(COUNTER, ufs_written, "acached_ufs_written_bytes_total", "",         \
	  "Bytes of HTTP request bodies sent to storages, including retries.") \
	M(COUNTER, ufs_bytes, "acached_ufs_read_bytes_total", "",              \
	  "Bytes of HTTP response bodies from storages, including listings.")  \
	M(BY_MOUNT_COUNTER, mount_hits, "acached_mount_hits_total",            \
	  "mount=\"MOUNT\"",                                                   \
	  "Reads that a cache served. An open whose reads bypass the workers " \
	  "counts as one.")                                                    \
	M(BY_MOUNT_COUNTER, mount_misses, "acached_mount_misses_total",        \
	  "mount=\"MOUNT\"",                                                   \
	  "Reads whose bytes had to be fetched from the storage.")             \
	M(BY_MOUNT_COUNTER, mount_hit_bytes, "acached_mount_hit_bytes_total",  \
	  "mount=\"MOUNT\"",                                                   \
	  "Bytes of the hits. An open whose reads bypass the workers counts "  \
	  "with the size of the file.")                                        \
	M(BY_MOUNT_COUNTER, mount_miss_bytes,                                  \
	  "acached_mount_miss_bytes_total", "mount=\"MOUNT\"",                 \
	  "Bytes of the misses.")                                              \
	M(BY_MOUNT_COUNTER, mount_fetched,                                     \
	  "acached_mount_fetched_bytes_total", "mount=\"MOUNT\"",              \
	  "Bytes fetched from the storage, including read-ahead and loads.")   \
	M(MICROS, mount_wait, "acached_mount_storage_wait_seconds_total",      \
	  "mount=\"MOUNT\"",                                                   \
	  "Time that reads have waited for the storage, summed over "          \
	  "concurrent reads.")                                                 \
	M(BY_MOUNT_COUNTER, mount_overflow_capacity,                           \
	  "acached_mount_overflow_bytes_total",                                \
	  "mount=\"MOUNT\",cause=\"capacity\"",                                \
	  "Estimate of the fetched bytes that the cache had no space for. "    \
	  "capacity: the data in use does not fit; other values name what "    \
	  "holds the space.")                                                  \
	M(BY_MOUNT_COUNTER, mount_overflow_pins,                               \
	  "acached_mount_overflow_bytes_total",                                \
	  "mount=\"MOUNT\",cause=\"pins\"", "")                                \
	M(BY_MOUNT_COUNTER, mount_overflow_quota,                              \
	  "acached_mount_overflow_bytes_total",                                \
	  "mount=\"MOUNT\",cause=\"quota\"", "")                               \
	M(BY_MOUNT_COUNTER, mount_overflow_unpersisted,                        \
	  "acached_mount_overflow_bytes_total",                                \
	  "mount=\"MOUNT\",cause=\"unpersisted\"", "")                         \
	METRIC_MOUNT_REQUESTS(M, get,                                          \
			      "HTTP requests to the storage of the mount, by " \
			      "the types of acached_ufs_calls_total.")         \
	METRIC_MOUNT_REQUESTS(M, head, "")                                     \
	METRIC_MOUNT_REQUESTS(M, list, "")                                     \
	METRIC_MOUNT_REQUESTS(M, put, "")                                      \
	METRIC_MOUNT_REQUESTS(M, post, "")                                     \
	METRIC_MOUNT_REQUESTS(M, delete, "")                                   \
	M(BY_MOUNT_GAUGE, mount_cached, "acached_mount_cached_bytes",          \
	  "mount=\"MOUNT\"",                                                   \
	  "Cache space that the files of the mount take on live workers, "     \
	  "including replicas.")                                               \
	M(COUNTER, ufs_retries, "acached_ufs_retries_total", "",               \
	  "Requests to storages that were retried.")                           \
	M(COUNTER, ufs_wrong_bytes, "acached_ufs_wrong_bytes_total", "",       \
	  "Downloads from a storage whose data did not match the object's "    \
	  "checksum.")                                                         \
	M(COUNTER, ufs_checked, "acached_ufs_object_bytes_total",              \
	  "checksum=\"compared\"",                                             \
	  "Bytes of downloaded objects, by whether they were compared with "   \
	  "a checksum from the storage.")                                      \
	M(COUNTER, ufs_unchecked, "acached_ufs_object_bytes_total",            \
	  "checksum=\"none\"", "")                                             \
	M(GAUGE, ufs_limit, "acached_ufs_requests_limit", "",                  \
	  "Current limit on concurrent requests to storages, summed over "     \
	  "all mounts.")                                                       \
	M(COUNTER, ufs_lowered_slow, "acached_ufs_limit_lowered_total",        \
	  "reason=\"slow\"",                                                   \
	  "Times that the limit on concurrent requests was lowered because "   \
	  "a storage was slow or refused requests.")                           \
	M(COUNTER, ufs_lowered_refused, "acached_ufs_limit_lowered_total",     \
	  "reason=\"refused\"", "")                                            \
	M(MICROS, ufs_throttled_us, "acached_ufs_throttled_seconds_total", "", \
	  "Time in which a storage served some requests and refused others "   \
	  "as too many, summed over all mounts.")                              \
	M(MICROS, outage_awaited_us, "acached_ufs_outage_seconds_total",       \
	  "requests=\"awaited\"",                                              \
	  "Time in which requests failed or waited for a retry, or in which "  \
	  "a storage stayed silent for 5 s or more, summed over all mounts. "  \
	  "awaited: reads of file data that a program waited for.")            \
	M(MICROS, outage_other_us, "acached_ufs_outage_seconds_total",         \
	  "requests=\"other\"", "")                                            \
	M(GAUGE, ufs_least_us, "acached_ufs_least_latency_microseconds", "",   \
	  "The shortest time in which a storage has served a request of this " \
	  "process, or 0.")                                                    \
	M(COUNTER, copies_made, "acached_copies_total", "change=\"made\"",     \
	  "Extra replicas of hot blocks whose home is this worker. made: "     \
	  "created; spared: no longer needed, and so evicted first.")          \
	M(COUNTER, copies_spared, "acached_copies_total", "change=\"spared\"", \
	  "")                                                                  \
	M(COUNTER, evictions, "acached_evictions_total", "",                   \
	  "Files evicted from the cache.")                                     \
	M(COUNTER, evicted_bytes, "acached_evicted_bytes_total", "",           \
	  "Bytes evicted from the cache.")                                     \
	M(COUNTER, old_versions_kept, "acached_old_versions_kept_total", "",   \
	  "Versions of replaced or deleted files that were kept because a "    \
	  "client still used them.")                                           \
	M(COUNTER, not_admitted, "acached_not_admitted_total", "",             \
	  "Fetches whose data the eviction policy declined to cache.")         \
	M(COUNTER, load_yields, "acached_load_yields_total", "",               \
	  "Fetches of load jobs that were delayed to give priority to "        \
	  "readers.")                                                          \
	M(COUNTER, fetched_bytes, "acached_fetched_bytes_total", "",           \
	  "Bytes of files that this process has fetched from storages of any " \
	  "kind.")                                                             \
	M(COUNTER, uploaded_bytes, "acached_uploaded_bytes_total", "",         \
	  "Bytes of files that storages of any kind have accepted from this "  \
	  "process. A large file counts part by part.")                        \
	M(COUNTER, served_mountpoints, "acached_served_bytes_total",           \
	  "to=\"mountpoints\"",                                                \
	  "Bytes that this worker has served to mountpoints, or to "           \
	  "libraries, commands and gateways. An open whose reads bypass the "  \
	  "worker counts with the size of the file.")                          \
	M(COUNTER, served_others, "acached_served_bytes_total",                \
	  "to=\"others\"", "")                                                 \
	M(COUNTER, refetched_space, "acached_refetched_bytes_total",           \
	  "cause=\"space\"",                                                   \
	  "Estimate of the bytes that this worker has fetched for reads a "    \
	  "second time. space: a larger cache would have kept them.")          \
	M(COUNTER, refetched_other, "acached_refetched_bytes_total",           \
	  "cause=\"other\"", "")                                               \
	M(MICROS, storage_wait_us, "acached_storage_wait_seconds_total", "",   \
	  "Time in which at least one read of a program waited on this "       \
	  "worker for a storage.")                                             \
	M(MICROS, unforeseen_us, "acached_unforeseen_wait_seconds_total", "",  \
	  "The same for reads that no read-ahead, preload or prefetch list "   \
	  "had anticipated. A wait of over 2 s has another cause, and does "   \
	  "not count.")                                                        \
	M(COUNTER, unforeseen_reads, "acached_unforeseen_reads_total", "",     \
	  "The number of those reads.")                                        \
	M(MICROS, transfer_us, "acached_transfer_wait_seconds_total", "",      \
	  "The part of the wait for storages that was due to their "           \
	  "throughput, and not to their latency.")                             \
	M(MICROS, fetching_us, "acached_fetching_seconds_total", "",           \
	  "Time in which this worker was fetching at least one range of "      \
	  "its own blocks.")                                                   \
	M(COUNTER, fetched_ahead, "acached_fetched_ahead_bytes_total", "",     \
	  "Bytes that this worker has fetched from storages before a read "    \
	  "asked for them: for read-ahead, prefetch lists, preloads and "      \
	  "loads.")                                                            \
	M(MICROS, close_wait_us, "acached_upload_wait_seconds_total",          \
	  "cause=\"write_through\"",                                           \
	  "Time in which at least one change waited for uploads. "             \
	  "write_through: for its own; space: for others to free cache "       \
	  "space.")                                                            \
	M(MICROS, space_wait_us, "acached_upload_wait_seconds_total",          \
	  "cause=\"space\"", "")                                               \
	M(COUNTER, pool_read_bytes, "acached_pool_read_bytes_total", "",       \
	  "Bytes that the worker of acached run has taken from the caches of " \
	  "other jobs.")                                                       \
	M(COUNTER, preloads, "acached_preloads_total", "",                     \
	  "Trees and large files for which automatic preloading has started.") \
	M(GAUGE, preloads_active, "acached_preloads_active", "",               \
	  "Automatic preloads that are measuring or fetching data, rather "    \
	  "than waiting for further reads.")                                   \
	M(COUNTER, preloaded_bytes, "acached_preloaded_bytes_total", "",       \
	  "Bytes that automatic preloading has fetched.")                      \
	M(COUNTER, guessed_files, "acached_guessed_files_total", "",           \
	  "Files that were fetched because programs read the files before "    \
	  "them.")                                                             \
	M(COUNTER, evicted_unread_bytes, "acached_evicted_unread_bytes_total", \
	  "",                                                                  \
	  "Bytes of automatically preloaded files that were evicted before "   \
	  "any read.")                                                         \
	M(COUNTER, damaged_files, "acached_damaged_files_total", "",           \
	  "Cached files dropped because their data was corrupt or "            \
	  "unreadable.")                                                       \
	M(COUNTER, scrubbed_files, "acached_scrubbed_files_total", "",         \
	  "Cached files whose checksums the scrubber has verified.")           \
	M(COUNTER, scrubbed_bytes, "acached_scrubbed_bytes_total", "",         \
	  "Bytes whose checksums the scrubber has verified.")                  \
	M(GAUGE, unverified_files, "acached_unverified_files", "",             \
	  "Cached files that still have to be verified after an unclean "      \
	  "shutdown.")                                                         \
	M(COUNTER, hops, "acached_reads_elsewhere_total", "",                  \
	  "Reads sent to another worker because the block's home worker was "  \
	  "unreachable.")                                                      \
	M(GAUGE, metadata_bytes, "acached_metadata_cache_bytes", "",           \
	  "Size of the name cache of a client, or of the file locations that " \
	  "a worker has prefetched, in memory and on disk.")                   \
	M(COUNTER, metadata_prefetched, "acached_metadata_prefetched_total",   \
	  "",                                                                  \
	  "Names or file locations that were fetched before their first use.") \
	M(COUNTER, metadata_evictions, "acached_metadata_evictions_total", "", \
	  "Names or file locations that were evicted because that cache was "  \
	  "full. See metadata.cache-disk.")                                    \
	M(COUNTER, tickets_fetched, "acached_tickets_fetched_total", "",       \
	  "Tickets that this client had to request from the leader, because "  \
	  "a "                                                                 \
	  "worker refused a call.")                                            \
	M(COUNTER, tickets_refused, "acached_tickets_refused_total", "",       \
	  "Calls of clients and users that this worker refused for lack of a " \
	  "valid ticket.")                                                     \
	M(COUNTER, second_reads, "acached_second_reads_total", "",             \
	  "Hedged reads: reads also sent to a second worker because the "      \
	  "first was slow.")                                                   \
	M(COUNTER, second_bytes, "acached_second_read_bytes_total", "",        \
	  "Bytes received twice because both workers answered a hedged "       \
	  "read.")                                                             \
	M(GAUGE, cache_capacity, "acached_cache_capacity_bytes", "",           \
	  "Capacity of this worker's cache.")                                  \
	M(GAUGE, cache_withheld, "acached_cache_withheld_bytes", "",           \
	  "Part of the capacity that is not used for cached files, so that "   \
	  "worker.min-free of the disk stays free.")                           \
	M(GAUGE, cache_used, "acached_cache_used_bytes", "",                   \
	  "Disk space used in this worker's cache.")                           \
	M(GAUGE, cache_pinned, "acached_cache_pinned_bytes", "",               \
	  "Cache space used by pinned files.")                                 \
	M(GAUGE, local_replicas, "acached_local_replicas", "",                 \
	  "Files of other workers that this worker keeps in spare space, "     \
	  "because its host reads them repeatedly.")                           \
	M(GAUGE, local_replica_bytes, "acached_local_replica_bytes", "",       \
	  "Cache space used by local replicas. It is freed first.")            \
	M(GAUGE, drafts, "acached_drafts", "",                                 \
	  "Drafts on this worker: files that are being written or are "        \
	  "waiting to be persisted.")                                          \
	M(GAUGE, draft_bytes, "acached_draft_bytes", "",                       \
	  "Cache space used by drafts; included in "                           \
	  "acached_cache_used_bytes.")                                         \
	M(GAUGE, writes_roomless, "acached_writes_waiting", "",                \
	  "Writes that are blocked until persisting frees cache space.")       \
	METRIC_TIERS(M, GAUGE, tier_capacity, "acached_tier_capacity_bytes",   \
		     "Cache capacity, by tier.")                               \
	METRIC_TIERS(M, GAUGE, tier_used, "acached_tier_used_bytes",           \
		     "Cache space used, by tier.")                             \
	METRIC_TIERS(M, GAUGE, tier_files, "acached_tier_files",               \
		     "Cached files, by tier.")                                 \
	METRIC_TIERS(M, COUNTER, tier_hits, "acached_tier_hits_total",         \
		     "Cache hits, by the tier that held the file.")            \
	METRIC_TIERS(M, COUNTER, promotions, "acached_promotions_total",       \
		     "Files promoted to a faster tier, by destination "        \
		     "tier.")                                                  \
	METRIC_TIERS(M, COUNTER, promoted_bytes,                               \
		     "acached_promoted_bytes_total",                           \
		     "Bytes promoted to a faster tier, by destination "        \
		     "tier.")                                                  \
	METRIC_TIERS(M, COUNTER, demotions, "acached_demotions_total",         \
		     "Files demoted to a slower tier, by source tier.")        \
	METRIC_TIERS(M, COUNTER, demoted_bytes, "acached_demoted_bytes_total", \
		     "Bytes demoted to a slower tier, by source tier.")        \
	M(GAUGE, memory_capacity, "acached_cache_memory_capacity_bytes", "",   \
	  "Capacity of the cache directories that are in memory (on a "        \
	  "tmpfs).")                                                           \
	M(GAUGE, memory_used, "acached_cache_memory_used_bytes", "",           \
	  "Memory used by the cache directories that are on a tmpfs.")         \
	M(GAUGE, buffers_limit, "acached_buffer_limit_bytes", "",              \
	  "This process's share of memory.limit.")                             \
	M(GAUGE, buffers_used, "acached_buffer_bytes", "state=\"used\"",       \
	  "Memory in buffers for file data. used: in use; spare: kept in "     \
	  "the pool for reuse.")                                               \
	M(GAUGE, buffers_spare, "acached_buffer_bytes", "state=\"spare\"", "") \
	M(GAUGE, buffers_peak, "acached_buffer_peak_bytes", "",                \
	  "Highest amount of buffer memory that was in use at one time.")      \
	M(COUNTER, buffers_reused, "acached_buffer_taken_bytes_total",         \
	  "from=\"pool\"",                                                     \
	  "Bytes allocated in buffers of 16 KiB or more. pool: reused; "       \
	  "system: newly mapped.")                                             \
	M(COUNTER, buffers_new, "acached_buffer_taken_bytes_total",            \
	  "from=\"system\"", "")                                               \
	M(COUNTER, fetch_waits, "acached_buffer_waits_total", "by=\"fetch\"",  \
	  "Times that a fetch or a read had to wait for buffer memory.")       \
	M(COUNTER, read_waits, "acached_buffer_waits_total", "by=\"read\"",    \
	  "")                                                                  \
	M(COUNTER, rpcs, "acached_rpcs_total", "", "RPC calls served.")        \
	M(FAMILY, calls_served, "acached_rpc_calls_served_total",              \
	  "call=\"NAME\"",                                                     \
	  "RPC calls served, by their name in the protocol. A keep-alive "     \
	  "probe counts as ping.")                                             \
	M(FAMILY, calls_made, "acached_rpc_calls_made_total", "call=\"NAME\"", \
	  "RPC calls made to other processes.")                                \
	M(FAMILY, call_bytes_sent, "acached_rpc_sent_bytes_total",             \
	  "call=\"NAME\"",                                                     \
	  "Bytes of the requests and replies that this process has sent, "     \
	  "after compression and without file contents.")                      \
	M(FAMILY, call_bytes_received, "acached_rpc_received_bytes_total",     \
	  "call=\"NAME\"",                                                     \
	  "Bytes of the requests and replies that this process has "           \
	  "received, before decompression and without file contents.")         \
	M(COUNTER, rpc_errors, "acached_rpc_errors_total", "",                 \
	  "RPC calls that returned an error.")                                 \
	M(COUNTER, rpc_bundles, "acached_rpc_bundles_total", "",               \
	  "RPC requests that carried a batch of several calls.")               \
	M(COUNTER, rpc_lanes, "acached_rpc_lanes_total", "",                   \
	  "Additional parallel connections that clients opened to this "       \
	  "process.")                                                          \
	M(GAUGE, senders, "acached_send_loops", "",                            \
	  "Event loops (threads) started to send and receive file data.")      \
	M(COUNTER, link_pacings, "acached_link_pacings_total", "",             \
	  "Times that this worker slowed its fastest connections, because "    \
	  "another one got too little of its saturated network link.")         \
	M(COUNTER, bad_frames, "acached_bad_frames_total", "",                 \
	  "Connections closed because of a malformed RPC frame.")              \
	M(GAUGE, inodes, "acached_inodes", "",                                 \
	  "Files and directories in the master's namespace.")                  \
	M(COUNTER, pages_by_leader, "acached_bulk_listing_pages_total",        \
	  "by=\"leader\"",                                                     \
	  "Pages of storage listings for sync, loads and other tree walks, "   \
	  "by the process that requested them from the storage.")              \
	M(COUNTER, pages_by_workers, "acached_bulk_listing_pages_total",       \
	  "by=\"worker\"", "")                                                 \
	M(GAUGE, namespace_bytes, "acached_namespace_bytes", "",               \
	  "Memory of the leader's namespace that counts against "              \
	  "master.memory-limit.")                                              \
	M(GAUGE, namespace_limit_bytes, "acached_namespace_limit_bytes", "",   \
	  "The leader's master.memory-limit.")                                 \
	M(COUNTER, namespace_forgotten, "acached_namespace_forgotten_total",   \
	  "",                                                                  \
	  "Entries that this master has forgotten as the leader, to stay "     \
	  "below its memory limit.")                                           \
	M(COUNTER, namespace_refusals, "acached_namespace_refusals_total", "", \
	  "Listings, lookups and changes that were refused at the "            \
	  "namespace's memory limit.")                                         \
	M(COUNTER, sync_rounds, "acached_sync_rounds_total", "",               \
	  "Completed metadata sync rounds. A round compares a mount with "     \
	  "its storage.")                                                      \
	M(COUNTER, sync_requests, "acached_sync_requests_total", "",           \
	  "Listing pages requested by metadata sync rounds.")                  \
	M(COUNTER, sync_new, "acached_sync_found_total", "kind=\"new\"",       \
	  "Entries that metadata sync found to be new, changed or deleted "    \
	  "in the storage.")                                                   \
	M(COUNTER, sync_changed, "acached_sync_found_total",                   \
	  "kind=\"changed\"", "")                                              \
	M(COUNTER, sync_gone, "acached_sync_found_total", "kind=\"gone\"", "") \
	M(COUNTER, events, "acached_events_total", "",                         \
	  "Notifications of changed objects that were received over HTTP "     \
	  "and forwarded to the leader.")                                      \
	M(HISTOGRAM, turn_us, "acached_master_turn_seconds", "",               \
	  "Duration of those iterations of the master's event loop that "      \
	  "took at least 0.5 ms.")                                             \
	M(HISTOGRAM, turn_cpu_us, "acached_master_turn_cpu_seconds", "",       \
	  "CPU time of the same iterations. Unlike their duration, it does "   \
	  "not include waits for a processor or a disk.")                      \
	M(GAUGE, longest_turn_us, "acached_master_longest_turn_microseconds",  \
	  "clock=\"wall\"",                                                    \
	  "Longest iteration of the master's event loop, in wall-clock time "  \
	  "and in CPU time.")                                                  \
	M(GAUGE, longest_cpu_us, "acached_master_longest_turn_microseconds",   \
	  "clock=\"cpu\"", "")                                                 \
	M(GAUGE, workers_live, "acached_workers", "",                          \
	  "Live workers known to this master.")                                \
	M(GAUGE, held_files, "acached_held_files", "",                         \
	  "Files that workers have reported to this master as cached.")        \
	M(GAUGE, unpersisted_files, "acached_unpersisted_files", "",           \
	  "Files whose data is only on workers and not yet in the storage.")   \
	M(GAUGE, unpersisted_bytes, "acached_unpersisted_bytes", "",           \
	  "Total size of the unpersisted files.")                              \
	M(GAUGE, unpersisted_age, "acached_unpersisted_age_seconds", "",       \
	  "Age of the oldest unpersisted data, including must_cache files.")   \
	M(GAUGE, under_replicated_files, "acached_under_replicated_files", "", \
	  "Unpersisted files with fewer replicas than replication.durable "    \
	  "asks for.")                                                         \
	M(GAUGE, stalled_error, "acached_persist_stalled",                     \
	  "cause=\"storage_error\"",                                           \
	  "1 while persisting makes no progress for this cause, otherwise "    \
	  "0.")                                                                \
	M(GAUGE, stalled_silent, "acached_persist_stalled",                    \
	  "cause=\"no_answer\"", "")                                           \
	M(GAUGE, stalled_lost, "acached_persist_stalled", "cause=\"lost\"",    \
	  "")                                                                  \
	M(GAUGE, stalled_workerless, "acached_persist_stalled",                \
	  "cause=\"no_worker\"", "")                                           \
	M(GAUGE, stalled_readers, "acached_persist_stalled",                   \
	  "cause=\"readers\"", "")                                             \
	M(GAUGE, stalled_journal, "acached_persist_stalled",                   \
	  "cause=\"journal\"", "")                                             \
	M(GAUGE, persist_steps, "acached_persist_steps", "",                   \
	  "Pending persist operations: uploads, renames and deletes that "     \
	  "the storage has not completed yet.")                                \
	M(GAUGE, persist_failing, "acached_persist_steps_failing", "",         \
	  "Pending persist operations whose last attempt failed.")             \
	M(COUNTER, persist_failures, "acached_persist_failures_total", "",     \
	  "Failed attempts of persist operations.")                            \
	M(COUNTER, persist_refusals, "acached_persist_refusals_total", "",     \
	  "Uploads, renames and deletes that ended because the storage will "  \
	  "never accept them.")                                                \
	M(COUNTER, persist_conflicts, "acached_persist_conflicts_total", "",   \
	  "Files renamed to NAME.conflict-ID because another writer changed "  \
	  "the same path in the storage.")                                     \
	M(COUNTER, recovered_files, "acached_recovered_files_total", "",       \
	  "LOST files that fs recover or the mount option acached.recover "    \
	  "has given up.")                                                     \
	M(COUNTER, persisted_bytes, "acached_persisted_bytes_total", "",       \
	  "Bytes of files persisted to storages.")                             \
	M(COUNTER, journal_records, "acached_journal_records_total", "",       \
	  "Journal records applied to the namespace.")                         \
	M(COUNTER, journal_entries, "acached_journal_entries_total", "",       \
	  "Journal entries applied. With group commit, one entry holds "       \
	  "several records.")                                                  \
	M(HISTOGRAM, journal_write_us, "acached_journal_write_seconds", "",    \
	  "Time to write a journal entry to this master's disk.")              \
	M(GAUGE, journal_index, "acached_journal_index", "",                   \
	  "Index of the last applied journal entry. A master that lags "       \
	  "behind has a lower value.")                                         \
	M(GAUGE, journal_bytes, "acached_journal_bytes", "",                   \
	  "Size of the journal since the last checkpoint.")                    \
	M(GAUGE, health_healthy, "acached_cluster_health",                     \
	  "verdict=\"healthy\"",                                               \
	  "1 for the current verdict on the cluster's health. The leader "     \
	  "reports it, and a master without a leader reports down. All are "   \
	  "0 in other processes.")                                             \
	M(GAUGE, health_degraded, "acached_cluster_health",                    \
	  "verdict=\"degraded\"", "")                                          \
	M(GAUGE, health_down, "acached_cluster_health", "verdict=\"down\"",    \
	  "")                                                                  \
	M(GAUGE, fault_no_leader, "acached_cluster_faults",                    \
	  "fault=\"no_leader\"",                                               \
	  "Masters, workers, files or mounts with each fault that counts "     \
	  "toward acached_cluster_health.")                                    \
	M(GAUGE, fault_no_worker, "acached_cluster_faults",                    \
	  "fault=\"no_worker\"", "")                                           \
	M(GAUGE, fault_master_unreachable, "acached_cluster_faults",           \
	  "fault=\"master_unreachable\"", "")                                  \
	M(GAUGE, fault_master_diverged, "acached_cluster_faults",              \
	  "fault=\"master_diverged\"", "")                                     \
	M(GAUGE, fault_master_behind, "acached_cluster_faults",                \
	  "fault=\"master_behind\"", "")                                       \
	M(GAUGE, fault_master_joining, "acached_cluster_faults",               \
	  "fault=\"master_joining\"", "")                                      \
	M(GAUGE, fault_leader_unfit, "acached_cluster_faults",                 \
	  "fault=\"leader_unfit\"", "")                                        \
	M(GAUGE, fault_journal_full, "acached_cluster_faults",                 \
	  "fault=\"journal_full\"", "")                                        \
	M(GAUGE, fault_checkpoints_failing, "acached_cluster_faults",          \
	  "fault=\"checkpoints_failing\"", "")                                 \
	M(GAUGE, fault_namespace_full, "acached_cluster_faults",               \
	  "fault=\"namespace_full\"", "")                                      \
	M(GAUGE, fault_credential_expired, "acached_cluster_faults",           \
	  "fault=\"credential_expired\"", "")                                  \
	M(GAUGE, fault_worker_lost, "acached_cluster_faults",                  \
	  "fault=\"worker_lost\"", "")                                         \
	M(GAUGE, fault_worker_unreachable, "acached_cluster_faults",           \
	  "fault=\"worker_unreachable\"", "")                                  \
	M(GAUGE, fault_cache_dir_failed, "acached_cluster_faults",             \
	  "fault=\"cache_dir_failed\"", "")                                    \
	M(GAUGE, fault_worker_cut_off, "acached_cluster_faults",               \
	  "fault=\"worker_cut_off\"", "")                                      \
	M(GAUGE, fault_pin_evicted, "acached_cluster_faults",                  \
	  "fault=\"pin_evicted\"", "")                                         \
	M(GAUGE, fault_files_lost, "acached_cluster_faults",                   \
	  "fault=\"files_lost\"", "")                                          \
	M(GAUGE, fault_persist_stalled, "acached_cluster_faults",              \
	  "fault=\"persist_stalled\"", "")                                     \
	M(GAUGE, fault_storage_throttled, "acached_cluster_faults",            \
	  "fault=\"storage_throttled\"", "")                                   \
	M(GAUGE, fault_storage_failing, "acached_cluster_faults",              \
	  "fault=\"storage_failing\"", "")                                     \
	M(GAUGE, credentials_expiring, "acached_credentials_expiring", "",     \
	  "Certificates and other credentials that do not renew themselves, "  \
	  "and expire soon or have expired. The leader counts up to eight "    \
	  "for the cluster.")                                                  \
	M(GAUGE, credential_expiry,                                            \
	  "acached_credential_expiry_timestamp_seconds", "",                   \
	  "When the first credential of this process that does not renew "     \
	  "itself expires, or 0.")                                             \
	M(GAUGE, leads, "acached_master_leads", "",                            \
	  "1 if this master is the leader, otherwise 0. The sum over all "     \
	  "masters is 1, except briefly when the leader changes.")             \
	M(COUNTER, entries_by_leader, "acached_master_listed_entries_total",   \
	  "as=\"leader\"",                                                     \
	  "Directory entries that this master has sent to clients, in "        \
	  "listings and with lookups.")                                        \
	M(COUNTER, entries_by_follower, "acached_master_listed_entries_total", \
	  "as=\"follower\"", "")                                               \
	M(COUNTER, referrals, "acached_master_referrals_total", "",            \
	  "Requests for directory entries that the leader has referred to "    \
	  "a follower.")                                                       \
	M(GAUGE, leased_dirs, "acached_master_leased_directories", "",         \
	  "Directories in the leader's table of leases.")                      \
	M(COUNTER, invalidations, "acached_master_invalidations_total", "",    \
	  "Changes of the namespace, counted once for each mountpoint or "     \
	  "gateway that they concern.")                                        \
	M(COUNTER, terms, "acached_master_terms_total", "",                    \
	  "Times that this master became the leader.")                         \
	M(GAUGE, masters_differ, "acached_masters_differ", "",                 \
	  "Masters whose namespace differs from that of the majority, as "     \
	  "found by the leader.")                                              \
	M(COUNTER, checkpoints, "acached_checkpoints_total",                   \
	  "result=\"done\"", "Checkpoints of the namespace, by result.")       \
	M(COUNTER, checkpoints_failed, "acached_checkpoints_total",            \
	  "result=\"failed\"", "")                                             \
	M(HISTOGRAM, fill_us, "acached_fill_seconds", "",                      \
	  "Time that a worker takes to fetch a range of data after a cache "   \
	  "miss.")                                                             \
	METRIC_GATEWAYS(M, METRIC_ANSWERS,                                     \
			"HTTP requests to the gateways and the web UI, by "    \
			"response status. none: the client disconnected "      \
			"before the response was complete.")                   \
	METRIC_GATEWAYS(M, METRIC_REFUSALS,                                    \
			"HTTP requests to the gateways and the web UI that "   \
			"were refused with 401 or 403.")                       \
	METRIC_GATEWAYS(                                                       \
		M, METRIC_BODIES,                                              \
		"Bytes in the request bodies (in) and response bodies "        \
		"(out) of the gateways and the web UI.")                       \
	METRIC_GATEWAYS(M, METRIC_DURATIONS,                                   \
			"Time from receiving the headers of an HTTP request "  \
			"to the end of its response.")                         \
	M(COUNTER, audit_written, "acached_audit_lines_total",                 \
	  "result=\"written\"",                                                \
	  "Audit log lines. lost: dropped because the disk was full, "         \
	  "failing or too slow.")                                              \
	M(COUNTER, audit_lost, "acached_audit_lines_total", "result=\"lost\"", \
	  "")                                                                  \
	M(COUNTER, upcalls_lookup, "acached_fuse_upcalls_total",               \
	  "kind=\"lookup\"", "FUSE requests from the kernel, by operation.")   \
	M(COUNTER, upcalls_getattr, "acached_fuse_upcalls_total",              \
	  "kind=\"getattr\"", "")                                              \
	M(COUNTER, upcalls_readlink, "acached_fuse_upcalls_total",             \
	  "kind=\"readlink\"", "")                                             \
	M(COUNTER, upcalls_open, "acached_fuse_upcalls_total",                 \
	  "kind=\"open\"", "")                                                 \
	M(COUNTER, upcalls_read, "acached_fuse_upcalls_total",                 \
	  "kind=\"read\"", "")                                                 \
	M(COUNTER, upcalls_release, "acached_fuse_upcalls_total",              \
	  "kind=\"release\"", "")                                              \
	M(COUNTER, upcalls_statfs, "acached_fuse_upcalls_total",               \
	  "kind=\"statfs\"", "")                                               \
	M(COUNTER, upcalls_opendir, "acached_fuse_upcalls_total",              \
	  "kind=\"opendir\"", "")                                              \
	M(COUNTER, upcalls_readdir, "acached_fuse_upcalls_total",              \
	  "kind=\"readdir\"", "")                                              \
	M(COUNTER, upcalls_readdirplus, "acached_fuse_upcalls_total",          \
	  "kind=\"readdirplus\"", "")                                          \
	M(COUNTER, upcalls_releasedir, "acached_fuse_upcalls_total",           \
	  "kind=\"releasedir\"", "")                                           \
	M(COUNTER, upcalls_getxattr, "acached_fuse_upcalls_total",             \
	  "kind=\"getxattr\"", "")                                             \
	M(COUNTER, upcalls_listxattr, "acached_fuse_upcalls_total",            \
	  "kind=\"listxattr\"", "")                                            \
	M(COUNTER, upcalls_access, "acached_fuse_upcalls_total",               \
	  "kind=\"access\"", "")                                               \
	M(COUNTER, upcalls_flush, "acached_fuse_upcalls_total",                \
	  "kind=\"flush\"", "")                                                \
	M(COUNTER, upcalls_forget, "acached_fuse_upcalls_total",               \
	  "kind=\"forget\"", "")                                               \
	M(COUNTER, upcalls_interrupt, "acached_fuse_upcalls_total",            \
	  "kind=\"interrupt\"", "")                                            \
	M(COUNTER, upcalls_ioctl, "acached_fuse_upcalls_total",                \
	  "kind=\"ioctl\"", "")                                                \
	M(COUNTER, upcalls_write, "acached_fuse_upcalls_total",                \
	  "kind=\"write\"", "")                                                \
	M(COUNTER, upcalls_other, "acached_fuse_upcalls_total",                \
	  "kind=\"other\"", "")                                                \
	M(COUNTER, upcall_errors, "acached_fuse_errors_total", "",             \
	  "FUSE requests that failed with an error other than ENOENT or "      \
	  "ENOSYS.")                                                           \
	M(COUNTER, upcalls_resent, "acached_fuse_resent_total", "",            \
	  "FUSE requests that the kernel resent because the previous fuse "    \
	  "process died before it replied.")                                   \
	M(COUNTER, passthrough_used, "acached_fuse_passthrough_total",         \
	  "outcome=\"used\"",                                                  \
	  "Opens of files that are large enough for FUSE passthrough. used: "  \
	  "the kernel reads the cached file directly; other values give the "  \
	  "reason why it cannot.")                                             \
	M(COUNTER, passthrough_not_local, "acached_fuse_passthrough_total",    \
	  "outcome=\"not_local\"", "")                                         \
	M(COUNTER, passthrough_busy, "acached_fuse_passthrough_total",         \
	  "outcome=\"busy\"", "")                                              \
	M(COUNTER, passthrough_no_kernel, "acached_fuse_passthrough_total",    \
	  "outcome=\"no_kernel\"", "")                                         \
	M(COUNTER, passthrough_no_privilege, "acached_fuse_passthrough_total", \
	  "outcome=\"no_privilege\"", "")                                      \
	M(COUNTER, passthrough_file_system, "acached_fuse_passthrough_total",  \
	  "outcome=\"file_system\"", "")                                       \
	M(COUNTER, fuse_read_bytes, "acached_fuse_read_bytes_total", "",       \
	  "Bytes of committed files that the kernel has requested. It leaves " \
	  "out the fuse process's own read-ahead.")                            \
	M(COUNTER, passthrough_bytes, "acached_fuse_passthrough_bytes_total",  \
	  "", "Total size of the files that were opened with passthrough.")    \
	M(COUNTER, prefetch_read, "acached_prefetch_remote_files_total",       \
	  "outcome=\"read\"",                                                  \
	  "Files of prefetch lists that other hosts serve. They were copied "  \
	  "into the fuse process and read, or copied and dropped unread, or "  \
	  "found in the page cache.")                                          \
	M(COUNTER, prefetch_unread, "acached_prefetch_remote_files_total",     \
	  "outcome=\"unread\"", "")                                            \
	M(COUNTER, prefetch_in_page_cache,                                     \
	  "acached_prefetch_remote_files_total", "outcome=\"in_page_cache\"",  \
	  "")                                                                  \
	M(GAUGE, prefetch_bytes, "acached_prefetch_remote_bytes", "",          \
	  "Memory of the fuse process for files of prefetch lists that other " \
	  "hosts serve.")                                                      \
	M(COUNTER, fuse_handed, "acached_fuse_handed_total", "",               \
	  "FUSE reads that the main event loop passed to one of the "          \
	  "fuse.loops threads, to use more cores.")                            \
	M(COUNTER, fuse_threaded, "acached_fuse_threaded_total", "",           \
	  "FUSE requests that other threads than the main one have received "  \
	  "and handled, to use more cores.")                                   \
	M(MICROS, fuse_lock_us, "acached_fuse_lock_seconds_total", "",         \
	  "CPU time for which those threads exclude each other, estimated "    \
	  "from samples.")                                                     \
	M(COUNTER, missing_names, "acached_fuse_missing_names_total", "",      \
	  "Lookups of missing names that had to ask a master, in directories " \
	  "that the mountpoint has not written to.")                           \
	M(MICROS, missing_us, "acached_fuse_missing_names_seconds_total", "",  \
	  "Time in which at least one of those lookups was unanswered.")       \
	M(COUNTER, fuse_changes, "acached_fuse_changes_total", "",             \
	  "FUSE requests that change files or directories, or that close or "  \
	  "sync a changed file.")                                              \
	M(MICROS, fuse_changes_us, "acached_fuse_changes_seconds_total", "",   \
	  "Time in which at least one of those requests was unanswered.")      \
	M(COUNTER, fuse_written, "acached_fuse_written_bytes_total", "",       \
	  "Bytes that the kernel has sent in write requests.")                 \
	M(GAUGE, upcalls_in_flight, "acached_fuse_in_flight", "",              \
	  "FUSE requests that have not been answered yet.")                    \
	M(GAUGE, leader_waits, "acached_fuse_leader_waits", "",                \
	  "Calls that wait because the masters have no leader, including "     \
	  "the mountpoint's own.")                                             \
	M(HISTOGRAM, fuse_busy_us, "acached_fuse_busy_seconds", "",            \
	  "Periods in which at least one FUSE request was unanswered.")        \
	M(GAUGE, deferred_commits, "acached_fuse_deferred_commits", "",        \
	  "Commits that -o async_close has deferred, and that have not "       \
	  "ended yet.")                                                        \
	M(COUNTER, late_errors, "acached_fuse_late_errors_total", "",          \
	  "Commits that failed after close or munmap had returned. `acached "  \
	  "fs persist` on that host names the files.")                         \
	M(HISTOGRAM, fuse_read_us, "acached_fuse_read_seconds", "",            \
	  "Latency of FUSE read requests.")                                    \
	METRIC_CSI_CALL(M, NodePublishVolume,                                  \
			"Calls that the CSI driver has answered. A call that " \
			"was cancelled or timed out has failed.")              \
	METRIC_CSI_CALL(M, NodeUnpublishVolume, "")                            \
	METRIC_CSI_CALL(M, NodeGetVolumeStats, "")                             \
	METRIC_CSI_CALL(M, CreateVolume, "")                                   \
	METRIC_CSI_CALL(M, DeleteVolume, "")                                   \
	METRIC_CSI_CALL(M, ControllerExpandVolume, "")                         \
	METRIC_CSI_CALL(M, other, "")                                          \
	M(GAUGE, csi_registered, "acached_csi_registered", "",                 \
	  "1 while the kubelet has accepted the CSI driver's registration.")   \
	M(GAUGE, csi_mountpoints, "acached_csi_mountpoints", "",               \
	  "Mountpoints that the CSI driver or its standby holds.")             \
	M(GAUGE, csi_unprotected, "acached_csi_unprotected_mountpoints", "",   \
	  "Mountpoints that would break if this CSI driver or standby died, "  \
	  "because the other one does not hold them.")                         \
	M(COUNTER, csi_lost, "acached_csi_lost_mountpoints_total", "",         \
	  "Mountpoints whose FUSE connection the CSI driver found broken. "    \
	  "Pods that used them must be recreated.")                            \
	M(GAUGE, csi_peer_connected, "acached_csi_peer_connected", "",         \
	  "1 while the CSI driver and its standby are connected to each "      \
	  "other.")

enum metric {
#define METRIC_ENUM(kind, field, name, labels, help) METRIC_##field,
	METRICS(METRIC_ENUM)
#undef METRIC_ENUM
		METRIC_COUNT
};

void metric_add(enum metric m, uint64_t n);
void metric_set(enum metric m, uint64_t value);     /* gauges */
void metric_observe_us(enum metric m, uint64_t us); /* histograms */
uint64_t metric_value(enum metric m); /* of a histogram: how many */

/* A FAMILY is a counter with one label, whose values appear as they are used.
 * `value` is compared by its address, and must be a constant string. */
void metric_add_for(enum metric m, const char *value, uint64_t n);
uint64_t metric_value_for(enum metric m, const char *value);

/* The rows from mount_hits to mount_cached have one series for each mount. */
enum { METRICS_BY_MOUNT = METRIC_mount_cached - METRIC_mount_hits + 1 };

struct metric_mount {
	uint32_t id;
	char *path;
	uint64_t values[METRICS_BY_MOUNT];
};

/* Replaces all those series.  Takes ownership of the array and its paths. */
void metrics_set_mounts(struct metric_mount *mounts, size_t n);
/* Lets metrics_public_text() show the paths of mounts. */
void metrics_reveal_mount_paths(void);

/* The Prometheus text of all of them; the caller frees it. */
char *metrics_text(void);
/* The same for a reader who has not logged in: a mount is named "#ID". */
char *metrics_public_text(void);
