/*
 * Reads and writes checkpoint files, which hold an image of the namespace's
 * memory (its arena).
 *
 * The image is stored in pieces, each with a checksum; see
 * doc/development/journal-format.md.  We write format version 3, whose pieces
 * are LZ4 blocks.  We also read version 2, which release 0.1.0 wrote.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

/* Writes and syncs the file.  On failure, returns false and sets errno.  Safe
 * in a forked child: it neither allocates nor locks. */
bool image_file_write(int fd, uint64_t index, const void *image, size_t len);

/* Reads the image into `arena`.  Returns its length, or a negative code. */
ssize_t image_file_read(int fd, uint64_t index, void *arena, size_t size,
			struct err *err);

/* Reads only the first piece, into `*start`, which the caller frees even after
 * an error.  Returns its length, or a negative code.  In all of these
 * functions, -EPROTONOSUPPORT means that a newer release has written the file.
 */
ssize_t image_file_read_start(int fd, uint64_t index, void **start,
			      struct err *err);

/* Verifies all checksums.  Returns the image's length, or a negative code.
 * Safe in a forked child.  Uses a static buffer, so a process may run only one
 * call at a time. */
ssize_t image_file_verify(int fd, uint64_t index, struct err *err);

/* Like pread(2) and pwrite(2), but for exactly `len` bytes.  The first returns
 * 0 or a negative code.  The second returns false and sets errno on failure. */
int image_file_read_at(int fd, void *to, size_t len, off_t at);
bool image_file_write_at(int fd, const void *data, size_t len, off_t at);
