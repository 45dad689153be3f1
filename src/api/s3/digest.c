/* Computes and encodes the hashes and CRCs that S3 uses. */
#include "api/s3/digest.h"

#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/crc32c.h"
#include "base/crc64nvme.h"
#include "runtime/secrets/crypto.h"

static const struct {
	const char *name, *field, *element;
	size_t len;
	const EVP_MD *(*hash)(void); /* NULL for a CRC */
} algorithms[S3_ALGORITHMS] = {
	[S3_NO_DIGEST] = { "", "", "", 0, NULL },
	[S3_MD5] = { "MD5", "", "", 16, crypto_checksum_md5 },
	[S3_CRC32] = { "CRC32", "x-amz-checksum-crc32", "ChecksumCRC32", 4,
		       NULL },
	[S3_CRC32C] = { "CRC32C", "x-amz-checksum-crc32c", "ChecksumCRC32C", 4,
			NULL },
	[S3_CRC64NVME] = { "CRC64NVME", "x-amz-checksum-crc64nvme",
			   "ChecksumCRC64NVME", 8, NULL },
	[S3_SHA1] = { "SHA1", "x-amz-checksum-sha1", "ChecksumSHA1", 20,
		      crypto_checksum_sha1 },
	[S3_SHA256] = { "SHA256", "x-amz-checksum-sha256", "ChecksumSHA256", 32,
			EVP_sha256 },
};

const char *s3_algorithm_name(enum s3_algorithm a)
{
	return algorithms[a].name;
}

const char *s3_algorithm_field(enum s3_algorithm a)
{
	return algorithms[a].field;
}

const char *s3_algorithm_element(enum s3_algorithm a)
{
	return algorithms[a].element;
}

enum s3_algorithm s3_checksum_named(const char *name)
{
	enum s3_algorithm a;

	for (a = S3_CRC32; a < S3_ALGORITHMS; a++)
		if (strcasecmp(name, algorithms[a].name) == 0 ||
		    strcasecmp(name, algorithms[a].field) == 0 ||
		    strcasecmp(name, algorithms[a].element) == 0)
			return a;
	return S3_NO_DIGEST;
}

/* After crypto_check(), OpenSSL fails here only for lack of memory. */
static void must(int ok)
{
	if (ok != 1)
		abort();
}

void s3_digester_open(struct s3_digester *d, enum s3_algorithm a)
{
	*d = (struct s3_digester){ .algorithm = a };
	if (!algorithms[a].hash)
		return;
	d->hash = EVP_MD_CTX_new();
	must(d->hash && EVP_DigestInit_ex(d->hash, algorithms[a].hash(), NULL));
}

void s3_digester_add(struct s3_digester *d, const void *data, size_t len)
{
	if (d->hash)
		must(EVP_DigestUpdate(d->hash, data, len));
	else if (d->algorithm == S3_CRC32)
		d->crc = crc32_gzip((uint32_t)d->crc, data, len);
	else if (d->algorithm == S3_CRC32C)
		d->crc = crc32c((uint32_t)d->crc, data, len);
	else if (d->algorithm == S3_CRC64NVME)
		d->crc = crc64nvme(d->crc, data, len);
}

/* Multiplies two polynomials modulo that of the CRC.  They are bit-reflected,
 * so the highest bit is the coefficient of x^0. */
static uint64_t crc_multiply(enum s3_algorithm algorithm, uint64_t a,
			     uint64_t b)
{
	static const uint64_t polynomials[S3_ALGORITHMS] = {
		[S3_CRC32] = 0xedb88320,
		[S3_CRC32C] = 0x82f63b78,
		[S3_CRC64NVME] = UINT64_C(0x9a6c9329ac4bc9b5),
	};
	uint64_t product = 0;

	for (size_t bit = 8 * algorithms[algorithm].len; bit-- > 0;) {
		if (a >> bit & 1)
			product ^= b;
		b = b >> 1 ^ (b & 1 ? polynomials[algorithm] : 0);
	}
	return product;
}

/* The CRC of A followed by B is crc(A) * x^(8 * len(B)) + crc(B). */
void s3_digester_add_crc(struct s3_digester *d,
			 const struct s3_body_digest *crc, uint64_t len)
{
	uint64_t power = 0, value = 0;

	for (size_t i = 0; i < crc->len; i++) {
		value = value << 8 | crc->bytes[i];
		power = power << 8 | (i == 1 ? 0x80 : 0); /* x^8 */
	}
	for (; len; len >>= 1) {
		if (len & 1)
			d->crc = crc_multiply(d->algorithm, power, d->crc);
		power = crc_multiply(d->algorithm, power, power);
	}
	d->crc ^= value;
}

struct s3_body_digest s3_digester_take(struct s3_digester *d)
{
	struct s3_body_digest out = { .len = algorithms[d->algorithm].len };
	size_t i;

	if (d->hash) {
		must(EVP_DigestFinal_ex(d->hash, out.bytes, NULL));
		must(EVP_DigestInit_ex(d->hash, NULL, NULL));
		return out;
	}
	for (i = out.len; i-- > 0; d->crc >>= 8)
		out.bytes[i] = (unsigned char)d->crc;
	return out;
}

void s3_digester_close(struct s3_digester *d)
{
	EVP_MD_CTX_free(d->hash);
	*d = (struct s3_digester){ 0 };
}

bool s3_digests_are_equal(const struct s3_body_digest *a,
			  const struct s3_body_digest *b)
{
	return a->len == b->len &&
	       CRYPTO_memcmp(a->bytes, b->bytes, a->len) == 0;
}

char *s3_digest_to_hex(const struct s3_body_digest *d,
		       char text[S3_DIGEST_TEXT])
{
	static const char digits[] = "0123456789abcdef";
	size_t i;

	for (i = 0; i < d->len; i++) {
		text[2 * i] = digits[d->bytes[i] >> 4];
		text[2 * i + 1] = digits[d->bytes[i] & 15];
	}
	text[2 * d->len] = '\0';
	return text;
}

char *s3_digest_to_base64(const struct s3_body_digest *d,
			  char text[S3_DIGEST_TEXT])
{
	EVP_EncodeBlock((unsigned char *)text, d->bytes, (int)d->len);
	return text;
}

bool s3_digest_from_hex(struct s3_body_digest *d, enum s3_algorithm a,
			const char *text)
{
	const size_t len = algorithms[a].len;
	size_t i;

	if (strspn(text, "0123456789abcdefABCDEF") != 2 * len || text[2 * len])
		return false;
	for (i = 0; i < len; i++) {
		const char pair[] = { text[2 * i], text[2 * i + 1], '\0' };

		d->bytes[i] = (unsigned char)strtoul(pair, NULL, 16);
	}
	d->len = len;
	return true;
}

bool s3_digest_from_base64(struct s3_body_digest *d, enum s3_algorithm a,
			   const char *text)
{
	struct s3_body_digest read = { .len = algorithms[a].len };
	const size_t len = (read.len + 2) / 3 * 4;
	unsigned char padded[S3_DIGEST_MAX + 2];
	char again[S3_DIGEST_TEXT];

	if (strlen(text) != len ||
	    EVP_DecodeBlock(padded, (const unsigned char *)text, (int)len) <
		    (int)read.len)
		return false;
	memcpy(read.bytes, padded, read.len);
	if (strcmp(s3_digest_to_base64(&read, again), text) != 0)
		return false;
	*d = read;
	return true;
}
