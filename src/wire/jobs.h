/*
 * The calls that start, list and cancel background jobs, such as loading a
 * directory into the cache, and the call that frees cached data.
 */

#pragma once

/*
 * The options of a load job.  All zeros loads one replica of everything, on any
 * worker.
 *
 * - `copies`: the number of replicas per block.
 * - `hosts`, `excluded`: use only, or do not use, the workers on these hosts.
 *   Both are comma-separated names or addresses.
 * - `bandwidth`: the fetch limit of each worker, in bytes per second.
 * - `partial_listing`: start loading while the listing is still running.
 * - `metadata_only`: load names and attributes, but cache no data.
 */
#define LOAD_OPTIONS(F)          \
	F(u32, copies)           \
	F(str, hosts)            \
	F(str, excluded)         \
	F(u64, bandwidth)        \
	F(bool, partial_listing) \
	F(bool, metadata_only)

/* The status of a job.  `state` is "running", "done", "failed" or "cancelled".
 * If a running load needs more space than its workers have, `room` is the
 * number of bytes that they can cache.  While it waits for rebalancing to make
 * room, `unmoved` is the size of the files that are not on their home workers.
 */
#define JOB_INFO(F)           \
	F(u64, id)            \
	F(str, kind)          \
	F(bytes, path)        \
	F(str, state)         \
	F(u64, files_done)    \
	F(u64, files)         \
	F(u64, bytes_done)    \
	F(u64, bytes)         \
	F(u64, failed)        \
	F(u64, started_ms)    \
	F(u64, ended_ms)      \
	F(str, error)         \
	F(bool, recursive)    \
	F(bool, verify)       \
	F(bool, verifying)    \
	F(load_options, load) \
	F(u64, room)          \
	F(u64, unmoved)

/*
 * Starts a job.  `kind` is "load", "loadMetadata", or one of the kinds in
 * wire/copy_job.h.  If `paths` (at most 512 KiB) is given, the job works on
 * those, and `path` is only its label.  `verify` reads the loaded data back
 * from the workers' disks and checks its checksums.  Fails with -EINVAL and an
 * explanation if the `load` options cannot be satisfied, and with -EBUSY if the
 * caller has too many jobs (master/jobs/admission.h).  `list` is for the call
 * submit_list.  With `sync`, a load lists known directories again, except in
 * snapshots and under `acached run`.
 */
#define SUBMIT_JOB_REQUEST(F) \
	F(origin, origin)     \
	F(str, kind)          \
	F(bytes, path)        \
	F(bool, recursive)    \
	F(bytes_array, paths) \
	F(bool, verify)       \
	F(load_options, load) \
	F(list_size, list)    \
	F(bool, sync)
#define SUBMIT_JOB_REPLY(F) F(u64, id)

/*
 * The call submit_list is submit_job for a long list of paths
 * (wire/path_list.h), which the caller then sends with add_job_paths.  `list`
 * declares its size.
 */
#define LIST_SIZE(F)         F(u32, parts) F(u32, paths)
#define SUBMIT_LIST_REPLY(F) F(u64, id)

/* Adds the next part of a job's long list.  `part` counts from 0, and repeating
 * one changes nothing.  Fails with -ENOENT if the job was cancelled, and with
 * -EINVAL if the part is malformed or does not match the declared size. */
#define ADD_JOB_PATHS_REQUEST(F) F(u64, id) F(u32, part) F(bytes, packed)
#define ADD_JOB_PATHS_REPLY(F)   F(bool, done)

/* Returns one job, or all jobs if `id` is 0. */
#define JOBS_REQUEST(F) F(u64, id)
#define JOBS_REPLY(F)   F(job_info_array, jobs)

#define CANCEL_JOB_REQUEST(F) \
	F(origin, origin)     \
	F(u64, id)
#define CANCEL_JOB_REPLY(F) F(bool, done)

/* Returns the progress of a "loadMetadata" job, or of a load with `sync`: the
 * number of listing requests, and of names that were new, changed or gone.  If
 * a load has used old names because a listing failed, `warning` has the error.
 * Fails with -ENOENT if the job ran under another leader, or too long ago. */
#define JOB_FOUND_REQUEST(F) F(u64, id)
#define JOB_FOUND_REPLY(F) \
	F(u64, requests)   \
	F(u64, new)        \
	F(u64, changed)    \
	F(u64, gone)       \
	F(str, warning)

/*
 * Drops the cached data at and below a path.  Fails with -EBUSY if any of it is
 * pinned, unless `force` is set; that message ends with FREE_FORCE_ADVICE.
 *
 * Unpersisted files stay, and so do the files on workers that are not live.
 * `absent_workers` are those that have, or may have, such files, and
 * `absent_files` counts the files that they have reported.
 */
#define FREE_FORCE_ADVICE "free it with -f"
#define FREE_REQUEST(F) \
	F(bytes, path)  \
	F(bool, force)
#define FREE_REPLY(F)             \
	F(u64, files)             \
	F(u64, bytes)             \
	F(u64, unpersisted_files) \
	F(u64, unpersisted_bytes) \
	F(u64, absent_files)      \
	F(u32_array, absent_workers)
