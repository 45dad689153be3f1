/*
 * Cuts the tail of a cached file that no other process can be reading.
 *
 * The kernel refuses a write lease on a file that has another open file
 * description, and each mapping holds one.
 *
 * All calls are for any thread.  None waits for another process.
 */
#pragma once

#include <stdint.h>

/* Takes a write lease and returns it.  Returns 0 or -errno. */
int unshared_try_lease(int fd);
/* True only if it is certain that nothing else has the file open or mapped. */
bool unshared_is_only_descriptor(int fd);
/* A hole must begin at a multiple of this. */
uint64_t unshared_cut_unit(void);
/* Frees at least `bytes` at the end of a partly cached file in the pool, and
 * returns how many.  The file keeps its mtime.  Returns 0 if it can only be
 * removed whole, and -EBUSY if a slot links it or a process has it open. */
int64_t unshared_cut(int pool, const char *path, uint64_t bytes);
