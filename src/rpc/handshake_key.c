/*
 * Authenticates a peer without TLS, as releases up to 0.2.0 do: each end proves
 * the cluster key by an HMAC of both hellos.
 *
 * The hellos say whether their senders support TLS.  So the proof fails if an
 * attacker has changed them to keep two new processes from starting TLS.
 */
#include "rpc/handshake.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "runtime/secrets/secret.h"

/* Computes the proof of the server or of the client.  An old release knows one
 * key, and a rotation waits for it, so that is the oldest. */
static void handshake_key_mac(struct conn *c, bool server, uint8_t out[32])
{
	uint8_t said[6 + 2 * CONN_HELLO_MAX];
	struct keyring ring;
	size_t n = 6;

	memcpy(said, server ? "server" : "client", 6);
	memcpy(said + n, c->hello[0], c->hello_len[0]);
	n += c->hello_len[0];
	memcpy(said + n, c->hello[1], c->hello_len[1]);
	n += c->hello_len[1];
	if (rpc_identity_keys(c->me, &ring))
		c->proved_key = keyring_key_id(keyring_oldest(&ring));
	keyring_derive(&ring, "handshake");
	secret_mac(keyring_oldest(&ring), said, n, out);
	keyring_wipe(&ring);
}

void handshake_key_send_proof(struct conn *c)
{
	uint8_t mac[32];
	const struct proof proof = { { mac, sizeof(mac) } };
	msgpack_packer body;
	struct out *o = conn_begin(c, FRAME_PROOF, 0, 0, &body);

	handshake_key_mac(c, c->server, mac);
	proof_encode(&proof, &body);
	conn_finish(c, o);
}

void handshake_key_check_proof(struct conn *c, const struct envelope *e)
{
	struct proof proof = { 0 };
	msgpack_zone zone;
	uint8_t mac[32];
	bool good;

	if (!msgpack_zone_init(&zone, 256))
		abort();
	handshake_key_mac(c, !c->server, mac);
	good = proof_decode(&proof, e->body, e->body_len, &zone, NULL) == 0 &&
	       proof.mac.len == sizeof(mac) &&
	       secret_equal(proof.mac.ptr, mac, sizeof(mac));
	msgpack_zone_destroy(&zone);
	if (good)
		handshake_finish(c, &principal_admin);
	else
		handshake_refuse_key(c, "the cluster keys do not match");
}
