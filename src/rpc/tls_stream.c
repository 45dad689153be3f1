#include "rpc/tls_stream.h"

#include <assert.h>
#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "base/mem.h"

/* Holds a batch, the chunk that completes it, and their framing. */
#define BUFFER_SIZE (TLS_STREAM_BATCH + TLS_STREAM_CHUNK + 1024)
/* A large block from malloc() starts 16 bytes into a page.  On AMD Zen 3, the
 * kernel copies whole pages to such an address 20 times more slowly. */
#define BUFFER_ALIGNMENT 4096

static_assert(TLS_STREAM_RECORD == SSL3_RT_MAX_PLAIN_LENGTH, "full records");
static_assert(TLS_STREAM_INPUT <= BUFFER_SIZE, "input fits into a buffer");

/* RFC 8446, section 5.5, allows 2^24.5 records for one AES-GCM key.  A busy
 * connection sends that many within minutes, and OpenSSL does not count. */
uint64_t tls_stream_rekey_records = 1u << 23;

/* The bytes from `start` to `end` are unused.  `at` is NULL if there are none.
 */
struct tls_buffer {
	uint8_t *at;
	size_t start, end, size;
};

struct tls_stream {
	SSL *ssl;
	struct tls_buffer in, out;
	bool starved;     /* OpenSSL asked for input and got none */
	uint64_t records; /* sent with the current key */
	unsigned long error;
};

/* ---- buffers ---- */

/* Each thread keeps one free buffer of BUFFER_SIZE.  Its streams use it in
 * turn, so it stays in the CPU cache, and needs no lock. */
static pthread_key_t spare_key;

static void tls_buffer_acquire(struct tls_buffer *b)
{
	void *at = pthread_getspecific(spare_key);

	assert(!b->at);
	if (at)
		pthread_setspecific(spare_key, NULL);
	else if (posix_memalign(&at, BUFFER_ALIGNMENT, BUFFER_SIZE))
		abort();
	*b = (struct tls_buffer){ .at = at, .size = BUFFER_SIZE };
}

static void tls_buffer_release(struct tls_buffer *b)
{
	if (b->size != BUFFER_SIZE || pthread_getspecific(spare_key) ||
	    pthread_setspecific(spare_key, b->at))
		free(b->at);
	*b = (struct tls_buffer){ 0 };
}

/* Moves a few bytes that may wait for long out of their large buffer. */
static void tls_buffer_shrink(struct tls_buffer *b)
{
	const size_t len = b->end - b->start;
	uint8_t *at;

	if (b->size < BUFFER_SIZE || len > TLS_STREAM_RECORD)
		return;
	at = mem_copy(b->at + b->start, len);
	tls_buffer_release(b);
	*b = (struct tls_buffer){ .at = at, .end = len, .size = len };
}

static void tls_buffer_consume(struct tls_buffer *b, size_t len)
{
	b->start += len;
	if (b->start == b->end)
		tls_buffer_release(b);
}

static size_t tls_buffer_take(struct tls_buffer *b, void *to, size_t len)
{
	if (len > b->end - b->start)
		len = b->end - b->start;
	if (len)
		memcpy(to, b->at + b->start, len);
	tls_buffer_consume(b, len);
	return len;
}

/* ---- the BIO ---- */

static BIO_METHOD *bio_method;

static int tls_bio_read(BIO *bio, char *to, size_t len, size_t *got)
{
	struct tls_stream *s = BIO_get_data(bio);

	BIO_clear_retry_flags(bio);
	*got = tls_buffer_take(&s->in, to, len);
	/* OpenSSL may keep its own buffer only between the records of a burst.
	 */
	if (*got > TLS_STREAM_RECORD && s->in.at)
		SSL_clear_mode(s->ssl, SSL_MODE_RELEASE_BUFFERS);
	else
		SSL_set_mode(s->ssl, SSL_MODE_RELEASE_BUFFERS);
	if (*got)
		return 1;
	s->starved = true;
	BIO_set_retry_read(bio);
	return 0;
}

static int tls_bio_write(BIO *bio, const char *bytes, size_t len, size_t *put)
{
	struct tls_buffer *b = &((struct tls_stream *)BIO_get_data(bio))->out;

	if (!b->at)
		tls_buffer_acquire(b);
	if (b->end + len > b->size) {
		b->size = b->end + len + TLS_STREAM_RECORD;
		b->at = mem_resize(b->at, b->size, 1);
	}
	memcpy(b->at + b->end, bytes, len);
	b->end += len;
	*put = len;
	return 1;
}

static long tls_bio_control(BIO *, int command, long, void *)
{
	return command == BIO_CTRL_FLUSH;
}

static void tls_stream_init_once(void)
{
	if (pthread_key_create(&spare_key, free))
		abort();
	bio_method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK,
				  "acached");
	if (!bio_method || !BIO_meth_set_read_ex(bio_method, tls_bio_read) ||
	    !BIO_meth_set_write_ex(bio_method, tls_bio_write) ||
	    !BIO_meth_set_ctrl(bio_method, tls_bio_control))
		abort();
}

/* ---- the stream ---- */

bool tls_stream_is_available(void)
{
	return OPENSSL_init_crypto(OPENSSL_INIT_NO_ATEXIT, NULL);
}

struct tls_stream *tls_stream_new(SSL *ssl)
{
	static pthread_once_t once = PTHREAD_ONCE_INIT;
	struct tls_stream *s = mem_alloc(sizeof(*s));
	BIO *bio;

	pthread_once(&once, tls_stream_init_once);
	bio = BIO_new(bio_method);
	if (!bio)
		abort();
	BIO_set_data(bio, s);
	BIO_set_init(bio, 1);
	SSL_set_bio(ssl, bio, bio);
	SSL_set_read_ahead(ssl, 0); /* clear text may follow a record */
	SSL_set_mode(ssl, SSL_MODE_RELEASE_BUFFERS);
	s->ssl = ssl;
	return s;
}

void tls_stream_free(struct tls_stream *s)
{
	SSL_free(s->ssl);
	free(s->in.at);
	free(s->out.at);
	free(s);
}

SSL *tls_stream_ssl(const struct tls_stream *s)
{
	return s->ssl;
}

unsigned long tls_stream_error(const struct tls_stream *s)
{
	return s->error;
}

/* OpenSSL's error queue belongs to the thread, which libcurl may share. */
static int tls_stream_fail(struct tls_stream *s, int code)
{
	if (!s->error)
		s->error = ERR_peek_last_error();
	ERR_clear_error();
	return code;
}

/* ---- receiving ---- */

bool tls_stream_has_input(const struct tls_stream *s)
{
	return s->in.at || SSL_pending(s->ssl) > 0;
}

/* The kernel closes any descriptor that comes along on a unix socket. */
ssize_t tls_stream_receive(struct tls_stream *s, int fd, size_t max)
{
	ssize_t n;

	assert(max <= BUFFER_SIZE);
	tls_buffer_acquire(&s->in);
	do
		n = recv(fd, s->in.at, max, 0);
	while (n < 0 && errno == EINTR);
	if (n > 0) {
		s->in.end = (size_t)n;
		return n;
	}
	n = n ? -errno : -ECONNRESET;
	tls_buffer_release(&s->in);
	return n;
}

ssize_t tls_stream_read(struct tls_stream *s, void *to, size_t len)
{
	size_t got;

	s->starved = false;
	if (SSL_read_ex(s->ssl, to, len, &got))
		return (ssize_t)got;
	return s->starved ? 0 : tls_stream_fail(s, -ECONNRESET);
}

ssize_t tls_stream_read_clear(struct tls_stream *s, void *to, size_t len)
{
	if (SSL_pending(s->ssl) > 0)
		return -EPROTO;
	return (ssize_t)tls_buffer_take(&s->in, to, len);
}

/* ---- sending ---- */

int tls_stream_encrypt(struct tls_stream *s, const void *bytes, size_t len)
{
	size_t put;

	if (s->records >= tls_stream_rekey_records) {
		if (!SSL_key_update(s->ssl, SSL_KEY_UPDATE_NOT_REQUESTED))
			return tls_stream_fail(s, -ECONNRESET);
		s->records = 0;
	}
	s->records += (len + TLS_STREAM_RECORD - 1) / TLS_STREAM_RECORD;
	SSL_set_mode(s->ssl, SSL_MODE_RELEASE_BUFFERS);
	if (!SSL_write_ex(s->ssl, bytes, len, &put))
		return tls_stream_fail(s, -ECONNRESET);
	assert(put == len);
	return 0;
}

size_t tls_stream_output_len(const struct tls_stream *s)
{
	return s->out.end - s->out.start;
}

int tls_stream_send(struct tls_stream *s, int fd, int flags)
{
	ssize_t n;
	int rv = 0;

	while (s->out.at && !rv) {
		n = send(fd, s->out.at + s->out.start, tls_stream_output_len(s),
			 flags | MSG_NOSIGNAL);
		if (n >= 0)
			tls_buffer_consume(&s->out, (size_t)n);
		else if (errno != EINTR)
			rv = -errno;
	}
	tls_buffer_shrink(&s->out);
	return rv;
}

/* ---- the handshake ---- */

int tls_stream_handshake(struct tls_stream *s, int fd)
{
	ssize_t n = 0;
	int rv = 0, sent;

	if (!tls_stream_is_available())
		return -ESHUTDOWN;
	if (!SSL_is_init_finished(s->ssl)) {
		if (!s->in.at)
			n = tls_stream_receive(s, fd, TLS_STREAM_INPUT);
		if (n < 0 && n != -EAGAIN)
			return (int)n;
		s->starved = false;
		if (SSL_do_handshake(s->ssl) != 1)
			rv = s->starved ? -EAGAIN : tls_stream_fail(s, -EPROTO);
	}
	tls_buffer_shrink(&s->in);
	sent = tls_stream_send(s, fd, 0); /* after a failure, the alert */
	if (sent == -EPIPE)
		sent = -ECONNRESET;
	return sent && rv != -EPROTO ? sent : rv;
}
