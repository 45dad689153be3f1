/*
 * Signs Azure Blob requests with an account key ("Shared Key" authorization),
 * and verifies downloaded data against its Content-MD5 header.
 */
#pragma once

#include <stddef.h>

struct http_step;

/* The parts of a request that are signed.  Absent headers are NULL. */
struct azure_signed_request {
	const char *method;
	const char *url; /* with its query parameters sorted by name */
	const char *version, *date, *if_match, *range;
	bool range_md5; /* it has x-ms-range-get-content-md5: true */
	/* A write's body length and further headers, or NULL. */
	const struct http_step *step;
	const char *type; /* Content-Type */
};

struct azure_signer;

/* Returns NULL if the key is not base64.  `account` is copied. */
struct azure_signer *azure_signer_new(const char *account, const char *key);
void azure_signer_free(struct azure_signer *s); /* NULL is allowed */

/* Returns the value of Authorization, which is valid until the next call. */
const char *azure_sign(struct azure_signer *s,
		       const struct azure_signed_request *r);

/* `md5` is in base64. */
bool azure_md5_matches(const char *md5, const void *bytes, size_t len);
