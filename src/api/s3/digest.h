/*
 * The digests that S3 knows of bytes, behind one interface, and how they are
 * written.  No I/O.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* From S3_CRC32 on they are what S3 calls checksums. */
enum s3_algorithm {
	S3_NO_DIGEST,
	S3_MD5,
	S3_CRC32,
	S3_CRC32C,
	S3_CRC64NVME,
	S3_SHA1,
	S3_SHA256,
	S3_ALGORITHMS
};

enum { S3_DIGEST_MAX = 32, S3_DIGEST_TEXT = 2 * S3_DIGEST_MAX + 1 };

struct s3_digest {
	size_t len; /* 0: there is none */
	unsigned char bytes[S3_DIGEST_MAX];
};

/* All zero: it takes bytes, and makes nothing of them. */
struct s3_digester {
	enum s3_algorithm algorithm;
	uint64_t crc;
	struct evp_md_ctx_st *hash;
};

/* "CRC32", its header field "x-amz-checksum-crc32", and "ChecksumCRC32". */
const char *s3_algorithm_name(enum s3_algorithm a);
const char *s3_algorithm_field(enum s3_algorithm a);
const char *s3_algorithm_element(enum s3_algorithm a);
/* The checksum that has one of these names, in any case; or S3_NO_DIGEST. */
enum s3_algorithm s3_checksum_named(const char *name);

void s3_digester_open(struct s3_digester *d, enum s3_algorithm a);
void s3_digester_add(struct s3_digester *d, const void *data, size_t len);
/* Of what was added since it was opened, or was last asked. */
struct s3_digest s3_digester_take(struct s3_digester *d);
void s3_digester_close(struct s3_digester *d);

bool s3_digests_are_equal(const struct s3_digest *a, const struct s3_digest *b);

/* Both return `text`. */
char *s3_digest_to_hex(const struct s3_digest *d, char text[S3_DIGEST_TEXT]);
char *s3_digest_to_base64(const struct s3_digest *d, char text[S3_DIGEST_TEXT]);

/* False: the text is no digest of that algorithm. */
bool s3_digest_from_hex(struct s3_digest *d, enum s3_algorithm a,
			const char *text);
bool s3_digest_from_base64(struct s3_digest *d, enum s3_algorithm a,
			   const char *text);
