/* Finds the blocks of a partly cached file that are entirely present, for the
 * block reports. */

#include "store/disk.h"

static bool store_block_is_whole(const struct entry *e, uint64_t block,
				 uint64_t block_size)
{
	const uint64_t offset = block * block_size, rest = e->size - offset;

	return entry_present(e, offset, block_size) ==
	       (rest < block_size ? rest : block_size);
}

void store_set_cluster_block_size(struct store *s, uint64_t bytes)
{
	mutex_lock(&s->mutex);
	s->cluster_block_size = bytes;
	mutex_unlock(&s->mutex);
}

bool store_touches_whole_block_locked(const struct entry *e, uint64_t offset,
				      uint64_t len)
{
	const uint64_t size = e->dir->store->cluster_block_size;

	if (!size || e->size <= size)
		return false;
	for (uint64_t b = offset / size;
	     b * size < offset + len && b * size < e->size; b++)
		if (store_block_is_whole(e, b, size))
			return true;
	return false;
}

static bool runs_overlap(const struct buffer *runs, uint64_t first, uint64_t n)
{
	const struct page_run *r = (const struct page_run *)(void *)runs->at;

	for (size_t i = 0; i < runs->len / sizeof(*r); i++)
		if (r[i].first < first + n &&
		    first < (uint64_t)r[i].first + r[i].n)
			return true;
	return false;
}

/* Scans each run of present pages once, so the time is linear in the size. */
static size_t store_whole_blocks_locked(const struct entry *e,
					uint64_t block_pages, uint32_t *out,
					size_t max)
{
	const uint64_t pages = entry_pages(e->size);
	uint64_t from, to = 0, block, end;
	struct buffer unindexed = { 0 };
	size_t n = 0;

	entry_unindexed_locked(e, &unindexed);
	while (n < max && (from = entry_next_page(e, to, true)) < pages) {
		to = entry_next_page(e, from, false);
		block = (from + block_pages - 1) / block_pages;
		/* The last block may be short. */
		end = (to == pages ? to + block_pages - 1 : to) / block_pages;
		for (; block < end && n < max; block++)
			if (!runs_overlap(&unindexed, block * block_pages,
					  block_pages))
				out[n++] = (uint32_t)block;
	}
	buffer_close(&unindexed);
	return n;
}

size_t store_whole_blocks(struct store *s, uint64_t file, uint32_t *out,
			  size_t max)
{
	const struct entry *e;
	uint64_t size;
	size_t n = 0;

	mutex_lock(&s->mutex);
	e = map_get(&s->files, file);
	size = s->cluster_block_size;
	if (e && size >= STORE_PAGE && e->size > size)
		n = store_whole_blocks_locked(e, size / STORE_PAGE, out, max);
	mutex_unlock(&s->mutex);
	return n;
}
