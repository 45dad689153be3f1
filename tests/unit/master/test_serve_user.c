/* Tests the master's calls about gateway users and tokens. */

#include "master_fixture.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "runtime/secrets/secret.h"

static void on_any(struct rpc_pending *p, int code, const void *)
{
	end(p, code);
}

/* Adds a user of the maximum size. */
static int add_user(unsigned number, const uint8_t *sealed_with)
{
	uint8_t purpose[SECRET_KEY_LEN], sealed[USER_KEY_MAX + SECRET_OVERHEAD];
	char name[USER_NAME_MAX + 1], access_key[USER_KEY_MAX + 1];
	uint32_t groups[USER_GROUPS_MAX];
	struct set_user_request req = {
		.origin = { 9, ++f.sequence },
		.deed = USER_ADD,
		.given = USER_GIVEN_KEYS | USER_GIVEN_GROUPS,
		.user = { .name = { name, USER_NAME_MAX },
			  .groups = { groups, USER_GROUPS_MAX },
			  .access_key = { access_key, USER_KEY_MAX },
			  .sealed = { sealed, sizeof(sealed) } },
	};

	snprintf(name, sizeof(name), "u%0*u", USER_NAME_MAX - 1, number);
	snprintf(access_key, sizeof(access_key), "%0*u", USER_KEY_MAX, number);
	memset(groups, 0x7f, sizeof(groups));
	secret_derive(sealed_with, USER_SEAL_PURPOSE, purpose);
	secret_seal(purpose, name, access_key, USER_KEY_MAX, sealed);
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(set_user), &f.pending, &req,
		 on_any);
	return await();
}

static void on_users(struct rpc_pending *p, int code, const void *reply)
{
	const struct users_reply *r = reply;

	end(p, code);
	f.n = code ? 0 : r->users.n;
	f.id = code ? 0 : r->change;
}

static size_t count_users(uint64_t known)
{
	begin();
	rpc_call(f.client, RPC_MASTER_METHOD(users), &f.pending,
		 &(struct users_request){ known }, on_users);
	assert_int_equal(await(), 0);
	return f.n;
}

static void all_users_fit_into_one_answer(void **)
{
	for (unsigned i = 0; i < USERS_MAX; i++)
		assert_int_equal(add_user(i, key), 0);
	assert_int_equal(add_user(USERS_MAX, key), -EUSERS);
	assert_non_null(strstr(f.text, "limit of 1000 users"));
	assert_int_equal(count_users(0), USERS_MAX);
}

static void users_are_sent_only_after_a_change(void **)
{
	assert_int_equal(add_user(1, key), 0);
	assert_int_equal(count_users(0), 1);
	assert_int_equal(count_users(f.id), 0);
	assert_int_equal(add_user(2, key), 0);
	assert_int_equal(count_users(f.id), 2);
}

static void adding_a_user_is_idempotent(void **)
{
	assert_int_equal(add_user(1, key), 0);
	f.sequence--;
	assert_int_equal(add_user(1, key), 0);
	assert_int_equal(add_user(1, key), -EEXIST);
}

static void an_undecryptable_secret_is_rejected(void **)
{
	const uint8_t other[SECRET_KEY_LEN] = "of another cluster";

	assert_int_equal(add_user(1, other), -EACCES);
	assert_int_equal(count_users(0), 0);
}

TEST_MAIN(TEST_WITH(all_users_fit_into_one_answer),
	  TEST_WITH(users_are_sent_only_after_a_change),
	  TEST_WITH(adding_a_user_is_idempotent),
	  TEST_WITH(an_undecryptable_secret_is_rejected))
