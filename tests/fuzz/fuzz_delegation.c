/*
 * Fuzzes the parsers of Hadoop delegation tokens: the WebHDFS gateway's, and
 * the HDFS driver's.  A token that parses must survive being written again, and
 * no input may be correctly signed.
 */

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "api/webhdfs/auth_token.h"
#include "base/mem.h"
#include "codec/base64.h"
#include "fuzz/fuzz.h"
#include "fuzz/scratch.h"
#include "ufs/hdfs/hdfs_token.h"

static void try_gateway(const char *url_string)
{
	static const uint8_t key[SECRET_KEY_LEN] = "of the cluster";
	struct delegation_token t = { 0 }, again = { 0 };
	struct text written = { 0 };

	if (!token_parse(&t, url_string))
		return;
	assert(!token_is_signed(&t, key, "secret", ""));
	token_add(&written, &t, TOKEN_KIND, "host:1");
	assert(token_parse(&again, written.at));
	assert(strcmp(t.owner, again.owner) == 0);
	assert(strcmp(t.renewer, again.renewer) == 0);
	assert(strcmp(t.real_user, again.real_user) == 0);
	assert(t.issued_ms == again.issued_ms && t.last_ms == again.last_ms);
	assert(t.number == again.number);
	text_close(&written);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	char *text = mem_strn((const char *)data, size), *token;
	struct text encoded = { 0 };
	struct err err;

	try_gateway(text);
	free(text);
	base64_add(&encoded, data, size, true);
	try_gateway(size ? encoded.at : "");
	text_close(&encoded);

	/* The driver puts this into a URL without escaping it. */
	token = hdfs_token_parse(data, size, "host", &err);
	assert(!token || !strpbrk(token, "&#?/+% \r\n"));
	free(token);
	return 0;
}

void fuzz_seeds(fuzz_seed_fn give)
{
	const struct delegation_token t = { .owner = "bob",
					    .renewer = "yarn",
					    .real_user = "hue",
					    .issued_ms = 127,
					    .last_ms = 0x1234567890,
					    .number = UINT64_C(1) << 40 };
	struct text url = { 0 }, raw = { 0 };

	token_add(&url, &t, TOKEN_KIND, "host:1");
	if (!base64_decode(&raw, url.at, url.len))
		abort();
	give("url", (const uint8_t *)url.at, url.len);
	give("raw", (const uint8_t *)raw.at, raw.len);
	GIVE_TEXT(give, "fetchdt",
		  "HDTS\0\2\1a\2id\2pw\4HDFS\7other:1"
		  "\1b\x8f\2id\2pw\7WEBHDFS\6host:1\0");
	text_close(&url);
	text_close(&raw);
}
