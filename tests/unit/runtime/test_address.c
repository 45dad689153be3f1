/* Addresses as users type them: alone, in --set, and in a configuration file.
 */
#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "lib/tempdir.h"
#include "runtime/config/config.h"
#include "runtime/network/address.h"

static struct fixture {
	char *dir;
	struct config c;
	struct err err;
} f;

static int setup(void **)
{
	f = (struct fixture){ .dir = tempdir_make() };
	return 0;
}

static int teardown(void **)
{
	config_close(&f.c);
	tempdir_remove(f.dir);
	return 0;
}

static int load(const char *text)
{
	const char *const sets[] = { "cluster.key-file=/key", NULL };

	config_close(&f.c);
	return config_load(&f.c, tempdir_file(f.dir, "acached.conf", text),
			   sets, &f.err);
}

static void loads(const char *text)
{
	if (load(text))
		fail_msg("%s: %s", text, f.err.msg);
}

static void refuses(const char *text, const char *words)
{
	assert_int_equal(load(text), -EINVAL);
	if (!strstr(f.err.msg, words))
		fail_msg("\"%s\" is not in \"%s\"", words, f.err.msg);
}

static void list_is(config_list list, const char *expected)
{
	char all[300] = "";

	while (*list)
		address_list_add(all, sizeof(all), *list++);
	assert_string_equal(all, expected);
}

static void addresses_become_canonical(void **)
{
	static const char *const rows[][2] = {
		{ "node1", "node1" },
		{ "node1:07000", "node1:7000" },
		{ "[node1]:1", "node1:1" },
		{ "::1", "[::1]" },
		{ "::", "[::]" },
		{ ":::7000", "[::]:7000" },
		{ "[FD00:0::1]", "[fd00::1]" },
		{ "fd00::", "[fd00::]" },
		{ "2001:db8::1", "[2001:db8::1]" },
		{ "fd00::1:beef", "[fd00::1:beef]" },
		{ "fd00::1:19998", "[fd00::1]:19998" },
		{ "1:2:3:4:5:6:7:8", "[1:2:3:4:5:6:7:8]" },
		{ "1:2:3:4:5:6:7:8:9", "[1:2:3:4:5:6:7:8]:9" },
		{ "[fe80::1%eth0]:5", "[fe80::1%eth0]:5" },
	};
	struct address a;
	char *text;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		assert_int_equal(address_parse(&a, rows[i][0], NULL), 0);
		text = address_format(&a);
		assert_string_equal(text, rows[i][1]);
		free(text);
	}
}

static void malformed_addresses_are_refused(void **)
{
	static const char *const rows[] = {
		"",       "7000",    "[",        "[]",       "[::1",
		"::1]:1", "[::1]x",  "[::1]:",   "[::g]:1",  "a:b:c",
		"a b",    "a:65536", "[::1%]:1", "::1:7000", "unix:/a",
	};
	struct address a;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (address_parse(&a, rows[i], NULL) != -EINVAL)
			fail_msg("\"%s\" was accepted", rows[i]);
}

static void ipv6_needs_no_quotes_in_a_file(void **)
{
	static const char *const rows[][2] = {
		{ "master.listen: [::1]:1\n", "[::1]:1" },
		{ "master.listen: '[::1]:1' # or [::2]:1\n", "[::1]:1" },
		{ "master.listen: ::\n", "[::]:7000" },
		{ "master.listen: [::]", "[::]:7000" },
		{ "master.listen: :::1\r\n", "[::]:1" },
		{ "master.listen: [::1]:1, [::2]:2,a\n",
		  "[::1]:1,[::2]:2,a:7000" },
		{ "master.listen: [[::1]:1, a:2, ::3]\n",
		  "[::1]:1,a:2,[::3]:7000" },
		{ "master.listen: [::1, fd00::]\n",
		  "[::1]:7000,[fd00::]:7000" },
		{ "master:\n  listen:\n    - [::1]:1\n    - ::2\n",
		  "[::1]:1,[::2]:7000" },
		{ "master: {listen: [::1]:1}\n", "[::1]:1" },
		{ "master.listen: 0.0.0.0:1, [::]:1, 0.0.0.0:2\n",
		  "[::]:1,0.0.0.0:2" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		loads(rows[i][0]);
		list_is(f.c.master_listen, rows[i][1]);
	}
	loads("api.s3: [::]:9000\nworker.listen: ::1\n");
	assert_string_equal(f.c.api_s3, "[::]:9000");
	list_is(f.c.worker_listen, "[::1]:7001");
}

static void unclear_ipv6_gets_one_message(void **)
{
	refuses("\nmaster.listen: fd00::1:7000\n",
		":2: master.listen: \"fd00::1:7000\" is ambiguous: write "
		"[fd00::1]:7000 if 7000 is the port, or else [fd00::1:7000]");
	refuses("api.s3: ::1:9000\n", "is ambiguous: write [::1]:9000");
	refuses("api.s3: ::1\n", "has no port");
	refuses("worker.http: [fd00::1]\n", "has no port");
}

static void advertised_addresses_must_be_usable(void **)
{
	loads("worker.listen: ::\nworker.advertise: [a, b:1, fd00::1]\n");
	list_is(f.c.worker_advertise, "a,b:1,[fd00::1]");
	refuses("worker.advertise: a\n", "requires worker.listen");
	refuses("master.advertise: a\n", "requires master.listen");
	refuses("master.advertise: 0.0.0.0\n", "another host can connect to");
	refuses("master.advertise: a:0\n", "another host can connect to");
}

TEST_MAIN(TEST(addresses_become_canonical),
	  TEST(malformed_addresses_are_refused),
	  TEST_WITH(ipv6_needs_no_quotes_in_a_file),
	  TEST_WITH(unclear_ipv6_gets_one_message),
	  TEST_WITH(advertised_addresses_must_be_usable))
