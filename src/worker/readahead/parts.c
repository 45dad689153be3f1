/* Implements parts.h. */

#include "worker/readahead/state.h"

uint64_t readahead_part_size(const struct file *f)
{
	const uint64_t block = f->fetcher->env->block_size;

	return block && block < FETCH_UNIT ? block : FETCH_UNIT;
}

uint64_t readahead_part_end(const struct file *f, uint64_t at)
{
	const uint64_t end =
		(at / readahead_part_size(f) + 1) * readahead_part_size(f);

	return end < f->length ? end : f->length;
}

struct block_id readahead_block(const struct file *f, uint64_t at)
{
	const uint64_t size = f->fetcher->env->block_size;

	return (struct block_id){
		.file = f->id,
		.index = size ? (uint32_t)(at / size) : 0,
	};
}

uint64_t readahead_budget(const struct fetcher *fetcher)
{
	return fetcher->fetches.shares.max / 2;
}

bool readahead_may_start(const struct file *f)
{
	const struct fetcher *fetcher = f->fetcher;

	return fetcher->fetches.shares.bytes + FETCH_UNIT <=
		       readahead_budget(fetcher) &&
	       fetches_have_room(f) && !scans_is_slowed(fetcher, &f->rules);
}

uint64_t readahead_first_missing(const struct file *f, uint64_t at,
				 uint64_t end)
{
	const struct fetch *fetch;
	uint64_t n;

	for (; at < end; at += n) {
		fetch = fetch_find(f, at);
		if (!fetch)
			fetch = fetch_find_held(f->fetcher, f->id, at);
		n = fetch ? fetch->end - at
			  : store_present(f->fetcher->store, f->id, at,
					  end - at);
		if (!n)
			break;
	}
	return at;
}
