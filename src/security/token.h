/*
 * The text form of join tokens, and the pre-shared keys with which tokens and
 * users enroll.
 */
#pragma once

#include "security/credential.h"

#define JOIN_TOKEN_PREFIX      "acached1_" /* of every token */
#define JOIN_TOKEN_MASTERS_MAX 1024

/* The name of a pre-shared key is one of these, and then the token's id as 16
 * hexadecimal digits, or the user's access key. */
#define PSK_TOKEN_PREFIX "token:"
#define PSK_USER_PREFIX  "user:"

struct join_token {
	uint8_t cluster[16];
	uint64_t id;
	uint8_t secret[SECRET_KEY_LEN];
	char masters[JOIN_TOKEN_MASTERS_MAX]; /* comma-separated addresses */
};

/* Returns one word that needs no quoting in a shell, YAML or fstab.  Wipe and
 * free it. */
char *join_token_format(const struct join_token *t);
/* Ignores white space, quotes and a byte order mark, and also reads UTF-16.
 * Fails with -EINVAL.  `err` never has the secret. */
int join_token_parse(struct join_token *out, const char *text, size_t len,
		     struct err *err) MUST_CHECK;

/* Return the name and the key for credential_from_psk(). */
void join_token_psk(const struct join_token *t,
		    char name[CREDENTIAL_PSK_NAME_MAX],
		    uint8_t psk[SECRET_KEY_LEN]);
void user_key_psk(const char *access_key, const char *secret_key,
		  char name[CREDENTIAL_PSK_NAME_MAX],
		  uint8_t psk[SECRET_KEY_LEN]);
