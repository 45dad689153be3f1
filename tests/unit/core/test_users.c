/* Tests the gateway user accounts and tokens that the namespace stores. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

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

static schema_str str(const char *s)
{
	return (schema_str){ s, strlen(s) };
}

static int apply(struct journal_record r)
{
	r.stamp = (struct journal_stamp){ .time_ms = t.now_ms };
	namespace_apply(t.ns, &r, &t.res);
	return t.res.code;
}

/* With a `key`, also sets that access key and a secret derived from it. */
static int set_user(enum user_action deed, const char *name, const char *key)
{
	struct user_record r = { .deed = deed, .user.name = str(name) };
	char sealed[64];

	if (key) {
		snprintf(sealed, sizeof(sealed), "sealed-%s", key);
		r.given = USER_GIVEN_KEYS;
		r.user.access_key = str(key);
		r.user.sealed = (schema_bytes){ sealed, strlen(sealed) };
	}
	return apply(
		(struct journal_record){ .type = JOURNAL_user, .user = r });
}

static int set_token(enum token_action deed, const char *user, uint64_t number,
		     uint64_t life_ms)
{
	return apply((struct journal_record){
		.type = JOURNAL_token,
		.token = { deed, str(user), number, life_ms } });
}

static uint64_t issue(const char *user, uint64_t life_ms)
{
	assert_int_equal(set_token(TOKEN_ISSUE, user, 0, life_ms), 0);
	return t.res.id;
}

static uint32_t format(void)
{
	struct namespace_totals totals;

	namespace_totals(t.ns, &totals);
	return totals.format;
}

static bool image_has(const char *text)
{
	const void *image;
	const size_t len = namespace_image(t.ns, &image);

	return memmem(image, len, text, strlen(text)) != NULL;
}

static void only_a_user_makes_it_the_new_format(void **)
{
	struct user_info u;

	assert_int_equal(format(), 3);
	assert_int_equal(
		apply((struct journal_record){ .type = JOURNAL_settle }), 0);
	assert_int_equal(set_user(USER_REMOVE, "alice", NULL), -ENOENT);
	assert_int_equal(set_token(TOKEN_ISSUE, "alice", 0, 1), -ENOENT);
	assert_int_equal(format(), 4);
	assert_int_equal(namespace_users_change(t.ns), 0);
	assert_int_equal(set_user(USER_ADD, "alice", "A"), 0);
	tree_reopen(&t, TREE_ARENA);
	assert_int_equal(format(), 5);
	assert_true(namespace_user(t.ns, str("alice"), &u));
	assert_int_equal(u.uid, USER_FIRST_UID);
	assert_int_equal(u.rights, USER_READ | USER_WRITE);
	assert_int_equal(u.keyed_ms, t.now_ms);
}

static void names_and_access_keys_are_unique(void **)
{
	uint64_t change;

	assert_int_equal(set_user(USER_ADD, "alice", "A"), 0);
	assert_int_equal(set_user(USER_ADD, "bob", "B"), 0);
	change = namespace_users_change(t.ns);
	assert_int_equal(set_user(USER_ADD, "alice", "C"), -EEXIST);
	assert_int_equal(set_user(USER_ADD, "A", "C"), -EEXIST);
	assert_int_equal(set_user(USER_ADD, "carol", "A"), -EADDRINUSE);
	assert_int_equal(set_user(USER_CHANGE, "bob", "alice"), -EADDRINUSE);
	assert_int_equal(set_user(USER_ADD, "carol", NULL), -EINVAL);
	assert_int_equal(set_user(USER_ADD, "", "C"), -EINVAL);
	assert_int_equal(namespace_users_change(t.ns), change);
	assert_int_equal(set_user(USER_CHANGE, "bob", "B"), 0);
	assert_int_not_equal(namespace_users_change(t.ns), change);
}

static void there_is_a_limit_of_users(void **)
{
	char name[16];

	for (int i = 0; i < USERS_MAX; i++) {
		snprintf(name, sizeof(name), "u%d", i);
		assert_int_equal(set_user(USER_ADD, name, name), 0);
	}
	assert_int_equal(set_user(USER_ADD, "more", "M"), -EUSERS);
	assert_int_equal(set_user(USER_CHANGE, "u7", "M"), 0);
	assert_int_equal(set_user(USER_REMOVE, "u7", NULL), 0);
	assert_int_equal(set_user(USER_ADD, "more", "M"), 0);
}

static void a_token_lasts_until_it_expires(void **)
{
	uint64_t token;

	assert_int_equal(set_user(USER_ADD, "alice", "A"), 0);
	assert_int_equal(set_user(USER_ADD, "bob", "B"), 0);
	token = issue("alice", 100);
	assert_int_equal(namespace_token(t.ns, str("alice"), token), 1100);
	assert_int_equal(namespace_token(t.ns, str("bob"), token), 0);
	assert_int_equal(set_token(TOKEN_CANCEL, "bob", token, 0),
			 -EKEYEXPIRED);
	t.now_ms = 1099;
	assert_int_equal(set_token(TOKEN_RENEW, "alice", token, 100), 0);
	assert_int_equal(namespace_token(t.ns, str("alice"), token), 1199);
	t.now_ms = 1199;
	assert_int_equal(set_token(TOKEN_RENEW, "alice", token, 100),
			 -EKEYEXPIRED);
	assert_int_not_equal(issue("alice", 100), token);
	assert_int_equal(namespace_token(t.ns, str("alice"), token), 0);
}

static void expired_tokens_make_room_for_new_ones(void **)
{
	assert_int_equal(set_user(USER_ADD, "alice", "A"), 0);
	assert_int_equal(set_user(USER_ADD, "bob", "B"), 0);
	for (int i = 0; i < USER_TOKENS_MAX; i++)
		issue("alice", i == 77 ? 1 : 100);
	assert_int_equal(set_token(TOKEN_ISSUE, "alice", 0, 100), -EDQUOT);
	issue("bob", 100);
	t.now_ms++;
	issue("alice", 100);
	assert_int_equal(set_token(TOKEN_ISSUE, "alice", 0, 100), -EDQUOT);
}

static void new_keys_end_tokens_and_the_old_secret(void **)
{
	uint64_t token;

	assert_int_equal(set_user(USER_ADD, "alice", "OLD"), 0);
	token = issue("alice", 100);
	assert_int_equal(set_user(USER_CHANGE, "alice", NULL), 0);
	assert_int_not_equal(namespace_token(t.ns, str("alice"), token), 0);
	assert_true(image_has("sealed-OLD"));
	assert_int_equal(set_user(USER_CHANGE, "alice", "NEW"), 0);
	assert_int_equal(namespace_token(t.ns, str("alice"), token), 0);
	assert_false(image_has("sealed-OLD"));
}

static void no_order_of_records_damages_the_tree(void **)
{
	static const char *const words[] = { "a", "b", "a-longer-one", "?",
					     "" };
	uint64_t dice = 1;

	for (unsigned i = 1; i <= 5000; i++) {
		dice = dice * 6364136223846793005U + 1442695040888963407U;
		t.now_ms++;
		if (dice >> 62)
			set_token((dice >> 20) % 5, words[(dice >> 30) % 5],
				  t.res.id - (dice >> 40) % 2,
				  (dice >> 45) % 50 - 1);
		else
			set_user((dice >> 20) % 5, words[(dice >> 30) % 5],
				 dice >> 40 & 1 ? words[(dice >> 45) % 5]
						: NULL);
		if (i % 100 == 0)
			namespace_check(t.ns);
	}
}

TEST_MAIN(TEST_OLD(only_a_user_makes_it_the_new_format),
	  TEST_WITH(names_and_access_keys_are_unique),
	  TEST_WITH(there_is_a_limit_of_users),
	  TEST_WITH(a_token_lasts_until_it_expires),
	  TEST_WITH(expired_tokens_make_room_for_new_ones),
	  TEST_WITH(new_keys_end_tokens_and_the_old_secret),
	  TEST_WITH(no_order_of_records_damages_the_tree))
