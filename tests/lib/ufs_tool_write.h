/* The commands of ufs_tool that write. */

#pragma once

#include "ufs/ufs_write.h"

struct tool_write {
	struct ufs_write w;
	struct ufs *ufs;
	char **fields; /* decoded, and what `w` points into */
	const char **paths;
	int fd;
	uint64_t fail_at, cancel_at, die_at;
	bool forbidden;
};

/* `field` is the command's line.  It aborts if that makes no sense. */
void tool_write_start(struct tool_write *t, struct ufs *u, char *field[], int n,
		      ufs_written_fn done);
void tool_write_close(struct tool_write *t); /* It may be zeroed. */
