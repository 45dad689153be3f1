/*
 * Fills a new file with the concatenation of unpersisted files, without copying
 * their data.
 *
 * This needs a worker that has all the parts in one cache directory.  Writers
 * with the same struct writer_affinity normally achieve that.
 */
#pragma once

#include "client/write/writer.h"

/* The worker on this host, or 0 if none is known. */
uint32_t writers_local_worker(const struct client *c);

/*
 * `w` must have been created with `anew`, and have run no operation.  It must
 * stay open and unused until `done`, which runs after this function returns.
 * `parts` must stay valid as long.  Only an administrator may call this.
 *
 * If the writer is still empty afterwards, the caller must write the data
 * itself.  Otherwise the next commit publishes it.
 */
typedef void (*writer_join_fn)(void *owner);
void writer_join(struct writer *w, const struct attr *parts, size_t n,
		 writer_join_fn done, void *owner);
