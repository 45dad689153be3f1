/*
 * The handshake at the start of a connection.  doc/development/protocol.md
 * describes it.
 *
 * handshake.c exchanges the hellos and chooses how the two ends authenticate:
 * by TLS (handshake_tls.c), or by the uid of a unix socket's peer.
 */
#pragma once

#include "rpc/conn.h"
#include "security/credential.h"

/* Sends the client's hello, and limits the time. */
void handshake_start(struct conn *c);

/* Handles a frame of the handshake, or one that came before its end.  Returns a
 * negative code if the frame is out of place. */
int handshake_frame(struct conn *c, const struct frame *f) MUST_CHECK;

/* Whether a local peer needs no proof: our own user, or root. */
bool handshake_trusts(const struct peer_credentials *peer);

/* Writes a hello to `out`, of CONN_HELLO_MAX bytes, and returns its length.
 * `nonce` has CONN_NONCE_LEN bytes. */
size_t handshake_hello(const struct rpc_identity *me, const uint8_t *nonce,
		       bool prove, uint8_t *out);

/* ---- handshake.c, for the other files ---- */

void handshake_send_hello(struct conn *c, bool prove);
/* Sends the reason to the peer, logs it, and closes the connection. */
void handshake_refuse(struct conn *c, int code, const char *reason);
void handshake_finish(struct conn *c, const struct principal *principal);

/* ---- handshake_throttle.c ---- */

/* Refuses a wrong cluster key or certificate with -EACCES, perhaps later. */
void handshake_refuse_key(struct conn *c, const char *reason);
/* The credential_psk_watcher of a connection that has a throttle. */
bool handshake_throttle_psk(void *conn, const char *name,
			    enum credential_psk_event event);

/* ---- handshake_tls.c ---- */

/* Continues after the peer's clear-text hello `h`. */
void handshake_tls_start(struct conn *c, const struct hello *h);
/* Called when the TLS handshake is complete. */
void handshake_tls_secured(struct conn *c);
/* Refuses a client whose certificate was not accepted, and returns true. */
bool handshake_tls_refuse_client(struct conn *c);
/* Completes the handshake after the peer's encrypted hello `h`. */
void handshake_tls_finish(struct conn *c, const struct hello *h);
/* Improves c->err if TLS has failed.  Then frees the TLS state. */
void handshake_tls_closed(struct conn *c);
