/* Tests the join tokens and identities that the namespace stores. */

#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/namespace/format.h"
#include "core/namespace/security/subjects.h"
#include "lib/tree.h"

#define DAY_MS   SUBJECT_USE_MS
#define VALID_MS (4 * DAY_MS)
#define KEPT_MS  (VALID_MS + SUBJECT_MARGIN_MS)

static struct tree t;
static struct subject_view v;

static int setup(void **)
{
	tree_open(&t, TREE_ARENA);
	t.now_ms = 1000;
	return 0;
}

static int teardown(void **)
{
	namespace_check(t.ns);
	tree_close(&t);
	return 0;
}

static int apply(struct journal_record r)
{
	r.stamp = (struct journal_stamp){ .time_ms = t.now_ms };
	namespace_apply(t.ns, &r, &t.res);
	return t.res.code;
}

static int create_for(enum principal_role role, uint64_t id, const char *path,
		      uint64_t ttl_ms)
{
	const schema_bytes paths[] = { { path, path ? strlen(path) : 0 },
				       { "/shared", 7 } };

	return apply((struct journal_record){
		.type = JOURNAL_join_token,
		.join_token = { .subject = { .id = id,
					     .role = role,
					     .name = { "team", 4 },
					     .paths = { paths, path ? 2 : 0 } },
				.sealed = { "the-secret", 10 },
				.ttl_ms = ttl_ms } });
}

static int create(uint64_t id, const char *path, uint64_t ttl_ms)
{
	return create_for(PRINCIPAL_CLIENT, id, path, ttl_ms);
}

static int enroll(uint64_t token, uint64_t identity, bool join, uint32_t worker)
{
	return apply((struct journal_record){ .type = JOURNAL_enroll,
					      .enroll = { token,
							  identity,
							  join,
							  { "host", 4 },
							  VALID_MS,
							  worker } });
}

static int join(uint64_t token, uint64_t identity)
{
	return enroll(token, identity, true, 0);
}

static int revoke_subject(uint64_t id)
{
	return apply((struct journal_record){ .type = JOURNAL_revoke,
					      .revoke = { id, VALID_MS } });
}

static int require_tls(bool required)
{
	return apply((struct journal_record){ .type = JOURNAL_tls_policy,
					      .tls_policy = { required } });
}

static bool exists(uint64_t id)
{
	return namespace_subject(t.ns, id, &v);
}

static void add_id(void *sum, uint64_t id)
{
	*(uint64_t *)sum += id;
}

static uint64_t revoked_sum(void)
{
	uint64_t sum = 0;

	namespace_each_revoked(t.ns, add_id, &sum);
	return sum;
}

static uint64_t spread(uint64_t n)
{
	return n * UINT64_C(0x9e3779b97f4a7c15);
}

static void scoped_tokens_need_tls(void **)
{
	assert_false(namespace_requires_tls(t.ns));
	assert_false(exists(1));
	assert_false(namespace_has_format(t.ns, FORMAT_0_3));
	assert_int_equal(create(1, "/a", 0), -EPERM);
	assert_int_equal(require_tls(true), 0);
	assert_true(namespace_has_format(t.ns, FORMAT_0_3));
	assert_int_equal(create(1, "/a/../b", 0), -EINVAL);
	assert_int_equal(create(1, "/a", 0), 0);
	assert_int_equal(create(1, "/a", 0), -EEXIST);
	assert_int_equal(require_tls(false), -EBUSY);
	assert_int_equal(t.res.id, 1);
	assert_int_equal(revoke_subject(1), 0);
	assert_int_equal(require_tls(false), 0);
	assert_false(namespace_requires_tls(t.ns));
}

static void an_identity_has_the_rights_of_its_token(void **)
{
	uint64_t change;

	assert_int_equal(require_tls(true), 0);
	change = namespace_trust_change(t.ns);
	assert_int_equal(create(1, "/a", 5000), 0);
	assert_int_equal(join(1, 2), 0);
	assert_int_equal(join(1, 2), 0);
	assert_true(exists(1) && v.info.identities == 1);
	assert_true(exists(2) && v.info.role == PRINCIPAL_CLIENT);
	assert_int_equal(v.info.paths.n, 2);
	assert_memory_equal(v.info.paths.at[1].ptr, "/shared", 7);
	assert_int_equal(v.sealed.len, 0);
	assert_int_equal(namespace_trust_change(t.ns), change);

	assert_int_equal(create(3, NULL, 0), 0);
	assert_int_equal(join(3, 2), -ENOENT); /* not this token's */
	assert_int_equal(join(2, 4), -ENOENT); /* not a token */
	t.now_ms += 5000;
	assert_int_equal(join(1, 4), -EKEYEXPIRED);
	assert_int_equal(enroll(1, 2, false, 0), 0);
}

static void a_worker_belongs_to_its_last_identity(void **)
{
	assert_int_equal(create(1, NULL, 0), 0);
	assert_int_equal(enroll(1, 2, true, 7), 0);
	assert_int_equal(enroll(1, 3, true, 7), 0);
	assert_true(exists(2) && v.info.worker == 0);
	assert_true(exists(3) && v.info.worker == 7);
}

static void a_token_is_revoked_with_its_identities(void **)
{
	assert_int_equal(create(100, NULL, 0), 0);
	assert_int_equal(create(200, NULL, 0), 0);
	assert_int_equal(join(100, 1) || join(100, 2) || join(200, 4), 0);
	assert_int_equal(revoke_subject(1), 0);
	assert_int_equal(revoked_sum(), 1);
	assert_int_equal(join(100, 1), -EKEYREVOKED);
	assert_int_equal(revoke_subject(100), 0);
	assert_int_equal(revoked_sum(), 100);
	assert_int_equal(join(100, 3), -EKEYREVOKED);
	assert_true(!exists(2) && exists(4));
	assert_int_equal(revoke_subject(5), -ENOENT);
}

static void dead_subjects_are_forgotten(void **)
{
	assert_int_equal(create(1, NULL, 0), 0);    /* never used */
	assert_int_equal(create(2, NULL, 1000), 0); /* its host renews */
	assert_int_equal(create(3, NULL, 1000), 0); /* its host is gone */
	assert_int_equal(create(4, NULL, 0), 0);
	assert_int_equal(join(2, 20) || join(3, 30) || join(2, 21), 0);
	assert_int_equal(revoke_subject(4) || revoke_subject(21), 0);
	t.now_ms += KEPT_MS - 1;
	assert_int_equal(enroll(2, 20, false, 0), 0);
	assert_true(exists(30));
	assert_int_equal(revoked_sum(), 25);
	t.now_ms += DAY_MS;
	assert_int_equal(enroll(2, 20, false, 0), 0);
	assert_int_equal(revoked_sum(), 0);
	assert_true(exists(1) && exists(2) && exists(20));
	assert_false(exists(3) || exists(30) || exists(4));
}

static void limits_hold_and_all_are_listed_in_order(void **)
{
	uint64_t n = 0, id = 0;

	while (n < TOKENS_MAX)
		assert_int_equal(
			create_for(PRINCIPAL_WORKER, spread(++n), NULL, 0), 0);
	assert_int_equal(create(1, NULL, 0), -EDQUOT);
	for (unsigned i = 0; i < IDENTITIES_MAX; i++)
		assert_int_equal(
			join(spread(1 + i / TOKEN_IDENTITIES_MAX), spread(++n)),
			0);
	assert_int_equal(join(spread(1), 1), -EDQUOT);
	assert_int_equal(join(spread(99), 1), -EUSERS);
	for (; namespace_next_subject(t.ns, id, &v); id = v.info.id, n--)
		assert_true(v.info.id > id);
	assert_int_equal(n, 0);
	assert_int_equal(revoke_subject(spread(1)), 0);
	assert_int_equal(join(spread(99), UINT64_MAX), 0);
}

static void clients_leave_room_for_workers(void **)
{
	for (uint64_t id = 1; id <= 5; id++)
		assert_int_equal(create(id, NULL, 0), 0);
	assert_int_equal(create_for(PRINCIPAL_WORKER, 6, NULL, 0), 0);
	for (unsigned i = 0; i < 40000; i++)
		assert_int_equal(join(1 + i % 5, spread(1 + i)), 0);
	assert_int_equal(join(1, 7), -EUSERS);
	assert_int_equal(join(6, 7), 0);
}

static void random_records_keep_it_consistent(void **)
{
	unsigned seed = 1;

	for (unsigned i = 0; i < 5000; i++) {
		const uint64_t a = spread((unsigned)rand_r(&seed) % 9);
		const uint64_t b = spread((unsigned)rand_r(&seed) % 9);
		const unsigned dice = (unsigned)rand_r(&seed);

		t.now_ms += dice % 7 * DAY_MS / 8;
		if (dice % 8 < 2)
			create(a, dice & 8 ? "/a" : NULL, dice & 16);
		else if (dice % 8 < 6)
			enroll(a, b, dice & 8, dice >> 8 & 3);
		else if (dice % 8 == 6)
			revoke_subject(a);
		else
			require_tls(dice & 8);
		if (i % 50 == 0)
			namespace_check(t.ns);
	}
}

TEST_MAIN(TEST_OLD(scoped_tokens_need_tls),
	  TEST_WITH(an_identity_has_the_rights_of_its_token),
	  TEST_WITH(a_worker_belongs_to_its_last_identity),
	  TEST_WITH(a_token_is_revoked_with_its_identities),
	  TEST_WITH(dead_subjects_are_forgotten),
	  TEST_WITH(limits_hold_and_all_are_listed_in_order),
	  TEST_WITH(clients_leave_room_for_workers),
	  TEST_WITH(random_records_keep_it_consistent))
