/*
 * One interface to all the hashes and CRCs that S3 uses, with conversion to and
 * from hexadecimal and base64.  No I/O.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* S3 calls the algorithms from S3_CRC32 onward "checksums". */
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

struct s3_body_digest {
	size_t len; /* 0: no digest */
	unsigned char bytes[S3_DIGEST_MAX];
};

/* A zero-initialized digester accepts data and ignores it. */
struct s3_digester {
	enum s3_algorithm algorithm;
	uint64_t crc;
	struct evp_md_ctx_st *hash;
};

/* For example "CRC32", the header "x-amz-checksum-crc32", and the XML element
 * "ChecksumCRC32". */
const char *s3_algorithm_name(enum s3_algorithm a);
const char *s3_algorithm_field(enum s3_algorithm a);
const char *s3_algorithm_element(enum s3_algorithm a);
/* Finds a checksum by any of these names, ignoring case; else S3_NO_DIGEST. */
enum s3_algorithm s3_checksum_named(const char *name);

void s3_digester_open(struct s3_digester *d, enum s3_algorithm a);
void s3_digester_add(struct s3_digester *d, const void *data, size_t len);
/* The same for `len` bytes of which only the digest is known.  Only for a CRC.
 */
void s3_digester_add_crc(struct s3_digester *d,
			 const struct s3_body_digest *crc, uint64_t len);
/* Returns the digest of the data added so far, and resets the digester. */
struct s3_body_digest s3_digester_take(struct s3_digester *d);
void s3_digester_close(struct s3_digester *d);

bool s3_digests_are_equal(const struct s3_body_digest *a,
			  const struct s3_body_digest *b);

/* Both return `text`. */
char *s3_digest_to_hex(const struct s3_body_digest *d,
		       char text[S3_DIGEST_TEXT]);
char *s3_digest_to_base64(const struct s3_body_digest *d,
			  char text[S3_DIGEST_TEXT]);

/* Both return false if `text` is not a valid digest for the algorithm. */
bool s3_digest_from_hex(struct s3_body_digest *d, enum s3_algorithm a,
			const char *text);
bool s3_digest_from_base64(struct s3_body_digest *d, enum s3_algorithm a,
			   const char *text);
