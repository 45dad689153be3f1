/*
 * Parses the trusted certificates into one store, with which the connections of
 * all threads verify their peers.
 *
 * Curl still loads a CA file for each multi handle.  It gets a file in memory
 * with only the first certificate, or with all if there is no store.  Curl keys
 * its connections and TLS sessions by the name of that file, so the name
 * changes with the authorities.
 */
#include "ufs/http/http_trust.h"

#include <dirent.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "codec/text.h"
#include "runtime/config/textfile.h"
#include "runtime/threads/lock.h"
#include "ufs/http/http_sockets.h"

#define LOG_MODULE "ufs"
#include "runtime/report/log.h"

enum {
	CHECK_MS = 1000,
	REREAD_MS = 60000, /* for changes that the stamp does not show */
	CHANGING_MS = 3000,
	MAX_FILE = 16 << 20,
	MAX_DIRS = 16,
};

struct http_trust {
	struct http_trust *next;
	bool of_host;
	char *file;
	char *dirs[MAX_DIRS + 1];
	char *python_file; /* REQUESTS_CA_BUNDLE, which boto3 trusts; or NULL */

	/* Held by the thread that checks the files.  The others go on with the
	 * current copy, and wait only if there is none or it has failed. */
	struct mutex mutex;
	struct text bundle; /* the last complete contents of `file` */
	struct text copy;   /* all certificates that are in use */
	uint64_t stamp;     /* of the files at the last check */
	uint64_t reread_ms, changing_until_ms;

	struct mutex store_mutex;
	X509_STORE *store; /* NULL: curl parses `copy` */

	/* Also read without a mutex. */
	_Atomic int fd; /* keeps its number, since threads may open it; or -1 */
	_Atomic uint32_t generation;
	_Atomic uint64_t check_ms;
};

/* ---- reading ---- */

static bool pem_is_complete(const struct textfile *f)
{
	BIO *in = BIO_new_mem_buf(f->text, (int)f->len);
	unsigned char *data;
	char *name, *header;
	bool complete = false;
	long len;

	while (PEM_read_bio(in, &name, &header, &data, &len)) {
		complete = true;
		OPENSSL_free(name);
		OPENSSL_free(header);
		OPENSSL_free(data);
	}
	complete &=
		ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
	ERR_clear_error();
	BIO_free(in);
	return complete;
}

/* Appends a complete PEM file to `to`, unless that has its contents already. */
static bool pem_append(struct text *to, const char *path)
{
	struct textfile f = { 0 };
	const bool complete = textfile_open(&f, path, MAX_FILE, NULL) == 0 &&
			      pem_is_complete(&f);

	if (complete && !(to->len && memmem(to->at, to->len, f.text, f.len))) {
		text_add(to, f.text);
		text_add(to, "\n");
	}
	textfile_close(&f);
	return complete;
}

/* Like OpenSSL, takes only the names that `openssl rehash` creates. */
static void pem_append_dir(struct text *to, const char *path)
{
	DIR *dir = opendir(path);
	const struct dirent *e;
	char *file;

	if (!dir)
		return;
	while ((e = readdir(dir))) {
		if (strspn(e->d_name, "0123456789abcdef") != 8 ||
		    fnmatch(".[0-9]*", e->d_name + 8, 0) != 0)
			continue;
		file = mem_printf("%s/%s", path, e->d_name);
		pem_append(to, file);
		free(file);
	}
	closedir(dir);
}

static bool curl_shares_openssl(void)
{
	const char *its = http_curl_version()->ssl_version;

	return its && strncmp(its, "OpenSSL/", 8) == 0 &&
	       atoi(its + 8) == OPENSSL_VERSION_MAJOR;
}

/* Also writes the first certificate to `first`.  Returns NULL if there is none
 * or one is invalid, which curl then reports. */
static X509_STORE *pem_parse(const struct text *pem, BIO *first)
{
	BIO *in = BIO_new_mem_buf(pem->at, (int)pem->len);
	char no_password[] = "";
	STACK_OF(X509_INFO) *all =
		PEM_X509_INFO_read_bio(in, NULL, NULL, no_password);
	X509_STORE *store = X509_STORE_new();
	/* As in curl, an intermediate authority needs no root. */
	bool ok =
		store && X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
	X509 *x;

	for (int i = 0; ok && i < sk_X509_INFO_num(all); i++) {
		x = sk_X509_INFO_value(all, i)->x509;
		if (x)
			ok = X509_STORE_add_cert(store, x) &&
			     (BIO_pending(first) ||
			      PEM_write_bio_X509_AUX(first, x));
	}
	sk_X509_INFO_pop_free(all, X509_INFO_free);
	BIO_free(in);
	ERR_clear_error();
	if (ok && BIO_pending(first))
		return store;
	X509_STORE_free(store);
	return NULL;
}

static bool trust_write_file(struct http_trust *t, const char *pem, size_t len)
{
	const int fd = memfd_create("certificates", MFD_CLOEXEC);
	bool ok = fd >= 0 && write(fd, pem, len) == (ssize_t)len;

	if (ok && t->fd < 0) {
		t->fd = fd;
	} else if (fd >= 0) {
		ok = ok && dup3(fd, t->fd, O_CLOEXEC) >= 0;
		close(fd);
	}
	return ok;
}

static bool trust_publish(struct http_trust *t, const struct text *copy)
{
	BIO *first = BIO_new(BIO_s_mem());
	X509_STORE *store =
		curl_shares_openssl() ? pem_parse(copy, first) : NULL;
	char *pem = copy->at;
	const size_t len =
		store ? (size_t)BIO_get_mem_data(first, &pem) : copy->len;
	const bool written = trust_write_file(t, pem, len);

	BIO_free(first);
	if (!written) {
		X509_STORE_free(store);
		return false;
	}
	mutex_lock(&t->store_mutex);
	X509_STORE_free(t->store); /* connections have their own references */
	t->store = store;
	mutex_unlock(&t->store_mutex);
	text_clear(&t->copy);
	text_add(&t->copy, copy->at);
	if (t->generation++)
		log_info("reloaded the trusted certificates", "file=%s",
			 t->file);
	return true;
}

/* Returns false if it should be repeated soon. */
static bool trust_read(struct http_trust *t, bool changed)
{
	struct text copy = { 0 };
	bool ok = pem_append(&copy, t->file);

	if (ok) {
		text_clear(&t->bundle);
		text_add(&t->bundle, copy.at);
	} else if (t->bundle.len) {
		text_add(&copy, t->bundle.at);
		if (changed)
			log_warn("the CA file is unreadable or incomplete; "
				 "using its earlier contents",
				 "file=%s", t->file);
	}
	for (size_t i = 0; t->dirs[i]; i++)
		pem_append_dir(&copy, t->dirs[i]);
	if (t->python_file && !pem_append(&copy, t->python_file))
		pem_append_dir(&copy, t->python_file);
	if (copy.len && (!t->copy.len || strcmp(copy.at, t->copy.at) != 0))
		ok &= trust_publish(t, &copy);
	text_close(&copy);
	return ok;
}

/* Follows symbolic links, so it also changes if one of them is replaced. */
static uint64_t trust_stamp(const char *path)
{
	struct stat st;

	if (stat(path, &st))
		return 0;
	return (st.st_ino * 1000003 + (uint64_t)st.st_size) * 1000003 +
	       (uint64_t)st.st_ctim.tv_sec * 1000000000 +
	       (uint64_t)st.st_ctim.tv_nsec;
}

static void trust_check(struct http_trust *t, uint64_t now_ms)
{
	uint64_t stamp = trust_stamp(t->file);
	bool changed;

	for (size_t i = 0; t->dirs[i]; i++)
		stamp += trust_stamp(t->dirs[i]);
	if (t->python_file)
		stamp += trust_stamp(t->python_file);
	changed = t->reread_ms && stamp != t->stamp;
	t->stamp = stamp;
	if (changed)
		t->changing_until_ms = now_ms + CHANGING_MS;
	if (changed || now_ms >= t->reread_ms)
		t->reread_ms = now_ms + (trust_read(t, changed) ? REREAD_MS
								: CHANGING_MS);
}

/* ---- finding ---- */

static const char *trust_host_bundle(void)
{
	static const char *const bundles[] = {
		"/etc/ssl/certs/ca-certificates.crt", /* Debian, Ubuntu */
		"/etc/pki/tls/certs/ca-bundle.crt",   /* Enterprise Linux */
		"/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
		"/etc/ssl/ca-bundle.pem", /* SUSE */
		"/etc/ssl/cert.pem",
	};
	const char *given = getenv("SSL_CERT_FILE");

	if (given && given[0])
		return given;
	for (size_t i = 0; i < ARRAY_SIZE(bundles); i++)
		if (access(bundles[i], R_OK) == 0)
			return bundles[i];
	return bundles[0];
}

static struct http_trust *trust_new(const char *ca_file)
{
	struct http_trust *t = mem_alloc(sizeof(*t));
	const char *dirs = getenv("SSL_CERT_DIR");
	const char *python = getenv("REQUESTS_CA_BUNDLE");

	mutex_init(&t->mutex);
	mutex_init(&t->store_mutex);
	t->fd = -1;
	t->of_host = !ca_file;
	t->file = mem_str(ca_file ? ca_file : trust_host_bundle());
	if (t->of_host && python && python[0])
		t->python_file = mem_str(python);
	if (!dirs || !dirs[0])
		dirs = "/etc/ssl/certs";
	for (size_t i = 0; t->of_host && dirs[0] && i < MAX_DIRS; i++) {
		t->dirs[i] = mem_strn(dirs, strcspn(dirs, ":"));
		dirs += strlen(t->dirs[i]);
		dirs += strspn(dirs, ":");
	}
	return t;
}

struct http_trust *http_trust_get(const char *ca_file)
{
	static struct mutex mutex = { PTHREAD_MUTEX_INITIALIZER };
	static struct http_trust *all;
	struct http_trust *t;

	mutex_lock(&mutex);
	for (t = all; t; t = t->next)
		if (ca_file ? !t->of_host && strcmp(t->file, ca_file) == 0
			    : t->of_host)
			break;
	if (!t) {
		t = trust_new(ca_file);
		t->next = all;
		all = t;
	}
	mutex_unlock(&mutex);
	return t;
}

const char *http_trust_name(const struct http_trust *t)
{
	return t->file;
}

void http_trust_path(struct http_trust *t, uint64_t now_ms,
		     char path[HTTP_TRUST_PATH_MAX])
{
	char *at = stpcpy(path, "/proc/self/fd/");
	uint64_t due_ms = t->check_ms;

	if ((now_ms >= due_ms &&
	     atomic_compare_exchange_strong(&t->check_ms, &due_ms,
					    now_ms + CHECK_MS)) ||
	    !t->generation) {
		mutex_lock(&t->mutex);
		trust_check(t, now_ms);
		mutex_unlock(&t->mutex);
	}
	/* Spell the generation in components that do not change the target. */
	for (uint32_t bits = t->generation; bits; bits >>= 1)
		at = stpcpy(at, bits & 1 ? "./" : "/");
	snprintf(at, (size_t)(path + HTTP_TRUST_PATH_MAX - at), "%d", t->fd);
}

/* Curl changes or replaces the context's ordinary store, but not this one. */
void http_trust_apply(struct http_trust *t, SSL_CTX *context)
{
	mutex_lock(&t->store_mutex);
	if (t->store && !SSL_CTX_set1_verify_cert_store(context, t->store))
		abort();
	mutex_unlock(&t->store_mutex);
}

bool http_trust_is_changing(struct http_trust *t, uint64_t now_ms)
{
	bool changing;

	mutex_lock(&t->mutex);
	trust_check(t, now_ms);
	changing = now_ms < t->changing_until_ms;
	mutex_unlock(&t->mutex);
	return changing;
}
