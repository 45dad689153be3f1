/*
 * Fuzzes the parser of join tokens, behind the checksum (no_checksum.c).  A
 * token that parses must survive being written again.
 */

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "fuzz/fuzz.h"
#include "fuzz/seeds.h"
#include "security/token.h"

/* Returns whether the input is a token. */
static bool try_token(const char *text, size_t len)
{
	struct join_token t, again;
	struct err err;
	const int rv = join_token_parse(&t, text, len, &err);
	char *written;

	assert(rv == 0 || rv == -EINVAL);
	if (rv)
		return false;
	assert(memchr(t.masters, '\0', sizeof(t.masters)));
	written = join_token_format(&t);
	assert(!join_token_parse(&again, written, strlen(written), &err));
	assert(memcmp(&t, &again, sizeof(t)) == 0);
	free(written);
	return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	try_token((const char *)data, size);
	return 0;
}

static void give_token(fuzz_seed_fn give, const char *name,
		       const struct join_token *t)
{
	char *text = join_token_format(t);

	assert(try_token(text, strlen(text)));
	give(name, (const uint8_t *)text, strlen(text));
	free(text);
}

void fuzz_seeds(fuzz_seed_fn give)
{
	struct join_token t = { "cluster", 7, "secret", "a:1,[::1]:2" };

	give_token(give, "short", &t);
	memset(t.masters, 'a', sizeof(t.masters) - 1);
	give_token(give, "longest", &t);
}
