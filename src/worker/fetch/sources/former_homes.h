/*
 * Guesses which workers were a block's home before the workers changed.
 *
 * The master names at most FILE_HOLDERS holders of a file, and not their
 * blocks. So it rarely names the right one if a file is spread over many.
 */
#pragma once

#include "worker/fetch/fetcher.h"

/* Whether the file may have more holders than the master has named. */
bool former_homes_are_needed(const struct file *f);

/* Lists the likeliest workers first, and returns their number.  It is 0 unless
 * they are needed, and if they are known to lack the block. */
unsigned former_homes_guess(const struct file *f, struct block_id block,
			    uint32_t out[FORMER_HOMES]);
