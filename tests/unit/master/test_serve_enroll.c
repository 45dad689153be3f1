/* Tests what the leader gives to the holders of tokens, and what it refuses. */

#include "access_fixture.h"

#include <string.h>

#include "master/state/state.h"

static int enroll_as(struct actor *a, bool join, unsigned host)
{
	uint8_t public_key[CREDENTIAL_PUBLIC_KEY_LEN] = { 1 };

	memcpy(public_key + 1, &host, sizeof(host));
	return CALL(a, enroll, .public_key = { public_key, sizeof(public_key) },
		    .join = join, .name = str("host\n"));
}

static struct actor *enrolling(enum principal_role role)
{
	struct actor *a = scoped("/m", NULL);

	assert_ok(CALL(admin, create_token, .subject.role = role));
	a->principal = (struct principal){
		.role = PRINCIPAL_ENROLLING,
		.token = last.reply.create_token.subject.id,
	};
	return a;
}

static void only_workers_get_the_ticket_keys(void **)
{
	struct master *m = f.master.master;
	struct actor *client = enrolling(PRINCIPAL_CLIENT);
	struct actor *worker = enrolling(PRINCIPAL_WORKER);

	m->trust.credential = m->identity.credential;
	assert_ok(enroll_as(worker, true, 1));
	assert_true(last.reply.enroll.trust.ticket_keys.n > 0);
	assert_ok(enroll_as(client, true, 2));
	assert_int_equal(last.reply.enroll.trust.ticket_keys.n, 0);

	worker->principal.role = PRINCIPAL_WORKER;
	client->principal.role = PRINCIPAL_CLIENT;
	assert_ok(CALL(worker, trust, 0));
	assert_true(last.reply.trust.trust.ticket_keys.n > 0);
	assert_ok(CALL(client, trust, 0));
	assert_true(last.reply.trust.trust.tls_required);
	assert_int_equal(last.reply.trust.trust.ticket_keys.n, 0);
}

static uint64_t records_applied(void)
{
	struct namespace_totals totals;

	namespace_totals(master_namespace(f.master.master), &totals);
	return totals.applied;
}

static void a_host_joins_once_and_renews_without_a_record(void **)
{
	struct actor *host = enrolling(PRINCIPAL_CLIENT);
	uint64_t before;

	assert_ok(enroll_as(host, true, 1));
	assert_ok(enroll_as(host, true, 1));
	assert_ok(CALL(admin, subjects, .identities = true));
	assert_int_equal(last.reply.subjects.subjects.n, 1);
	assert_true(last_has("host?"));

	host->principal.role = PRINCIPAL_CLIENT;
	host->principal.identity = last.reply.subjects.subjects.at[0].id;
	before = records_applied();
	assert_ok(enroll_as(host, false, 1));
	/* An identity cannot make another, which would outlive its revocation.
	 */
	assert_ok(enroll_as(host, true, 2));
	sim_run(f.loop, 100);
	assert_int_equal(records_applied(), before);

	assert_ok(CALL(admin, revoke, .id = host->principal.identity,
		       .identity = true));
	assert_int_equal(enroll_as(host, false, 1), -EKEYREVOKED);
}

/* As after the restore of a backup that is older than the token. */
static void a_token_that_cannot_be_revoked_is_refused(void **)
{
	struct actor *host = scoped("/m", NULL);

	assert_ok(stat_as(host, "/m"));
	host->principal.token++;
	assert_int_equal(CALL(admin, revoke, .id = host->principal.token),
			 -ENOENT);
	assert_int_equal(stat_as(host, "/m"), -EACCES);
	assert_true(last_has("no longer knows the token"));
	host->principal.role = PRINCIPAL_WORKER;
	assert_int_equal(CALL(host, mounts, 0), -EACCES);
}

TEST_MAIN(TEST_ACCESS(only_workers_get_the_ticket_keys),
	  TEST_ACCESS(a_host_joins_once_and_renews_without_a_record),
	  TEST_ACCESS(a_token_that_cannot_be_revoked_is_refused))
