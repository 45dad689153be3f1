/*
 * Keeps secrets out of core dumps.
 *
 * Secrets are copied to stacks, to the heap and into OpenSSL and curl, so they
 * cannot be excluded one by one.  Our own processes therefore dump no memory at
 * all, unless debug.core-dumps is on.  The library must leave the dumps of its
 * host program alone, and only excludes the memory that holds its keys.
 */
#pragma once

#include <stddef.h>

/* Allows or forbids core dumps of this process and of its future children.  Not
 * for the library. */
void core_dump_allow(bool allow);

/* Returns zeroed memory that no core dump contains.  It takes whole pages. */
void *core_dump_secret_new(size_t size);
/* Wipes and frees such memory. */
void core_dump_secret_free(void *secret, size_t size);
