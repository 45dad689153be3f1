/*
 * The *collector*: a thread of each job's keeper, which keeps the cached files
 * of the whole account within their limit.
 *
 * 1. The limit follows from the sizes that recent jobs have asked for
 *    (limit.h).  It is lower if worker.min-free of the bytes or inodes would
 *    not stay free.
 * 2. Idle files go when the limit is exceeded (reclaim.h), or when they expire.
 *    They also make room for the drafts of running jobs.  A job does not
 *    displace those that it is about to read (core/policy/successor.h).
 * 3. Running jobs shrink last.  While anything is idle, the worker counts it as
 *    free space (store/pool/ledger.h).  After that it keeps worker.min-free by
 *    itself, and the jobs divide the limit.
 *
 * Above the account's limit, the checkpoints of smaller jobs go before all
 * that, even if those jobs run.  So do the checkpoints that have left their
 * slots.
 *
 * Collectors take no locks from each other.  They poll the free space, and
 * survey the files only if the limit may have been reached.
 */
#pragma once

#include <stdint.h>

struct collector_options {
	uint64_t min_free;
	unsigned min_free_percent;
};

/* Call it with the slot locked, before the roles start.  It makes room for
 * them (headroom.h). */
struct collector *collector_start(const char *slot, bool has_journal,
				  const struct collector_options *o);
/* The same for a pass that only persists leftovers.  It gives up the slot's
 * files like a job, but leaves the request of the slot's last job. */
struct collector *collector_start_recovery(const char *slot, bool has_journal,
					   const struct collector_options *o);
/* Says which mount has one of the job's storages (slot_use.h), so that the
 * collector can find the one that the job reads most. */
void collector_add_mount(struct collector *c, uint32_t mount, uint64_t storage);
/* Call it after unlocking the slot.  If the account is above its limit, it
 * first collects for up to a second. */
void collector_stop(struct collector *c);
