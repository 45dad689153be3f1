/* A non-blocking socket, which speaks TLS if its client does. */
#pragma once

#include <openssl/types.h>
#include <sys/types.h>

struct channel {
	int fd;
	bool has_begun;
	SSL *tls;
};

/* Without this call, all channels are plain.  Exits on an error. */
void channel_use_certificate(const char *certificate, const char *key);

/* These behave as the system calls do.  After a short send or EAGAIN, the next
 * send must offer all remaining bytes again. */
ssize_t channel_recv(struct channel *c, void *bytes, size_t n);
ssize_t channel_send(struct channel *c, const void *bytes, size_t n, int flags);
ssize_t channel_sendfile(struct channel *c, int file, off_t at, size_t n);

/* Whether bytes can be received for which epoll will report no event. */
bool channel_has_pending(const struct channel *c);
void channel_close(struct channel *c);
