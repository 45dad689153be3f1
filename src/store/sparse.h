/*
 * Writes that leave long runs of zeros as holes, so that a sparse file takes as
 * little room in the cache as in its storage.  They block: for disk threads.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* Bytes of a file whose length is `file_size`.  `offset` is a multiple of 4096.
 */
struct sparse_range {
	const void *buf;
	size_t len;
	uint64_t offset, file_size;
};

/* How many of the bytes sparse_write() does not leave as holes. */
size_t sparse_data_bytes(const void *buf, size_t len);

/* Writes at most `piece` bytes a call.  Returns 0 or -errno. */
int sparse_write(int fd, const struct sparse_range *r, size_t piece);
/* The same with the zeros written out. */
int sparse_write_dense(int fd, const struct sparse_range *r, size_t piece);
