/* Tests the master's calls about join tokens, and the long poll `trust`. */

#include "master_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "core/namespace/security/subjects.h"
#include "master/security/psk.h"
#include "master/state/state.h"

struct poller {
	struct rpc_pending pending;
	bool answered, tls_required;
	int code;
	uint64_t version;
	size_t n_revoked;
};

static struct namespace *tree(void)
{
	return master_namespace(f.master.master);
}

static void on_any(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

static void on_created(struct rpc_pending *p, int code, const void *reply)
{
	const struct create_token_reply *r = reply;

	end(p, code);
	if (code)
		return;
	f.id = r->subject.id;
	snprintf(f.text, sizeof(f.text), "%.*s", (int)r->text.len, r->text.ptr);
}

static int create(uint64_t sequence, const char *path)
{
	const schema_bytes paths[] = { bytes(path ? path : "") };
	const struct create_token_request req = {
		.origin = { 9, sequence },
		.subject = { .role = PRINCIPAL_CLIENT,
			     .paths = { paths, path != NULL } },
	};

	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(create_token), &f.pending, &req,
		 on_created);
	return await();
}

static int revoke_token(uint64_t id)
{
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(revoke), &f.pending,
		 &(struct revoke_request){ .id = id }, on_any);
	return await();
}

static void on_tls(struct rpc_pending *p, int code, const void *reply)
{
	const struct tls_policy_reply *r = reply;

	end(p, code);
	assert_true(code || r->required);
}

static int set_tls(enum tls_action action)
{
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(tls_policy), &f.pending,
		 &(struct tls_policy_request){ .action = action }, on_tls);
	return await();
}

static void on_trust(struct rpc_pending *p, int code, const void *reply)
{
	struct poller *poller = container_of(p, struct poller, pending);
	const struct trust_reply *r = reply;

	poller->answered = true;
	poller->code = code;
	if (code)
		return;
	poller->version = r->trust.version;
	poller->tls_required = r->trust.tls_required;
	poller->n_revoked = r->trust.revoked.n;
}

static void poll_trust(struct poller *p)
{
	const struct trust_request req = { .known = p->version,
					   .wait_ms = 30000 };

	*p = (struct poller){ .pending.fd = -1 };
	rpc_call(f.client, RPC_MASTER_METHOD(trust), &p->pending, &req,
		 on_trust);
	sim_run(f.loop, 500);
}

static void bad_requests_are_refused(void **)
{
	assert_int_equal(create(2, "a"), -EINVAL);
	assert_int_equal(revoke_token(5), -ENOENT);
	assert_int_equal(set_tls(TLS_ALLOW_OLD), -EPERM);
	assert_non_null(strstr(f.text, "upgrade"));
}

static void tls_is_required_whatever_is_stored(void **)
{
	struct poller p = { 0 };

	assert_int_equal(set_tls(TLS_STATUS), 0);
	poll_trust(&p);
	assert_true(p.tls_required);
	assert_false(namespace_requires_tls(tree()));
	assert_int_equal(set_tls(TLS_REQUIRE), 0);
	assert_true(namespace_requires_tls(tree()));
}

static void a_restricted_token_stores_the_policy(void **)
{
	assert_false(namespace_requires_tls(tree()));
	assert_int_equal(create(1, "/a"), 0);
	assert_true(namespace_requires_tls(tree()));
}

static void a_retry_gets_the_same_token(void **)
{
	uint8_t psk[SECRET_KEY_LEN], found[SECRET_KEY_LEN];
	char first[sizeof(f.text)], name[CREDENTIAL_PSK_NAME_MAX];
	msgpack_zone *zone = msgpack_zone_new(1000);
	struct join_token token;
	struct principal p;

	assert_int_equal(create(1, NULL), 0);
	memcpy(first, f.text, sizeof(first));
	assert_int_equal(create(1, NULL), 0);
	assert_string_equal(f.text, first);
	assert_int_equal(join_token_parse(&token, first, strlen(first), NULL),
			 0);
	assert_string_equal(token.masters, SIM_MASTER_TCP);
	join_token_psk(&token, name, psk);
	assert_true(psk_find(&f.master.master->identity, tree(), name, found,
			     &p, zone));
	assert_memory_equal(found, psk, sizeof(psk));
	assert_true(p.role == PRINCIPAL_ENROLLING && p.token == f.id);
	assert_false(psk_find(&f.master.master->identity, tree(),
			      "token:", found, &p, zone));
	assert_false(psk_find(&f.master.master->identity, tree(),
			      "user:", found, &p, zone));
	msgpack_zone_free(zone);
}

static void on_joined(struct journal_req *, const struct namespace_result *res)
{
	assert_int_equal(res->code, 0);
}

static void a_revocation_wakes_pollers_and_a_join_does_not(void **)
{
	struct journal_record join = { .type = JOURNAL_enroll };
	struct poller p = { 0 };
	struct journal_req req;

	poll_trust(&p);
	assert_true(p.answered && p.version);
	poll_trust(&p);
	assert_int_equal(create(1, NULL), 0);
	join.enroll = (struct enroll_record){ .token = f.id,
					      .identity = 7,
					      .join = true };
	journal_submit(f.master.master->journal, &join, &req, on_joined);
	sim_run(f.loop, 3000);
	assert_false(p.answered);
	assert_int_equal(revoke_token(join.enroll.token), 0);
	sim_run(f.loop, 200);
	assert_true(p.answered && p.n_revoked == 1);

	poll_trust(&p);
	sim_run(f.loop, 30000);
	assert_true(p.answered && p.code == 0 && p.n_revoked == 0);
}

static void a_poll_ends_with_the_master(void **)
{
	struct poller p = { 0 };

	poll_trust(&p);
	poll_trust(&p);
	sim_master_end(&f.master);
	sim_run(f.loop, 100);
	assert_true(p.answered);
	assert_int_equal(p.code, -ESHUTDOWN);
}

static void on_page(struct rpc_pending *p, int code, const void *reply)
{
	const struct subjects_reply *r = reply;

	end(p, code);
	assert_int_equal(code, 0);
	f.more = r->more;
	f.n = r->subjects.n;
	if (f.n)
		f.id = r->subjects.at[f.n - 1].id;
}

static void large_tokens_are_listed_in_pages(void **)
{
	char path[TOKEN_PATHS_BYTES + 1] = "";
	struct subjects_request req = { 0 };
	size_t n = 0;

	for (size_t i = 0; i < TOKEN_PATHS_BYTES; i++)
		path[i] = i % 100 ? 'x' : '/';
	for (uint64_t i = 1; i <= 300; i++)
		assert_int_equal(create(i, path), 0);
	do {
		begin();
		rpc_call(f.client, RPC_MASTER_METHOD(subjects), &f.pending,
			 &req, on_page);
		assert_int_equal(await(), 0);
		req.after = f.id;
		n += f.n;
	} while (f.more);
	assert_int_equal(n, 300);
}

TEST_MAIN(TEST_WITH(bad_requests_are_refused),
	  TEST_WITH(tls_is_required_whatever_is_stored),
	  TEST_WITH(a_restricted_token_stores_the_policy),
	  TEST_WITH(a_retry_gets_the_same_token),
	  TEST_WITH(a_revocation_wakes_pollers_and_a_join_does_not),
	  TEST_WITH(a_poll_ends_with_the_master),
	  TEST_WITH(large_tokens_are_listed_in_pages))
