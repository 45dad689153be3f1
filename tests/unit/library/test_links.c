#include "lib/test.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "library/links.h"

/* The path if its component that ends with `link` is a link to `target`. */
static void leads(const char *path, const char *link, const char *target,
		  const char *want)
{
	const char *at = strstr(path, link);
	char *out;

	assert_int_equal(links_follow(path, (size_t)(at - path) + strlen(link),
				      target, strlen(target), &out),
			 0);
	assert_string_equal(out, want);
	free(out);
}

static int refusal(const char *path, const char *target)
{
	char *out;

	return links_follow(path, strlen(path), target, strlen(target), &out);
}

static void a_target_takes_the_place_of_the_link(void **state ATTR_UNUSED)
{
	leads("/a/l", "l", "f", "/a/f");
	leads("/l", "l", "a/b", "/a/b");
	leads("/a/l/x/y", "l", "d", "/a/d/x/y");
	leads("/a/l/x", "l", "./d//e/", "/a/d/e/x");
}

static void it_may_lead_up_to_the_root(void **state ATTR_UNUSED)
{
	leads("/a/b/l", "l", "../f", "/a/f");
	leads("/a/b/l", "l", "../..", "/");
	leads("/a/b/l/x", "l", "../..", "/x");
	assert_int_equal(refusal("/a/l", "../../f"), -EXDEV);
	assert_int_equal(refusal("/a/l", "/f"), -EXDEV);
}

static void a_parent_waits_for_the_name_before_it(void **state ATTR_UNUSED)
{
	char path[] = "/a/..b/../../c/../..";

	leads("/a/l/x", "l", "../b/../f", "/b/../f/x");
	assert_int_equal(links_before_parent(path), strlen("/a/..b"));
	assert_int_equal(links_take_parent(path), 0);
	assert_string_equal(path, "/a/../c/../..");
	assert_int_equal(links_take_parent(path), 0);
	assert_string_equal(path, "/c/../..");
	assert_int_equal(links_take_parent(path), -EXDEV);
	strcpy(path, "/a/..");
	assert_int_equal(links_take_parent(path), 0);
	assert_string_equal(path, "/");
}

static void components_end_one_after_the_other(void **state ATTR_UNUSED)
{
	static const char path[] = "/a/bc/d";

	assert_int_equal(links_component(path, 0), 2);
	assert_int_equal(links_component(path, 2), 5);
	assert_int_equal(links_component(path, 5), 7);
	assert_int_equal(links_component(path, 7), 0);
}

TEST_MAIN(TEST(a_target_takes_the_place_of_the_link),
	  TEST(it_may_lead_up_to_the_root),
	  TEST(a_parent_waits_for_the_name_before_it),
	  TEST(components_end_one_after_the_other))
