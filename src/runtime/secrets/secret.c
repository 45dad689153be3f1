#include "runtime/secrets/secret.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/config/textfile.h"
#include "runtime/system/io.h"
#include "runtime/system/permission.h"

#define NONCE_LEN 12
#define TAG_LEN   16

enum { MAX_KEY_FILE = 4096 };

static int hex_digit(char c)
{
	const char *digits = "0123456789abcdef", *at;

	if (c >= 'A' && c <= 'F')
		c = (char)(c - 'A' + 'a');
	at = c ? strchr(digits, c) : NULL;
	return at ? (int)(at - digits) : -1;
}

static int parse_key(uint8_t key[SECRET_KEY_LEN], char *text, struct err *err)
{
	size_t i, len;
	int high, low;

	text = textfile_trim(text);
	len = strlen(text);
	if (textfile_has_comment(text))
		return err_set(
			err, -EINVAL,
			"the key is followed by what looks like a comment; "
			"remove the comment");
	if (len != 2 * SECRET_KEY_LEN)
		return err_set(
			err, -EINVAL,
			"expected 64 hexadecimal digits, found %zu bytes", len);
	for (i = 0; i < SECRET_KEY_LEN; i++) {
		high = hex_digit(text[2 * i]);
		low = hex_digit(text[2 * i + 1]);
		if (high < 0 || low < 0)
			return err_set(err, -EINVAL,
				       "expected 64 hexadecimal digits");
		key[i] = (uint8_t)(high << 4 | low);
	}
	return 0;
}

bool secret_key_is(const uint8_t key[SECRET_KEY_LEN], const char *text)
{
	uint8_t given[SECRET_KEY_LEN];
	char *copy = mem_str(text);
	const bool same = parse_key(given, copy, NULL) == 0 &&
			  secret_equal(given, key, sizeof(given));

	secret_wipe(given, sizeof(given));
	secret_wipe(copy, strlen(text));
	free(copy);
	return same;
}

static int parse_keys(uint8_t (*keys)[SECRET_KEY_LEN], unsigned *n,
		      struct textfile *f, struct err *err)
{
	char *line, none[] = "";
	unsigned same;
	int rv;

	for (*n = 0; (line = textfile_line(f));) {
		if (!*textfile_trim(line))
			continue;
		if (*n == SECRET_KEYS_MAX)
			return err_set(err, -EINVAL,
				       "more than %d keys; remove the retired "
				       "ones",
				       SECRET_KEYS_MAX);
		rv = parse_key(keys[*n], line, err);
		if (rv)
			return *n ? err_wrap(err, rv, "line %u", f->line) : rv;
		for (same = 0; same < *n; same++)
			if (secret_equal(keys[same], keys[*n], SECRET_KEY_LEN))
				break;
		*n += same == *n;
	}
	return *n ? 0 : parse_key(keys[0], none, err);
}

static int read_keys(uint8_t (*keys)[SECRET_KEY_LEN], unsigned *n, int fd,
		     struct err *err)
{
	struct textfile f;
	struct stat st;
	int rv;

	if (fstat(fd, &st))
		return err_set(err, -errno, "stat: %m");
	if (st.st_mode & (S_IRWXO | S_IWGRP))
		return err_set(err, -EACCES,
			       "mode %03o gives other users access; run chmod "
			       "600 on it",
			       (unsigned)(st.st_mode & 0777));
	rv = textfile_read(&f, fd, MAX_KEY_FILE, err);
	if (!rv)
		rv = parse_keys(keys, n, &f, err);
	textfile_close(&f);
	return rv;
}

/* Writes one key on each line, and syncs the file. */
static int write_keys(int fd, const uint8_t *keys, unsigned n)
{
	char text[SECRET_KEYS_MAX * (2 * SECRET_KEY_LEN + 1) + 1], *at = text;
	int rv;

	assert(n <= SECRET_KEYS_MAX);
	for (size_t i = 0; i < (size_t)n * SECRET_KEY_LEN; i++) {
		at += snprintf(at, 3, "%02x", keys[i]);
		if (i % SECRET_KEY_LEN == SECRET_KEY_LEN - 1)
			*at++ = '\n';
	}
	rv = io_write(fd, text, (size_t)(at - text));
	if (!rv && fsync(fd))
		rv = -errno;
	secret_wipe(text, sizeof(text));
	return rv;
}

/* A new key in the open file `fd`, on the disk. */
static int write_key(int fd)
{
	uint8_t key[SECRET_KEY_LEN];
	int rv;

	secret_random(key, sizeof(key));
	rv = write_keys(fd, key, 1);
	secret_wipe(key, sizeof(key));
	return rv;
}

/* Leaves a key in `file`, ours or that of somebody who was faster. */
static int create_key(const char *file, struct err *err)
{
	char *temp = mem_printf("%s.XXXXXX", file);
	int fd, rv = 0;

	fd = mkostemp(temp, O_CLOEXEC);
	if (fd < 0) {
		rv = err_set(err, -errno, "create: %m");
		goto out;
	}
	rv = write_key(fd);
	close(fd);
	if (!rv && link(temp, file) && errno != EEXIST)
		rv = -errno;
	if (rv)
		err_set(err, rv, "create: %s", err_text(rv));
	unlink(temp);
	io_sync_directory_of(file);
out:
	free(temp);
	return rv;
}

static int load_keys(uint8_t (*keys)[SECRET_KEY_LEN], unsigned *n,
		     const char *file, bool create, struct err *err)
{
	int fd, rv = 0;

	fd = open(file, O_RDONLY | O_CLOEXEC);
	if (fd < 0 && errno == ENOENT && create) {
		rv = create_key(file, err);
		if (!rv)
			fd = open(file, O_RDONLY | O_CLOEXEC);
	}
	if (!rv && fd < 0)
		rv = permission_explain_file(
			err, err_set(err, -errno, "open: %m"), file);
	if (!rv)
		rv = read_keys(keys, n, fd, err);
	if (fd >= 0)
		close(fd);
	return rv ? err_wrap(err, rv, "cluster key %s", file) : 0;
}

int secret_key_load(uint8_t key[SECRET_KEY_LEN], const char *file, bool create,
		    struct err *err)
{
	uint8_t keys[SECRET_KEYS_MAX][SECRET_KEY_LEN];
	unsigned n;
	const int rv = load_keys(keys, &n, file, create, err);

	if (!rv)
		memcpy(key, keys[0], SECRET_KEY_LEN);
	secret_wipe(keys, sizeof(keys));
	return rv;
}

int secret_keys_load(uint8_t keys[SECRET_KEYS_MAX][SECRET_KEY_LEN], unsigned *n,
		     const char *file, struct err *err)
{
	return load_keys(keys, n, file, false, err);
}

/* `file` is not a symbolic link. */
static int replace_keys(const uint8_t *keys, unsigned n, const char *file)
{
	char *temp = mem_printf("%s.XXXXXX", file);
	struct stat st;
	const int fd = stat(file, &st) ? -1 : mkostemp(temp, O_CLOEXEC);
	int rv = fd < 0 ? -errno : 0;

	if (!rv &&
	    (fchown(fd, st.st_uid, st.st_gid) || fchmod(fd, st.st_mode & 0777)))
		rv = -errno;
	if (!rv)
		rv = write_keys(fd, keys, n);
	if (!rv)
		rv = io_rename(temp, file, true);
	if (fd >= 0)
		close(fd);
	if (fd >= 0 && rv)
		unlink(temp);
	free(temp);
	return rv;
}

int secret_keys_store(const uint8_t *keys, unsigned n, const char *file,
		      struct err *err)
{
	char *target = realpath(file, NULL);
	const int rv = target ? replace_keys(keys, n, target) : -errno;

	free(target);
	return rv ? err_set(err, rv, "cluster key %s: cannot replace it: %s",
			    file, err_text(rv))
		  : 0;
}

void secret_mac(const uint8_t key[SECRET_KEY_LEN], const void *data, size_t len,
		uint8_t out[32])
{
	if (!HMAC(EVP_sha256(), key, SECRET_KEY_LEN, data, len, out, NULL))
		abort();
}

void secret_derive(const uint8_t key[SECRET_KEY_LEN], const char *purpose,
		   uint8_t out[SECRET_KEY_LEN])
{
	static const uint8_t salt[SECRET_KEY_LEN]; /* none, says RFC 5869 */
	uint8_t extracted[SECRET_KEY_LEN];
	const size_t len = strlen(purpose);
	char *info = mem_str(purpose);

	secret_mac(salt, key, SECRET_KEY_LEN, extracted);
	info[len] = 1; /* the first block, and all that is needed */
	secret_mac(extracted, info, len + 1, out);
	secret_wipe(extracted, sizeof(extracted));
	free(info);
}

static void must(int ok)
{
	if (ok != 1)
		abort();
}

void secret_seal(const uint8_t key[SECRET_KEY_LEN], const char *context,
		 const void *plain, size_t len, uint8_t *out)
{
	EVP_CIPHER_CTX *c = EVP_CIPHER_CTX_new();
	uint8_t *sealed = out + NONCE_LEN;
	int n;

	secret_random(out, NONCE_LEN);
	must(c && EVP_EncryptInit_ex(c, EVP_aes_256_gcm(), NULL, key, out));
	must(EVP_EncryptUpdate(c, NULL, &n, (const uint8_t *)context,
			       (int)strlen(context)));
	if (len)
		must(EVP_EncryptUpdate(c, sealed, &n, plain, (int)len));
	must(EVP_EncryptFinal_ex(c, sealed + len, &n));
	must(EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_GET_TAG, TAG_LEN,
				 sealed + len));
	EVP_CIPHER_CTX_free(c);
}

int secret_open(const uint8_t key[SECRET_KEY_LEN], const char *context,
		const void *sealed, size_t len, void *out)
{
	const uint8_t *nonce = sealed, *body = nonce + NONCE_LEN;
	EVP_CIPHER_CTX *c;
	uint8_t tag[TAG_LEN];
	int n, ok;

	if (len < SECRET_OVERHEAD)
		return -EBADMSG;
	len -= SECRET_OVERHEAD;
	memcpy(tag, body + len, TAG_LEN);
	c = EVP_CIPHER_CTX_new();
	must(c != NULL);
	if (!EVP_DecryptInit_ex(c, EVP_aes_256_gcm(), NULL, key, nonce)) {
		EVP_CIPHER_CTX_free(c); /* OpenSSL lacks the cipher. */
		ERR_clear_error();
		return -ENOTSUP;
	}
	must(EVP_DecryptUpdate(c, NULL, &n, (const uint8_t *)context,
			       (int)strlen(context)));
	if (len)
		must(EVP_DecryptUpdate(c, out, &n, body, (int)len));
	must(EVP_CIPHER_CTX_ctrl(c, EVP_CTRL_GCM_SET_TAG, TAG_LEN, tag));
	ok = EVP_DecryptFinal_ex(c, (uint8_t *)out + len, &n) == 1;
	EVP_CIPHER_CTX_free(c);
	if (!ok)
		secret_wipe(out, len);
	return ok ? 0 : -EBADMSG;
}

bool secret_equal(const void *a, const void *b, size_t len)
{
	return CRYPTO_memcmp(a, b, len) == 0;
}

void secret_random(void *out, size_t len)
{
	uint8_t *p = out;
	ssize_t n;

	while (len > 0) {
		n = getrandom(p, len, 0);
		if (n < 0 && errno != EINTR)
			abort();
		if (n > 0) {
			p += n;
			len -= (size_t)n;
		}
	}
}

void secret_wipe(void *p, size_t len)
{
	OPENSSL_cleanse(p, len);
}
