/*
 * The layout of a mountpoint's memory file: shared memory that the supervisor
 * holds open, so that its contents survive a restart of the fuse process.  The
 * file is sparse: only pages that were touched use memory.  The last region is
 * as long as the process's limits allow (write/writer_slots.h).
 *
 * A change to the layout of any region needs a new handover version
 * (launch/handover/version.h).
 */
#pragma once

#include <stdint.h>
#include <sys/types.h>

/* Offsets of the regions.  The session's region (session.h) and the table of
 * open files come before these. */
#define MEMORY_LONG_REQUESTS (INT64_C(64) << 20)
#define MEMORY_RECEIVERS     (INT64_C(224) << 20)
#define MEMORY_NODES         (INT64_C(256) << 20)
#define MEMORY_TICKETS       (INT64_C(640) << 20)
#define MEMORY_ROOT          (INT64_C(700) << 20)
#define MEMORY_PREFETCH      (INT64_C(704) << 20)
#define MEMORY_LOCKS         (INT64_C(768) << 20)
#define MEMORY_AUTHORS       (INT64_C(896) << 20)
#define MEMORY_DEFERRED      (INT64_C(960) << 20)
#define MEMORY_LATE_ERRORS   (INT64_C(961) << 20)
#define MEMORY_WRITERS       (INT64_C(1) << 30)

#define MEMORY_TICKETS_BYTES (24 << 20) /* a million tickets */

/* Maps a region, extending the file if necessary.  On failure returns NULL and
 * sets errno. */
void *memory_file_map(int memory, off_t offset, size_t len);
