/*
 * The checksum that HDFS tells of a file: the MD5 of the MD5s of its blocks,
 * each of which is taken over the CRC32Cs of 512 bytes each.  Pure.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

struct hdfs_checksum;

struct hdfs_checksum_text {
	char algorithm[64];
	char bytes[65]; /* in hexadecimal */
};

/* `block_size` is a multiple of 512.  NULL: OpenSSL allows no MD5. */
struct hdfs_checksum *hdfs_checksum_new(uint64_t block_size);

/* `len` is a multiple of 512 but for the last time. */
void hdfs_checksum_add(struct hdfs_checksum *c, const void *bytes, size_t len);

/* Frees it. */
struct hdfs_checksum_text hdfs_checksum_end(struct hdfs_checksum *c);
