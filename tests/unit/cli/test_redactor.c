/* Tests which parts of a text are kept out of a bug report. */

#include "lib/test.h"

#include <stdlib.h>
#include <string.h>

#include "cli/collect/redactor.h"

#define HEX16 "0123456789abcDEF"
#define R     REDACTED

static struct redactor redactor;

static void assert_redacts(const char *text, const char *want)
{
	size_t len = strlen(text);
	char *got = redactor_apply(&redactor, text, &len);

	assert_string_equal(got, want);
	assert_int_equal(len, strlen(want));
	free(got);
	/* Any truncation of the text must be safe to scan. */
	for (size_t n = 0; n < strlen(text); n++) {
		len = n;
		free(redactor_apply(&redactor, text, &len));
	}
}

static void known_values_are_removed_anywhere(void **)
{
	redactor_add(&redactor, "sesame", 6);
	redactor_add(&redactor, "sesame street", 13);
	redactor_add(&redactor, "streetcar", 9);
	redactor_add(&redactor, "the", 3);
	assert_redacts("the/xsesamex", "the/x" R "x");
	assert_redacts("sesame streetcar sesam", R " sesam");
	redactor_close(&redactor);
}

static void secrets_are_recognized_by_their_form(void **)
{
	static const char *const cases[][2] = {
		{ "s3://id:a/b@c@bucket/x y", "s3://" R "@bucket/x y" },
		{ "https://ghp1@host/", "https://" R "@host/" },
		{ "to ada:abc@host:1", "to ada:" R "@host:1" },
		{ "/a?sv=1&sig=a%2Fb&se=2", "/a?sv=1&sig=" R "&se=2" },
		{ "aws.secretKey=a&b,c next", "aws.secretKey=" R " next" },
		{ "aws_secret_access_key = abc\n",
		  "aws_secret_access_key = " R "\n" },
		{ "fs.azure.account.key.me.net=abc",
		  "fs.azure.account.key.me.net=" R },
		{ "password=\"a \\\" b\" c", "password=\"" R "\" c" },
		{ "{\"token\": \"a b\"}", "{\"token\": \"" R "\"}" },
		{ "e=\"{\\\"secret\\\":\\\"a\\\"}\"",
		  "e=\"{\\\"secret\\\":\\\"" R "\\\"}\"" },
		{ "<SessionToken>a b</SessionToken>",
		  "<SessionToken>" R "</SessionToken>" },
		{ "Authorization: AWS a:b\nnext",
		  "Authorization: " R "\nnext" },
		{ "sent Bearer " HEX16 "+/= and", "sent Bearer " R " and" },
		{ "/" HEX16 HEX16 HEX16 HEX16 ": gone", "/" R ": gone" },
		{ "id ASIA0123456789ABCDEF!", "id " R "!" },
		{ "(eyJ" HEX16 "." HEX16 ".x)", "(" R ")" },
		{ "BEGIN PRIVATE KEY-----\nab\ncd\n-----END",
		  "BEGIN PRIVATE KEY-----" R "-----END" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		assert_redacts(cases[i][0], cases[i][1]);
}

static void diagnostic_text_is_kept(void **)
{
	static const char *const cases[] = {
		"cluster.key-file: /etc/acached/key\t# default",
		"api.webhdfs-token-life: 24h",
		"cannot read the cluster key: Permission denied",
		"abfss://container@account.dfs.core.windows.net/a",
		"http://host:9000/a@b",
		"{\"key\": 5, \"cluster\": \"" HEX16 HEX16 "\"}",
	};

	for (size_t i = 0; i < ARRAY_SIZE(cases); i++)
		assert_redacts(cases[i], cases[i]);
}

TEST_MAIN(TEST(known_values_are_removed_anywhere),
	  TEST(secrets_are_recognized_by_their_form),
	  TEST(diagnostic_text_is_kept))
