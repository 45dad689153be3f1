/* The choice of a proxy.  No request is sent. */
#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "ufs/http/http_proxy.h"
#include "ufs/http/no_proxy.h"

static void no_proxy_is_read_as_people_write_it(void **)
{
	static const struct {
		const char *list, *matching, *other;
	} rows[] = {
		{ "a.test", "https://b.a.test/x", "https://ba.test/a.test" },
		{ " x , .A.TEST ,, ", "https://a.test", "https://a.test.b" },
		{ "x *.a.test", "http://c.b.a.test.:81/", "http://test/" },
		{ "x;a.test.", "http://u@a.test?q", "http://a.test@b.test/" },
		{ "a.test:443", "https://a.test/", "http://a.test/" },
		{ "http://a.test:81/", "http://a.test:81", "http://a.test:8" },
		{ "192.0.2.64/26", "http://192.0.2.127", "http://192.0.2.128" },
		{ "192.0.2.1,2.10", "http://192.0.2.1:9", "http://192.0.2.10" },
		{ "192.0.*", "http://192.0.2.1/", "http://198.51.100.1/" },
		{ "0.0.0.0/0", "http://192.0.2.1/", "http://a.test/" },
		{ "2001:DB8::/32", "http://[2001:db8::1]:9/", "http://[::1]/" },
		{ "[::1]:9", "http://[0::1]:9/", "http://[::1]/" },
		{ "node*", "http://NODE7/", "http://anode/" },
		{ "a,.,[,:,/,::/x,::1/129", "http://a/", "http://[::1]/" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		if (!no_proxy_matches(rows[i].list, rows[i].matching) ||
		    no_proxy_matches(rows[i].list, rows[i].other) ||
		    !no_proxy_matches("x, *", rows[i].other))
			fail_msg("%s", rows[i].list);
}

static int load(struct http_proxies **p, const char *variable, struct err *err)
{
	const struct ufs_option option = { "s3.proxy", "environment" };
	static const char *const others[] = { "http_proxy",  "HTTP_PROXY",
					      "https_proxy", "no_proxy",
					      "NO_PROXY",    "all_proxy",
					      "ALL_PROXY" };

	for (size_t i = 0; i < ARRAY_SIZE(others); i++)
		unsetenv(others[i]);
	setenv("HTTPS_PROXY", variable, 1);
	return http_proxies_new(
		p, &(struct ufs_options){ .at = &option, .n = 1 }, "s3", err);
}

static void a_variable_gives_the_proxy_and_its_login(void **)
{
	static const char *const rows[][3] = {
		{ "p.test", "http://p.test:80" },
		{ " HTTPS://p.test/\n", "https://p.test:443" },
		{ "[2001:db8::1]:3128", "http://[2001:db8::1]:3128" },
		{ "u:@/#:@p.test:1", "http://p.test:1", " dTpALyM6" },
		{ "http://u:%40%2f%23:@p.test:1/", "http://p.test:1",
		  " dTpALyM6" },
	};
	const struct http_proxy *x;
	struct http_proxies *p;
	struct err err;

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		assert_int_equal(load(&p, rows[i][0], &err), 0);
		x = http_proxies_choose(p, "https://a.test/", 0);
		assert_string_equal(x->url, rows[i][1]);
		if (rows[i][2])
			assert_string_equal(strrchr(x->authorization, ' '),
					    rows[i][2]);
		else
			assert_null(x->authorization);
		assert_null(http_proxies_choose(p, "http://a.test/", 0));
		assert_null(http_proxies_choose(p, "https://localhost/", 0));
		http_proxies_unref(p);
	}
}

static void a_bad_value_is_not_repeated(void **)
{
	static const char *const values[] = { "socks5://u:hush@p.test",
					      "u:hush", "http://u:hush@",
					      "http://p.test/hush.pac",
					      "p.test:99999" };
	const char *problem;
	struct http_proxies *p;
	struct err err;

	for (size_t i = 0; i < ARRAY_SIZE(values); i++) {
		assert_int_equal(load(&p, values[i], &err), 0);
		assert_null(http_proxies_choose(p, "http://a.test/", 0));
		problem = http_proxies_choose(p, "https://a.test/", 0)->problem;
		assert_non_null(strstr(problem, "HTTPS_PROXY"));
		assert_null(strstr(problem, "hush"));
		http_proxies_unref(p);
	}
}

TEST_MAIN(cmocka_unit_test(no_proxy_is_read_as_people_write_it),
	  cmocka_unit_test(a_variable_gives_the_proxy_and_its_login),
	  cmocka_unit_test(a_bad_value_is_not_repeated))
