/*
 * Parses and verifies the AWS Signature Version 4 of an S3 request, from the
 * Authorization header or from the query of a presigned URL.  No I/O.
 */
#pragma once

#include "api/s3/errors.h"
#include "codec/s3_sign.h"
#include "http/http.h"

/* A parsed signature.  Its pointers refer to the request head. */
struct s3_request_signature {
	char access_key[129], region[65], date[S3_DATE_LEN + 1];
	/* The request's signature; later, that of the last verified chunk. */
	char signature[S3_SHA256_HEX + 1];
	const char *names; /* the signed headers, separated by semicolons */
	size_t names_len;
	const char *payload; /* the declared payload hash */
	bool presigned;
};

/* Parses the signature, and makes all checks that need no secret key.  `now` is
 * in seconds since 1970.  On error, `err` holds the message, and `access_key`
 * is still set if the request has one. */
enum s3_error s3_signature_parse(struct s3_request_signature *c,
				 const struct http_head *head, int64_t now,
				 struct err *err);

/* Both verify functions compare signatures in constant time. */
bool s3_signature_verify(const struct s3_request_signature *c,
			 const struct http_head *head, struct s3_signer *signer,
			 const char *secret);
/* Verifies the next chunk, or the trailer.  `signature` has 64 hex digits. */
bool s3_signature_verify_chunk(struct s3_request_signature *c,
			       struct s3_signer *signer, const char *secret,
			       bool trailer, const unsigned char *sha256,
			       const char *signature);
