/* Sets up and stops the parts of the read-ahead module. */

#include "worker/readahead/state.h"

#include "worker/readahead/reclaim.h"

const struct fetch_hooks readahead_hooks = {
	.arrived = streams_note_arrival,
	.landed = streams_note_room,
	.settled = streams_note_outcome,
	.reclaim = fetch_memory_reclaim,
};

void readahead_init(struct readahead *r, struct fetcher *fetcher)
{
	fetcher->readahead = r;
	patterns_init(fetcher);
	streams_init(fetcher);
	prefetch_open(fetcher);
}

void readahead_stop(struct fetcher *fetcher)
{
	info_cache_stop(&fetcher->infos);
	prefetch_stop(fetcher);
	streams_stop(fetcher);
}
