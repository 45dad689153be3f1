/*
 * The messages that open an RPC connection and authenticate both sides with the
 * cluster key, and the message that reports an error.
 *
 * rpc/auth.h describes the handshake.
 */

#pragma once

/*
 * The first message from each side.
 *
 * - `oldest`, `version`: the range of supported protocol versions.  The highest
 *   common one is used.
 * - `cluster`: the cluster id, or empty if unknown.
 * - `prove`: asks the peer to authenticate.
 * - `lz4`: always set; reply bodies may be compressed (wire/compressed.h).
 * - `lanes`, `session`, `node`: see struct rpc_identity.
 * - `tls`: always set, because release 0.10.0 refuses a peer without it.
 * - `clear_payloads`: this server sends payloads of replies outside TLS.
 * - `own_rights`: this client has no cluster key, and wants the rights of its
 *   credential even where its uid would be trusted.
 * - `psk`: this client authenticates by a pre-shared key.
 * - `local`: the sender's end is a unix socket.
 */
#define HELLO(F)                \
	F(u32, version)         \
	F(u32, oldest)          \
	F(u32, role)            \
	F(bytes, cluster)       \
	F(bytes, nonce)         \
	F(bool, prove)          \
	F(bool, lz4)            \
	F(u32, lanes)           \
	F(u64, session)         \
	F(u64, node)            \
	F(bool, tls)            \
	F(bool, clear_payloads) \
	F(bool, own_rights)     \
	F(bool, psk)            \
	F(bool, local)

/* The error message for a failed call or a refused connection. */
#define FAILURE(F) F(str, message)

/* name, fields */
#define CONNECTION_MESSAGES(M) \
	M(hello, HELLO)        \
	M(failure, FAILURE)
