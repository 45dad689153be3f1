/*
 * Finds the directories that may stay *partial* when leftovers are set aside:
 * the storage has them, but with only some of the job's changes.  The result
 * serves only for a warning, so a directory is included in case of doubt.
 * No I/O.
 */
#pragma once

#include "master/leftovers/pending.h"
#include "master/leftovers/stored_objects.h"

struct partial_dir {
	uint32_t mount;
	bool is_gone; /* set by the caller if the storage does not have it */
	char *path;
};

/* All zeros is empty. */
struct partial_dirs {
	struct map by_path; /* struct partial_dir, by pending_key() */
};

/* Takes an operation that is about to be undone, and the job's version log. */
void partial_dirs_add_undone(struct partial_dirs *all,
			     const struct known *known,
			     const struct persist_op_view *op);
/* Takes the path of a file that has been kept, or is in a kept directory. */
void partial_dirs_add_kept(struct partial_dirs *all, uint32_t mount,
			   const char *path);
/* Returns their sorted URIs, each ending with a NUL.  The caller frees that. */
char *partial_dirs_format(const struct partial_dirs *all,
			  const struct namespace *ns, size_t *len);
void partial_dirs_clear(struct partial_dirs *all);
