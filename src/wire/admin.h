/*
 * The master's calls for cluster reports, journal dumps and consistency checks,
 * which `acached admin` uses.
 */

#pragma once

/* One reason why a cluster is not healthy (core/health.h).  `fault` names its
 * kind, `text` names the object, and `fix` says what to do. */
#define HEALTH_REASON(F) \
	F(str, fault)    \
	F(str, text)     \
	F(str, fix)

/*
 * Returns the cluster status for `admin report`.  With `brief`, the reply has
 * no workers and no warnings.  Clients and users must set `brief`, and get only
 * the verdict.
 *
 * `workers` includes lost workers that have never registered with this leader.
 * Their `last_heartbeat_ms` is 0.  `verdict` is "healthy", "degraded" or
 * "down".
 */
#define REPORT_REQUEST(F) F(bool, all) F(bool, brief)
#define REPORT_REPLY(F)                \
	F(str, cluster)                \
	F(str, version)                \
	F(u64, uptime_ms)              \
	F(str, role)                   \
	F(str_array, addresses)        \
	F(u64, block_size)             \
	F(u64, epoch)                  \
	F(worker_info_array, workers)  \
	F(named_number_array, numbers) \
	F(str_array, warnings)         \
	F(str, verdict)                \
	F(health_reason_array, reasons)

/* Returns the journal entries after the index `after`, each as one line of JSON
 * with credentials removed. */
#define JOURNAL_DUMP_REQUEST(F) \
	F(u64, after)           \
	F(u32, limit)
#define JOURNAL_DUMP_REPLY(F) \
	F(u64, last)          \
	F(str_array, records) \
	F(bool, more)

enum reset_step { RESET_ENTRIES = 1, RESET_TIMES, RESET_SCRATCH };

/* Prepares the cluster of an earlier `acached run` for the next job
 * (core/namespace/changes/reset.h).  Other clusters refuse with -EPERM.
 * `files` and `bytes` count what RESET_SCRATCH has removed. */
#define RESET_REQUEST(F) F(u32, step)
#define RESET_REPLY(F)   F(bool, done) F(u64, files) F(u64, bytes)

/* Checks the consistency of the namespace, in a forked process, and of the
 * checkpoints on disk.  `findings` has one message per problem, and `found` is
 * the total number of problems. */
#define FSCK_TREE_REQUEST(F) F(bool, checkpoints)
#define FSCK_TREE_REPLY(F)  \
	F(u64, inodes)      \
	F(u64, mounts)      \
	F(u64, checkpoints) \
	F(u64, bytes)       \
	F(u64, found)       \
	F(str_array, findings)
