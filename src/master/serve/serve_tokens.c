/*
 * Serves the calls that create, list and revoke tokens and identities, and
 * `tls_policy` (wire/tokens.h).
 */

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "master/security/psk.h"
#include "master/serve/serve.h"
#include "runtime/network/address.h"
#include "runtime/secrets/crypto.h"

#define LOG_MODULE "master"
#include "runtime/report/log.h"

enum {
	/* Further addresses of a master are added up to this total length. */
	ADDRESSES_SHORT = 256,
	PAGE_SUBJECTS = 500,
	SUBJECT_BYTES = 128, /* on the wire, without its name and paths */
	UNPERSISTED_WALK_MAX = 200000,
};

/* ---- the TLS policy ---- */

/*
 * This release always requires TLS, whatever policy is stored.  But the journal
 * accepts a restricted token only after a record that requires TLS.
 */

struct tls_op {
	struct journal_req journal;
	struct term *term;
	struct rpc_call *call;
	const void *request;
	rpc_handler handler;
};

static void tls_on_stored(struct journal_req *journal,
			  const struct namespace_result *res)
{
	struct tls_op *op = container_of(journal, struct tls_op, journal);

	if (res->code)
		rpc_fail_err(op->call, res->code, NULL);
	else if (op->term->state == TERM_ENDED)
		rpc_fail_err(op->call, ERR_NOT_LEADER, NULL);
	else
		op->handler(op->term, op->call, op->request);
	free(op);
}

/* Returns false if the stored policy requires TLS.  Otherwise journals that,
 * and then gives the call to `handler` again. */
static bool tls_store_first(struct term *t, struct rpc_call *call,
			    const void *request, rpc_handler handler)
{
	struct journal_record r = { .type = JOURNAL_tls_policy,
				    .tls_policy.required = true };
	struct tls_op *op;

	if (namespace_requires_tls(journal_namespace(t->o.journal)))
		return false;
	op = mem_alloc(sizeof(*op));
	*op = (struct tls_op){
		.term = t, .call = call, .request = request, .handler = handler
	};
	journal_submit(t->o.journal, &r, &op->journal, tls_on_stored);
	return true;
}

void serve_tls_policy(void *role, struct rpc_call *call, const void *request)
{
	const struct tls_policy_request *req = request;

	if (req->action == TLS_ALLOW_OLD)
		rpc_fail(call, -EPERM, TLS_ALLOW_OLD_REFUSAL);
	else if (req->action != TLS_REQUIRE ||
		 !tls_store_first(role, call, request, serve_tls_policy))
		rpc_reply(call, &(struct tls_policy_reply){ .required = true });
}

/* ---- creating ---- */

struct create_op {
	struct journal_req journal;
	struct term *term;
	struct rpc_call *call;
	struct join_token token;
};

static void create_add_addresses(char *out, size_t size, const char *list,
				 bool loopback)
{
	char *address;

	while ((address = address_list_next(&list))) {
		if (loopback || !address_is_loopback(address))
			address_list_add(out, size, address);
		free(address);
	}
}

/* One address of each master comes first.  The others are for hosts that cannot
 * resolve or reach it.  Loopback addresses are the last resort. */
static void create_list_masters(const struct master *m,
				char out[JOIN_TOKEN_MASTERS_MAX])
{
	struct journal_member member;

	for (int loopback = 0; loopback < 2 && !*out; loopback++) {
		for (unsigned i = 0; journal_member(m->journal, i, &member);
		     i++)
			create_add_addresses(
				out, JOIN_TOKEN_MASTERS_MAX,
				member_address(&m->roster, &member), loopback);
		for (unsigned i = 0; strlen(out) < ADDRESSES_SHORT &&
				     journal_member(m->journal, i, &member);
		     i++)
			create_add_addresses(
				out, ADDRESSES_SHORT,
				member_addresses(&m->roster, &member),
				loopback);
	}
}

static void create_refuse(struct rpc_call *call, int code)
{
	if (code == -EDQUOT)
		rpc_fail(call, code,
			 "the cluster has reached the limit of %d tokens: "
			 "create tokens with --ttl, and revoke unused ones; "
			 "they stop counting after about 11 days",
			 TOKENS_MAX);
	else
		rpc_fail_err(call, code, NULL);
}

/* The token comes from the namespace, because a retry must get that of the
 * first attempt. */
static void create_on_applied(struct journal_req *journal,
			      const struct namespace_result *res)
{
	struct create_op *op = container_of(journal, struct create_op, journal);
	const struct term *t = op->term;
	struct subject_view v;
	char *text;

	if (res->code) {
		create_refuse(op->call, res->code);
	} else if (!namespace_subject(journal_namespace(t->o.journal), res->id,
				      &v) ||
		   !psk_open_token(t->o.identity, &v, &op->token)) {
		rpc_fail(op->call, -ENOENT,
			 "the new token was removed or cannot be decrypted: "
			 "create another");
	} else {
		text = join_token_format(&op->token);
		rpc_reply(op->call,
			  &(struct create_token_reply){
				  .subject = v.info,
				  .text = str_of(text),
				  .masters = str_of(op->token.masters) });
		secret_wipe(text, strlen(text));
		free(text);
	}
	secret_wipe(op, sizeof(*op));
	free(op);
}

static void create_submit(struct create_op *op,
			  const struct create_token_request *req)
{
	struct term *t = op->term;
	uint8_t sealed[TOKEN_SEALED_LEN];
	struct journal_record r = {
		.type = JOURNAL_join_token,
		.stamp = { .client = req->origin.client,
			   .sequence = req->origin.sequence },
		.join_token = { .subject = { .role = req->subject.role,
					     .name = req->subject.name,
					     .paths = req->subject.paths,
					     .writable = req->subject.writable,
					     .read_only =
						     req->subject.read_only,
					     .provisioner =
						     req->subject.provisioner,
					     .gateway = req->subject.gateway },
				.sealed = { sealed, sizeof(sealed) },
				.ttl_ms = req->ttl_ms },
	};

	memcpy(op->token.cluster, t->o.identity->cluster,
	       sizeof(op->token.cluster));
	while (!op->token.id)
		secret_random(&op->token.id, sizeof(op->token.id));
	secret_random(op->token.secret, sizeof(op->token.secret));
	psk_seal_token(t->o.identity, &op->token, sealed);
	r.join_token.subject.id = op->token.id;
	journal_submit(t->o.journal, &r, &op->journal, create_on_applied);
}

void serve_create_token(void *role, struct rpc_call *call, const void *request)
{
	const struct create_token_request *req = request;
	const char *fault = subject_validate_token(&req->subject);
	struct term *t = role;
	struct create_op *op;
	struct err err;

	if (crypto_check(CRYPTO_SECRETS, &err)) {
		rpc_fail(call, -EPROTO, "%s", err.msg);
		return;
	}
	if (req->masters.len >= JOIN_TOKEN_MASTERS_MAX)
		fault = "the masters' addresses can have at most 1023 bytes";
	if (fault) {
		rpc_fail(call, -EINVAL, "%s", fault);
		return;
	}
	if (subject_is_scoped(&req->subject) &&
	    tls_store_first(t, call, request, serve_create_token))
		return;
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	if (req->masters.len)
		memcpy(op->token.masters, req->masters.ptr, req->masters.len);
	else
		create_list_masters(t->o.owner, op->token.masters);
	create_submit(op, req);
}

/* ---- listing ---- */

void serve_subjects(void *role, struct rpc_call *call, const void *request)
{
	const struct subjects_request *req = request;
	const struct term *t = role;
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct subject_view *views = mem_array(PAGE_SUBJECTS, sizeof(*views));
	struct subject_info *infos = mem_array(PAGE_SUBJECTS, sizeof(*infos));
	struct subjects_reply reply = { .subjects.at = infos };
	size_t n = 0, bytes = 0;

	for (uint64_t id = req->after;
	     !reply.more && namespace_next_subject(ns, id, &views[n]);) {
		infos[n] = views[n].info;
		id = infos[n].id;
		if (req->identities != (infos[n].token != 0))
			continue;
		bytes += SUBJECT_BYTES + infos[n].name.len;
		for (size_t i = 0; i < infos[n].paths.n; i++)
			bytes += infos[n].paths.at[i].len + 3;
		reply.more = ++n == PAGE_SUBJECTS || bytes >= REPLY_BYTES;
	}
	reply.subjects.n = n;
	rpc_reply(call, &reply);
	free(infos);
	free(views);
}

/* ---- revoking ---- */

struct revoke_op {
	struct journal_req journal;
	struct term *term;
	struct rpc_call *call;
	uint64_t id;
	uint32_t identities; /* of a token, before the revocation */
	uint64_t revoked_ms; /* likewise */
	uint32_t *workers;
	size_t n_workers;
};

static bool revoke_has_worker(const struct revoke_op *op, uint32_t worker)
{
	for (size_t i = 0; i < op->n_workers; i++)
		if (op->workers[i] == worker)
			return true;
	return false;
}

static void revoke_find_workers(struct revoke_op *op,
				const struct namespace *ns)
{
	struct subject_view v;

	for (uint64_t id = 0; namespace_next_subject(ns, id, &v);) {
		id = v.info.id;
		if (!v.info.worker || (id != op->id && v.info.token != op->id))
			continue;
		op->workers = mem_resize(op->workers, op->n_workers + 1,
					 sizeof(*op->workers));
		op->workers[op->n_workers++] = v.info.worker;
	}
}

/* Whether a revoked worker has the draft, and no live one. */
static bool revoke_strands(const struct revoke_op *op,
			   const schema_u32_array *holders)
{
	bool revoked = false;

	for (size_t i = 0; i < holders->n; i++) {
		const struct known_worker *k =
			workers_get(&op->term->workers, holders->at[i]);

		if (k && k->live)
			return false;
		revoked |= revoke_has_worker(op, holders->at[i]);
	}
	return revoked;
}

static void revoke_count_unpersisted(const struct revoke_op *op,
				     const struct namespace *ns,
				     struct revoke_reply *reply)
{
	struct inode_view v;
	unsigned visited = 0;

	for (enum backlog b = BACKLOG_QUEUED; b < BACKLOGS; b++)
		for (struct backlog_view at = { 0 };
		     backlog_next(ns, b, at.ino, &at);) {
			if (visited++ == UNPERSISTED_WALK_MAX) {
				reply->partial = true;
				return;
			}
			if (namespace_get_ino(ns, at.ino, &v) ||
			    !revoke_strands(op, &v.staged.workers))
				continue;
			reply->unpersisted_files++;
			reply->unpersisted_bytes += v.length;
		}
}

static void revoke_finish(struct revoke_op *op)
{
	const struct namespace *ns = journal_namespace(op->term->o.journal);
	struct revoke_reply reply = { .workers = { op->workers,
						   op->n_workers } };
	struct subject_view v;

	for (size_t i = 0; i < op->n_workers; i++)
		workers_expel(&op->term->workers, op->workers[i]);
	if (op->n_workers)
		revoke_count_unpersisted(op, ns, &reply);
	if (namespace_subject(ns, op->id, &v))
		reply.subject = v.info;
	reply.subject.identities = op->identities;
	reply.subject.revoked_ms = op->revoked_ms;
	log_info("credential revoked",
		 "id=%016" PRIx64 " workers=%zu unpersisted_files=%" PRIu64,
		 op->id, op->n_workers, reply.unpersisted_files);
	rpc_reply(op->call, &reply);
}

static void revoke_on_applied(struct journal_req *journal,
			      const struct namespace_result *res)
{
	struct revoke_op *op = container_of(journal, struct revoke_op, journal);

	if (res->code)
		rpc_fail_err(op->call, res->code, NULL);
	else
		revoke_finish(op);
	free(op->workers);
	free(op);
}

/* A revocation is idempotent, so its record needs no origin. */
void serve_revoke(void *role, struct rpc_call *call, const void *request)
{
	const struct revoke_request *req = request;
	const char *kind = req->identity ? "identity" : "token";
	struct term *t = role;
	const struct namespace *ns = journal_namespace(t->o.journal);
	struct journal_record r = {
		.type = JOURNAL_revoke,
		.revoke = { req->id, certificate_valid_ms(t) },
	};
	struct subject_view v;
	struct revoke_op *op;

	if (!namespace_subject(ns, req->id, &v) ||
	    req->identity != (v.info.token != 0)) {
		rpc_fail(call, -ENOENT,
			 "there is no %s %016" PRIx64
			 "; `acached admin %s list` shows the IDs",
			 kind, req->id, kind);
		return;
	}
	op = mem_alloc(sizeof(*op));
	op->term = t;
	op->call = call;
	op->id = req->id;
	op->identities = v.info.identities;
	op->revoked_ms = v.info.revoked_ms;
	revoke_find_workers(op, ns);
	journal_submit(t->o.journal, &r, &op->journal, revoke_on_applied);
}
