/*
 * The file that holds an image of the namespace's arena, in pieces with a
 * checksum each: doc/development/journal-format.md.  Version 3 is written,
 * whose pieces are LZ4 blocks; version 2, which release 0.1.0 wrote, is read
 * too.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"

/* Writes and syncs it, errno if it fails.  For a forked child: nothing that
 * allocates or locks. */
bool image_file_write(int fd, uint64_t index, const void *image, size_t len);

/* Reads the image into `arena`; its length, or a negative code. */
ssize_t image_file_read(int fd, uint64_t index, void *arena, size_t size,
			struct err *err);

/* Whether it is whole: the image's length, or a negative code.  For a forked
 * child too; one at a time in a process. */
ssize_t image_file_verify(int fd, uint64_t index, struct err *err);

/* pread(2) and pwrite(2) of all of it: 0 or a negative code; false and errno.
 */
int image_file_read_at(int fd, void *to, size_t len, off_t at);
bool image_file_write_at(int fd, const void *data, size_t len, off_t at);
