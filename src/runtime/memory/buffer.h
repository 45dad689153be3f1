/*
 * A pool of reusable buffers for file data.  Reuse matters because faulting in
 * a new page costs many times more than copying data into it.
 *
 * There is one thread-safe pool per process.  Buffers are reused in LIFO order,
 * since the most recent one may still be in the CPU cache.  Free buffers are
 * returned to the system after a few idle seconds, and whenever the pool
 * exceeds its limit.
 *
 * The pool never refuses an allocation; its users enforce their own budgets.  A
 * buffer beyond the limit takes only address space until it is written to, and
 * is unmapped by buffer_put().
 *
 * With AddressSanitizer, all buffers come from the heap, so that it can detect
 * overruns, leaks and use after buffer_put().
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

/* Buffers of at least this length are page-aligned.  Shorter ones come from the
 * heap. */
#define BUFFER_PAGED (16u << 10)

/* Whether this is an AddressSanitizer build; gcc and clang report it
 * differently. */
#if defined(__SANITIZE_ADDRESS__)
#define WITH_ASAN 1
#elif defined(__has_feature)
#define WITH_ASAN __has_feature(address_sanitizer)
#else
#define WITH_ASAN 0
#endif

struct loop;

/* Returns `len` uninitialized bytes.  Aborts if the system is out of memory. */
void *buffer_get(size_t len) MUST_CHECK;
/* `len` must be the length passed to buffer_get().  `buf` may be NULL. */
void buffer_put(void *buf, size_t len);
/* The memory that a buffer of `len` bytes occupies: at most 25% more, rounded
 * up to whole pages. */
size_t buffer_cost(size_t len);

/* Counts memory that the caller allocates itself, and can do without.  Returns
 * false, and counts nothing, if the pool would exceed its limit. */
bool buffer_reserve(size_t len) MUST_CHECK;
void buffer_unreserve(size_t len);

/* Sets the pool's limit in bytes (64 MiB by default), and starts a timer on
 * `loop` that releases idle buffers.  Call it on that loop's thread. */
void buffer_pool_start(struct loop *loop, uint64_t limit);
void buffer_pool_set_limit(uint64_t limit);
/* Stops the timer and releases all free buffers. */
void buffer_pool_stop(void);
