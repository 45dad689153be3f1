/*
 * Loads and reloads the certificate for HTTPS (certificate.h).
 *
 * The files are compared by content, because times and inode numbers can miss a
 * change.  Each new pair gets a new SSL_CTX.  Open connections keep the old
 * one, and its session tickets cannot be resumed.
 */
#include "http/certificate.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <time.h>

#include "base/mem.h"
#include "runtime/config/textfile.h"
#include "runtime/secrets/validity.h"
#include "runtime/system/clock.h"
#include "runtime/threads/lock.h"

#define LOG_MODULE "http"
#include "runtime/report/log.h"

#define TLS12_CIPHERS "ECDHE+AESGCM:ECDHE+CHACHA20"

enum { FILE_MAX = 1 << 20, POLL_S = 1, STOP_S = 1, DIGEST_LEN = 32 };

struct http_certificate {
	char *cert_file, *key_file;
	atomic_uint references;
	pthread_t thread;

	struct mutex mutex;
	pthread_cond_t changed;
	/* Protected by the mutex.  Only the thread changes `context`. */
	SSL_CTX *context; /* NULL until a pair has been loaded */
	bool closing;

	/* Used only by the thread, once it has started. */
	uint8_t digest[DIGEST_LEN]; /* of the files that `context` came from */
	struct err reported;        /* the last problem that was logged */
};

static struct http_certificate *shared;

/* ---- parsing ---- */

/* Without this callback, OpenSSL would prompt on the terminal. */
static int certificate_no_password(char *, int, int, void *)
{
	return -1;
}

static const char *certificate_ssl_reason(void)
{
	const char *reason = ERR_reason_error_string(ERR_peek_last_error());

	return reason ? reason : "unknown error";
}

static int certificate_use_chain(SSL_CTX *context, const char *path,
				 const struct textfile *f, struct err *err)
{
	BIO *in = BIO_new_mem_buf(f->text, (int)f->len);
	unsigned n = 0;
	bool accepted = true;
	X509 *x;

	while (accepted && (x = PEM_read_bio_X509(
				    in, NULL, certificate_no_password, NULL))) {
		accepted = n++ ? SSL_CTX_add1_chain_cert(context, x)
			       : SSL_CTX_use_certificate(context, x);
		X509_free(x);
	}
	BIO_free(in);
	if (!accepted)
		return err_set(err, -EINVAL,
			       "http.cert-file %s: the certificate cannot be "
			       "used (%s); get a new one",
			       path, certificate_ssl_reason());
	if (!n || ERR_GET_REASON(ERR_peek_last_error()) != PEM_R_NO_START_LINE)
		return err_set(err, -EINVAL,
			       "http.cert-file %s is incomplete or has no PEM "
			       "certificate; it needs the server's "
			       "certificate, followed by its issuers",
			       path);
	return 0;
}

static int certificate_use_key(SSL_CTX *context,
			       const struct http_certificate *c,
			       const struct textfile *f, struct err *err)
{
	BIO *in = BIO_new_mem_buf(f->text, (int)f->len);
	EVP_PKEY *key = PEM_read_bio_PrivateKey(in, NULL,
						certificate_no_password, NULL);
	int rv = 0;

	if (!key)
		rv = err_set(err, -EINVAL,
			     "http.key-file %s is incomplete or has no PEM "
			     "private key; it needs one without a passphrase",
			     c->key_file);
	else if (!X509_check_private_key(SSL_CTX_get0_certificate(context),
					 key) ||
		 !SSL_CTX_use_PrivateKey(context, key))
		rv = err_set(err, -EINVAL,
			     "http.key-file %s is not the key of the first "
			     "certificate in %s; replace both files",
			     c->key_file, c->cert_file);
	EVP_PKEY_free(key);
	BIO_free(in);
	return rv;
}

static SSL_CTX *certificate_new_context(void)
{
	SSL_CTX *context = SSL_CTX_new(TLS_server_method());

	if (!context || !SSL_CTX_set_cipher_list(context, TLS12_CIPHERS) ||
	    (SSL_CTX_get_min_proto_version(context) < TLS1_2_VERSION &&
	     !SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION))) {
		SSL_CTX_free(context);
		return NULL;
	}
	/* HTTP's own framing detects a truncated request. */
	SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION |
					     SSL_OP_IGNORE_UNEXPECTED_EOF);
	SSL_CTX_set_session_cache_mode(context, SSL_SESS_CACHE_OFF);
	SSL_CTX_set_num_tickets(context, 1);
	return context;
}

static int certificate_check_dates(const struct http_certificate *c,
				   const SSL_CTX *context, struct err *err)
{
	const X509 *x = SSL_CTX_get0_certificate(context);

	if (X509_cmp_current_time(X509_get0_notAfter(x)) < 0)
		return err_set(err, -EKEYEXPIRED,
			       "the certificate from %s has expired; renew it",
			       c->cert_file);
	if (X509_cmp_current_time(X509_get0_notBefore(x)) > 0)
		return err_set(err, -EKEYEXPIRED,
			       "the certificate from %s is not valid yet; "
			       "check this host's clock",
			       c->cert_file);
	return 0;
}

static void certificate_register(const struct http_certificate *c)
{
	const X509 *x = SSL_CTX_get0_certificate(c->context);
	struct tm end;

	if (ASN1_TIME_to_tm(X509_get0_notAfter(x), &end))
		validity_set(c, timegm(&end), NOTICE_CERTIFICATE,
			     "the HTTPS certificate %s", c->cert_file);
}

/* ---- loading ---- */

static void certificate_digest(const struct textfile *chain,
			       const struct textfile *key,
			       uint8_t out[DIGEST_LEN])
{
	EVP_MD_CTX *md = EVP_MD_CTX_new();

	if (!md || !EVP_DigestInit_ex(md, EVP_sha256(), NULL) ||
	    !EVP_DigestUpdate(md, chain->text, chain->len + 1) ||
	    !EVP_DigestUpdate(md, key->text, key->len) ||
	    !EVP_DigestFinal_ex(md, out, NULL))
		abort();
	EVP_MD_CTX_free(md);
}

/* A certificate that is not valid now replaces only one that is no better. */
static int certificate_install(struct http_certificate *c,
			       const struct textfile *chain,
			       const struct textfile *key, struct err *err)
{
	SSL_CTX *context = certificate_new_context(), *old = c->context;
	int rv;

	if (!context)
		return err_set(err, -EIO, "cannot set up TLS: %s",
			       certificate_ssl_reason());
	rv = certificate_use_chain(context, c->cert_file, chain, err);
	if (!rv)
		rv = certificate_use_key(context, c, key, err);
	if (!rv && old && !certificate_check_dates(c, old, NULL))
		rv = certificate_check_dates(c, context, err);
	if (rv) {
		SSL_CTX_free(context);
		return rv;
	}
	mutex_lock(&c->mutex);
	c->context = context;
	mutex_unlock(&c->mutex);
	SSL_CTX_free(old);
	certificate_register(c);
	return 0;
}

/* Returns 1 if a new pair is in use, and 0 if the files have not changed. */
static int certificate_load(struct http_certificate *c, struct err *err)
{
	struct textfile chain = { 0 }, key = { 0 };
	uint8_t digest[DIGEST_LEN];
	int rv;

	if ((rv = textfile_open(&chain, c->cert_file, FILE_MAX, err))) {
		err_wrap(err, rv, "http.cert-file");
	} else if ((rv = textfile_open(&key, c->key_file, FILE_MAX, err))) {
		err_wrap(err, rv, "http.key-file");
	} else {
		certificate_digest(&chain, &key, digest);
		if (memcmp(digest, c->digest, DIGEST_LEN) != 0 &&
		    !(rv = certificate_install(c, &chain, &key, err))) {
			memcpy(c->digest, digest, DIGEST_LEN);
			rv = 1;
		}
	}
	textfile_close(&chain);
	textfile_close(&key);
	ERR_clear_error();
	return rv;
}

/* Logs each problem once, not at every poll. */
static void certificate_poll(struct http_certificate *c)
{
	struct err err = { 0 };
	const int rv = certificate_load(c, &err);

	if (rv > 0)
		log_info("HTTPS certificate reloaded", "file=%s", c->cert_file);
	if (rv >= 0)
		certificate_check_dates(c, c->context, &err);
	if (err.code && strcmp(err.msg, c->reported.msg) != 0) {
		if (rv < 0 && c->context)
			log_warn("keeping the previous HTTPS certificate",
				 "why=\"%s\"", err.msg);
		else
			log_error("no valid HTTPS certificate", "why=\"%s\"",
				  err.msg);
	}
	c->reported = err;
}

static void *certificate_thread(void *arg)
{
	struct http_certificate *c = arg;
	struct timespec due;
	bool closing = false;

	while (!closing) {
		certificate_poll(c);
		due = clock_deadline(CLOCK_MONOTONIC, POLL_S * 1000);
		mutex_lock(&c->mutex);
		if (!c->closing)
			pthread_cond_timedwait(&c->changed, &c->mutex.os, &due);
		closing = c->closing;
		mutex_unlock(&c->mutex);
	}
	return NULL;
}

/* ---- opening and closing ---- */

static void certificate_free(struct http_certificate *c)
{
	validity_clear(c);
	SSL_CTX_free(c->context);
	lock_must(pthread_cond_destroy(&c->changed));
	mutex_close(&c->mutex);
	free(c->cert_file);
	free(c->key_file);
	free(c);
}

static int certificate_open(const struct http_tls_options *o, struct err *err)
{
	struct http_certificate *c = mem_alloc(sizeof(*c));
	pthread_condattr_t monotonic;
	int rv;

	c->cert_file = mem_str(o->config->http_cert_file);
	c->key_file = mem_str(o->config->http_key_file);
	mutex_init(&c->mutex);
	lock_must(pthread_condattr_init(&monotonic));
	lock_must(pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC));
	lock_must(pthread_cond_init(&c->changed, &monotonic));
	lock_must(pthread_condattr_destroy(&monotonic));
	rv = certificate_load(c, o->restarted ? NULL : err);
	if (rv >= 0 || o->restarted) {
		rv = -pthread_create(&c->thread, NULL, certificate_thread, c);
		if (rv)
			err_set(err, rv, "cannot start a thread: %s",
				err_text(rv));
	}
	if (rv) {
		certificate_free(c);
		return rv;
	}
	pthread_setname_np(c->thread, "certificate");
	shared = c;
	return 0;
}

int http_certificate_get(struct http_certificate **out,
			 const struct http_tls_options *o, struct err *err)
{
	int rv;

	*out = NULL;
	if (!o->config || !config_uses_https(o->config, o->listener))
		return 0;
	rv = shared ? 0 : certificate_open(o, err);
	if (rv)
		return rv;
	shared->references++;
	*out = shared;
	return 0;
}

/* If the thread is stuck in a file system, it is left to end with the process.
 */
void http_certificate_put(struct http_certificate *c)
{
	struct timespec due;

	if (!c || --c->references)
		return;
	shared = NULL;
	mutex_lock(&c->mutex);
	c->closing = true;
	pthread_cond_signal(&c->changed);
	mutex_unlock(&c->mutex);
	due = clock_deadline(CLOCK_REALTIME, STOP_S * 1000);
	if (pthread_timedjoin_np(c->thread, NULL, &due) == 0)
		certificate_free(c);
}

/* ---- using it ---- */

SSL *http_certificate_new_ssl(struct http_certificate *c)
{
	SSL *ssl;

	mutex_lock(&c->mutex);
	ssl = c->context ? SSL_new(c->context) : NULL;
	mutex_unlock(&c->mutex);
	return ssl;
}

bool http_certificate_has_ip(struct http_certificate *c, const char *ip)
{
	bool has;

	mutex_lock(&c->mutex);
	has = c->context &&
	      X509_check_ip_asc(SSL_CTX_get0_certificate(c->context), ip, 0) ==
		      1;
	mutex_unlock(&c->mutex);
	return has;
}

static char *certificate_find_longer_name(const X509 *x, const char *host)
{
	GENERAL_NAMES *all =
		X509_get_ext_d2i(x, NID_subject_alt_name, NULL, NULL);
	const size_t len = strlen(host);
	const GENERAL_NAME *one;
	const char *name;
	char *found = NULL;

	for (int i = 0; !found && i < sk_GENERAL_NAME_num(all); i++) {
		one = sk_GENERAL_NAME_value(all, i);
		if (one->type != GEN_DNS)
			continue;
		name = (const char *)ASN1_STRING_get0_data(one->d.dNSName);
		if (strncasecmp(name, host, len) == 0 && name[len] == '.')
			found = mem_str(name);
	}
	GENERAL_NAMES_free(all);
	return found;
}

char *http_certificate_find_name(struct http_certificate *c, const char *host)
{
	char *found = NULL;
	X509 *x;

	mutex_lock(&c->mutex);
	x = c->context ? SSL_CTX_get0_certificate(c->context) : NULL;
	if (x)
		found = certificate_find_longer_name(x, host);
	if (x && !found &&
	    X509_check_host(x, host, 0, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT,
			    NULL) == 1)
		found = mem_str(host);
	mutex_unlock(&c->mutex);
	return found;
}
