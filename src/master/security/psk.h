/*
 * The secrets of tokens and users, as the pre-shared keys with which they
 * enroll.  Every master answers from its own copy of the namespace.
 */
#pragma once

#include "core/namespace/security/subjects.h"
#include "rpc/auth.h"
#include "security/credential.h"
#include "security/token.h"

#define TOKEN_SEALED_LEN (SECRET_KEY_LEN + SECRET_OVERHEAD)

/* Encrypts the token's secret for the journal. */
void psk_seal_token(const struct rpc_identity *self, const struct join_token *t,
		    uint8_t sealed[TOKEN_SEALED_LEN]);
/* Sets the id and the secret of `out`.  Returns false if the secret cannot be
 * decrypted, as for an identity, which has none. */
bool psk_open_token(const struct rpc_identity *self,
		    const struct subject_view *token, struct join_token *out);

/* Looks up a pre-shared key, as credential_psk_fn does.  rights_of() says
 * whether `p` may enroll. */
enum credential_psk_kind psk_find(const struct rpc_identity *self,
				  const struct namespace *ns, const char *name,
				  uint8_t psk[SECRET_KEY_LEN],
				  struct principal *p, msgpack_zone *zone);
