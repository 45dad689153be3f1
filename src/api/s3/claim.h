/*
 * What a request claims by its Signature Version 4, in the field Authorization
 * or in the query of a presigned URL, and whether that holds.  Pure.
 */
#pragma once

#include "api/s3/errors.h"
#include "codec/s3_sign.h"
#include "http/http.h"

/* Its pointers lead into the head that it was read from. */
struct s3_claim {
	char access_key[129], region[65], date[S3_DATE_LEN + 1];
	/* The request's; then that of the last chunk that has held. */
	char signature[S3_SHA256_HEX + 1];
	const char *names; /* of the signed fields, with semicolons */
	size_t names_len;
	const char *payload; /* what is said of the body */
	bool presigned;
};

/* Checks all that needs no secret.  `now`: seconds since 1970.  With an error
 * `err` has its sentence, and `access_key` is set if the request has one. */
enum s3_error s3_claim_read(struct s3_claim *c, const struct http_head *head,
			    int64_t now, struct err *err);

/* These take as long for one wrong signature as for another. */
bool s3_claim_holds(const struct s3_claim *c, const struct http_head *head,
		    struct s3_signer *signer, const char *secret);
/* The next chunk of the body, or the trailer.  `signature` has 64 digits. */
bool s3_claim_goes_on(struct s3_claim *c, struct s3_signer *signer,
		      const char *secret, bool trailer,
		      const unsigned char *sha256, const char *signature);
