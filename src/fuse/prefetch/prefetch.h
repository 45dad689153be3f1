/*
 * Prefetches the files that a program has announced it will read.  The program
 * writes their paths to the control file (control_file.h), one per line, in the
 * order in which it will read them.
 *
 * Workers fetch and keep the next files of each list, up to the limits FILES
 * and BYTES in prefetch.c.  Opens show how far the reader has got.  It may skip
 * files, or read at several positions at once, as multi-process data loaders
 * do.  When the program closes the control file or exits, the list is discarded
 * and its files are released.
 *
 * Runs on the event loop's thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "client/client.h"

struct prefetch;

struct prefetch_options {
	struct client *client;
	const char *path;       /* the namespace directory that is mounted */
	const char *mountpoint; /* optional prefix of the paths in a list */
	/* Set if opens and page cache hits are invisible (-o dataset).  A list
	 * then does not wait for the reader at files that are
	 * already cached. */
	bool reads_only;
	/* Called when a list has ended and its pipe was closed. */
	void (*closed)(void *owner, unsigned pipe);
	void *owner;
};

/* The options are copied, but the objects they point to must stay valid. */
struct prefetch *prefetch_new(struct loop *loop,
			      const struct prefetch_options *o);

/* Reads a list from the pipe `fd`, and closes `fd` before calling closed().  If
 * `new`, a program is about to open the pipe; otherwise one may have
 * it open.  Its paths are relative to the namespace path `dir`, or to the
 * mountpoint if that is "". */
void prefetch_list(struct prefetch *p, unsigned pipe, int fd, const char *dir,
		   bool new);

/* Call before the process exits for a successor.  A child process keeps the
 * pipes open for a few seconds, so that their writers get no SIGPIPE. */
void prefetch_keep_pipes(struct prefetch *p);

/* Call when a program opens or closes the file `id`. */
void prefetch_opened(struct prefetch *p, uint64_t id);
void prefetch_released(struct prefetch *p, uint64_t id);
/* With `reads_only`: call when a program starts to read the file. */
void prefetch_read(struct prefetch *p, uint64_t id, bool cached);
