/*
 * A pool of reusable buffers for the file contents that libacached returns.
 *
 * malloc() returns large blocks to the kernel after each batch.  The next batch
 * would then take a page fault every 4 KiB, which costs more than reading the
 * cached data.  The pool therefore keeps some freed buffers.  Thread-safe.
 */
#pragma once

#include <stddef.h>

#include "base/defs.h"

/* Returns an uninitialised buffer, aligned for any C or SIMD type, or NULL if
 * memory has run out. */
void *memory_get(size_t size) MUST_CHECK;
void memory_put(void *p); /* does nothing for NULL */

/* Bytes of freed buffers in the pool; at most 64 MiB. */
size_t memory_kept(void);

/* Hold the pool's lock across fork(). */
void memory_lock(void);
void memory_unlock(void);
