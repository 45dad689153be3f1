/*
 * Reading ahead, of a large file that is read in order.
 *
 * Who begins at the start and goes on gets the first unit whole.  Who begins
 * elsewhere gets as much again as he has read in order so far, and who jumps
 * about what he asks for.  A reader who has come far enough in order becomes a
 * stream (streams.h); the weights of a model are fetched whole (weights.h).
 *
 * What is there of a file does not tell how it is being read, since after many
 * jumps much is; so the ends of the last reads are remembered.
 */

#include "worker/fetch/fetcher.h"

/* More bytes than these, read in order, make a stream: from the start of a
 * file, from elsewhere, and within weights. */
#define STREAM_FROM_START (FETCH_UNIT / 2)
#define STREAM_ELSEWHERE  FETCH_UNIT
#define STREAM_TENSOR     (FETCH_UNIT / 4)

static struct read_end *read_end_slot(struct fetcher *fetcher, uint64_t file,
				      uint64_t at)
{
	uint64_t hash = (file ^ at << 20) * UINT64_C(0x9e3779b97f4a7c15);

	return &fetcher->read_ends[hash >> 52];
}

uint64_t read_follows(struct fetcher *fetcher, uint64_t file, uint64_t offset,
		      size_t len)
{
	const struct read_end *last = read_end_slot(fetcher, file, offset);
	uint64_t run =
		last->file == file && last->offset == offset ? last->run : 0;

	*read_end_slot(fetcher, file, offset + len) =
		(struct read_end){ file, offset + len, run + len };
	return run;
}

uint64_t ahead_part_size(const struct file *f)
{
	const uint64_t block = f->fetcher->env->block_size;

	return block && block < FETCH_UNIT ? block : FETCH_UNIT;
}

uint64_t ahead_part_end(const struct file *f, uint64_t at)
{
	const uint64_t end = (at / ahead_part_size(f) + 1) * ahead_part_size(f);

	return end < f->length ? end : f->length;
}

struct block_id ahead_block(const struct file *f, uint64_t at)
{
	const uint64_t size = f->fetcher->env->block_size;

	return (struct block_id){
		.file = f->id,
		.index = size ? (uint32_t)(at / size) : 0,
	};
}

uint64_t ahead_budget(const struct fetcher *fetcher)
{
	return fetcher->fetches.shares.max / 2;
}

bool ahead_has_room(const struct file *f)
{
	const struct fetcher *fetcher = f->fetcher;

	return fetcher->fetches.shares.bytes + FETCH_UNIT <=
		       ahead_budget(fetcher) &&
	       !scans_is_slowed(fetcher, &f->rules);
}

uint64_t read_until(const struct file *f, uint64_t offset, size_t len,
		    uint64_t run)
{
	const uint64_t end = offset + len, block = f->fetcher->env->block_size;
	const uint64_t begun = offset - run, read = run + len;
	const uint64_t part_end = ahead_part_end(f, end - 1);

	if (weights_is_tensor_read(f, len) && (run || f->weights.sweep))
		return part_end;
	if (read > STORE_PAGE && (block ? begun % block == 0 : begun == 0))
		return part_end;
	if (!run)
		return end;
	return end + read < part_end ? end + read : part_end;
}

static bool is_stream(const struct file *f, uint64_t begun, uint64_t run,
		      size_t len)
{
	if (!run)
		return false;
	if (!begun)
		return run + len > STREAM_FROM_START;
	return run + len > (weights_is_tensor_read(f, len) ? STREAM_TENSOR
							   : STREAM_ELSEWHERE);
}

void read_ahead(struct fetcher *fetcher, uint64_t file, uint64_t offset,
		size_t len, uint64_t run, bool first)
{
	struct file *f = map_get(&fetcher->files.by_id, file);
	const uint64_t begun = offset - run;

	/* A file becomes known with its first miss. */
	if (!f || !f->has_info || f->length <= FETCH_UNIT ||
	    fetcher->env->stopping || !len || offset >= f->length)
		return;
	file_get(fetcher, file);
	if (first)
		weights_note_read(f, offset, len);
	if (!f->weights.sweep && !streams_follow(f, offset, len) &&
	    is_stream(f, begun, run, len))
		streams_start(f, begun, offset, len);
	file_put(f);
}
