/*
 * Checks a copy or move within the namespace before any data is transferred,
 * and can run it as a job on the master.  `fs distributedCp` and `fs
 * distributedMv` use both parts; `fs mv` between mounts uses only the checks.
 */

#pragma once

#include "cli/copy/copy.h"

struct copy_plan {
	struct cli *cli;
	struct copy_place from, to; /* `to` is the final path of the copy */
	bool to_exists;
	bool from_stored, to_stored; /* the path is on a mount */
	bool must_persist; /* both are: persist the copy before removing */

	/* private */
	bool from_writable, to_writable;
	bool from_directory;
	uint32_t to_flags;
};

/* Says why a new file with these ATTR_ flags has no storage, as the words after
 * "PATH is". */
const char *copy_plan_why_unstored(uint32_t flags);

/* `word` is the destination as the user typed it.  If it ends with a slash and
 * `from` is not a directory, checks that `to` is one.  On failure cli->err has
 * the message. */
int copy_plan_check_slash(struct cli *cli, const char *from, const char *to,
			  const char *word);
/* Looks up both paths and checks that the destination is writable.  If `to` is
 * a directory, the copy goes into it, unless `content` is set (FROM/.).  On
 * failure cli->err has the message.  Call copy_plan_close() in either case. */
int copy_plan_open(struct copy_plan *m, struct cli *cli, const char *from,
		   const char *to, bool content);
/* Makes the further checks for a move: the source must be writable and contain
 * no mount, and the destination must not exist.  Asks for confirmation if files
 * would leave their storage and exist only in the cache. */
int copy_plan_check_move(const struct copy_plan *m);
/* Sets the paths and the write type in `how`, submits the job and, without
 * --async, waits for it.  Returns the exit status. */
int copy_plan_run_job(const struct copy_plan *m, struct client_copy *how);
void copy_plan_close(struct copy_plan *m);
