/* Implements token_client.h. */
#include "csi/common/token_client.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/scope.h"
#include "security/login.h"

/* A closed client ends its calls and TLS handshakes in the background, and does
 * not report when it is done with the login. */
#define LINGER_MS 60000

struct csi_token_client {
	struct loop *loop;
	struct login *login;
	struct client *client;
	struct timer linger;
};

int csi_token_client_open(struct csi_token_client **out, struct loop *loop,
			  const struct config *config, const char *token,
			  uint64_t wait_ms, struct err *err)
{
	const struct login_options how = { .use = LOGIN_FOR_PROGRAM,
					   .given.token = token };
	struct client_options o = {
		.masters = (const char *const *)config->master_addresses,
		.identity.role = RPC_CLIENT,
		.wait_ms = wait_ms,
	};
	struct csi_token_client *t;
	const int rv = login_open(&o.login, &how, NULL, err);

	*out = NULL;
	if (rv)
		return rv;
	free(o.login->source);
	o.login->source = mem_str("the token in the volume's Secret");
	o.identity.credential = o.login->credential;
	*out = t = mem_alloc(sizeof(*t));
	t->loop = loop;
	t->login = o.login;
	t->client = client_new(loop, &o);
	list_init(&t->linger.link);
	return 0;
}

struct client *csi_token_client_get(const struct csi_token_client *t)
{
	return t->client;
}

bool csi_token_client_is_above(const struct csi_token_client *t,
			       const char *path)
{
	const schema_bytes bytes = { path, strlen(path) };
	struct principal p;
	msgpack_zone zone;
	size_t depth;
	bool is_above;

	if (!msgpack_zone_init(&zone, MSGPACK_ZONE_CHUNK_SIZE))
		abort();
	is_above = credential_own_principal(t->login->credential, &zone, &p) &&
		   scope_locate(p.paths, bytes, &depth) == SCOPE_BELOW;
	msgpack_zone_destroy(&zone);
	return is_above;
}

static void token_client_free(struct timer *timer)
{
	struct csi_token_client *t =
		container_of(timer, struct csi_token_client, linger);

	login_free(t->login);
	free(t);
}

void csi_token_client_close(struct csi_token_client *t)
{
	if (!t)
		return;
	client_close(t->client);
	loop_timer_start(t->loop, &t->linger, LINGER_MS, token_client_free);
}
