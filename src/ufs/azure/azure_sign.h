/*
 * Signs requests by the key of their account ("Shared Key"), and
 * compares bytes with the MD5 that came with them.
 */
#pragma once

#include <stdbool.h>
#include <stddef.h>

struct http_step;

#define AZURE_API_VERSION "2021-08-06"

/* The values of header fields are NULL where the request has none. */
struct azure_signed {
	const char *method;
	const char *url; /* its parameters are in the order of their names */
	const char *date, *if_match, *range;
	bool range_md5; /* it has x-ms-range-get-content-md5: true */
	/* NULL, or of a write: its length and further fields, of which those of
	 * x-ms- are in the order of their names. */
	const struct http_step *step;
	const char *type; /* Content-Type */
};

struct azure_signer;

/* NULL: the key is no base64.  `account` stays the caller's. */
struct azure_signer *azure_signer_new(const char *account, const char *key);
void azure_signer_free(struct azure_signer *s); /* NULL is allowed */

/* Returns the value of Authorization, which is valid until the next call. */
const char *azure_sign(struct azure_signer *s, const struct azure_signed *r);

/* `md5` is in base64. */
bool azure_md5_matches(const char *md5, const void *bytes, size_t len);
