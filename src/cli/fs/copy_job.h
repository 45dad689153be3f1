/* From one place of the namespace to another, as `fs mv` across mounts and the
 * commands that have a job do it: what is refused before anything is done. */

#pragma once

#include "cli/copy/copy.h"

struct moving {
	struct cli *cli;
	struct copy_place from, to; /* `to` is the copy itself */
	bool to_exists;
	bool from_stored, to_stored; /* they lie in mounts */
	bool wants_storage;          /* both do */

	/* private */
	bool from_writable, to_writable;
	bool from_directory;
};

/* A `word` for `to` that ends with a slash wants a directory there, unless
 * `from` is one.  On failure cli->err has the sentence. */
int moving_check_slash(struct cli *cli, const char *from, const char *to,
		       const char *word);
/* `to` may be a directory to go into, unless only the `content` of `from` is
 * meant.  On failure cli->err has the sentence; moving_close() follows either
 * way. */
int moving_open(struct moving *m, struct cli *cli, const char *from,
		const char *to, bool content);
/* Whether the source may go when it is copied; it asks if that leaves a
 * storage's files with the cache alone. */
int moving_check(const struct moving *m);
/* Has a job do it as `how` says, whose paths and write type are set here; the
 * command's status. */
int moving_run_job(const struct moving *m, struct client_copy *how);
void moving_close(struct moving *m);
