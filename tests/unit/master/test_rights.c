/* Tests which rights the master certifies, above all that narrowing never
 * widens them. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "core/namespace/security/users.h"
#include "lib/tree.h"
#include "master/security/rights.h"

enum { TOKEN = 1, IDENTITY = 2, EXPIRES_MS = 6000 };

static const struct principal host = { .role = PRINCIPAL_CLIENT,
				       .token = TOKEN,
				       .identity = IDENTITY };
static struct tree t;
static struct rights r;
static struct err err;

static void apply(struct journal_record record)
{
	record.stamp.time_ms = t.now_ms;
	namespace_apply(t.ns, &record, &t.res);
	assert_int_equal(t.res.code, 0);
}

static int setup(void **)
{
	static const schema_bytes paths[] = { { "/a/b", 4 }, { "/a/c", 4 } };

	tree_open(&t, TREE_ARENA);
	t.now_ms = 1000;
	apply((struct journal_record){ .type = JOURNAL_tls_policy,
				       .tls_policy = { true } });
	apply((struct journal_record){
		.type = JOURNAL_join_token,
		.join_token = { { .id = TOKEN,
				  .role = PRINCIPAL_CLIENT,
				  .paths = { paths, 2 },
				  .read_only = true },
				{ "sealed", 6 },
				EXPIRES_MS - 1000 } });
	apply((struct journal_record){ .type = JOURNAL_enroll,
				       .enroll = { .token = TOKEN,
						   .identity = IDENTITY,
						   .join = true } });
	return 0;
}

static int teardown(void **)
{
	tree_close(&t);
	return 0;
}

static int get(const struct principal *caller)
{
	return rights_of(&r, t.ns, caller, t.now_ms, &err);
}

/* Returns the resulting paths, or the name of the error. */
static const char *narrow(const struct principal *caller, const char *path)
{
	static schema_bytes wanted;
	static char text[100];
	const struct principal to = { .role = PRINCIPAL_ADMIN,
				      .token = 99,
				      .user = 99,
				      .paths = { &wanted, path != NULL },
				      .uid = 1000 };
	int rv = get(caller);

	wanted = (schema_bytes){ path, path ? strlen(path) : 0 };
	if (!rv)
		rv = rights_narrow(&r, &to, &err);
	if (rv)
		return strerrorname_np(-rv);
	assert_int_equal(r.principal.role, PRINCIPAL_CLIENT);
	assert_true(r.principal.has_uid && r.principal.uid == 1000);
	assert_int_equal(r.principal.token, caller->token);
	assert_int_equal(r.principal.identity, caller->identity);
	assert_int_equal(r.principal.user, caller->user);
	text[0] = '\0';
	for (size_t i = 0; i < r.principal.paths.n; i++)
		snprintf(text + strlen(text), sizeof(text) - strlen(text),
			 "%.*s;", (int)r.principal.paths.at[i].len,
			 (const char *)r.principal.paths.at[i].ptr);
	return text;
}

static void narrowing_never_widens(void **)
{
	assert_string_equal(narrow(&host, NULL), "/a/b;/a/c;");
	assert_true(r.principal.read_only);
	assert_string_equal(narrow(&host, "/"), "/a/b;/a/c;");
	assert_string_equal(narrow(&host, "//a/"), "/a/b;/a/c;");
	assert_string_equal(narrow(&host, "/a/c/d"), "/a/c/d;");
	assert_string_equal(narrow(&host, "/a/bb"), "EACCES");
	assert_string_equal(narrow(&host, "/x"), "EACCES");
	assert_string_equal(narrow(&host, "/a/b/../x"), "EINVAL");
	assert_string_equal(narrow(&host, ""), "EINVAL");
	assert_string_equal(narrow(&principal_admin, "/x"), "/x;");
	assert_false(r.principal.read_only);
}

static void a_narrowed_certificate_gets_no_other(void **)
{
	struct principal program;

	assert_string_equal(narrow(&host, "/a/b"), "/a/b;");
	program = r.principal;
	assert_int_equal(get(&program), -EACCES);
	assert_string_equal(narrow(&principal_admin, NULL), "");
	program = r.principal;
	assert_int_equal(get(&program), -EACCES);
}

static void a_ttl_limits_only_enrolling(void **)
{
	const struct principal enrolling = { .role = PRINCIPAL_ENROLLING,
					     .token = TOKEN };

	assert_int_equal(get(&enrolling), 0);
	assert_int_equal(r.principal.role, PRINCIPAL_CLIENT);
	t.now_ms = EXPIRES_MS;
	assert_int_equal(get(&enrolling), -EKEYEXPIRED);
	assert_non_null(strstr(err.msg, "expired at 1970-01-01 00:00:06 UTC"));
	assert_int_equal(get(&host), 0);
	apply((struct journal_record){ .type = JOURNAL_revoke,
				       .revoke = { .id = IDENTITY } });
	assert_int_equal(get(&host), -EKEYREVOKED);
	assert_string_equal(narrow(&host, "/"), "EKEYREVOKED");
}

static void set_user(enum user_action action, uint32_t given, uint32_t rights)
{
	t.now_ms++;
	apply((struct journal_record){
		.type = JOURNAL_user,
		.user = { action,
			  given,
			  { .name = { "ann", 3 },
			    .rights = rights,
			    .access_key = { "KEY", 3 },
			    .sealed = { "sealed", 6 } } } });
}

static void a_user_gets_its_current_rights(void **)
{
	struct principal ann = { .role = PRINCIPAL_USER, .name = { "ann", 3 } };
	struct principal local;
	struct user_info u;

	set_user(USER_ADD, USER_GIVEN_KEYS, 0);
	assert_true(namespace_user(t.ns, ann.name, &u));
	ann.user = user_subject_id(&u);
	assert_int_equal(get(&ann), 0);
	assert_true(r.principal.has_uid && !r.principal.read_only);
	assert_string_not_equal(narrow(&ann, "/a"), "EACCES");
	/* A local program keeps the user's limits, and cannot become the user.
	 */
	local = r.principal;
	assert_int_equal(local.role, PRINCIPAL_CLIENT);
	assert_int_equal(local.user, ann.user);
	assert_int_equal(get(&local), -EACCES);
	set_user(USER_CHANGE, USER_GIVEN_RIGHTS, USER_READ);
	assert_int_equal(get(&ann), 0);
	assert_true(r.principal.read_only);
	set_user(USER_CHANGE, USER_GIVEN_RIGHTS, 0);
	assert_int_equal(get(&ann), -EACCES);
	set_user(USER_CHANGE, USER_GIVEN_KEYS, 0);
	assert_int_equal(get(&ann), -EKEYREVOKED);
}

TEST_MAIN(TEST_WITH(narrowing_never_widens),
	  TEST_WITH(a_narrowed_certificate_gets_no_other),
	  TEST_WITH(a_ttl_limits_only_enrolling),
	  TEST_WITH(a_user_gets_its_current_rights))
