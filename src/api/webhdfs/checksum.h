/*
 * Computes the file checksum of HDFS: the MD5 of the MD5s of all blocks, where
 * a block's MD5 covers the CRC32Cs of its 512-byte chunks.  No I/O.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct hdfs_checksum;

struct hdfs_checksum_text {
	char algorithm[64];
	char bytes[65]; /* in hexadecimal */
};

/* `block_size` must be a multiple of 512.  NULL if OpenSSL forbids MD5. */
struct hdfs_checksum *hdfs_checksum_new(uint64_t block_size);

/* `len` must be a multiple of 512, except in the last call. */
void hdfs_checksum_add(struct hdfs_checksum *c, const void *bytes, size_t len);

/* Returns the result and frees `c`. */
struct hdfs_checksum_text hdfs_checksum_end(struct hdfs_checksum *c);
