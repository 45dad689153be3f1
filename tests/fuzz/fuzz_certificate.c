/*
 * Fuzzes what a process reads before it has verified a signature: a peer's
 * certificate and its principal, a CA's certificate, and, behind the checksum
 * (no_checksum.c), its own stored credential.
 *
 * The first byte selects the parser: P (peer), A (authority) or S (stored).
 */

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "fuzz/fuzz.h"
#include "fuzz/seeds.h"
#include "runtime/report/log.h"
#include "security/certificate.h"

static const uint8_t key[SECRET_KEY_LEN] = "the key of the cluster";

/* Each of these returns whether the input was accepted. */

static bool try_peer(schema_bytes der)
{
	X509 *certificate = certificate_parse(der);
	struct claims claims;
	msgpack_zone zone;
	bool valid;

	msgpack_zone_init(&zone, 1024);
	valid = certificate && certificate_claims(certificate, &zone, &claims);
	assert(!valid || claims.principal.role != PRINCIPAL_ENROLLING);
	msgpack_zone_destroy(&zone);
	X509_free(certificate);
	return valid;
}

static bool try_authority(schema_bytes der)
{
	struct authority *a = authority_parse(der);
	const bool valid = a != NULL;

	assert(!a || (a->id && a->key));
	authority_put(a);
	return valid;
}

static bool try_stored(schema_bytes stored)
{
	struct credential *c = credential_new();
	struct err err;
	const int rv = credential_import(c, stored.ptr, stored.len, &err);

	credential_renew_in_ms(c);
	credential_free(c);
	return rv == 0;
}

static bool try_input(const uint8_t *data, size_t size)
{
	const schema_bytes rest = { data + 1, size - 1 };

	log_set_level(LOG_LEVEL_NONE);
	if (data[0] == 'P')
		return try_peer(rest);
	return data[0] == 'A' ? try_authority(rest) : try_stored(rest);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	if (size)
		try_input(data, size);
	return 0;
}

/* The first letter of `name` selects the parser. */
static void give_bytes(fuzz_seed_fn give, const char *name, schema_bytes bytes)
{
	uint8_t *input = mem_alloc(bytes.len + 1);

	input[0] = (uint8_t)name[0];
	memcpy(input + 1, bytes.ptr, bytes.len);
	assert(try_input(input, bytes.len + 1));
	give(name, input, bytes.len + 1);
	free(input);
}

void fuzz_seeds(fuzz_seed_fn give)
{
	static const schema_bytes paths[] = { { "/a", 2 }, { "/b/c", 4 } };
	static const uint32_t groups[] = { 5, 70000 };
	const struct principal p = { .role = PRINCIPAL_CLIENT,
				     .name = { "host", 4 },
				     .identity = 1,
				     .token = 2,
				     .paths = { paths, 2 },
				     .has_uid = true,
				     .groups = { groups, 2 } };
	struct credential *master, *host = credential_new();
	struct authority *ca = authority_derive(key);
	uint8_t public_key[CREDENTIAL_PUBLIC_KEY_LEN];
	struct enroll_reply reply = { .trust.version = 1 };
	msgpack_zone zone;
	struct err err;
	void *stored;
	size_t len;

	msgpack_zone_init(&zone, 1024);
	credential_public_key(host, public_key);
	if (credential_from_key(&master, key, NULL, NULL, &err) ||
	    credential_issue(master, &p,
			     (schema_bytes){ public_key, sizeof(public_key) },
			     3600000, &zone, &reply.chain, &err))
		abort();
	credential_describe_trust(master, &zone, &reply.trust);
	if (credential_install(host, &reply, &err))
		abort();
	stored = credential_export(host, &len);
	give_bytes(give, "Peer", reply.chain.at[0]);
	give_bytes(give, "Authority", (schema_bytes){ ca->der, ca->der_len });
	give_bytes(give, "Stored", (schema_bytes){ stored, len });
	free(stored);
	authority_put(ca);
	credential_free(host);
	credential_free(master);
	msgpack_zone_destroy(&zone);
}
