/*
 * The table of sources.  A fetch reads from the first that has a place to try.
 * After a miss the search starts at the top again, and each source skips the
 * places that it has tried.  But after a pool it only goes on: a pool may
 * supply the end of the range, and the sources above it cannot fill a gap in
 * the middle.
 */

#include "worker/fetch/sources.h"

#include <assert.h>

#include "worker/fetch/fetch.h"
#include "worker/fetch/sources/draft.h"
#include "worker/fetch/sources/given.h"
#include "worker/fetch/sources/own_store.h"

static const struct source *const sources[] = {
	&source_given,        /* A job's gateway has read the range. */
	&source_own_store,    /* only after the file has moved */
	&source_local_draft,  /* an unpersisted file on this worker */
	&source_broadcast,    /* a large file with another home */
	&source_peer,         /* the workers that may cache the range */
	&source_remote_draft, /* An unpersisted file gets no further. */
	&source_duplicates,   /* the same bytes in another mount */
	&source_pool,         /* other jobs' files on this node */
	&source_peer_pools,   /* the same on the job's other nodes */
	&source_storage,      /* always has a place */
};

const struct source *sources_next(struct fetch *fetch,
				  const struct source *missed)
{
	size_t i = 0;

	if (missed && missed->is_tried_once)
		while (sources[i++] != missed)
			continue;
	for (;; i++) {
		assert(i < ARRAY_SIZE(sources));
		if (sources[i]->choose(fetch))
			return sources[i];
	}
}

const struct source *sources_restart(struct fetch *fetch)
{
	pool_source_end(fetch);
	fetch->key = (struct pool_key){ 0 };
	fetch->kept_tail = 0;
	fetch->own_store_is_due = true;
	fetch->peers.n_asked = 0;
	fetch->duplicates.step = 0;
	return sources_next(fetch, NULL);
}
