/* Gives the simulated workers restricted callers and ticket keys. */

#include "tickets_fixture.h"

#include <string.h>

const struct principal alice = { .role = PRINCIPAL_CLIENT,
				 .identity = 5,
				 .has_uid = true,
				 .uid = 1000 };
const struct principal bob = { .role = PRINCIPAL_CLIENT,
			       .identity = 5,
			       .has_uid = true,
			       .uid = 1001 };

static const struct principal *caller;
static struct credential *credential;

const struct principal *__wrap_rpc_call_principal(const struct rpc_call *call);

/* Workers call each other with a node number. */
const struct principal *__wrap_rpc_call_principal(const struct rpc_call *call)
{
	const struct rpc_peer *peer = rpc_call_peer(call);

	return peer->node ? &principal_admin : caller;
}

void act_as(const struct principal *p)
{
	struct node *n;

	for (n = f.nodes; n < f.nodes + N_WORKERS; n++) {
		if (!n->client)
			continue;
		rpc_client_close(n->client);
		n->client = rpc_client_new(f.loop, n->address, &f.identity);
	}
	run(10);
	caller = p;
}

void set_ticket_keys(const char *letters)
{
	uint8_t bytes[CREDENTIAL_TICKET_KEYS][SECRET_KEY_LEN];
	schema_bytes keys[CREDENTIAL_TICKET_KEYS];
	const struct trust_state trust = {
		.version = credential_trust_version(credential) + 1,
		.ticket_keys = { keys, strlen(letters) },
	};

	for (size_t i = 0; letters[i]; i++) {
		memset(bytes[i], letters[i], SECRET_KEY_LEN);
		keys[i] = (schema_bytes){ bytes[i], SECRET_KEY_LEN };
	}
	credential_set_trust(credential, &trust);
}

uint64_t ticket_for(const struct principal *p, enum ticket_right right,
		    uint64_t id)
{
	struct ticket_signer *s = ticket_signer_new(credential, f.cluster, p);
	const uint64_t ticket = ticket_make(s, right, id);

	ticket_signer_free(s);
	return ticket;
}

void node_trust(unsigned node)
{
	f.nodes[node].worker->guard.credential = credential;
}

int tickets_setup(void **state)
{
	caller = &alice;
	credential = credential_new();
	set_ticket_keys("a");
	setup(state);
	node_trust(0);
	return 0;
}

int tickets_teardown(void **state)
{
	teardown(state);
	credential_free(credential);
	return 0;
}
