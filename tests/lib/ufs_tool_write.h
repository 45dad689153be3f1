/* The write commands of ufs_tool, the program that tests use to call a storage
 * driver directly.  ufs_tool_write.c describes their syntax. */

#pragma once

#include "ufs/ufs_write.h"

struct tool_write {
	struct ufs_write w;
	struct ufs *ufs;
	char **fields; /* the decoded fields; `w` points into them */
	const char **paths;
	int fd;
	uint64_t fail_at, cancel_at, die_at;
	bool forbidden;
};

/* Starts the command in field[0..n).  Aborts if the command is invalid. */
void tool_write_start(struct tool_write *t, struct ufs *u, char *field[], int n,
		      ufs_written_fn done);
void tool_write_close(struct tool_write *t); /* accepts a zeroed struct */
