/* Computes the MD5-of-MD5-of-CRC32C file checksum that HDFS reports. */
#include "api/webhdfs/checksum.h"

#include <endian.h>
#include <inttypes.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/crc32c.h"
#include "base/mem.h"
#include "runtime/secrets/crypto.h"

enum { CHUNK = 512, MD5_BYTES = 16 };

struct hdfs_checksum {
	EVP_MD_CTX *file, *block;
	uint64_t block_size, in_block, blocks;
};

static void checksum_free(struct hdfs_checksum *c)
{
	EVP_MD_CTX_free(c->file);
	EVP_MD_CTX_free(c->block);
	free(c);
}

struct hdfs_checksum *hdfs_checksum_new(uint64_t block_size)
{
	struct hdfs_checksum *c = mem_alloc(sizeof(*c));

	c->block_size = block_size;
	c->file = EVP_MD_CTX_new();
	c->block = EVP_MD_CTX_new();
	if (c->file && c->block &&
	    EVP_DigestInit_ex(c->file, crypto_checksum_md5(), NULL) &&
	    EVP_DigestInit_ex(c->block, crypto_checksum_md5(), NULL))
		return c;
	checksum_free(c);
	return NULL;
}

static void end_block(struct hdfs_checksum *c)
{
	unsigned char md5[MD5_BYTES];

	EVP_DigestFinal_ex(c->block, md5, NULL);
	EVP_DigestInit_ex(c->block, NULL, NULL);
	EVP_DigestUpdate(c->file, md5, sizeof(md5));
	c->in_block = 0;
	c->blocks++;
}

void hdfs_checksum_add(struct hdfs_checksum *c, const void *bytes, size_t len)
{
	for (size_t at = 0; at < len; at += CHUNK) {
		const size_t n = len - at < CHUNK ? len - at : CHUNK;
		const uint32_t crc =
			htobe32(crc32c(0, (const char *)bytes + at, n));

		EVP_DigestUpdate(c->block, &crc, sizeof(crc));
		c->in_block += n;
		if (c->in_block == c->block_size)
			end_block(c);
	}
}

struct hdfs_checksum_text hdfs_checksum_end(struct hdfs_checksum *c)
{
	unsigned char md5[MD5_BYTES] = { 0 };
	struct hdfs_checksum_text t;
	uint64_t crcs_of_block;
	unsigned chunk;
	int at;

	if (c->in_block > 0)
		end_block(c);
	/* Hadoop hashes its whole buffer, including the unused zeros.  The
	 * buffer starts with space for two MD5s and grows by doubling. */
	for (uint64_t n = c->blocks; n < 2 || (n & (n - 1)); n++)
		EVP_DigestUpdate(c->file, md5, sizeof(md5));
	EVP_DigestFinal_ex(c->file, md5, NULL);

	chunk = c->blocks > 0 ? CHUNK : 0;
	crcs_of_block = c->blocks > 1 ? c->block_size / CHUNK : 0;
	snprintf(t.algorithm, sizeof(t.algorithm),
		 "MD5-of-%" PRIu64 "MD5-of-%u%s", crcs_of_block, chunk,
		 chunk ? "CRC32C" : "CRC32");
	at = snprintf(t.bytes, sizeof(t.bytes), "%08x%016" PRIx64, chunk,
		      crcs_of_block);
	for (size_t i = 0; i < MD5_BYTES + 4; i++)
		at += snprintf(t.bytes + at, 3, "%02x",
			       i < MD5_BYTES ? md5[i] : 0);
	checksum_free(c);
	return t;
}
