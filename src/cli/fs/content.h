/* The bytes of files, for commands that print or sum them. */

#pragma once

#include "cli/cli.h"

/* A file as it was when it was opened. */
struct content {
	struct cli *cli;
	const char *path; /* the caller's */
	uint64_t id, length;

	/* private */
	uint32_t mode;
	uint64_t from, to; /* the selected part */
	char *ahead;       /* its bytes, if they have been read already */
	struct client_read read;
	ssize_t n;
	bool done;
};

/* -EISDIR for a directory. */
int content_open(struct content *c, struct cli *cli, const char *path);

/* Calls fn for all bytes from `from` to before `to`, in order; what it returns,
 * if that is not 0, ends the reading.  The sentence is in cli->err. */
typedef int (*content_fn)(void *arg, const void *buf, size_t n);
int content_read(struct content *c, uint64_t from, uint64_t to, content_fn fn,
		 void *arg);

/* Which bytes of each file a command reads. */
struct content_part {
	enum { CONTENT_ALL, CONTENT_HEAD, CONTENT_TAIL } which;
	uint64_t bytes; /* of the head or the tail */
};

/* Like cli_each_path(), but `fn` gets the opened file, and may read it with
 * content_read_part().  The next small files are read meanwhile. */
typedef int (*content_file_fn)(void *arg, struct content *c);
int content_each(struct cli *cli, int argc, char **argv,
		 struct content_part part, content_file_fn fn, void *arg);
int content_read_part(struct content *c, content_fn fn, void *arg);
