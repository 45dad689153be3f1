/*
 * Counters, gauges and histograms of this process: one table gives their names,
 * labels and help, and the Prometheus text (exposition format 0.0.4).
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

/* Rows for each face over HTTP; `ROWS` makes those of one. */
#define METRIC_FACES(M, ROWS, help) \
	ROWS(M, s3, help)           \
	ROWS(M, web, "")            \
	ROWS(M, webhdfs, "")
#define METRIC_OF_FACE(M, kind, field, name, face, labels, help) \
	M(kind, field##_##face, name, "face=\"" #face "\"" labels, help)
#define METRIC_ANSWER(M, face, status, help)                                   \
	METRIC_OF_FACE(M, COUNTER, api_##status, "acached_api_requests_total", \
		       face, ",status=\"" #status "\"", help)
#define METRIC_ANSWERS(M, face, help)     \
	METRIC_ANSWER(M, face, 2xx, help) \
	METRIC_ANSWER(M, face, 3xx, "")   \
	METRIC_ANSWER(M, face, 4xx, "")   \
	METRIC_ANSWER(M, face, 5xx, "")   \
	METRIC_ANSWER(M, face, none, "")
#define METRIC_REFUSALS(M, face, help)                                         \
	METRIC_OF_FACE(M, COUNTER, api_refusals, "acached_api_refusals_total", \
		       face, "", help)
#define METRIC_BODIES(M, face, help)                                         \
	METRIC_OF_FACE(M, COUNTER, api_in, "acached_api_bytes_total", face,  \
		       ",direction=\"in\"", help)                            \
	METRIC_OF_FACE(M, COUNTER, api_out, "acached_api_bytes_total", face, \
		       ",direction=\"out\"", "")
#define METRIC_DURATIONS(M, face, help)                                     \
	METRIC_OF_FACE(M, HISTOGRAM, api_us, "acached_api_request_seconds", \
		       face, "", help)

/* kind, field, name, labels (or ""), help.  Rows of one name stand together. */
#define METRICS(M)                                                             \
	M(COUNTER, opens_local, "acached_opens_total", "mode=\"local\"",       \
	  "opens by how they will be read")                                    \
	M(COUNTER, opens_remote, "acached_opens_total", "mode=\"remote\"", "") \
	M(COUNTER, opens_miss, "acached_opens_total", "mode=\"miss\"", "")     \
	M(COUNTER, opens_told, "acached_opens_told_total", "",                 \
	  "opens of cached files that clients told a worker of afterwards")    \
	M(COUNTER, reads_local, "acached_reads_total", "source=\"local\"",     \
	  "reads that reach us by where the bytes were")                       \
	M(COUNTER, reads_peer, "acached_reads_total", "source=\"peer\"", "")   \
	M(COUNTER, reads_ufs, "acached_reads_total", "source=\"ufs\"", "")     \
	M(COUNTER, bytes_local, "acached_read_bytes_total",                    \
	  "source=\"local\"", "bytes of these reads")                          \
	M(COUNTER, bytes_peer, "acached_read_bytes_total", "source=\"peer\"",  \
	  "")                                                                  \
	M(COUNTER, bytes_ufs, "acached_read_bytes_total", "source=\"ufs\"",    \
	  "")                                                                  \
	M(COUNTER, ufs_ok, "acached_ufs_requests_total", "status=\"2xx\"",     \
	  "requests to under-storage by status")                               \
	M(COUNTER, ufs_4xx, "acached_ufs_requests_total", "status=\"4xx\"",    \
	  "")                                                                  \
	M(COUNTER, ufs_5xx, "acached_ufs_requests_total", "status=\"5xx\"",    \
	  "")                                                                  \
	M(COUNTER, ufs_error, "acached_ufs_requests_total",                    \
	  "status=\"error\"", "")                                              \
	M(COUNTER, ufs_get, "acached_ufs_calls_total", "kind=\"get\"",         \
	  "the same by the kinds that storages price; a copy is a put or a "   \
	  "post")                                                              \
	M(COUNTER, ufs_head, "acached_ufs_calls_total", "kind=\"head\"", "")   \
	M(COUNTER, ufs_list, "acached_ufs_calls_total", "kind=\"list\"", "")   \
	M(COUNTER, ufs_put, "acached_ufs_calls_total", "kind=\"put\"", "")     \
	M(COUNTER, ufs_post, "acached_ufs_calls_total", "kind=\"post\"", "")   \
	M(COUNTER, ufs_delete, "acached_ufs_calls_total", "kind=\"delete\"",   \
	  "")                                                                  \
	M(COUNTER, ufs_written, "acached_ufs_written_bytes_total", "",         \
	  "bytes sent to under-storage")                                       \
	M(COUNTER, ufs_bytes, "acached_ufs_read_bytes_total", "",              \
	  "bytes received from under-storage")                                 \
	M(COUNTER, ufs_retries, "acached_ufs_retries_total", "",               \
	  "requests to under-storage sent again")                              \
	M(COUNTER, ufs_wrong_bytes, "acached_ufs_wrong_bytes_total", "",       \
	  "objects that came with other bytes than their checksum's")          \
	M(COUNTER, ufs_checked, "acached_ufs_object_bytes_total",              \
	  "checksum=\"compared\"",                                             \
	  "bytes of objects by whether S3 told a checksum of them")            \
	M(COUNTER, ufs_unchecked, "acached_ufs_object_bytes_total",            \
	  "checksum=\"none\"", "")                                             \
	M(GAUGE, ufs_limit, "acached_ufs_requests_limit", "",                  \
	  "requests to under-storage that may be under way at once, of all "   \
	  "mounts together")                                                   \
	M(COUNTER, ufs_lowered_slow, "acached_ufs_limit_lowered_total",        \
	  "reason=\"slow\"", "times that this limit was lowered")              \
	M(COUNTER, ufs_lowered_refused, "acached_ufs_limit_lowered_total",     \
	  "reason=\"refused\"", "")                                            \
	M(COUNTER, copies_made, "acached_copies_total", "change=\"made\"",     \
	  "copies of hot blocks of which this worker is the home")             \
	M(COUNTER, copies_spared, "acached_copies_total", "change=\"spared\"", \
	  "")                                                                  \
	M(COUNTER, evictions, "acached_evictions_total", "", "files evicted")  \
	M(COUNTER, evicted_bytes, "acached_evicted_bytes_total", "",           \
	  "bytes evicted")                                                     \
	M(COUNTER, old_versions_kept, "acached_old_versions_kept_total", "",   \
	  "replaced or deleted files that were kept for who still uses them")  \
	M(COUNTER, not_admitted, "acached_not_admitted_total", "",             \
	  "fills that the policy did not cache")                               \
	M(COUNTER, load_yields, "acached_load_yields_total", "",               \
	  "fetches of loads that waited for the sake of readers")              \
	M(COUNTER, damaged_files, "acached_damaged_files_total", "",           \
	  "cached files dropped since their bytes were wrong or unreadable")   \
	M(COUNTER, scrubbed_files, "acached_scrubbed_files_total", "",         \
	  "files that the scrubber has compared with their checksums")         \
	M(COUNTER, scrubbed_bytes, "acached_scrubbed_bytes_total", "",         \
	  "bytes of these files")                                              \
	M(GAUGE, unverified_files, "acached_unverified_files", "",             \
	  "files still to be checked after an unclean stop")                   \
	M(COUNTER, hops, "acached_reads_elsewhere_total", "",                  \
	  "reads asked of another worker, since the home was away")            \
	M(COUNTER, second_reads, "acached_second_reads_total", "",             \
	  "reads asked of a second worker, since the first took too long")     \
	M(COUNTER, second_bytes, "acached_second_read_bytes_total", "",        \
	  "bytes that came from both")                                         \
	M(GAUGE, cache_capacity, "acached_cache_capacity_bytes", "",           \
	  "room for cached blocks")                                            \
	M(GAUGE, cache_used, "acached_cache_used_bytes", "",                   \
	  "bytes on disk of cached blocks")                                    \
	M(GAUGE, cache_pinned, "acached_cache_pinned_bytes", "",               \
	  "of these, of files that are pinned")                                \
	M(GAUGE, drafts, "acached_drafts", "",                                 \
	  "files that are being written or wait to be persisted, here")        \
	M(GAUGE, draft_bytes, "acached_draft_bytes", "",                       \
	  "what they take of the used bytes")                                  \
	M(GAUGE, writes_roomless, "acached_writes_waiting", "",                \
	  "writes that wait until persisting makes room")                      \
	METRIC_TIERS(M, GAUGE, tier_capacity, "acached_tier_capacity_bytes",   \
		     "room for cached blocks by tier")                         \
	METRIC_TIERS(M, GAUGE, tier_used, "acached_tier_used_bytes",           \
		     "bytes of cached blocks by tier")                         \
	METRIC_TIERS(M, GAUGE, tier_files, "acached_tier_files",               \
		     "cached files by tier")                                   \
	METRIC_TIERS(M, COUNTER, tier_hits, "acached_tier_hits_total",         \
		     "wanted files that were cached, by the tier they lay in") \
	METRIC_TIERS(M, COUNTER, promotions, "acached_promotions_total",       \
		     "files that came up to a tier")                           \
	METRIC_TIERS(M, COUNTER, promoted_bytes,                               \
		     "acached_promoted_bytes_total", "bytes of these")         \
	METRIC_TIERS(M, COUNTER, demotions, "acached_demotions_total",         \
		     "files that went down from a tier")                       \
	METRIC_TIERS(M, COUNTER, demoted_bytes, "acached_demoted_bytes_total", \
		     "bytes of these")                                         \
	M(GAUGE, memory_capacity, "acached_cache_memory_capacity_bytes", "",   \
	  "memory that cached blocks may take: room in a tmpfs")               \
	M(GAUGE, memory_used, "acached_cache_memory_used_bytes", "",           \
	  "memory that cached blocks take: used in a tmpfs")                   \
	M(GAUGE, buffers_limit, "acached_buffer_limit_bytes", "",              \
	  "this process's part of memory.limit")                               \
	M(GAUGE, buffers_used, "acached_buffer_bytes", "state=\"used\"",       \
	  "buffers for the bytes of files")                                    \
	M(GAUGE, buffers_spare, "acached_buffer_bytes", "state=\"spare\"", "") \
	M(GAUGE, buffers_peak, "acached_buffer_peak_bytes", "",                \
	  "the most that were used at once")                                   \
	M(COUNTER, buffers_reused, "acached_buffer_taken_bytes_total",         \
	  "from=\"pool\"", "buffers of 16 KiB and more by their origin")       \
	M(COUNTER, buffers_new, "acached_buffer_taken_bytes_total",            \
	  "from=\"system\"", "")                                               \
	M(COUNTER, fetch_waits, "acached_buffer_waits_total", "by=\"fetch\"",  \
	  "times that a buffer had to be waited for")                          \
	M(COUNTER, read_waits, "acached_buffer_waits_total", "by=\"read\"",    \
	  "")                                                                  \
	M(COUNTER, rpcs, "acached_rpcs_total", "", "calls served")             \
	M(COUNTER, rpc_errors, "acached_rpc_errors_total", "",                 \
	  "calls answered with an error")                                      \
	M(COUNTER, rpc_bundles, "acached_rpc_bundles_total", "",               \
	  "requests that carried several calls")                               \
	M(COUNTER, rpc_lanes, "acached_rpc_lanes_total", "",                   \
	  "connections that clients opened beside their first")                \
	M(GAUGE, senders, "acached_send_loops", "",                            \
	  "loops that were started to check and send cached bytes")            \
	M(COUNTER, bad_frames, "acached_bad_frames_total", "",                 \
	  "connections closed for a bad frame")                                \
	M(GAUGE, inodes, "acached_inodes", "",                                 \
	  "files and directories that the master knows")                       \
	M(COUNTER, sync_rounds, "acached_sync_rounds_total", "",               \
	  "rounds in which a mount was compared with its under-storage")       \
	M(COUNTER, sync_requests, "acached_sync_requests_total", "",           \
	  "requests for pages of listings in these rounds")                    \
	M(COUNTER, sync_new, "acached_sync_found_total", "kind=\"new\"",       \
	  "names that such a round found to be other than known")              \
	M(COUNTER, sync_changed, "acached_sync_found_total",                   \
	  "kind=\"changed\"", "")                                              \
	M(COUNTER, sync_gone, "acached_sync_found_total", "kind=\"gone\"", "") \
	M(COUNTER, events, "acached_events_total", "",                         \
	  "posts that told of changed objects, and were handed to the leader") \
	M(HISTOGRAM, turn_us, "acached_master_turn_seconds", "",               \
	  "turns of the master's loop of half a millisecond and more")         \
	M(GAUGE, longest_turn_us, "acached_master_longest_turn_microseconds",  \
	  "clock=\"wall\"", "the longest turn of the master's loop")           \
	M(GAUGE, longest_cpu_us, "acached_master_longest_turn_microseconds",   \
	  "clock=\"cpu\"", "")                                                 \
	M(GAUGE, workers_live, "acached_workers", "", "workers that are live") \
	M(GAUGE, held_files, "acached_held_files", "",                         \
	  "files of which this master has heard that a worker has them")       \
	M(GAUGE, unpersisted_files, "acached_unpersisted_files", "",           \
	  "files whose bytes only workers have")                               \
	M(GAUGE, unpersisted_bytes, "acached_unpersisted_bytes", "",           \
	  "bytes of these files")                                              \
	M(GAUGE, unpersisted_age, "acached_unpersisted_age_seconds", "",       \
	  "age of the oldest of these bytes, must_cache included")             \
	M(GAUGE, stalled_error, "acached_persist_stalled",                     \
	  "cause=\"storage_error\"",                                           \
	  "1 while persisting makes no progress for this cause")               \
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
	  "puts, moves and deletes that are on their way to under-storage")    \
	M(GAUGE, persist_failing, "acached_persist_steps_failing", "",         \
	  "those of them whose last attempt has failed")                       \
	M(COUNTER, persist_failures, "acached_persist_failures_total", "",     \
	  "attempts at them that have failed")                                 \
	M(COUNTER, persist_conflicts, "acached_persist_conflicts_total", "",   \
	  "files renamed to NAME.conflict-ID because of another writer")       \
	M(COUNTER, persisted_bytes, "acached_persisted_bytes_total", "",       \
	  "bytes of files that were put into under-storage")                   \
	M(COUNTER, journal_records, "acached_journal_records_total", "",       \
	  "commands applied to the namespace")                                 \
	M(COUNTER, journal_entries, "acached_journal_entries_total", "",       \
	  "entries of the journal that held them")                             \
	M(HISTOGRAM, journal_write_us, "acached_journal_write_seconds", "",    \
	  "from an entry to the time when it is on this master's disk")        \
	M(GAUGE, journal_index, "acached_journal_index", "",                   \
	  "the last entry that is applied; masters that lag have less")        \
	M(GAUGE, journal_bytes, "acached_journal_bytes", "",                   \
	  "of the journal since the last checkpoint")                          \
	M(GAUGE, leads, "acached_master_leads", "",                            \
	  "1: this master leads; the sum over all is 1 but for moments")       \
	M(COUNTER, terms, "acached_master_terms_total", "",                    \
	  "how often this master began to lead")                               \
	M(GAUGE, masters_differ, "acached_masters_differ", "",                 \
	  "masters whose tree is not that of most, as the leader has found")   \
	M(COUNTER, checkpoints, "acached_checkpoints_total",                   \
	  "result=\"done\"", "checkpoints of the namespace")                   \
	M(COUNTER, checkpoints_failed, "acached_checkpoints_total",            \
	  "result=\"failed\"", "")                                             \
	M(HISTOGRAM, fill_us, "acached_fill_seconds", "",                      \
	  "from a miss to its bytes")                                          \
	METRIC_FACES(M, METRIC_ANSWERS,                                        \
		     "requests to the faces over HTTP by status; none: the "   \
		     "client left before the whole answer")                    \
	METRIC_FACES(M, METRIC_REFUSALS,                                       \
		     "those that were refused with 401 or 403")                \
	METRIC_FACES(M, METRIC_BODIES,                                         \
		     "bytes of the bodies of requests and of answers")         \
	METRIC_FACES(M, METRIC_DURATIONS,                                      \
		     "from the head of a request to the end of its answer")    \
	M(COUNTER, audit_written, "acached_audit_lines_total",                 \
	  "result=\"written\"",                                                \
	  "lines for the audit log; lost: its disk was full, broken or too "   \
	  "slow")                                                              \
	M(COUNTER, audit_lost, "acached_audit_lines_total", "result=\"lost\"", \
	  "")                                                                  \
	M(COUNTER, upcalls_lookup, "acached_fuse_upcalls_total",               \
	  "kind=\"lookup\"", "requests of the kernel by kind")                 \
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
	  "requests of the kernel answered with an error other than ENOENT "   \
	  "and ENOSYS")                                                        \
	M(COUNTER, upcalls_resent, "acached_fuse_resent_total", "",            \
	  "requests that a child before this one had left unanswered")         \
	M(COUNTER, passthrough_used, "acached_fuse_passthrough_total",         \
	  "outcome=\"used\"",                                                  \
	  "opens of large files that the kernel reads by itself, or why not")  \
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
	M(COUNTER, fuse_handed, "acached_fuse_handed_total", "",               \
	  "reads that the first loop has handed to another")                   \
	M(GAUGE, upcalls_in_flight, "acached_fuse_in_flight", "",              \
	  "requests of the kernel not answered yet")                           \
	M(HISTOGRAM, fuse_read_us, "acached_fuse_read_seconds", "",            \
	  "from a read's request to its answer")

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

/* The Prometheus text of all of them; the caller frees it. */
char *metrics_text(void);
