/*
 * Staged versions that lack copies, or whose list of workers is not true.
 *
 * A worker that does not have the draft is taken from the list, which may leave
 * the file LOST.  A version with too few copies on live workers that stay is
 * copied to another.  Workers that are away or decommissioned remain on the
 * list, behind the others.  Master's loop.
 */
#pragma once

#include "base/map.h"
#include "master/journal/journal.h"
#include "master/workers/workers.h"

struct repairs {
	struct journal *journal;
	struct workers *workers;
	unsigned copies;
	struct map by_ino;
	struct list queue, failed;
	unsigned running;
	struct timer next, retry;
	bool stopped;

	struct repairs_state {
		uint64_t files, bytes; /* only on decommissioned workers */
		uint64_t failed; /* files of these that could not be copied */
	} state;
};

/* `copies`: so many workers are to have each version; 0: one. */
void repairs_init(struct repairs *all, struct journal *journal,
		  struct workers *workers, unsigned copies);
void repairs_stop(struct repairs *all);
bool repairs_idle(const struct repairs *all);
void repairs_close(struct repairs *all);

/* A file may lack copies. */
void repairs_check(struct repairs *all, const struct inode_view *v);
/* A worker does not have the draft that `v` is staged in. */
void repairs_lacking(struct repairs *all, const struct inode_view *v,
		     uint32_t worker);
/* A worker tells of its copy of that draft. */
void repairs_told(struct repairs *all, const struct inode_view *v,
		  uint32_t worker, const struct draft_info *draft);
