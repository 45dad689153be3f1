/*
 * Read-ahead for large files that are read sequentially.
 *
 * A reader that begins at the start of the file and continues gets the whole
 * first FETCH_UNIT.  One that begins elsewhere gets as much again as it has
 * read sequentially so far.  Random reads get only what they request.  A long
 * enough sequential run becomes a stream (streams.h), and model weights are
 * fetched whole (weights.h).
 *
 * The cached ranges do not reveal the access pattern, since many random reads
 * also fill a file.  So the ends of recent reads are remembered.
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

uint64_t readahead_note_read(struct fetcher *fetcher, uint64_t file,
			     uint64_t offset, size_t len)
{
	const struct read_end *last = read_end_slot(fetcher, file, offset);
	uint64_t run =
		last->file == file && last->offset == offset ? last->run : 0;

	*read_end_slot(fetcher, file, offset + len) =
		(struct read_end){ file, offset + len, run + len };
	return run;
}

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
	       !scans_is_slowed(fetcher, &f->rules);
}

uint64_t readahead_end(const struct file *f, uint64_t offset, size_t len,
		       uint64_t run)
{
	const uint64_t end = offset + len, block = f->fetcher->env->block_size;
	const uint64_t begun = offset - run, read = run + len;
	const uint64_t part_end = readahead_part_end(f, end - 1);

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

void readahead_continue(struct fetcher *fetcher, uint64_t file, uint64_t offset,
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
	if (!f->weights.sweep && !streams_advance(f, offset, len) &&
	    is_stream(f, begun, run, len))
		streams_start(f, begun, offset, len);
	file_put(f);
}
