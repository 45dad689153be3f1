/* Reads a snapshot's manifest from a path in the cluster.  After a failure,
 * cli->err has a message that names the path. */

#pragma once

#include "cli/fs/content.h"
#include "manifest/manifest.h"

struct manifest_file {
	const struct manifest_info *info;
	struct content content;

	/* private */
	struct manifest *reader;
};

/* Checks the header, the trailer and the first block.  `path` comes from
 * cli_path(), and must outlive `f`.  Close `f` even after a failure. */
int manifest_file_open(struct manifest_file *f, struct cli *cli,
		       const char *path) MUST_CHECK;
void manifest_file_close(struct manifest_file *f);

/* The next entry, valid until the next call.  It is NULL at the end, when the
 * whole manifest has been checked. */
int manifest_file_next(struct manifest_file *f,
		       const struct manifest_entry **entry) MUST_CHECK;
