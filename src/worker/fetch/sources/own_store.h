/*
 * Reads a range from this worker's own store.  As a source, it is tried once
 * after the file has moved, because a local draft may have become the cached
 * file meanwhile.
 *
 * Runs on the worker's loop.
 */
#pragma once

#include "worker/fetch/sources/source.h"

extern const struct source source_own_store;

/* Returns whether the gap is cached under the file's or a duplicate's `id`. */
bool own_store_has(const struct fetch *fetch, uint64_t id);
/* Reads it from there, and reports the result. */
void own_store_read(struct fetch *fetch, uint64_t id);
