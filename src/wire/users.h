/*
 * The calls that manage the user accounts of the gateways (S3, WebHDFS) and the
 * web UI, and their delegation tokens.
 */

#pragma once

#include "wire/schema.h"

#define USERS_MAX       1000
#define USER_NAME_MAX   64  /* bytes */
#define USER_KEY_MAX    128 /* bytes of an access key or a secret */
#define USER_GROUPS_MAX 32
#define USER_TOKENS_MAX 10000 /* live tokens per user */
/* The first uid that the cluster assigns.  It is above the usual range of host
 * accounts, and below the ranges that containers use. */
#define USER_FIRST_UID 70000

/* The purpose string for encrypting users' secrets (runtime/secrets/secret.h).
 * The encryption context is the user's name. */
#define USER_SEAL_PURPOSE "users"

/* The purposes of the keys with which the gateways sign: WebHDFS tokens and
 * cookies, and the forms of the web UI. */
#define USER_WEBHDFS_PURPOSE "webhdfs"
#define USER_FORMS_PURPOSE   "web forms"

/* A user's rights.  File permissions apply in addition. */
enum user_rights {
	USER_READ = 1,  /* read files; view the cluster in the web UI */
	USER_WRITE = 2, /* create, change and remove files */
	USER_ADMIN = 4, /* load, free and pin; view logs and configuration */
	USER_ALL_RIGHTS = 7,
};

/* A user.  `groups` are the supplementary groups.  `sealed` is the encrypted
 * secret of the access key.  `keyed_ms` is when the key and secret were set, in
 * ms since 1970. */
#define USER_INFO(F)         \
	F(str, name)         \
	F(u32, uid)          \
	F(u32, gid)          \
	F(u32_array, groups) \
	F(u32, rights)       \
	F(str, access_key)   \
	F(bytes, sealed)     \
	F(u64, keyed_ms)

enum user_action { USER_ADD = 1, USER_CHANGE, USER_REMOVE };

enum user_given {
	USER_GIVEN_UID = 1,
	USER_GIVEN_GID = 2,
	USER_GIVEN_GROUPS = 4,
	USER_GIVEN_RIGHTS = 8,
	USER_GIVEN_KEYS = 16, /* access_key, sealed */
};

/*
 * Lists all users in order of creation.  `change` is a version number that
 * differs after every change to a user, and is 0 before the first.  The list is
 * omitted if `change` equals `known`.
 *
 * Only a gateway with a token gets the other fields.  `secrets` has the
 * decrypted `sealed` of each user, or an empty item if no key fits.  The keys
 * are derived from each cluster key, the active one first, and are in every
 * reply.
 */
#define USERS_REQUEST(F) F(u64, known)
#define USERS_REPLY(F)               \
	F(u64, change)               \
	F(user_info_array, users)    \
	F(bytes_array, secrets)      \
	F(bytes_array, webhdfs_keys) \
	F(bytes_array, form_keys)

/*
 * Adds, changes or removes a user.  `deed` is the action (enum user_action).
 * `given` selects the fields of `user` to set (enum user_given); the name is
 * always required.  A new user needs keys.  Its uid defaults to an unused
 * number, and its gid to its uid.  Setting new keys cancels the user's tokens.
 * The reply has the resulting user, unless it was removed.
 *
 * Errors:
 * - -EEXIST: the name is taken.
 * - -EADDRINUSE: the access key is taken.
 * - -ENOENT: there is no such user.
 * - -EUSERS: there are already USERS_MAX users.
 */
#define SET_USER_REQUEST(F) \
	F(origin, origin)   \
	F(u32, deed)        \
	F(u32, given)       \
	F(user_info, user)
#define SET_USER_REPLY(F) F(user_info, user)

enum token_action { TOKEN_ISSUE = 1, TOKEN_RENEW, TOKEN_CANCEL };

/*
 * Issues, renews or cancels the token `number` of a user.  `deed` is the action
 * (enum token_action).  A new token gets a number that was never used before.
 * The token is valid for `life_ms` from now by the master's clock, that is,
 * until `expires_ms`.
 *
 * Errors:
 * - -ENOENT: there is no such user.
 * - -EKEYEXPIRED: the token does not exist or has expired.
 * - -EDQUOT: the user already has USER_TOKENS_MAX tokens.
 */
#define SET_TOKEN_REQUEST(F) \
	F(origin, origin)    \
	F(u32, deed)         \
	F(str, user)         \
	F(u64, number)       \
	F(u64, life_ms)
#define SET_TOKEN_REPLY(F) F(u64, number) F(u64, expires_ms)

/* Returns the remaining lifetime of a token, or 0 if it was cancelled, has
 * expired or never existed. */
#define TOKEN_REQUEST(F) F(str, user) F(u64, number)
#define TOKEN_REPLY(F)   F(u64, left_ms)

/* Call numbers 64 to 67. */
#define USER_CALLS(C)                                        \
	C(64, users, USERS_REQUEST, USERS_REPLY)             \
	C(65, set_user, SET_USER_REQUEST, SET_USER_REPLY)    \
	C(66, set_token, SET_TOKEN_REQUEST, SET_TOKEN_REPLY) \
	C(67, token, TOKEN_REQUEST, TOKEN_REPLY)

struct user_info;

/* Validates the name and the `given` fields of a user.  Returns an error
 * message, or NULL if they are valid. */
const char *user_validate(const struct user_info *u, uint32_t given);
