/* See channel.h.  The first byte tells a TLS handshake from an HTTP method. */
#include "channel.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <unistd.h>

#include "../control.h"
#include "objects.h"

static SSL_CTX *context;

void channel_use_certificate(const char *certificate, const char *key)
{
	context = must(SSL_CTX_new(TLS_server_method()));
	SSL_CTX_set_mode(context, SSL_MODE_ENABLE_PARTIAL_WRITE |
					  SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
	/* With a single cipher, all clients do the same work. */
	if (!SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") ||
	    !SSL_CTX_set_cipher_list(context, "AES128+AESGCM") ||
	    SSL_CTX_use_certificate_chain_file(context, certificate) != 1 ||
	    SSL_CTX_use_PrivateKey_file(context, key, SSL_FILETYPE_PEM) != 1)
		fail(certificate);
}

/* Moves as many records as the socket allows. */
static ssize_t channel_move(SSL *tls, char *bytes, size_t n, bool sends)
{
	size_t done = 0, more;
	int error;

	while (done < n &&
	       (sends ? SSL_write_ex(tls, bytes + done, n - done, &more)
		      : SSL_read_ex(tls, bytes + done, n - done, &more)))
		done += more;
	error = SSL_get_error(tls, done == n);
	ERR_clear_error();
	if (done || !n)
		return (ssize_t)done;
	errno = error == SSL_ERROR_WANT_READ || error == SSL_ERROR_WANT_WRITE
			? EAGAIN
			: ECONNRESET;
	return -1;
}

ssize_t channel_recv(struct channel *c, void *bytes, size_t n)
{
	if (context && !c->has_begun) {
		char first;
		const ssize_t peeked = recv(c->fd, &first, 1, MSG_PEEK);

		if (peeked <= 0)
			return peeked;
		c->has_begun = true;
		if (first == SSL3_RT_HANDSHAKE) {
			c->tls = must(SSL_new(context));
			SSL_set_fd(c->tls, c->fd);
			SSL_set_accept_state(c->tls);
		}
	}
	return c->tls ? channel_move(c->tls, bytes, n, false)
		      : recv(c->fd, bytes, n, 0);
}

ssize_t channel_send(struct channel *c, const void *bytes, size_t n, int flags)
{
	return c->tls ? channel_move(c->tls, (char *)bytes, n, true)
		      : send(c->fd, bytes, n, flags);
}

ssize_t channel_sendfile(struct channel *c, int file, off_t at, size_t n)
{
	static char bytes[256 << 10];
	ssize_t got;

	if (!c->tls)
		return sendfile(c->fd, file, &at, n);
	got = pread(file, bytes, n < sizeof(bytes) ? n : sizeof(bytes), at);
	return got <= 0 ? got : channel_send(c, bytes, (size_t)got, 0);
}

bool channel_has_pending(const struct channel *c)
{
	return c->tls && SSL_pending(c->tls);
}

void channel_close(struct channel *c)
{
	SSL_free(c->tls);
	close(c->fd);
}
