/*
 * Fuzzes the S3 gateway's parsing of request headers and query parameters.  No
 * input may pass the signature check or yield a range outside the object.
 *
 * The input is lines of the form "NAME:VALUE".  A line that starts with "?" is
 * a query parameter; any other line is a header.
 */

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "api/s3/conditions.h"
#include "api/s3/signature.h"
#include "base/mem.h"
#include "fuzz/fuzz.h"

enum { PAIRS = 300, LENGTH = 1000, THEN = 1369353600 };

static void try_value(const char *value)
{
	const struct s3_conditions c = { .match = value,
					 .modified_since = value };
	uint64_t offset, len;

	s3_conditions_evaluate(&c, "\"tag\"", 0);
	if (s3_range_read(value, LENGTH, &offset, &len) == S3_RANGE_PART)
		assert(len > 0 && offset < LENGTH && len <= LENGTH - offset);
	s3_part_find(value, 2, &offset, &len);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct http_pair pairs[2][PAIRS + 1] = { 0 };
	const struct http_head head = { .method = "GET",
					.raw_path = "/",
					.fields = pairs[0],
					.arguments = pairs[1] };
	char *text = mem_strn((const char *)data, size), *rest = text, *line,
	     *name;
	struct s3_signer *signer;
	struct s3_request_signature claim;
	size_t n[2] = { 0 };
	struct err err;
	bool query;

	while (n[0] + n[1] < PAIRS && (line = strsep(&rest, "\n"))) {
		name = strsep(&line, ":");
		query = name[0] == '?';
		pairs[query][n[query]++] =
			(struct http_pair){ name + query, line ? line : "" };
		try_value(line ? line : "");
	}
	if (!s3_signature_parse(&claim, &head, THEN, &err)) {
		signer = s3_signer_new();
		assert(!s3_signature_verify(&claim, &head, signer, "secret"));
		s3_signer_free(signer);
	}
	free(text);
	return 0;
}
