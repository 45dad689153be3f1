/* What the job that copies (copy.c) shares with the work on one of its entries
 * (copy_entry.c). */
#pragma once

#include "master/jobs/job_file.h"
#include "master/jobs/job_walk.h"

#define PATH_BYTES 4097

/* An entry whose copy is made, and of which something is left to do. */
struct copied {
	uint64_t source;   /* the id of the version that was copied */
	uint64_t ino;      /* of the copy */
	uint64_t mtime_ns; /* that a directory is to get; 0: it keeps its own */
	/* Owned.  Of a source with several names, the one that was copied: the
	 * id stands for all.  Else NULL. */
	char *link_path;
	bool is_directory;
	bool awaited; /* the storage is to have it before the job goes on */
};

struct copy_job {
	struct job job;
	char *from, *to;
	enum write_type type;
	bool replace, move;
	uint64_t started_ns;

	/* copy.c's */
	enum { COPY_COUNT, COPY_ENTRIES, COPY_SETTLE, COPY_DIRECTORIES } phase;
	struct job_walk walk;
	uint64_t held;         /* the ino of an entry whose turn it is; or 0 */
	struct copied *copied; /* each directory before what is in it */
	size_t n_copied, room, at;
	struct timer look_again;
};

void copy_job_note(struct copy_job *c, const struct copied *copied);
/* Where the version `id` is now; -ENOENT: not at or below `from` any more. */
int copy_job_source_path(const struct copy_job *c, uint64_t id,
			 char path[PATH_BYTES]);

/* Begins a piece of work, which is a struct job_file. */
void copy_entry_start(struct copy_job *c, const struct inode_view *source);
void copy_entry_cancel(struct job_file *f);
