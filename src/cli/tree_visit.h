/*
 * Runs the calls of a recursive command for all entries below a directory, for
 * many entries at a time (pipeline.h).
 *
 * An entry goes through *steps*.  A step may start one call with tree_call(),
 * which names the step that follows it.  A directory is listed only after its
 * last step has asked for that, so a change can make it readable first.
 *
 * Memory holds the listing of one directory, and the paths of the directories
 * that are not finished.
 */

#pragma once

#include "cli/list.h"
#include "cli/pipeline.h"

/* Entries at a time, for commands whose calls wait for the journal.  It is well
 * below the number of changes for which the leader recognizes a retry. */
enum { TREE_CHANGES = 256 };

struct tree_entry;

/*
 * Returns 0, TREE_DESCEND, CLI_PARTLY if it has reported a failure of this
 * entry, or an error with cli->err.  After an error, no further step runs.  A
 * step may use cli_call().
 */
typedef int (*tree_step_fn)(struct tree_entry *e);
enum { TREE_DESCEND = CLI_PARTLY + 1 };

struct tree_entry {
	struct pipeline_item item; /* item.code is the result of its call */
	struct tree_visit *visit;
	const char *path;
	/* From the listing.  Unless a step clears the id, it finds a directory
	 * that was renamed before its own listing. */
	uint64_t id;
	uint32_t mode;

	/* private */
	struct tree_dir *parent;
	tree_step_fn next;
};

struct tree_visit {
	struct cli *cli;
	void *arg;
	size_t width; /* entries at a time */
	/* Of the command's struct that begins with a struct tree_entry.  The
	 * rest of it is zero at the first step, and again at `leave`. */
	size_t entry_size;
	enum client_entries entries;
	bool only_directories;
	struct walk_check *check; /* or NULL */

	tree_step_fn enter; /* the first step of each entry */
	/* The first step of a subdirectory after everything in it has ended
	 * without a failure; or NULL. */
	tree_step_fn leave;
	/* A subdirectory cannot be listed.  Returns 0, CLI_PARTLY or an error,
	 * as a step does. */
	int (*unlisted)(struct tree_visit *v, const char *path, int code);

	/* private */
	struct pipeline pipeline;
	struct tree_dir *to_list; /* a stack */
	int result;
	struct err err; /* of a negative result */
};

/* Visits everything below the directory `path`.  Returns 0, CLI_PARTLY or the
 * first error.  No call is in flight afterwards. */
int tree_visit(struct tree_visit *v, const char *path);

/* Starts the call of a step, and returns 0.  See pipeline_call(). */
int tree_call(struct tree_entry *e, struct client_operation operation,
	      pipeline_reply_fn on_reply, tree_step_fn next);

/* Runs the steps of one entry, and waits for them.  The caller sets `visit`,
 * `path`, `id` and `mode`.  Returns the result of the last step. */
int tree_run_one(struct tree_entry *e, tree_step_fn first);
