/* The state of a copy or move job, shared by its phases (copy.c) and the code
 * that copies one entry (copy_entry.c). */
#pragma once

#include "master/jobs/copy_mark.h"
#include "master/jobs/job_file.h"
#include "master/jobs/job_walk.h"

#define PATH_BYTES 4097

/* An entry that has been copied, and that a later phase must visit. */
struct copied {
	uint64_t source;   /* the id of the version that was copied */
	uint64_t ino;      /* of the copy */
	uint64_t mtime_ns; /* to set on a directory; 0: leave it unchanged */
	/* Owned.  If the source has hard links, the name that was copied, since
	 * they share the id.  Otherwise NULL. */
	char *link_path;
	bool is_directory;
	bool awaited; /* the job waits until the copy is persisted */
};

struct copy_job {
	struct running_job job;
	char *from, *to;
	enum write_type type;
	bool replace, move;
	uint64_t started_ns;

	/* private to copy.c */
	enum copy_phase {
		COPY_COUNT,
		COPY_ENTRIES,
		COPY_RECALL,
		COPY_SETTLE,
		COPY_DIRECTORIES,
	} phase;
	bool must_recall; /* `copied` would lack an earlier leader's entries */
	uint64_t root;    /* ino of the source if it is a directory, or 0 */
	struct job_walk walk;
	uint64_t held; /* ino of the next entry, if it had to wait; or 0 */
	struct copied *copied; /* each directory precedes its contents */
	size_t n_copied, capacity, at;
	uint64_t cache_capacity, capacity_epoch; /* of the workers then */
	struct timer poll;
};

/* Appends to `c->copied`, and takes ownership of `link_path`. */
void copy_job_note(struct copy_job *c, const struct copied *copied);
/* Gets the current path of version `id`.  -ENOENT: it is no longer at or below
 * `from`. */
int copy_job_source_path(const struct copy_job *c, uint64_t id,
			 char path[PATH_BYTES]);

/* Finds the copy that this job has made of `source`, under any leader.  Returns
 * false if there is none, or if the source has changed since. */
bool copy_entry_recall(const struct copy_job *c,
		       const struct inode_view *source, struct copied *out);

/* Starts copying one entry, as a struct job_file. */
void copy_entry_start(struct copy_job *c, const struct inode_view *source);
void copy_entry_cancel(struct job_file *f);
