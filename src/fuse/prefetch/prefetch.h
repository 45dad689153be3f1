/*
 * Lists of files that will be read: what programs write to the control file
 * (control_file.h), a path a line, in the order in which they will read them.
 *
 * The next files of a list are fetched by their workers and kept there, as many
 * as FILES and BYTES in prefetch.c allow.  The files that are opened say where
 * the reader is; he may leave some out, and read in several places at once, as
 * loaders with several processes do.  A list is forgotten, and what was fetched
 * for it let go, when the program closes the file or is gone.
 *
 * On the loop's thread.
 */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "client/client.h"

struct prefetch;

struct prefetch_options {
	struct client *client;
	const char *path; /* of the namespace, that the mountpoint shows */
	const char *mountpoint; /* where paths may begin */
	/* Opens are not seen, nor what is read from the page cache; so a list
	 * does not wait for the reader at files that are cached. */
	bool reads_only;
	/* A list is over: its pipe is closed. */
	void (*closed)(void *owner, unsigned pipe);
	void *owner;
};

/* The options are copied, what they point to must stay. */
struct prefetch *prefetch_new(struct loop *loop,
			      const struct prefetch_options *o);

/* A list comes from the pipe `fd`, which is ours until closed(): soon if it is
 * `new`; else there may be a program that has it open. */
void prefetch_list(struct prefetch *p, unsigned pipe, int fd, bool new);

/* Somebody opens a file; somebody who had it open closes it. */
void prefetch_opened(struct prefetch *p, uint64_t id);
void prefetch_released(struct prefetch *p, uint64_t id);
/* With `reads_only`: somebody begins to read a file. */
void prefetch_read(struct prefetch *p, uint64_t id, bool cached);
