/* Tests the parser for HDFS delegation tokens, in text and binary form. */
#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "ufs/hdfs/hdfs_token.h"

static const char three[] = "HDTS\0\3"
			    "\1x\1i\1p\4YARN\3n:1"
			    "\1y\2\377\376\1p\4HDFS\3n:1"
			    "\217\1z\1i\1p\4HDFS\11ha-hdfs:l";

/* `wanted` is "" if parsing must fail. */
static void check(const char *data, size_t len, const char *host,
		  const char *wanted)
{
	char *exact = mem_copy(data, len);
	char *token = hdfs_token_parse(exact, len, host, NULL);

	assert_string_equal(token ? token : "", wanted);
	free(token);
	free(exact);
}

static void text_has_to_fit_into_a_url(void **)
{
	check(" aB-_9=\r\n", 9, "n", "aB-_9");
	check("a&op=b", 6, "n", "");
	check("\n", 1, "n", "");
	check("HDTS\1\2", 6, "n", "");
}

static void the_host_selects_among_several_tokens(void **)
{
	check(three, sizeof(three) - 1, "n", "Av_-AXAESERGUwNuOjE");
	check(three, sizeof(three) - 1, "l", "AWkBcARIREZTCWhhLWhkZnM6bA");
	check(three, sizeof(three) - 1, "other", "");
}

static void a_damaged_file_is_refused(void **)
{
	size_t len;

	for (len = 5; len < sizeof(three) - 1; len++)
		check(three, len, "l", "");
	check("HDTS\0\1\214\377\377\377\377", 11, "n", "");
	check("HDTS\0\377", 6, "n", "");
}

TEST_MAIN(TEST(text_has_to_fit_into_a_url),
	  TEST(the_host_selects_among_several_tokens),
	  TEST(a_damaged_file_is_refused))
