/*
 * Watches whether this worker can use each mount's storage.
 *
 * A request that fails, or a storage that is silent, starts a check.  If
 * another worker can then do what this one cannot, this one is *cut off*.  It
 * reads through that worker, its *relay*, and refuses persist operations.  If
 * no worker can, and the fault is not that of one file, the storage is
 * *failing*. Heartbeats report both states, and the check is repeated while
 * they last.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/common/mounts.h"

/* A request to a storage or to the relay.  Embed it and zero it. */
struct storage_use {
	/* What it reads, or NULL.  Valid until storage_use_end(). */
	const struct ufs_req *read;
	/* There is a new relay, so the request should be given up.  Called at
	 * most once.  It may end any use. */
	void (*rerouted)(struct storage_use *use);
	void (*checked)(struct storage_use *use);
	uint32_t relay; /* when it began, or 0 */

	/* private */
	struct storage_watch *watch;
	struct list link;
};

/* Sets use->relay. */
void storage_use_begin(struct open_mounts *mounts, struct storage_use *use,
		       uint32_t mount);
/* The storage has sent or taken some bytes. */
void storage_use_progress(struct storage_use *use);
void storage_use_end(struct storage_use *use, int code);
/* Call after a failure.  Returns true if a check may find a relay for a retry.
 * `checked` is then called when it has ended. */
bool storage_use_await_check(struct storage_use *use);

/* Returns 0 unless this worker is cut off. */
uint32_t storage_watch_relay(const struct open_mounts *mounts, uint32_t mount);
bool storage_watch_has_fault(const struct open_mounts *mounts, uint32_t mount);
/* The result is valid until the caller returns to the loop. */
schema_storage_fault_array storage_watches_report(
	const struct open_mounts *mounts,
	struct storage_fault out[STORAGE_FAULTS_MAX]);
/* Takes the mount table, and ends the checks of other mounts. */
void storage_watches_keep(struct open_mounts *mounts,
			  const struct map *mounted);
/* Call once env->stopping is set. */
void storage_watches_stop(struct open_mounts *mounts);
void storage_watches_close(struct open_mounts *mounts);
