/* Seed inputs for fuzz_s3_request.c: a request that is signed in the
 * Authorization header, and one that is signed in the query. */

#include <string.h>

#include "codec/s3_sign.h"
#include "fuzz/seeds.h"

static const char by_field[] =
	"Host:h\nRange:bytes=0-9\nIf-Match:W/\"a\", \"tag\"\nparts:8x2,5\n"
	"Date:Fri, 24 May 2013 00:00:00 GMT\n?prefix:a b\n"
	"Authorization:AWS4-HMAC-SHA256 "
	"Credential=k/20130524/r/s3/aws4_request, "
	"SignedHeaders=date;host;range, Signature=" S3_EMPTY_SHA256;

static const char by_query[] =
	"Host:h\n?X-Amz-Algorithm:AWS4-HMAC-SHA256\n"
	"?X-Amz-Credential:k/20130524/r/s3/aws4_request\n"
	"?X-Amz-Date:20130524T000000Z\n?X-Amz-Expires:60\n"
	"?X-Amz-SignedHeaders:host\n?X-Amz-Signature:" S3_EMPTY_SHA256;

void fuzz_seeds(fuzz_seed_fn give)
{
	give("field", (const uint8_t *)by_field, strlen(by_field));
	give("query", (const uint8_t *)by_query, strlen(by_query));
}
