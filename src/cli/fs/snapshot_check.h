/*
 * Checks a manifest before its snapshot is mounted.
 *
 * The manifest is untrusted.  Its URI selects a directory in a storage that the
 * user has named, and never a host.  Its modes decide who may read the files,
 * so it needs a digest if another user could have written it.
 */

#pragma once

#include "cli/fs/manifest_file.h"

struct snapshot_check {
	struct manifest_file manifest;
	struct manifest_entry root; /* only its numbers are valid */
	/* The values of the options in base/snapshot_mount.h. */
	char *path, *mount, *size, *version;
	bool is_whole; /* Otherwise its blocks are checked at first use. */

	/* private */
	struct cli *cli;
	uint64_t trusted_id; /* its id if only we and root can write it, or 0 */
};

/* `path` must outlive `c`.  `digest` may be NULL; `flag` is how the user gives
 * one.  Errors go to cli->err.  Close `c` even after a failure. */
int snapshot_check_open(struct snapshot_check *c, struct cli *cli,
			const char *path, const char *digest,
			const char *flag) MUST_CHECK;
void snapshot_check_close(struct snapshot_check *c);

/* Returns "SCHEME://BUCKET" if the options alone decide the host of that URI.
 * Otherwise the result is empty. */
schema_str snapshot_bucket_of(const char *uri);
