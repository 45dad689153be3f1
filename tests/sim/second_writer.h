/* A generated program (program.h) beside another writer of its storage. */

#pragma once

#include <stdint.h>

/* Runs one seed, and fails by fail(). */
void second_writer_run(uint64_t seed);
