/*
 * Keys that sign requests, and how they are written where they are given out:
 * in JSON by the metadata of machines and containers, in XML by the security
 * token service.
 *
 * Reads such answers and asks nobody.  Never logged, wiped when let go.
 */
#pragma once

#include <time.h>

#include "base/err.h"

struct s3_keys {
	char *access_key, *secret_key, *session_token; /* NULL: none */
	time_t expires;                                /* 0: never */
};

void s3_keys_close(struct s3_keys *k);
void s3_keys_copy(struct s3_keys *to, const struct s3_keys *from);
bool s3_keys_equal(const struct s3_keys *a, const struct s3_keys *b);

/* Refuses keys that cannot be any, such as two words, without saying them. */
int s3_keys_check(const struct s3_keys *k, struct err *err) MUST_CHECK;

/* Frees a string that may be secret, and forgets it. */
void s3_keys_wipe(char **s);

/* {"AccessKeyId": "...", "SecretAccessKey": ..., "Token": ..., "Expiration":
 * ...}; -EBADMSG if it has no keys. */
int s3_keys_from_json(struct s3_keys *k, const char *json) MUST_CHECK;
/* The same from <Credentials>, where the token is <SessionToken>. */
int s3_keys_from_xml(struct s3_keys *k, const char *xml) MUST_CHECK;
