/*
 * Lists the contents of a pool for the job's other nodes.  The results affect
 * only speed.
 *
 * The calls that take a pool are for any thread, and may wait for the disk.
 */
#pragma once

#include "store/pool/pool_key.h"

/* So many blocks fit into one message.  Further ones are left out. */
#define POOL_LIST_MAX 100000

struct pool_list {
	uint32_t first, last; /* the prefixes of the wanted keys */
	uint64_t block_size;
	/* Each has a block's tag in its upper half, and its number of published
	 * pages in the lower one, or 1 for a small file.  The caller frees it.
	 */
	uint64_t *blocks;
	size_t n, room;
	size_t names; /* that were read, wanted or not */
};

static inline uint32_t pool_key_prefix(struct pool_key key)
{
	return (uint32_t)(key.high >> 32);
}

static inline unsigned pool_prefix_subdir(uint32_t prefix)
{
	return prefix >> 24;
}

/* A *tag* is a short hash of one block of an object. */
static inline uint32_t pool_tag(struct pool_key key, uint64_t block)
{
	return (uint32_t)(key.low + block * 0x9e3779b9);
}

/* Appends the blocks in a subdirectory.  Small files cost no system call. */
void pool_list_subdir(int pool, unsigned subdir, struct pool_list *list);

/* Records that a worker uses the pool.  Returns whether it is the first. */
bool pool_note_user(int pool);
bool pool_had_second_user(int pool);
