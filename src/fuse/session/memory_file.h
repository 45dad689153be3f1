/*
 * The memory file of a mountpoint, which outlives the process that serves it:
 * where its parts lie.  Only the pages that are touched take memory.
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

/* The session's is first (session.h), and then the table of open files. */
#define MEMORY_LONG_REQUESTS (INT64_C(64) << 20)
#define MEMORY_NODES         (INT64_C(256) << 20)
#define MEMORY_LOCKS         (INT64_C(768) << 20)
#define MEMORY_WRITERS       (INT64_C(1) << 30)

/* Maps a part, for which the file grows if need be.  NULL, with errno. */
void *memory_file_map(int memory, off_t offset, size_t len);
