/* Implements psk.h. */
#include "master/security/psk.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/namespace/security/users.h"
#include "runtime/secrets/throttle.h"
#include "security/keyring.h"

#define ID_DIGITS 16

void psk_seal_token(const struct rpc_identity *self, const struct join_token *t,
		    uint8_t sealed[TOKEN_SEALED_LEN])
{
	char context[ID_DIGITS + 1];
	struct keyring ring;

	snprintf(context, sizeof(context), "%016" PRIx64, t->id);
	keyring_current(&ring, self->credential, self->key);
	keyring_seal(&ring, TOKEN_SEAL_PURPOSE, context, t->secret,
		     sizeof(t->secret), sealed);
	keyring_wipe(&ring);
}

static bool psk_open(const struct rpc_identity *self, const char *purpose,
		     const char *context, schema_bytes sealed, void *out)
{
	struct keyring ring;
	int rv;

	keyring_current(&ring, self->credential, self->key);
	rv = keyring_open(&ring, purpose, context, sealed.ptr, sealed.len, out);
	keyring_wipe(&ring);
	return rv == 0;
}

bool psk_open_token(const struct rpc_identity *self,
		    const struct subject_view *token, struct join_token *out)
{
	char context[ID_DIGITS + 1];

	out->id = token->info.id;
	snprintf(context, sizeof(context), "%016" PRIx64, out->id);
	return token->sealed.len == TOKEN_SEALED_LEN &&
	       psk_open(self, TOKEN_SEAL_PURPOSE, context, token->sealed,
			out->secret);
}

static bool psk_find_token(const struct rpc_identity *self,
			   const struct namespace *ns, const char *digits,
			   uint8_t psk[SECRET_KEY_LEN], struct principal *p)
{
	char name[CREDENTIAL_PSK_NAME_MAX];
	struct subject_view v;
	struct join_token t;

	if (strlen(digits) != ID_DIGITS ||
	    !namespace_subject(ns, strtoull(digits, NULL, 16), &v) ||
	    !psk_open_token(self, &v, &t))
		return false;
	join_token_psk(&t, name, psk);
	secret_wipe(&t, sizeof(t));
	p->name = v.info.name;
	p->token = v.info.id;
	return true;
}

static bool psk_find_user(const struct rpc_identity *self,
			  const struct namespace *ns, const char *access_key,
			  uint8_t psk[SECRET_KEY_LEN], struct principal *p,
			  bool *strong)
{
	const schema_str wanted = { access_key, strlen(access_key) };
	char name[CREDENTIAL_PSK_NAME_MAX], user[USER_NAME_MAX + 1];
	char secret[USER_KEY_MAX + 1] = "";
	struct user_info u;
	uint32_t place = 0;
	bool found = false;

	while (!found && namespace_next_user(ns, &place, &u))
		found = schema_str_same(&u.access_key, &wanted);
	if (!found || u.sealed.len > USER_KEY_MAX + SECRET_OVERHEAD)
		return false;
	snprintf(user, sizeof(user), "%.*s", (int)u.name.len, u.name.ptr);
	found = psk_open(self, USER_SEAL_PURPOSE, user, u.sealed, secret);
	if (found)
		user_key_psk(access_key, secret, name, psk);
	*strong = throttle_secret_is_strong(secret);
	secret_wipe(secret, sizeof(secret));
	p->name = u.name;
	p->user = user_subject_id(&u);
	p->users_change = namespace_users_change(ns);
	return found;
}

static const char *after_prefix(const char *s, const char *prefix)
{
	return strncmp(s, prefix, strlen(prefix)) ? NULL : s + strlen(prefix);
}

enum credential_psk_kind psk_find(const struct rpc_identity *self,
				  const struct namespace *ns, const char *name,
				  uint8_t psk[SECRET_KEY_LEN],
				  struct principal *p, msgpack_zone *zone)
{
	const char *token = after_prefix(name, PSK_TOKEN_PREFIX);
	const char *user = after_prefix(name, PSK_USER_PREFIX);
	bool strong = true; /* as the secret of every token is */
	char *copy;

	*p = (struct principal){ .role = PRINCIPAL_ENROLLING };
	if (!(token && psk_find_token(self, ns, token, psk, p)) &&
	    !(user && psk_find_user(self, ns, user, psk, p, &strong)))
		return CREDENTIAL_PSK_UNKNOWN;
	copy = msgpack_zone_malloc(zone, p->name.len + 1);
	if (!copy)
		abort();
	p->name.ptr = memcpy(copy, p->name.ptr, p->name.len);
	return strong ? CREDENTIAL_PSK_STRONG : CREDENTIAL_PSK_WEAK;
}
