/* Makes and checks tickets, with HMAC-SHA-256 to derive a principal's key and
 * AES-256-CMAC (NIST SP 800-38B) for each ticket. */
#include "security/ticket.h"

#include <endian.h>
#include <openssl/core_names.h>
#include <openssl/evp.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "runtime/secrets/crypto.h"

#define DERIVATION_LABEL "acached ticket 1"

struct ticket_signer {
	size_t n_keys;
	uint8_t keys[CREDENTIAL_TICKET_KEYS][SECRET_KEY_LEN];
	EVP_MAC_CTX *macs[CREDENTIAL_TICKET_KEYS]; /* NULL until first used */
};

/* These calls of OpenSSL fail only for lack of memory. */
static void ticket_must(bool ok)
{
	if (!ok)
		abort();
}

static void ticket_encode_subject(msgpack_sbuffer *out,
				  const uint8_t cluster[16],
				  const struct principal *p)
{
	struct principal rights = *p;
	msgpack_packer packer;

	/* It changes when the credential is renewed, and limits nothing. */
	rights.users_change = 0;
	msgpack_packer_init(&packer, out, msgpack_sbuffer_write);
	schema_put_str(&packer, &(schema_str){ DERIVATION_LABEL,
					       strlen(DERIVATION_LABEL) });
	schema_put_bytes(&packer, &(schema_bytes){ cluster, 16 });
	principal_put_hashed(&packer, &rights);
}

struct ticket_signer *ticket_signer_new(struct credential *c,
					const uint8_t cluster[16],
					const struct principal *p)
{
	uint8_t keys[CREDENTIAL_TICKET_KEYS][SECRET_KEY_LEN];
	const size_t n = c && !crypto_check(CRYPTO_TICKETS, NULL)
				 ? credential_ticket_keys(c, keys)
				 : 0;
	struct ticket_signer *s;
	msgpack_sbuffer subject;

	if (!n)
		return NULL;
	s = mem_alloc(sizeof(*s));
	s->n_keys = n;
	msgpack_sbuffer_init(&subject);
	ticket_encode_subject(&subject, cluster, p);
	for (size_t i = 0; i < n; i++)
		secret_mac(keys[i], subject.data, subject.size, s->keys[i]);
	msgpack_sbuffer_destroy(&subject);
	secret_wipe(keys, sizeof(keys));
	return s;
}

void ticket_signer_free(struct ticket_signer *s)
{
	if (!s)
		return;
	for (size_t i = 0; i < s->n_keys; i++)
		EVP_MAC_CTX_free(s->macs[i]);
	secret_wipe(s, sizeof(*s));
	free(s);
}

static EVP_MAC_CTX *ticket_new_mac(const uint8_t key[SECRET_KEY_LEN])
{
	char cipher[] = "AES-256-CBC";
	const OSSL_PARAM params[] = {
		OSSL_PARAM_construct_utf8_string(OSSL_MAC_PARAM_CIPHER, cipher,
						 0),
		OSSL_PARAM_construct_end(),
	};
	EVP_MAC *cmac = EVP_MAC_fetch(NULL, OSSL_MAC_NAME_CMAC, NULL);
	EVP_MAC_CTX *mac = cmac ? EVP_MAC_CTX_new(cmac) : NULL;

	EVP_MAC_free(cmac);
	ticket_must(mac && EVP_MAC_init(mac, key, SECRET_KEY_LEN, params));
	return mac;
}

static uint64_t ticket_compute(struct ticket_signer *s, size_t key,
			       enum ticket_right right, uint64_t id)
{
	const uint64_t message[2] = { htobe64(right), htobe64(id) };
	uint64_t tag[2];
	size_t len;

	if (s->macs[key])
		ticket_must(EVP_MAC_init(s->macs[key], NULL, 0, NULL));
	else
		s->macs[key] = ticket_new_mac(s->keys[key]);
	ticket_must(
		EVP_MAC_update(s->macs[key], (const uint8_t *)message,
			       sizeof(message)) &&
		EVP_MAC_final(s->macs[key], (uint8_t *)tag, &len, sizeof(tag)));
	return tag[0] ? be64toh(tag[0]) : 1;
}

uint64_t ticket_make(struct ticket_signer *s, enum ticket_right right,
		     uint64_t id)
{
	return s ? ticket_compute(s, 0, right, id) : 0;
}

uint64_t ticket_check(struct ticket_signer *s, enum ticket_right right,
		      uint64_t id, uint64_t ticket)
{
	uint64_t current;

	if (!s || !ticket)
		return 0;
	current = ticket_compute(s, 0, right, id);
	if (current == ticket)
		return current;
	for (size_t key = 1; key < s->n_keys; key++)
		if (ticket_compute(s, key, right, id) == ticket)
			return current;
	return 0;
}

bool ticket_keys_are_rotating(const struct ticket_signer *s)
{
	return s && s->n_keys > 1;
}
