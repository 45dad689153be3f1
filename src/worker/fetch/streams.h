/*
 * Streams: places at which a large file is being read in order.  A file may
 * have any number of them, whoever reads and through whichever descriptor.
 *
 * A stream has the ranges ahead of its reader fetched side by side, and holds
 * their buffers until he has passed them.  So he is answered from memory,
 * whether the store has taken the bytes or not.  All streams together hold at
 * most half of what may be fetched at once, in equal shares.
 *
 * On the worker's loop.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/list.h"

struct fetch;
struct file;
struct fetcher;

struct streams {
	struct list all;
	unsigned n;
	uint64_t held_bytes;
};

/* Moves on the stream that a read belongs to, and returns whether there is one.
 * The same read may be told of more than once. */
bool streams_follow(struct file *f, uint64_t offset, size_t len);
/* Starts a stream with a read that ends the bytes read in order from `begun`,
 * unless all that it would fetch is cached. */
void streams_start(struct file *f, uint64_t begun, uint64_t offset, size_t len);
/* A stream of another worker is about to enter our block at `offset`, and needs
 * `window` bytes ahead of it. */
void streams_expect(struct file *f, uint64_t offset, uint64_t window);
/* Returns a complete fetch with the byte at `at` that a stream holds, or NULL.
 */
struct fetch *streams_find_fetch(const struct fetcher *fetcher, uint64_t file,
				 uint64_t at);
/* Learns from a fetch that has just become complete how long one takes. */
void streams_note_arrival(const struct fetch *fetch);
/* Ends all streams.  Their fetches go on. */
void streams_stop(struct fetcher *fetcher);
