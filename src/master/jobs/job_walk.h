/*
 * A walk over all that a job's paths name: files, and directories with what is
 * below them.
 *
 * The paths are looked for first, several at a time, asking under-storage for
 * names that are not known yet.  What cannot be found or listed is left out:
 * it counts as `left_out` of the job, and the walk goes on with the rest.
 */
#pragma once

#include "master/jobs/kind.h"
#include "master/metadata/tree_walk.h"

struct job_walk {
	struct job *job;
	struct tree_walk tree; /* of the directory at `at_root` */
	bool tree_open;

	struct job_root *roots; /* what the paths name, in their order */
	uint32_t n_roots;
	bool resolved; /* all paths have been looked for */
	uint32_t at_root;
	bool file_taken; /* the root is a file, and the walk has passed it */
	bool again;      /* it is not the first walk */
	struct loader_found found; /* in the roots that were passed */

	char *path; /* if the job has no list of paths */
	size_t path_len;
	bool has_list;
	uint32_t next_path;  /* to be looked for, */
	uint32_t path_place; /* and its place in the journal */
	unsigned resolving;  /* paths that are looked for */
	uint64_t missing;    /* paths that were not found */
};

struct job_walk_options {
	bool refresh;   /* asks under-storage for what is known too */
	bool recursive; /* goes into directories below those that are named */
	bool only_path; /* the job's `paths` are no paths to walk */
};

void job_walk_open(struct job_walk *w, struct job *job,
		   const struct job_info *info,
		   const struct job_walk_options *o);
/* As next() of a kind: 1: *out is the next inode, below or at one of the paths;
 * 0: that was all; -EAGAIN: job_go_on() comes. */
int job_walk_next(struct job_walk *w, struct inode_view *out);
/* What its listings have found until now. */
struct loader_found job_walk_found(const struct job_walk *w);
/* From the beginning, for another phase; what was left out is tried again. */
void job_walk_restart(struct job_walk *w);
/* As close() of a kind. */
bool job_walk_close(struct job_walk *w);
