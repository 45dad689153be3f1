/* Files and seeds for the fuzzers whose parser reads a file or text. */

#pragma once

#include "fuzz/seeds.h"

/* Returns a directory that is removed when the program exits. */
const char *scratch_dir(void);

/* Writes the file `name` in that directory, with mode 0600.  Returns its path,
 * which is valid until the next call. */
const char *scratch_write(const char *name, const void *data, size_t size);

/* Gives the contents of the file at `path` as a seed. */
void scratch_give_file(fuzz_seed_fn give, const char *name, const char *path);

/* Gives a string literal as a seed. */
#define GIVE_TEXT(give, name, text) \
	(give)(name, (const uint8_t *)(text), sizeof(text) - 1)
