/*
 * Authenticates a peer by TLS 1.3, with a certificate or a pre-shared key.
 *
 * The clear-text hellos only start TLS.  The hellos are repeated inside it, and
 * everything that is known of the peer comes from that second one.  A unix
 * socket then goes back to clear text, so that descriptors can be passed.
 */
#include "rpc/handshake.h"

#include <errno.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include "rpc/tls_stream.h"
#include "security/credential.h"

#define LOG_MODULE "rpc"
#include "runtime/report/log.h"

void handshake_tls_start(struct conn *c, const struct hello *h)
{
	struct connection_tls tls = {
		.urgent = c->me->role == RPC_MASTER && h->role == RPC_MASTER,
		.on_loop = c->server && h->psk, /* see credential_psk_fn */
	};
	struct err err = { 0 };
	SSL *ssl;
	int rv;

	if (c->end - c->start > c->header_len) {
		handshake_refuse(c, -EPROTO,
				 "clear text follows the hello, where TLS must "
				 "start");
		return;
	}
	if (!tls_stream_is_available()) {
		handshake_refuse(c, -EAGAIN, "the process is exiting");
		return;
	}
	rv = credential_start_tls(c->credential, c->server, &ssl, &err);
	if (rv) {
		handshake_refuse(c, rv, err.msg);
		return;
	}
	if (!tls.on_loop)
		SSL_set_psk_find_session_callback(ssl, NULL);
	else if (c->ops->throttle)
		credential_watch_psk(ssl, handshake_throttle_psk, c);
	if (c->server)
		handshake_send_hello(c, true);
	c->phase = CONN_TLS;
	c->tls = tls.stream = tls_stream_new(ssl);
	c->loop->transport->ops->start_tls(c->connection, &tls);
	if (c->ops->securing)
		c->ops->securing(c->owner);
}

void handshake_tls_secured(struct conn *c)
{
	struct credential *credential = c->credential;
	struct err err = { 0 };
	int rv;

	c->phase = CONN_TLS_HELLO;
	c->generation = credential_generation(credential);
	rv = credential_verify_peer(credential, tls_stream_ssl(c->tls),
				    &c->verified, &err);
	if (!rv) {
		c->peer.principal = credential_peer_principal(c->verified);
		if (!c->server)
			handshake_send_hello(c, false);
		return;
	}
	c->verified = NULL;
	if (!c->server) {
		handshake_refuse(c, rv, err.msg);
		return;
	}
	/* The refusal waits for the client's hello.  Closing a socket with
	 * unread bytes resets the connection, and the reason would be lost. */
	c->err = err;
	c->err.code = rv;
}

bool handshake_tls_refuse_client(struct conn *c)
{
	const struct err why = c->err;

	if (c->verified)
		return false;
	if (why.code == -EACCES)
		handshake_refuse_key(c, why.msg);
	else
		handshake_refuse(c, why.code, why.msg);
	return true;
}

void handshake_tls_finish(struct conn *c, const struct hello *h)
{
	const struct transport_ops *transport = c->loop->transport->ops;

	/* Otherwise a local user could relay another host's TCP connection to
	 * the unix socket, and take it over when TLS stops. */
	if (h->local != c->peer.local) {
		handshake_refuse(c, -EPROTO,
				 "the connection is relayed between TCP and a "
				 "unix socket: connect directly");
		return;
	}
	if (c->server)
		handshake_send_hello(c, false);
	if (c->peer.local) {
		transport->stop_tls(c->connection);
		tls_stream_free(c->tls);
		c->tls = NULL;
	} else if (!c->server) {
		c->clear_payloads = h->clear_payloads;
	} else if (c->me->clear_payloads) {
		transport->send_clear_payloads(c->connection);
	}
	handshake_finish(c, c->peer.principal);
}

/* The handshake may have failed on another thread, whose error queue is not
 * ours. */
static void handshake_tls_explain(struct conn *c, unsigned long error)
{
	struct err err = { 0 };
	int rv;

	ERR_raise(ERR_GET_LIB(error), ERR_GET_REASON(error));
	rv = credential_explain_failure(c->credential, tls_stream_ssl(c->tls),
					&err);
	ERR_clear_error();
	if (c->server && rv != -EAGAIN)
		log_warn("connection refused",
			 "peer=\"%s\" role=%s reason=\"%s\"", c->peer.address,
			 rpc_role_name(c->peer.role), err.msg);
	err_set(&c->err, rv, "%s: %s", c->what, err.msg);
}

void handshake_tls_closed(struct conn *c)
{
	const unsigned long error = c->tls ? tls_stream_error(c->tls) : 0;
	const char *reason = error ? ERR_reason_error_string(error) : NULL;

	if (error && c->phase == CONN_READY)
		log_warn("connection closed because of an invalid TLS record",
			 "peer=\"%s\" reason=\"%s\"", c->peer.address,
			 reason ? reason : "unknown");
	else if (error && c->phase != CONN_CLOSED)
		handshake_tls_explain(c, error);
	if (c->tls)
		tls_stream_free(c->tls);
	c->tls = NULL;
}
