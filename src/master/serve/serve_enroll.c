/* Serves the calls by which a process gets its certificate and the trust state
 * (wire/security.h).  Only a join waits for the journal. */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/security/rights.h"
#include "master/serve/serve.h"
#include "security/credential.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

struct join_op {
	struct journal_req journal;
	struct term *term;
	struct rpc_call *call;
	const struct enroll_request *req;
	struct principal joined; /* only its identity and token */
};

void serve_trust(void *role, struct rpc_call *call, const void *request)
{
	const struct term *t = role;
	struct master *m = t->o.owner;

	trust_publisher_poll(&m->trust, call, request);
}

uint64_t certificate_valid_ms(const struct term *t)
{
	const struct master *m = t->o.owner;

	return m->o.credential_life_ms + m->o.credential_grace_ms;
}

/* ---- notes in the journal ---- */

static void enroll_on_noted(struct journal_req *req,
			    const struct namespace_result *)
{
	free(req);
}

/* Nothing waits for the note.  If it is lost, the next renewal or registration
 * repeats it. */
static void enroll_note(struct term *t, const struct principal *p,
			uint32_t worker)
{
	struct journal_record r = {
		.type = JOURNAL_enroll,
		.enroll = { .token = p->token,
			    .identity = p->identity,
			    .valid_ms = certificate_valid_ms(t),
			    .worker = worker },
	};

	journal_submit(t->o.journal, &r, mem_alloc(sizeof(struct journal_req)),
		       enroll_on_noted);
}

void enroll_note_worker(struct term *t, const struct principal *p,
			uint32_t worker)
{
	struct subject_view v;

	if (namespace_subject(journal_namespace(t->o.journal), p->identity,
			      &v) &&
	    v.info.worker != worker)
		enroll_note(t, p, worker);
}

/* ---- issuing ---- */

static void enroll_issue(struct term *t, struct rpc_call *call,
			 const struct rights *r, schema_bytes public_key)
{
	struct master *m = t->o.owner;
	struct enroll_reply reply = {
		.trust = trust_publisher_state(&m->trust, r->principal.role),
		.now_ms = t->o.wall_ms(t->o.owner),
	};
	const uint64_t keep_ms = reply.now_ms + certificate_valid_ms(t) +
				 SUBJECT_MARGIN_MS - SUBJECT_USE_MS;
	msgpack_zone zone;
	struct err err;
	int rv;

	if (!msgpack_zone_init(&zone, MSGPACK_ZONE_CHUNK_SIZE))
		abort();
	rv = credential_issue(m->identity.credential, &r->principal, public_key,
			      m->o.credential_life_ms, &zone, &reply.chain,
			      &err);
	if (!rv && r->principal.token && r->subject.kept_ms < keep_ms)
		enroll_note(t, &r->principal, 0);
	if (rv)
		rpc_fail_err(call, rv, &err);
	else
		rpc_reply(call, &reply);
	msgpack_zone_destroy(&zone);
}

/* ---- joining ---- */

static void join_refuse(const struct join_op *op, int code)
{
	if (code == -EDQUOT)
		rpc_fail(
			op->call, code,
			"the token has reached the limit of %d identities: ask "
			"an administrator for a new token",
			TOKEN_IDENTITIES_MAX);
	else if (code == -EUSERS)
		rpc_fail(op->call, code,
			 "the cluster has reached the limit of %d identities, "
			 "or %d for clients: an administrator must revoke "
			 "tokens that are no longer used",
			 IDENTITIES_MAX, IDENTITIES_MAX - WORKER_IDENTITIES);
	else
		rpc_fail(op->call, code, "cannot join: %s", err_text(code));
}

static void join_on_applied(struct journal_req *journal,
			    const struct namespace_result *res)
{
	struct join_op *op = container_of(journal, struct join_op, journal);
	struct rights r;
	struct err err;
	int rv = res->code;

	if (rv && rv != -EKEYREVOKED) {
		join_refuse(op, rv);
	} else if ((rv = rights_of(&r, journal_namespace(op->term->o.journal),
				   &op->joined, 0, &err))) {
		rpc_fail_err(op->call, rv, &err);
	} else {
		log_info("identity joined",
			 "identity=%016" PRIx64 " token=%016" PRIx64
			 " role=%s address=%s",
			 op->joined.identity, op->joined.token,
			 principal_role_name(r.principal.role),
			 rpc_call_peer(op->call)->address);
		enroll_issue(op->term, op->call, &r, op->req->public_key);
	}
	free(op);
}

/* A retry gets the same id, and so does a revoked identity that joins again
 * with its old key.  The hash is keyed, so a caller cannot choose its id. */
static uint64_t join_identity_id(const struct term *t, uint64_t token,
				 schema_bytes public_key)
{
	uint8_t input[sizeof(token) + CREDENTIAL_PUBLIC_KEY_LEN];
	uint8_t key[SECRET_KEY_LEN], mac[32];
	struct keyring ring;
	uint64_t id;

	memcpy(input, &token, sizeof(token));
	memcpy(input + sizeof(token), public_key.ptr, public_key.len);
	keyring_current(&ring, t->o.identity->credential, t->o.identity->key);
	secret_derive(keyring_active(&ring), "identity ids", key);
	secret_mac(key, input, sizeof(input), mac);
	keyring_wipe(&ring);
	secret_wipe(key, sizeof(key));
	memcpy(&id, mac, sizeof(id));
	return id | 1;
}

/* The host chooses its name, which is no reason to refuse it. */
static schema_str join_clean_name(schema_str name, char out[SUBJECT_NAME_MAX])
{
	size_t n;

	for (n = 0; n < name.len && n < SUBJECT_NAME_MAX; n++) {
		out[n] = name.ptr[n];
		if (!subject_name_ok((schema_str){ out + n, 1 }))
			out[n] = '?';
	}
	return (schema_str){ out, n };
}

static void join_submit(struct term *t, struct rpc_call *call,
			const struct enroll_request *req, uint64_t token)
{
	struct join_op *op = mem_alloc(sizeof(*op));
	char name[SUBJECT_NAME_MAX];
	struct journal_record r = {
		.type = JOURNAL_enroll,
		.enroll = { .token = token,
			    .identity =
				    join_identity_id(t, token, req->public_key),
			    .join = true,
			    .name = join_clean_name(req->name, name),
			    .valid_ms = certificate_valid_ms(t) },
	};

	op->term = t;
	op->call = call;
	op->req = req;
	op->joined.token = token;
	op->joined.identity = r.enroll.identity;
	journal_submit(t->o.journal, &r, &op->journal, join_on_applied);
}

static int enroll_check(const struct term *t, const struct principal *caller,
			const struct enroll_request *req, struct err *err)
{
	if (!t->o.identity->credential)
		return err_set(err, -EOPNOTSUPP,
			       "this master issues no certificates");
	if (req->public_key.len != CREDENTIAL_PUBLIC_KEY_LEN)
		return err_set(err, -EINVAL, "a public key must have %d bytes",
			       CREDENTIAL_PUBLIC_KEY_LEN);
	if (req->narrow && caller->role == PRINCIPAL_ENROLLING)
		return err_set(err, -EACCES,
			       "only a process that has enrolled may certify "
			       "local programs");
	if (!req->narrow && caller->role == PRINCIPAL_ADMIN)
		return err_set(err, -EACCES,
			       "an administrator issues its own certificate, "
			       "with the cluster key");
	return 0;
}

void serve_enroll(void *role, struct rpc_call *call, const void *request)
{
	const struct principal *caller = rpc_call_principal(call);
	const struct enroll_request *req = request;
	struct term *t = role;
	struct rights r;
	struct err err;
	int rv = enroll_check(t, caller, req, &err);

	if (!rv)
		rv = rights_of(&r, journal_namespace(t->o.journal), caller,
			       t->o.wall_ms(t->o.owner), &err);
	if (!rv && req->narrow)
		rv = rights_narrow(&r, &req->to, &err);
	if (rv)
		rpc_fail_err(call, rv, &err);
	else if (req->join && caller->role == PRINCIPAL_ENROLLING &&
		 caller->token)
		join_submit(t, call, req, caller->token);
	else
		enroll_issue(t, call, &r, req->public_key);
}
