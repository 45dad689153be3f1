/*
 * Buffers for the bytes of files, taken from the system once and used again:
 * the first touch of a page costs many times what a copy into it does.
 *
 * A process has one pool, for any thread.  The buffer that was put last is got
 * first, since the CPU's cache may still have it.  Spare buffers go back to the
 * system when nobody has wanted them for some seconds, and whenever the pool
 * has more than its limit.
 *
 * The pool refuses nobody; who may take how much is for its users to decide.  A
 * buffer beyond the limit is only addresses until it is written to, and goes
 * back to the system when it is put.
 *
 * With AddressSanitizer all buffers come from the heap, so that it sees
 * overruns, leaks and use after buffer_put().
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "base/defs.h"

/* Buffers of this length and more begin at the boundary of a page.  Shorter
 * ones come from the heap. */
#define BUFFER_PAGED (16u << 10)

/* Whether this is built with AddressSanitizer, as gcc or clang says it. */
#if defined(__SANITIZE_ADDRESS__)
#define WITH_ASAN 1
#elif defined(__has_feature)
#define WITH_ASAN __has_feature(address_sanitizer)
#else
#define WITH_ASAN 0
#endif

struct loop;

/* `len` bytes, not zeroed.  Ends the process if the system has none. */
void *buffer_get(size_t len) MUST_CHECK;
/* `len` is what it was got with; `buf` may be NULL. */
void buffer_put(void *buf, size_t len);
/* The memory that a buffer of `len` bytes takes: at most a quarter more. */
size_t buffer_cost(size_t len);

/* Sets the limit, in bytes, and has `loop` give back what is idle until
 * buffer_pool_stop().  Without that the limit is 64 MiB.  On that loop. */
void buffer_pool_start(struct loop *loop, uint64_t limit);
/* Gives back all that is spare. */
void buffer_pool_stop(void);
