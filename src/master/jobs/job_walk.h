/*
 * Iterates over the files and directory trees that a job's paths name.
 *
 * The paths are resolved ahead of the walk, several at a time; unknown names
 * are looked up in the storage.  A path that is not found, or a directory that
 * cannot be listed, is counted in the job's `left_out`, and the walk continues.
 * So is an entry that the job's owner may not read (job_owner.h), and a path
 * whose entry is removed while the job runs.
 *
 * Entries that a rename has taken behind the walk are returned at its end
 * (core/namespace/tree/rename_log.h).  One that was taken ahead is returned
 * twice.
 *
 * The next leader can continue a walk from its saved position.  It does not
 * know which entries were met, so it returns each one that is renamed from then
 * on.
 */
#pragma once

#include "core/entry_set.h"
#include "core/namespace/tree/rename_log.h"
#include "master/jobs/job_paths.h"
#include "master/metadata/tree_walk.h"

struct job_walk {
	struct running_job *job;
	struct job_owner *owner; /* or NULL */
	struct tree_walk tree;   /* of the directory at `at_root` */
	bool tree_open;
	bool refresh; /* see struct job_walk_options */
	/* The known directories that a sync could not list, and the first
	 * error. */
	unsigned n_unsynced;
	struct err unsynced;

	struct job_paths paths;
	uint64_t *roots; /* the id of each path, ROOT_PENDING or ROOT_MISSING */
	uint32_t at_root;
	bool again;                /* the walk has been restarted */
	struct loader_found found; /* totals of the finished roots */
	uint64_t pages;            /* listed, as of the last callback */

	struct rename_cursor cursor;
	struct entry_set met;
	struct entry_set entered; /* the roots that are directories */
	uint64_t *renamed;        /* inos that the walk may miss */
	size_t n_renamed, renamed_capacity;

	uint32_t next_path;      /* index of the next path to resolve */
	unsigned resolving;      /* lookups in flight */
	unsigned storage_limit;  /* of the last lookup's mount, or 0 */
	unsigned steps;          /* since the walk last yielded */
	uint64_t missing;        /* paths that were not found */
	uint64_t missing_behind; /* those of them before `at_root` */

	bool is_restored;   /* `met` lacks the entries of an earlier leader */
	uint32_t inherited; /* paths that an earlier leader has resolved */
};

struct job_walk_options {
	bool refresh; /* revalidate known metadata against the storage */
	/* List known directories again, but look up no known path.  If that
	 * fails, use their known entries, and note it in `unsynced`. */
	bool sync;
	bool recursive; /* descend into subdirectories */
	bool only_path; /* walk the job's `path`, and ignore its `paths` */
};

void job_walk_open(struct job_walk *w, struct running_job *job,
		   const struct job_info *info,
		   const struct job_walk_options *o);
/* Returns 1 with the next inode in *out, 0 at the end, or -EAGAIN if it has to
 * wait and will call job_schedule(). */
int job_walk_next(struct job_walk *w, struct inode_view *out);
/* Reads the rename log, before that is overwritten while the job waits. */
void job_walk_read_renames(struct job_walk *w);
/* The changes that its storage listings have found so far. */
struct loader_found job_walk_found(const struct job_walk *w);

/* Encodes the position between two calls of job_walk_next(), into memory that
 * the caller frees.  Returns false if that is not possible now. */
bool job_walk_save(struct job_walk *w, schema_bytes *out);
/* The paths ahead of that position that are counted in the job's `left_out`. */
uint64_t job_walk_missing_ahead(const struct job_walk *w);
/* Continues from a position, before the first call of job_walk_next().  Returns
 * false, and changes nothing, if its root is gone, or if this master does not
 * know all renames since then. */
bool job_walk_restore(struct job_walk *w, schema_bytes saved) MUST_CHECK;

/* Lists known directories no more. */
void job_walk_end_sync(struct job_walk *w);
/* Restarts the walk for another phase, without a sync.  Directories that were
 * left out are tried again. */
void job_walk_restart(struct job_walk *w);
/* Returns false if a request is still in flight; job_schedule() is called when
 * it completes. */
bool job_walk_close(struct job_walk *w);
