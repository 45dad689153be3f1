/* Tests credential_process with real commands. */

#include "lib/test.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/mem.h"
#include "runtime/system/clock.h"
#include "ufs/http/login_command.h"
#include "ufs/s3/s3_process.h"

#define KEYS "{\"Version\":1,\"AccessKeyId\":\"a\",\"SecretAccessKey\":\"hush\""

enum { PATIENCE_MS = 60000 };

static char output[LOGIN_COMMAND_OUTPUT_MAX];
static struct err err;

static int run(const char *line, uint64_t limit_ms)
{
	struct login_command c = { .argv = login_command_split(line),
				   .module = "s3",
				   .event = "failed",
				   .missing = "give the full path" };
	const int rv = login_command_run(&c, limit_ms, output, &err);

	free(c.argv);
	return rv;
}

static void words_are_split_without_expansion(void **)
{
	assert_int_equal(run("printf [%s] 'a \\'\"b\\\"\\c\"\t\\ d '' $A ~ #;",
			     PATIENCE_MS),
			 0);
	assert_string_equal(output, "[a \\b\"\\c][ d][][$A][~][#;]");
	assert_null(login_command_split(" "));
	assert_null(login_command_split("a 'b"));
	assert_null(login_command_split("a \\"));
	assert_null(login_command_split("a \"\\"));
}

static void descriptors_and_signals_are_reset(void **)
{
	assert_int_equal(dup2(STDOUT_FILENO, 77), 77);
	assert_int_equal(run("test ! -e /proc/self/fd/77", PATIENCE_MS), 0);
	close(77);
	assert_int_equal(run("readlink /proc/self/fd/0", PATIENCE_MS), 0);
	assert_string_equal(output, "/dev/null\n");
	assert_int_equal(
		run("grep -x SigBlk:.0* /proc/self/status", PATIENCE_MS), 0);
	signal(SIGHUP, SIG_IGN);
	assert_int_equal(run("sh -c 'kill -HUP $$'", PATIENCE_MS), -EIO);
	assert_string_equal(err.msg, "it was killed by signal 1");
}

static void time_and_output_are_bounded(void **)
{
	assert_int_equal(run("sleep 1000", 100), -ETIMEDOUT);
	assert_int_equal(run("yes", PATIENCE_MS), -EMSGSIZE);
	assert_int_equal(
		run("sh -c 'echo hush; seq 30000 >&2; echo >&2; exit 3'",
		    PATIENCE_MS),
		-EIO);
	assert_non_null(strstr(err.msg, "it exited with status 3;"));
}

static void an_agent_may_keep_the_pipes(void **)
{
	assert_int_equal(run("sh -c 'sleep 100 & echo $!'", PATIENCE_MS), 0);
	assert_true(atoi(output) > 1);
	assert_int_equal(kill(atoi(output), SIGKILL), 0);
}

static void the_output_is_validated(void **)
{
	static const char *const wrong[] = {
		"hush",
		KEYS,
		KEYS ",\"Version\":2}",
		"{\"Version\":1}",
		KEYS ",\"Expiration\":\"hush\"}",
		KEYS ",\"Expiration\":\"2001-01-01T00:00:00Z\"}",
		KEYS ",\"SessionToken\":\"hush\\r\\n\"}",
	};
	struct s3_keys k;

	for (size_t i = 0; i < ARRAY_SIZE(wrong); i++) {
		assert_true(s3_process_parse(&k, wrong[i], &err) < 0);
		assert_null(strstr(err.msg, "hush"));
	}
	assert_int_equal(
		s3_process_parse(&k,
				 KEYS
				 ",\"SessionToken\":\"\\u002b\",\"Expiration\":"
				 "\"2100-01-01T02:00:00.5+02:00\"}",
				 &err),
		0);
	assert_string_equal(k.session_token, "+");
	assert_int_equal(k.expires, 4102444800);
	s3_keys_close(&k);
}

/* Returns the access key as a number, or an error. */
static int await(struct login_process *p, uint64_t *seen)
{
	struct s3_keys k = { 0 };
	int rv;

	while ((rv = s3_process_poll(p, seen, &k, &err)) == -EINPROGRESS)
		poll(NULL, 0, 1);
	if (!rv)
		rv = atoi(k.access_key);
	s3_keys_close(&k);
	return rv;
}

static void users_share_each_run(void **)
{
	const char *line = "sh -c 'printf \"$FORM\" $$'";
	struct login_process *a = s3_process_open(line),
			     *b = s3_process_open(line);
	uint64_t seen_a = 0, seen_b = 0;
	int first, second;

	setenv("FORM", KEYS ",\"AccessKeyId\":\"%d\"}", 1);
	first = await(a, &seen_a);
	assert_int_equal(await(b, &seen_b), first);
	second = await(b, &seen_b);
	assert_true(first > 0 && second > 0 && first != second);
	unsetenv("FORM");
	assert_int_equal(await(b, &seen_b), -EAGAIN);
	assert_int_equal(await(a, &seen_a), second);
	login_process_close(a);
	login_process_close(b);
}

/* The exit status tells the runs apart. */
static void a_failure_delays_the_next_run(void **)
{
	struct login_process *p = s3_process_open("sh -c 'exit ${CODE-1}'");
	const uint64_t start_ms = clock_now_ms();
	uint64_t seen = 0;
	struct err first;

	assert_int_equal(await(p, &seen), -EACCES);
	setenv("CODE", "2", 1);
	for (first = err; strcmp(first.msg, err.msg) == 0; poll(NULL, 0, 10))
		assert_int_equal(await(p, &seen), -EACCES);
	assert_true(clock_now_ms() - start_ms >= 1000);
	login_process_close(p);
}

TEST_MAIN(TEST(words_are_split_without_expansion),
	  TEST(descriptors_and_signals_are_reset),
	  TEST(time_and_output_are_bounded), TEST(an_agent_may_keep_the_pipes),
	  TEST(the_output_is_validated), TEST(users_share_each_run),
	  TEST(a_failure_delays_the_next_run))
