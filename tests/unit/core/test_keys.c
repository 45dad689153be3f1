/* Tests the journal records that rotate the cluster key. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "core/namespace/security/keys.h"
#include "core/namespace/security/users.h"
#include "lib/tree.h"

static struct tree t;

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

/* The CA of key N is N + 1000. */
static int set_keys(uint64_t key, uint64_t old_key, uint64_t retire)
{
	return apply((struct journal_record){
		.type = JOURNAL_keys,
		.keys = { .key = key,
			  .authority = key + 1000,
			  .old_key = old_key,
			  .retire = { &retire, retire != 0 } } });
}

static void add_user(void)
{
	assert_int_equal(
		apply((struct journal_record){
			.type = JOURNAL_user,
			.user = { USER_ADD,
				  USER_GIVEN_KEYS,
				  { .name = { "ann", 3 },
				    .access_key = { "AKIAANN12345", 12 },
				    .sealed = { "old-user", 8 } } } }),
		0);
}

static void issue_token(uint64_t life_ms)
{
	assert_int_equal(
		apply((struct journal_record){
			.type = JOURNAL_token,
			.token = { TOKEN_ISSUE, { "ann", 3 }, 0, life_ms } }),
		0);
}

static void a_retired_key_never_returns(void **)
{
	assert_int_equal(set_keys(2, 0, 1), -EBUSY);
	assert_int_equal(set_keys(2, 1, 0), 0);
	assert_int_equal(set_keys(2, 0, 0), 0);
	assert_int_equal(namespace_replaced_key(t.ns, false), 1);
	assert_int_equal(set_keys(2, 0, 2), -EINVAL);
	assert_int_equal(set_keys(3, 0, 2), -EBUSY);
	assert_int_equal(set_keys(2, 0, 1), 0);
	assert_int_equal(namespace_replaced_key(t.ns, false), 0);
	assert_int_equal(set_keys(1, 2, 0), -EBUSY);
	assert_int_equal(namespace_key_rotation(t.ns).key, 2);
	for (uint64_t key = 3; key < 2 * KEYS_RETIRED_MAX; key++) {
		assert_int_equal(set_keys(key, key - 1, 0), 0);
		assert_int_equal(set_keys(key, 0, key - 1), 0);
	}
	assert_int_equal(namespace_key_rotation(t.ns).retired.n,
			 KEYS_RETIRED_MAX);
}

static void delegation_tokens_of_the_old_key_are_counted(void **)
{
	add_user();
	issue_token(100);
	issue_token(900);
	assert_int_equal(set_keys(2, 1, 0), 0);
	issue_token(900);
	assert_int_equal(set_keys(2, 1, 0), 0);
	assert_int_equal(namespace_tokens_of_old_keys(t.ns, 1000), 2);
	assert_int_equal(namespace_tokens_of_old_keys(t.ns, 1500), 1);
}

/* Turns "old-..." into "new-...", and counts those. */
static void reseal(void *count, const struct reseal_record *secret)
{
	struct journal_record r = { .type = JOURNAL_reseal, .reseal = *secret };
	char sealed[16];

	snprintf(sealed, sizeof(sealed), "new%.*s", (int)secret->sealed.len - 3,
		 (const char *)secret->sealed.ptr + 3);
	r.reseal.sealed.ptr = sealed;
	r.reseal.was = (schema_bytes){ "old", 3 };
	if (apply(r) == 0)
		++*(unsigned *)count;
	else
		assert_int_equal(t.res.code, -ENOENT);
}

static unsigned reseal_all(void)
{
	struct secret_cursor cursor = { 0 };
	unsigned count = 0;

	while (namespace_each_secret(t.ns, &cursor, reseal, &count))
		;
	return count;
}

static void every_secret_is_replaced_once(void **)
{
	const struct mount_option options[] = {
		{ .key = { "region", 6 }, .value = { "eu", 2 } },
		{ .key = { "secret", 6 }, .sealed = { "old-mount", 9 } },
	};
	struct user_info user;
	char path[16];

	add_user();
	for (unsigned i = 1; i <= 600; i++) {
		snprintf(path, sizeof(path), "/m%u", i);
		assert_int_equal(
			apply((struct journal_record){
				.type = JOURNAL_mount,
				.mount = { .path = { path, strlen(path) },
					   .uri = { "s3://b", 6 },
					   .options = { options, 2 } } }),
			0);
		assert_int_equal(
			apply((struct journal_record){
				.type = JOURNAL_join_token,
				.join_token = { .subject = { .id = (uint64_t)i
								   << 50,
							     .role = PRINCIPAL_CLIENT,
							     .name = { "team",
								       4 } },
						.sealed = { "old-token",
							    9 } } }),
			0);
	}
	assert_int_equal(reseal_all(), 1201);
	assert_int_equal(reseal_all(), 0);
	assert_true(namespace_user(t.ns, (schema_str){ "ann", 3 }, &user));
	assert_memory_equal(user.sealed.ptr, "new-user", 8);
}

TEST_MAIN(TEST_WITH(a_retired_key_never_returns),
	  TEST_WITH(delegation_tokens_of_the_old_key_are_counted),
	  TEST_WITH(every_secret_is_replaced_once))
