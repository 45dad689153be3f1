/*
 * The two ends of a connection, as its handshake establishes them.
 *
 * Each end states its protocol version, its role and the cluster's id.  Over
 * TCP, loopback included, both authenticate by TLS.  On a unix socket, our own
 * uid and root are trusted by SO_PEERCRED; other users authenticate.
 */
#pragma once

#include <stdint.h>

#include "base/err.h"
#include "security/keyring.h"

struct credential;
struct principal;

enum rpc_role { RPC_CLIENT = 1, RPC_MASTER, RPC_WORKER, RPC_FUSE };

/* What an end says of itself.  The strings are the caller's and live as long as
 * the server or client that uses it. */
struct rpc_identity {
	enum rpc_role role;
	const uint8_t *key;  /* 32 bytes: the cluster key; NULL: has none */
	uint8_t cluster[16]; /* all zero: not known yet, any will do */
	/* Of a client whose ids mean nothing to another cluster: 16 bytes for
	 * the id of the one that answers first.  Another one is refused from
	 * then on, with -ESTALE.  NULL: any will do. */
	uint8_t *joined;
	/* A server takes so many connections of one client, and bundles of
	 * calls.  0: one connection, and no bundles. */
	uint32_t lanes;
	/* rpc/ sets this.  A server tells each session its number; a further
	 * connection of that client says the number back. */
	uint64_t session;
	/* Tells this master or worker from the others at any address, and is
	 * the same after a restart.  0: unknown. */
	uint64_t node;
	/* For TLS (security/credential.h).  If it is NULL, only connections
	 * that need no authentication succeed. */
	struct credential *credential;
	/* A server sends the payloads of its replies outside TLS. */
	bool clear_payloads;
};

/* Copies the current cluster keys.  Returns false if there are none.  Use this
 * and not `key`, which does not follow a rotation. */
static inline bool rpc_identity_keys(const struct rpc_identity *me,
				     struct keyring *out)
{
	return keyring_current(out, me->credential, me->key);
}

/* What is known of the other end after the handshake. */
struct rpc_peer {
	/* RPC_MASTER or RPC_WORKER only if its principal is entitled to it. */
	enum rpc_role role;
	bool local;                        /* a unix socket */
	bool has_key;                      /* is an administrator */
	uint32_t uid;                      /* of a local peer */
	uint8_t cluster[16];               /* all zero: it did not say */
	uint32_t lanes;                    /* as in its identity */
	uint64_t session;                  /* the same */
	uint64_t node;                     /* the same */
	const struct principal *principal; /* lives as long as the connection */
	char address[128];
};
