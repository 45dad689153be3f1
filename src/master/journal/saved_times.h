/*
 * Carries the table of server times (core/namespace/server_times.h) over a
 * restart, since checkpoints do not have it.
 *
 * A master that stops writes the table to a file, with its position in the
 * journal.  The next one uses it if its replay passes that position.  A file
 * that is missing, damaged or too old is ignored.
 */
#pragma once

#include "core/namespace/server_times.h"

struct times_position {
	uint8_t cluster[16];
	uint64_t applied;
};

struct saved_times {
	struct times_position position;
	struct map by_id;
};

/* These two block.  `path` may be NULL, and `s` must be zeroed. */
void saved_times_read(struct saved_times *s, const char *path);
void saved_times_write(const char *path, const struct namespace *ns,
		       const struct server_times *t);

/* Call this after each change of the namespace, whose table is `t`. */
void saved_times_offer(struct saved_times *s, const struct namespace *ns,
		       struct server_times *t);
void saved_times_close(struct saved_times *s);
