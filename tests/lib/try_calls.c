/*
 * Makes every call of a master or worker, with an empty request, as one role.
 *
 *     try_calls master|worker ADDRESS KEY-FILE ROLE
 *     try_calls master ADDRESS TOKEN enrolling
 *
 * ROLE is admin, worker, gateway, client, read-only or user.  Its certificate
 * is issued with the cluster key.  Prints "CALL CODE MESSAGE" for each call.
 */

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "rpc/client.h"
#include "rpc/method.h"
#include "rpc/transport.h"
#include "runtime/loop/loop_uv.h"
#include "security/token.h"

#define LIFE_MS   600000
#define ANSWER_MS 30000

struct attempt {
	struct rpc_pending pending;
	const char *name;
};

static struct loop *loop;
static struct err err;
static unsigned waiting;

static void check(int rv)
{
	if (!rv)
		return;
	fprintf(stderr, "try_calls: %s\n", err.msg);
	exit(1);
}

static struct credential *credential_of_token(const char *text)
{
	char name[CREDENTIAL_PSK_NAME_MAX];
	uint8_t psk[SECRET_KEY_LEN];
	struct join_token token;

	check(join_token_parse(&token, text, strlen(text), &err));
	join_token_psk(&token, name, psk);
	return credential_from_psk(name, psk);
}

static struct credential *credential_of_role(const char *key_file,
					     const char *role)
{
	/* No process has seen the users of this version, so none knows that
	 * this one does not exist. */
	struct principal p = { .role = PRINCIPAL_CLIENT,
			       .users_change = UINT64_MAX };
	uint8_t public_key[CREDENTIAL_PUBLIC_KEY_LEN];
	struct enroll_reply reply = { .trust.version = 1 };
	struct credential *admin, *made;
	msgpack_zone zone;

	check(credential_from_key_file(&admin, key_file, NULL, NULL, &err));
	if (strcmp(role, "admin") == 0)
		return admin;
	p.read_only = strcmp(role, "read-only") == 0;
	p.gateway = strcmp(role, "gateway") == 0;
	if (strcmp(role, "worker") == 0 || p.gateway)
		p.role = PRINCIPAL_WORKER;
	if (strcmp(role, "user") == 0) {
		p.role = PRINCIPAL_USER;
		p.has_uid = true;
		p.uid = p.gid = 1000;
		p.user = 1;
	}
	made = credential_new();
	credential_public_key(made, public_key);
	if (!msgpack_zone_init(&zone, 4096))
		abort();
	check(credential_issue(admin, &p,
			       (schema_bytes){ public_key, sizeof(public_key) },
			       LIFE_MS, &zone, &reply.chain, &err));
	credential_describe_trust(admin, &zone, &reply.trust);
	check(credential_install(made, &reply, &err));
	msgpack_zone_destroy(&zone);
	credential_free(admin);
	return made;
}

static void on_answer(struct rpc_pending *p, int code, const void *)
{
	struct attempt *a = container_of(p, struct attempt, pending);

	if (code && !p->answered) {
		fprintf(stderr, "try_calls: %s: %s\n", a->name, p->err.msg);
		exit(1);
	}
	printf("%s %d %s\n", a->name, code, code ? p->err.msg : "");
	free(a);
	if (--waiting == 0)
		loop_uv_stop(loop);
}

static void try_all(struct rpc_client *client, const struct rpc_method *methods,
		    unsigned n)
{
	for (const struct rpc_method *m = methods; m < methods + n; m++) {
		struct attempt *a;

		if (!m->name)
			continue;
		a = mem_array(1, sizeof(*a));
		*a = (struct attempt){ .name = m->name };
		a->pending.deadline_ms = loop_now_ms(loop) + ANSWER_MS;
		waiting++;
		rpc_call_encoded(client, m, &a->pending, "\x90", 1, on_answer);
	}
}

int main(int argc, char **argv)
{
	/* The role in the hello is only a claim, so claim the highest. */
	struct rpc_identity identity = { .role = RPC_MASTER };
	struct rpc_client *client;

	if (argc != 5) {
		fprintf(stderr, "see try_calls.c for the arguments\n");
		return 2;
	}
	/* A real master's `checkpoint` would delay `backup` for a minute. */
	if (strcmp(argv[4], "admin") == 0)
		identity.role = RPC_CLIENT;
	identity.credential = strcmp(argv[4], "enrolling") == 0
				      ? credential_of_token(argv[3])
				      : credential_of_role(argv[3], argv[4]);
	loop = loop_uv_new();
	transport_real_init(loop);
	client = rpc_client_new(loop, argv[2], &identity);
	if (strcmp(argv[1], "master") == 0)
		try_all(client, rpc_master_methods, rpc_n_master_methods);
	else
		try_all(client, rpc_worker_methods, rpc_n_worker_methods);
	try_all(client, rpc_process_methods, rpc_n_process_methods);
	loop_uv_run(loop);
	return 0;
}
