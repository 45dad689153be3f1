/* Writes that are whole or fail: a short one is tried again, which tells why.
 * They block: for disk threads. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* A long write takes whole free blocks of 2 MiB for the page cache.  A virtual
 * machine has given just those back to its host, and their first touch costs
 * several times the copy.  Short writes use up the smaller blocks first. */
#define WRITE_MOST ((size_t)256 << 10)

/* 0 or -errno. */
int file_append(int fd, const void *buf, size_t len);
int file_write_at(int fd, const void *buf, size_t len, uint64_t offset);
