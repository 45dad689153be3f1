/*
 * Tests how the path and origin of a URL are found, and which URLs may carry
 * secrets.
 */
#include "lib/test.h"

#include "codec/url.h"

static void the_path_follows_the_port(void **)
{
	assert_string_equal(url_path("http://h:1/a?b"), "/a?b");
	assert_string_equal(url_path("http://h?a/b"), "?a/b");
	assert_string_equal(url_path("/a/http://h/b"), "/a/http://h/b");
}

static void an_origin_is_scheme_host_and_port(void **)
{
	assert_true(url_same_origin("http://h/a", "HTTP://H:80/b"));
	assert_true(url_same_origin("https://h:443", "https://h?x"));
	assert_false(url_same_origin("https://h/", "http://h/"));
	assert_false(url_same_origin("https://h/", "https://h:80/"));
	assert_false(url_same_origin("http://h/", "http://h.other/"));
	assert_false(url_same_origin("http://h/", "http://h@other/"));
	assert_false(url_same_origin("/a", "/a"));
}

static void only_tls_and_this_machine_are_private(void **)
{
	assert_true(url_is_private("http://[::1]:1/"));
	assert_true(url_is_private("http://a.localhost"));
	assert_false(url_is_private("http://127.0.0.1.example/"));
	assert_false(url_is_private("http://localhost:1@a.example/"));
	assert_false(url_is_private("localhost"));
}

TEST_MAIN(TEST(only_tls_and_this_machine_are_private),
	  TEST(the_path_follows_the_port),
	  TEST(an_origin_is_scheme_host_and_port))
