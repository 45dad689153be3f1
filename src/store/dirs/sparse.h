/*
 * Writes that leave long runs of zeros as holes, so that a sparse file takes as
 * little space in the cache as in its storage.  They block, so call them on
 * disk threads.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Data for a range of a file that is `file_size` bytes long.  `offset` must be
 * a multiple of 4096. */
struct sparse_range {
	const void *buf;
	size_t len;
	uint64_t offset, file_size;
};

/* Returns how many of the bytes sparse_write() would not leave as holes. */
size_t sparse_data_bytes(const void *buf, size_t len);

/* Writes at most `piece` bytes per system call.  Returns 0 or -errno. */
int sparse_write(int fd, const struct sparse_range *r, size_t piece);
/* Like sparse_write(), but also writes the zeros. */
int sparse_write_dense(int fd, const struct sparse_range *r, size_t piece);
