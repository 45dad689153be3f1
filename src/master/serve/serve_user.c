/* Serves the calls about gateway users and their tokens (wire/users.h). */

#include <errno.h>
#include <stdlib.h>

#include "base/mem.h"
#include "core/namespace/security/users.h"
#include "master/serve/serve.h"
#include "runtime/secrets/secret.h"
#include "security/keyring.h"

struct user_op {
	struct journal_req journal;
	struct term *term;
	struct rpc_call *call;
	char *name; /* of the user */
};

static void submit(struct term *t, struct rpc_call *call,
		   struct journal_record *r, schema_str name,
		   void (*done)(struct journal_req *req,
				const struct namespace_result *res))
{
	struct user_op *op = mem_alloc(sizeof(*op));

	op->term = t;
	op->call = call;
	op->name = mem_strn(name.ptr, name.len);
	journal_submit(t->o.journal, r, &op->journal, done);
}

static void refuse(const struct user_op *op, int code)
{
	if (code == -ENOENT)
		rpc_fail(op->call, code, "there is no user %s", op->name);
	else if (code == -EEXIST)
		rpc_fail(op->call, code, "the name %s is taken", op->name);
	else if (code == -EADDRINUSE)
		rpc_fail(op->call, code, "another user has that access key");
	else if (code == -EUSERS)
		rpc_fail(op->call, code,
			 "the cluster has reached the limit of %d users: "
			 "remove one",
			 USERS_MAX);
	else if (code == -EDQUOT)
		rpc_fail(op->call, code,
			 "%s has reached the limit of %d delegation tokens: "
			 "cancel some, or revoke all with `acached admin user "
			 "rotate %s`",
			 op->name, USER_TOKENS_MAX, op->name);
	else if (code == -EKEYEXPIRED)
		rpc_fail(op->call, code,
			 "the token has expired, or was cancelled");
	else
		rpc_fail(op->call, code, "%s", err_text(code));
}

/* Holds what the reply to a gateway with a token points to. */
struct gateway_secrets {
	struct keyring ring;
	struct signing_keys {
		struct keyring ring;
		schema_bytes at[SECRET_KEYS_MAX];
	} webhdfs, forms;
	char plain[][USER_KEY_MAX];
};

static schema_bytes_array signing_keys_derive(struct signing_keys *out,
					      const struct keyring *ring,
					      const char *purpose)
{
	out->ring = *ring;
	keyring_derive(&out->ring, purpose);
	for (unsigned i = 0; i < ring->n; i++)
		out->at[i] = (schema_bytes){
			out->ring.keys[(ring->active + i) % ring->n],
			SECRET_KEY_LEN
		};
	return (schema_bytes_array){ out->at, ring->n };
}

/* The gateway gets no key that decrypts anything, so it cannot read the secrets
 * of later backups once it is revoked.  It has its role from a certificate, so
 * its connection is encrypted or local. */
static void users_reply_decrypted(const struct term *t, struct rpc_call *call,
				  struct users_reply *reply)
{
	const struct user_info *users = reply->users.at;
	const size_t n = reply->users.n;
	const size_t size = sizeof(struct gateway_secrets) + n * USER_KEY_MAX;
	schema_bytes *secrets = mem_array(n + 1, sizeof(*secrets));
	struct gateway_secrets *s = mem_alloc(size);

	rpc_identity_keys(t->o.identity, &s->ring);
	for (size_t i = 0; i < n; i++)
		if (keyring_open_user(&s->ring, &users[i], s->plain[i]))
			secrets[i] = (schema_bytes){ s->plain[i],
						     users[i].sealed.len -
							     SECRET_OVERHEAD };
	reply->secrets = (schema_bytes_array){ secrets, n };
	reply->webhdfs_keys = signing_keys_derive(&s->webhdfs, &s->ring,
						  USER_WEBHDFS_PURPOSE);
	reply->form_keys =
		signing_keys_derive(&s->forms, &s->ring, USER_FORMS_PURPOSE);
	rpc_reply(call, reply);
	secret_wipe(s, size);
	free(s);
	free(secrets);
}

void serve_users(void *role, struct rpc_call *call, const void *request)
{
	const struct users_request *req = request;
	const struct term *t = role;
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct users_reply reply = { .change = namespace_users_change(ns) };
	struct user_info *users = NULL;
	uint32_t place = 0;

	if (req->known != reply.change) {
		reply.users.at = users = mem_array(USERS_MAX, sizeof(*users));
		while (reply.users.n < USERS_MAX &&
		       namespace_next_user(ns, &place, &users[reply.users.n]))
			reply.users.n++;
	}
	if (rpc_call_principal(call)->gateway)
		users_reply_decrypted(t, call, &reply);
	else
		rpc_reply(call, &reply);
	free(users);
}

static void on_user_set(struct journal_req *journal,
			const struct namespace_result *res)
{
	struct user_op *op = container_of(journal, struct user_op, journal);
	struct set_user_reply reply = { 0 };

	if (res->code) {
		refuse(op, res->code);
	} else {
		namespace_user(journal_namespace(op->term->o.journal),
			       str_of(op->name), &reply.user);
		sessions_hold_answer(&op->term->sessions, op->call);
		rpc_reply(op->call, &reply);
	}
	free(op->name);
	free(op);
}

void serve_set_user(void *role, struct rpc_call *call, const void *request)
{
	const struct set_user_request *req = request;
	const char *fault = user_validate(&req->user, req->given);
	struct journal_record r = {
		.type = JOURNAL_user,
		.stamp = { .client = req->origin.client,
			   .sequence = req->origin.sequence },
		.user = { req->deed, req->given, req->user },
	};
	msgpack_zone zone;

	if (!msgpack_zone_init(&zone, 512))
		abort();
	/* A local command is trusted without proving its key, so it may have
	 * used that of another cluster. */
	if (fault)
		rpc_fail(call, -EINVAL, "%s", fault);
	else if ((req->given & USER_GIVEN_KEYS) &&
		 (req->user.sealed.len > USER_KEY_MAX + SECRET_OVERHEAD ||
		  !keys_adopt_secret(role, USER_SEAL_PURPOSE, req->user.name,
				     &zone, &r.user.user.sealed)))
		rpc_fail(call, -EACCES,
			 "the secret was encrypted with the key of another "
			 "cluster: check cluster.key-file");
	else
		submit(role, call, &r, req->user.name, on_user_set);
	msgpack_zone_destroy(&zone);
}

static void on_token_set(struct journal_req *journal,
			 const struct namespace_result *res)
{
	struct user_op *op = container_of(journal, struct user_op, journal);
	struct set_token_reply reply = { .number = res->id };

	if (res->code) {
		refuse(op, res->code);
	} else {
		reply.expires_ms =
			namespace_token(journal_namespace(op->term->o.journal),
					str_of(op->name), res->id);
		rpc_reply(op->call, &reply);
	}
	free(op->name);
	free(op);
}

void serve_set_token(void *role, struct rpc_call *call, const void *request)
{
	const struct set_token_request *req = request;
	const char *fault =
		user_validate(&(struct user_info){ .name = req->user }, 0);
	struct journal_record r = {
		.type = JOURNAL_token,
		.stamp = { .client = req->origin.client,
			   .sequence = req->origin.sequence },
		.token = { req->deed, req->user, req->number, req->life_ms },
	};

	if (fault)
		rpc_fail(call, -EINVAL, "%s", fault);
	else
		submit(role, call, &r, req->user, on_token_set);
}

void serve_token(void *role, struct rpc_call *call, const void *request)
{
	const struct token_request *req = request;
	const struct term *t = role;
	const uint64_t now_ms = t->o.wall_ms(t->o.owner);
	const uint64_t expires_ms = namespace_token(
		journal_namespace(t->o.journal), req->user, req->number);
	const struct token_reply reply = {
		.left_ms = expires_ms > now_ms ? expires_ms - now_ms : 0,
	};

	rpc_reply(call, &reply);
}
