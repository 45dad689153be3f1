/* Implements held_blocks.h. */

#include "master/workers/held_blocks.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define HOLDERS_MAX 4096

struct block_holder {
	struct map files; /* of struct whole_blocks, by file id */
	bool live;
};

struct whole_blocks {
	size_t n;
	uint32_t at[];
};

static void block_holder_free(struct block_holder *w)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&w->files, &at)))
		free(slot->value);
	map_close(&w->files);
	free(w);
}

void held_blocks_close(struct held_blocks *h)
{
	const struct map_slot *slot;
	size_t at = 0;

	while ((slot = map_next(&h->workers, &at)))
		block_holder_free(slot->value);
	map_close(&h->workers);
}

void held_blocks_remove_worker(struct held_blocks *h, uint32_t worker)
{
	struct block_holder *w = map_remove(&h->workers, worker);

	if (w)
		block_holder_free(w);
}

static void block_holder_forget(struct block_holder *w,
				const schema_u64_array *files)
{
	for (size_t i = 0; w->files.used && i < files->n; i++)
		free(map_remove(&w->files, files->at[i]));
}

void held_blocks_apply(struct held_blocks *h, const struct holders *holders,
		       const struct holds_request *report)
{
	struct block_holder *w = map_get(&h->workers, report->worker);
	const struct block_list *list;
	struct whole_blocks *blocks;
	size_t bytes;

	if (!w) {
		w = mem_alloc(sizeof(*w));
		map_put(&h->workers, report->worker, w);
		h->epoch = 0;
	}
	block_holder_forget(w, &report->added);
	block_holder_forget(w, &report->complete);
	block_holder_forget(w, &report->removed);
	for (size_t i = 0; i < report->blocks.n; i++) {
		list = &report->blocks.at[i];
		if (!list->blocks.n ||
		    !holders_has(holders, list->id, report->worker))
			continue;
		bytes = list->blocks.n * sizeof(blocks->at[0]);
		blocks = mem_alloc(sizeof(*blocks) + bytes);
		blocks->n = list->blocks.n;
		memcpy(blocks->at, list->blocks.at, bytes);
		free(map_put(&w->files, list->id, blocks));
	}
}

static void held_blocks_mark_live(struct held_blocks *h,
				  const struct worker_set *live)
{
	const struct map_slot *slot;
	struct block_holder *w;
	size_t at = 0;

	while ((slot = map_next(&h->workers, &at)))
		((struct block_holder *)slot->value)->live = false;
	for (unsigned i = 0; i < live->n; i++) {
		w = map_get(&h->workers, live->workers[i].id);
		if (w)
			w->live = true;
	}
	h->epoch = live->epoch;
}

static const struct block_holder *held_blocks_live_holder(
	const struct held_blocks *h, uint32_t worker)
{
	const struct block_holder *w = map_get(&h->workers, worker);

	return w && w->live ? w : NULL;
}

/* A storage may report any length, but block numbers have 32 bits. */
static uint8_t *block_bitmap_new(struct held_file_size file)
{
	const uint64_t last = file.length / file.block_size;

	return mem_alloc((last < UINT32_MAX ? last : UINT32_MAX) / 8 + 1);
}

/* Returns the bytes of the blocks that are not yet in the bitmap `seen`, and
 * adds those blocks to it. */
static uint64_t whole_blocks_add(const struct whole_blocks *blocks,
				 struct held_file_size file, uint8_t *seen)
{
	uint64_t bytes = 0, offset;
	uint32_t block;

	for (size_t i = 0; i < blocks->n; i++) {
		block = blocks->at[i];
		offset = block * file.block_size;
		if (offset >= file.length || seen[block / 8] & 1 << block % 8)
			continue;
		seen[block / 8] |= (uint8_t)(1 << block % 8);
		bytes += file.length - offset < file.block_size
				 ? file.length - offset
				 : file.block_size;
	}
	return bytes;
}

uint64_t held_blocks_bytes(struct held_blocks *h, const struct holders *holders,
			   const struct worker_set *live,
			   struct held_file_size file)
{
	uint32_t ids[HOLDERS_MAX];
	unsigned n = holders_get_complete(holders, file.id, ids, HOLDERS_MAX);
	const struct whole_blocks *blocks;
	const struct block_holder *w;
	uint8_t *seen = NULL;
	uint64_t bytes = 0;

	if (h->epoch != live->epoch)
		held_blocks_mark_live(h, live);
	for (unsigned i = 0; i < n; i++)
		if (held_blocks_live_holder(h, ids[i]))
			return file.length;
	if (file.length <= file.block_size)
		return 0;
	n = holders_get(holders, file.id, ids, HOLDERS_MAX);
	for (unsigned i = 0; i < n && bytes < file.length; i++) {
		w = held_blocks_live_holder(h, ids[i]);
		blocks = w ? map_get(&w->files, file.id) : NULL;
		if (!blocks)
			continue;
		if (!seen)
			seen = block_bitmap_new(file);
		bytes += whole_blocks_add(blocks, file, seen);
	}
	free(seen);
	return bytes;
}

schema_u32_array held_blocks_of(const struct held_blocks *h, uint64_t file,
				uint32_t worker)
{
	const struct block_holder *w = map_get(&h->workers, worker);
	const struct whole_blocks *blocks = w ? map_get(&w->files, file) : NULL;

	return blocks ? (schema_u32_array){ blocks->at, blocks->n }
		      : (schema_u32_array){ 0 };
}
