/*
 * Confirms that names are still missing with one listing, in place of a lookup
 * for each.
 *
 * A *check* lists a complete directory, or a tree, and notes the names that the
 * namespace lacks.  All other unknown names there count as missing until the
 * negative TTL has passed since its first request.  A check journals nothing,
 * so known entries and leases stay as they are.  A check is renewed while its
 * predecessor still answers.  core/policy/miss_policy.h decides when either is
 * worth its cost.
 *
 * Failures: if a check fails, is slow or finds the name, that name is looked up
 * by itself.  Runs on the master's loop.
 */
#pragma once

#include "base/list.h"
#include "base/map.h"
#include "core/namespace/namespace.h"

struct loader;
struct loader_wait;

struct absence {
	struct map dirs;      /* struct missed_dir, by id */
	struct list by_use;   /* the same, the least recently used first */
	struct list finished; /* checks, the oldest first */
	uint64_t generation;  /* checks of an earlier one are void */
	unsigned running;
};

void absence_init(struct absence *a);
void absence_close(struct absence *a); /* no check is running */

/* Voids all checks, also those that are running. */
void absence_forget(struct absence *a);

/* Whether a check shows that the storage lacks this unknown name.  If that
 * `saves` a lookup, the miss pays for a renewal, and may start it. */
bool absence_is_known(struct loader *l, const struct inode_view *dir,
		      schema_bytes name, bool saves);

/* Counts a miss of an unknown name.  Returns true if `w` waits for a check, and
 * will be answered as by loader_stat().  w->done must be set. */
bool absence_await(struct loader *l, const struct inode_view *dir,
		   schema_bytes name, struct loader_wait *w) MUST_CHECK;
