#include "ufs/s3/s3_verify.h"

#include <errno.h>
#include <isa-l/crc64.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "base/crc32c.h"
#include "base/crc64nvme.h"
#include "runtime/secrets/crypto.h"
#include "ufs/s3/s3_answer.h"
#include "ufs/ufs.h"

enum { MD5_LEN = 16 };

static const char *const words[] = { "none", "crc32c", "md5" };

bool s3_verify_parse(const char *s, enum s3_verify *out)
{
	size_t i;

	for (i = 0; i < ARRAY_SIZE(words); i++) {
		if (strcmp(s, words[i]) == 0) {
			*out = (enum s3_verify)i;
			return true;
		}
	}
	return false;
}

/* `n` bytes in base64.  That of an object put together of parts has a dash and
 * their number behind it, and is not of its bytes. */
static bool take_crc(struct s3_digest *d, enum s3_verify kind, const char *text,
		     size_t n)
{
	size_t len = (n + 2) / 3 * 4, padding = len - (4 * n + 2) / 3;
	unsigned char bytes[16];

	if (strlen(text) != len || strcspn(text, "=") != len - padding ||
	    strspn(text + len - padding, "=") != padding ||
	    EVP_DecodeBlock(bytes, (const unsigned char *)text, (int)len) < 0)
		return false;
	d->kind = kind;
	memcpy(d->bytes, bytes, n);
	return true;
}

static bool take_crc64ecma(struct s3_digest *d, const char *decimal)
{
	uint64_t crc;
	size_t i;

	if (!decimal[0] || decimal[strspn(decimal, "0123456789")])
		return false;
	errno = 0;
	crc = strtoull(decimal, NULL, 10);
	if (errno)
		return false;
	d->kind = S3_VERIFY_CRC64ECMA;
	for (i = 0; i < sizeof(crc); i++)
		d->bytes[i] = (uint8_t)(crc >> (56 - 8 * i));
	return true;
}

static bool take_any_crc(struct s3_digest *d, const struct s3_answer *a)
{
	return !a->of_parts &&
	       (take_crc(d, S3_VERIFY_CRC32C, a->crc32c, 4) ||
		take_crc(d, S3_VERIFY_CRC64NVME, a->crc64nvme, 8) ||
		take_crc(d, S3_VERIFY_CRC32, a->crc32, 4));
}

static int digit(char c)
{
	return c >= '0' && c <= '9'   ? c - '0'
	       : c >= 'a' && c <= 'f' ? c - 'a' + 10
	       : c >= 'A' && c <= 'F' ? c - 'A' + 10
				      : -1;
}

static void take_md5(struct s3_digest *d, const struct ufs_version *v)
{
	int high, low;
	size_t i;

	if (v->len != 2 * MD5_LEN)
		return;
	for (i = 0; i < MD5_LEN; i++) {
		high = digit(v->bytes[2 * i]);
		low = digit(v->bytes[2 * i + 1]);
		if (high < 0 || low < 0)
			return;
		d->bytes[i] = (uint8_t)(high << 4 | low);
	}
	d->kind = S3_VERIFY_MD5;
}

void s3_digest_take(struct s3_digest *d, enum s3_verify wanted,
		    const struct s3_answer *a, const struct ufs_version *v)
{
	*d = (struct s3_digest){ .kind = S3_VERIFY_NONE };
	if (wanted == S3_VERIFY_NONE || take_any_crc(d, a) ||
	    take_crc64ecma(d, a->crc64ecma))
		return;
	if (wanted == S3_VERIFY_MD5 && v && !a->etag_no_md5)
		take_md5(d, v);
}

/* `n` bytes, the highest first. */
static int check_crc(const struct s3_digest *d, uint64_t crc, size_t n,
		     const char *name, struct err *err)
{
	uint64_t wanted = 0;
	size_t i;

	for (i = 0; i < n; i++)
		wanted = wanted << 8 | d->bytes[i];
	if (wanted == crc)
		return 0;
	return err_set(
		err, -EIO,
		"checksum mismatch: the %s of the received data differs from "
		"the object's; if this always happens, set s3.verify=none",
		name);
}

static int check_md5(const uint8_t wanted[MD5_LEN], const void *bytes,
		     size_t len, struct err *err)
{
	unsigned char got[EVP_MAX_MD_SIZE];

	if (EVP_Digest(bytes, len, got, NULL, crypto_checksum_md5(), NULL) != 1)
		return err_set(
			err, -EIO,
			"MD5 is disabled on this host: set s3.verify=crc32c");
	if (memcmp(got, wanted, MD5_LEN) == 0)
		return 0;
	return err_set(
		err, -EIO,
		"checksum mismatch: the MD5 of the received data differs from "
		"the ETag; if this always happens, set s3.verify=crc32c");
}

int s3_digest_check(const struct s3_digest *d, const void *bytes, size_t len,
		    struct err *err)
{
	switch (d->kind) {
	case S3_VERIFY_CRC32C:
		return check_crc(d, crc32c(0, bytes, len), 4, "CRC32C", err);
	case S3_VERIFY_CRC32:
		return check_crc(d, crc32_gzip(0, bytes, len), 4, "CRC32", err);
	case S3_VERIFY_CRC64NVME:
		return check_crc(d, crc64nvme(0, bytes, len), 8, "CRC64NVME",
				 err);
	case S3_VERIFY_CRC64ECMA:
		return check_crc(d, crc64_ecma_refl(0, bytes, len), 8,
				 "CRC64ECMA", err);
	case S3_VERIFY_MD5:
		return check_md5(d->bytes, bytes, len, err);
	default:
		return 0;
	}
}
