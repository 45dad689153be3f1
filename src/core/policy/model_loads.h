/*
 * Decides which bytes of a model to fetch before a program asks for them.
 *
 * The *shards* of a model are files of weights in one directory whose names
 * differ in a number.  A program reads the tensors of a shard in no useful
 * order, so the first tensors of each shard would wait for the storage in turn.
 *
 * While the last two shards that a process has read through are consecutive,
 * the next two are requested from their start.  The requested bytes that it has
 * not read never exceed a fifth of those that it has read.  That leaves room
 * for the kernel's read-ahead, which counts as read here, within a quarter.
 *
 * Processes that read a shard at the same time share the page cache, so each
 * is seen to read only a part.  They look like ranks that read slices, and get
 * nothing.
 *
 * Pure.  Sizes are in bytes.
 */
#pragma once

#include <stdbool.h>

#include "base/list.h"
#include "base/map.h"

/* The most unread bytes that are requested ahead of one reader. */
#define MODEL_AHEAD_MAX (UINT64_C(512) << 20)
/* A process is forgotten after this time without progress.  So are the least
 * recent ones, while all need more than this memory. */
#define MODEL_FORGET_MS  60000
#define MODEL_MEMORY_MAX (UINT64_C(4) << 20)

struct model_file {
	uint64_t id, length;
};

struct model_reader {
	uint64_t process, now_ms;
};

struct model_loads {
	/* Gets the file of that name.  Returns false if it is unknown. */
	bool (*find)(struct model_loads *all, uint64_t dir, const char *name,
		     struct model_file *file);
	/* The bytes will probably be read. */
	void (*request)(struct model_loads *all, uint64_t id, uint64_t from,
			uint64_t to);

	/* private */
	struct map by_process;
	struct list by_age;
	uint64_t memory;
};

/* Set the callbacks first. */
void model_loads_init(struct model_loads *all);
void model_loads_close(struct model_loads *all);

/* Records an open of weights.  A name without a number is ignored. */
void model_loads_note_open(struct model_loads *all, struct model_reader reader,
			   uint64_t dir, const char *name,
			   struct model_file file);
/* Records a read of any file, and calls `request` for what it justifies. */
void model_loads_note_read(struct model_loads *all, struct model_reader reader,
			   uint64_t id, uint64_t from, uint64_t to);
