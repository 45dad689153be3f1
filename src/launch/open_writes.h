/*
 * Lets `acached run` ask a fuse process for a file that is open for writing.
 * The process answers each connection to a socket in its role directory,
 * `folder`, with the id of one such file, or with 0, and
 * with the number of all open files.
 */
#pragma once

#include <stdint.h>

struct open_writes {
	uint64_t id, open_files;
};

/* Returns a listener that does not block, or -1. */
int open_writes_listen(const char *folder);
void open_writes_answer(int listener, const struct open_writes *w);
/* Returns 0 or -errno. */
int open_writes_ask(const char *folder, struct open_writes *w);
