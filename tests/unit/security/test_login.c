/* Which secret a process chooses, and what it keeps across a restart. */

#include "lib/test.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "lib/tempdir.h"
#include "security/login.h"
#include "security/token.h"

static struct {
	char *dir, *key_file, *token_file, *config_file;
	struct login *login;
	struct err err;
} f;

static char *token_for(const char *masters)
{
	struct join_token t = { .id = 7 };

	secret_random(t.secret, sizeof(t.secret));
	strcpy(t.masters, masters);
	return join_token_format(&t);
}

static void write_token(const char *masters)
{
	char *text = token_for(masters);

	tempdir_file(f.dir, "token", text);
	free(text);
}

static int setup(void **)
{
	char *text;

	f.dir = tempdir_make();
	f.key_file = mem_printf("%s/cluster.key", f.dir);
	f.token_file = mem_printf("%s/token", f.dir);
	f.config_file = mem_printf("%s/config", f.dir);
	text = mem_printf("cluster.token-file: %s\n", f.token_file);
	tempdir_file(f.dir, "config", text);
	free(text);
	write_token("file:1");
	return 0;
}

static int teardown(void **)
{
	login_free(f.login);
	f.login = NULL;
	unsetenv(LOGIN_TOKEN_ENV);
	unsetenv(LOGIN_ACCESS_KEY_ENV);
	unsetenv(LOGIN_SECRET_KEY_ENV);
	tempdir_remove(f.dir);
	free(f.key_file);
	free(f.token_file);
	free(f.config_file);
	return 0;
}

static int open_as(enum login_use use, const char *set)
{
	const char *sets[] = { set, NULL };
	struct config config;
	const struct login_options o = {
		.use = use,
		.config = &config,
		.key_file = f.key_file,
		.create_key = use != LOGIN_FOR_PROGRAM,
		.dir = use == LOGIN_FOR_WORKER ? f.dir : NULL,
	};
	int rv;

	assert_int_equal(config_load(&config, f.config_file, sets, NULL), 0);
	login_free(f.login);
	rv = login_open(&f.login, &o, NULL, &f.err);
	config_close(&config);
	return rv;
}

static enum login_kind kind_for(enum login_use use, const char *set)
{
	assert_int_equal(open_as(use, set), 0);
	return f.login->kind;
}

static void the_most_specific_place_wins(void **)
{
	char *token = token_for("variable:1");
	char *set = mem_printf("cluster.token-file=%s", f.token_file);

	assert_int_equal(kind_for(LOGIN_FOR_PROGRAM, NULL), LOGIN_TOKEN);
	setenv(LOGIN_ACCESS_KEY_ENV, "ann", 1);
	setenv(LOGIN_SECRET_KEY_ENV, "her secret", 1);
	assert_int_equal(kind_for(LOGIN_FOR_PROGRAM, NULL), LOGIN_USER);
	assert_int_equal(kind_for(LOGIN_FOR_WORKER, NULL), LOGIN_TOKEN);
	setenv(LOGIN_TOKEN_ENV, token, 1);
	assert_int_equal(kind_for(LOGIN_FOR_PROGRAM, NULL), LOGIN_TOKEN);
	assert_string_equal(f.login->masters, "variable:1");
	assert_int_equal(kind_for(LOGIN_FOR_PROGRAM, set), LOGIN_TOKEN);
	assert_string_equal(f.login->masters, "file:1");
	assert_int_equal(access(f.key_file, F_OK), -1);
	free(set);
	free(token);
}

static void a_command_on_a_master_uses_the_key(void **)
{
	assert_int_equal(kind_for(LOGIN_FOR_ADMIN, NULL), LOGIN_CLUSTER_KEY);
	assert_int_equal(kind_for(LOGIN_FOR_PROGRAM, NULL), LOGIN_CLUSTER_KEY);
	assert_int_equal(kind_for(LOGIN_FOR_MOUNTPOINT, NULL), LOGIN_TOKEN);
}

static void a_bad_token_never_falls_back_to_the_key(void **)
{
	assert_int_equal(kind_for(LOGIN_FOR_ADMIN, NULL), LOGIN_CLUSTER_KEY);
	setenv(LOGIN_TOKEN_ENV, "nonsense", 1);
	assert_int_equal(open_as(LOGIN_FOR_PROGRAM, NULL), -EINVAL);
	assert_non_null(strstr(f.err.msg, LOGIN_TOKEN_ENV));
	assert_null(strstr(f.err.msg, "nonsense"));
}

static void a_key_in_a_pipe_is_read_only_once(void **)
{
	char text[2 * SECRET_KEY_LEN];
	int ends[2];

	memset(text, '1', sizeof(text));
	assert_int_equal(pipe(ends), 0);
	assert_int_equal(write(ends[1], text, sizeof(text)), sizeof(text));
	close(ends[1]);
	free(f.key_file);
	f.key_file = mem_printf("/dev/fd/%d", ends[0]);
	assert_int_equal(kind_for(LOGIN_FOR_PROGRAM, NULL), LOGIN_CLUSTER_KEY);
	assert_int_equal(f.login->key[0], 0x11);

	/* The program reuses the descriptor for input of its own. */
	close(ends[0]);
	assert_int_equal(pipe(ends), 0);
	assert_int_equal(write(ends[1], "input", 5), 5);
	close(ends[1]);
	credential_reload(f.login->credential);
	assert_int_equal(read(ends[0], text, sizeof(text)), 5);
	close(ends[0]);
}

static bool has_public_key(const uint8_t *expected)
{
	uint8_t key[CREDENTIAL_PUBLIC_KEY_LEN];

	credential_public_key(f.login->credential, key);
	return memcmp(key, expected, sizeof(key)) == 0;
}

static void an_identity_lasts_until_another_token(void **)
{
	uint8_t key[CREDENTIAL_PUBLIC_KEY_LEN];

	assert_int_equal(open_as(LOGIN_FOR_WORKER, NULL), 0);
	credential_public_key(f.login->credential, key);
	assert_int_equal(login_store(f.login, &f.err), 0);
	assert_int_equal(open_as(LOGIN_FOR_WORKER, NULL), 0);
	assert_true(has_public_key(key));

	assert_int_equal(unlink(f.token_file), 0);
	assert_int_equal(kind_for(LOGIN_FOR_WORKER, NULL), LOGIN_TOKEN);
	assert_int_equal(kind_for(LOGIN_FOR_WORKER, "cluster.token-file="),
			 LOGIN_TOKEN);
	assert_true(has_public_key(key));
	assert_string_equal(f.login->masters, "file:1");

	write_token("file:2");
	assert_int_equal(open_as(LOGIN_FOR_WORKER, NULL), 0);
	assert_false(has_public_key(key));
}

static void a_truncated_credential_is_replaced(void **)
{
	assert_int_equal(open_as(LOGIN_FOR_WORKER, NULL), 0);
	assert_int_equal(login_store(f.login, &f.err), 0);
	for (off_t len = 70; len >= 0; len--) {
		assert_int_equal(truncate(f.login->file, len), 0);
		assert_int_equal(open_as(LOGIN_FOR_WORKER, NULL), 0);
		assert_non_null(f.login->psk);
	}
}

int main(void)
{
#define T(name) cmocka_unit_test_setup_teardown(name, setup, teardown)
	const struct CMUnitTest tests[] = {
		T(the_most_specific_place_wins),
		T(a_command_on_a_master_uses_the_key),
		T(a_bad_token_never_falls_back_to_the_key),
		T(a_key_in_a_pipe_is_read_only_once),
		T(an_identity_lasts_until_another_token),
		T(a_truncated_credential_is_replaced),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
